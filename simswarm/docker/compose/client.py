"""Describes how Docker CLI versions differ in the way they read stack files.

Source: docker/cli at the tags from v20.10.24 to v28.2.2, with the libraries vendored there.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.model.versions import DEFAULT_ENGINE, is_at_least, version

_NEWEST_SCHEMA = (((27,), 13), ((25,), 12), ((24,), 11), ((23,), 10), ((0,), 9))
NEWEST_CLIENT = "28.2.2"


class ClientChoice(NamedTuple):
    """The Docker CLI and Engine versions to simulate.

    They come from the scenario keys `cluster.client` and `cluster.engine`, and are None if not set.
    """

    client: str | None = None
    engine: str | None = None

    @property
    def name(self) -> str:
        """The client version, which defaults to the engine version."""
        return self.client or self.engine_name

    @property
    def engine_name(self) -> str:
        """The version of the engine."""
        return self.engine or DEFAULT_ENGINE

    def is_at_least(self, *since: int) -> bool:
        """Return True if the client's version is `since` or later."""
        return is_at_least(self.name, since)

    def select_client_for_unversioned_stack(self, *, is_file: bool) -> str:
        """Return the Docker CLI version to use for a stack file that has no `version` key.

        Clients before 23 refuse such a stack. For a stack that is inlined in a scenario, the newest
        client is used instead, unless the scenario sets `cluster.client`.
        """
        is_named = self.client or is_file
        return self.name if is_named or not client(self.name).before_23 else NEWEST_CLIENT


DEFAULT_CLIENT = ClientChoice()


class Client(NamedTuple):
    """The stack file rules of one Docker CLI version."""

    name: str
    """The version, such as `28.2.2`."""
    newest_schema: int
    """The minor number N of the newest supported Compose file version, 3.N."""
    before_23: bool
    """True if `version` is required, and `3` means 3.0 rather than the newest version."""
    before_25: bool
    """True if `extra_hosts` does not support the `NAME=ADDRESS` form."""
    before_28: bool
    """True if files are parsed as YAML 1.1, and the schema does not validate ports."""
    checks_images: bool
    """True if the client refuses a service without an image before sending any request."""


def client(name: str) -> Client:
    """Return the rules of a client version, or the newest rules if `name` is not a version."""
    numbers = version(name) or (99,)
    return Client(
        name,
        next(schema for since, schema in _NEWEST_SCHEMA if numbers >= since),
        before_23=numbers < (23,),
        before_25=numbers < (25,),
        before_28=numbers < (28,),
        checks_images=numbers == (28,) or numbers >= (28, 2),
    )
