"""Rules by which versions of the docker client read a stack file differently.

Source: docker/cli at the tags from v20.10.24 to v28.2.2, with the libraries vendored there.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.model.versions import DEFAULT_ENGINE, is_at_least, version

_NEWEST_SCHEMA = (((27,), 13), ((25,), 12), ((24,), 11), ((23,), 10), ((0,), 9))
NEWEST_CLIENT = "28.2.2"


class ClientChoice(NamedTuple):
    """The versions that a scenario names as `cluster.client` and `cluster.engine`, if any."""

    client: str | None = None
    engine: str | None = None

    @property
    def name(self) -> str:
        """The version of the client: by default the engine's."""
        return self.client or self.engine_name

    @property
    def engine_name(self) -> str:
        """The version of the engine."""
        return self.engine or DEFAULT_ENGINE

    def is_at_least(self, *since: int) -> bool:
        """Tell whether the client has this version or a later one."""
        return is_at_least(self.name, since)

    def for_unversioned(self, *, is_file: bool) -> str:
        """Return the client that reads a stack without `version`, which those before 23 refuse.

        A stack within a scenario needs no `version` unless the client is named.
        """
        is_named = self.client or is_file
        return self.name if is_named or not client(self.name).before_23 else NEWEST_CLIENT


DEFAULT_CLIENT = ClientChoice()


class Client(NamedTuple):
    """A version of the docker client."""

    name: str
    """The version, such as `28.2.2`."""
    newest_schema: int
    """Compose versions up to 3.N are known."""
    before_23: bool
    """`version` must be given, and `3` means 3.0, not the newest."""
    before_25: bool
    """Hosts of `extra_hosts` are not separated by `=`."""
    before_28: bool
    """Files are read as YAML 1.1, and the schema doesn't check ports."""
    checks_images: bool
    """A service without an image is refused before anything is sent."""


def client(name: str) -> Client:
    """Return the rules of a client's version; an unknown text means the newest ones."""
    found = version(name) or (99,)
    return Client(
        name,
        next(schema for since, schema in _NEWEST_SCHEMA if found >= since),
        before_23=found < (23,),
        before_25=found < (25,),
        before_28=found < (28,),
        checks_images=found == (28,) or found >= (28, 2),
    )
