"""A client context for tests, with a fixed clock and files."""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.docker.addresses import NodeAddresses
from simswarm.docker.client.command import LocalImages
from simswarm.docker.client.local_networks import LocalNetworks
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.errors import Refusal
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import SECOND


class FixedContext:
    """The context of a command that is typed in a test."""

    def __init__(
        self,
        files: Mapping[str, bytes] | None = None,
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self.variables = dict(variables or {})
        self.now = 1_767_225_600 * SECOND
        self.local_networks: LocalNetworks = {}
        self.addresses = NodeAddresses(lambda: ("m1",), hostnames={})
        self.files = dict(files or {})

    has_swarm = False
    versions = ClientChoice(engine="20.10")
    registry = None

    @property
    def local_images(self) -> LocalImages:
        raise Refusal("this client talks to a manager without an engine")

    def list_local_volumes(self) -> tuple[()]:
        return ()

    def network_copies(self) -> tuple[()]:
        return ()

    def get_join_token(self, role: str) -> str:
        return ""

    def read_argument_file(self, *paths: str) -> bytes:
        for path in paths:
            if path not in self.files:
                raise NotFound(f"open {path}: no such file or directory")
        return b"\n".join(self.files[path] for path in paths)

    def get_env_variable(self, name: str) -> str | None:
        return self.variables.get(name)
