"""Errors of commands, with the texts that docker prints on stderr.

Source: recorded from docker 20.10.24 (client and engine).
"""

from __future__ import annotations

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.gotemplate import BadTemplate
from simswarm.swarm.wire.control import CallFailed

_WITHOUT_CODE = (
    "Timeout was reached before node joined",
    "This node is ",
    "Swarm is encrypted",
    "swarm could not be unlocked",
    "invalid key string",
    "invalid MountType",
    "invalid join token",
    "remote CA does not match",
)
"""Messages of the engine itself, not of the swarm's API."""
_CODE_UNKNOWN = (
    "update out of sequence",
    "The swarm does not have a leader",
    "raft: failed to process the request",
)
"""Texts that swarmkit returns as plain errors: they reach the client with the code Unknown."""
FROM_DAEMON = "Error response from daemon: "
EXIT_STATUS = "exit status 1"
"""The last line of a failed `network rm`, since the client 28."""
NO_SUCH = "Error: No such "
"""The beginning of the client's message about an unknown name."""


class Refusal(Exception):
    """A command fails with this message on stderr; `output` was printed before."""

    def __init__(self, error: str, output: str = "") -> None:
        super().__init__(error)
        self.error, self.output = error, output


class NameNotResolved(Refusal):
    """A name means no object, or several. `message` is the engine's text, `error` the client's."""

    def __init__(self, kind: str, name: str, message: str, *, ambiguous: bool = False) -> None:
        super().__init__(FROM_DAEMON + message if ambiguous else f"{NO_SUCH}{kind}: {name}")
        self.message, self.ambiguous = message, ambiguous

    def __str__(self) -> str:
        return self.message


def daemon_error(failed: CallFailed) -> str:
    """Put a refused request in the client's words."""
    unknown_network = failed.code == NotFound.code and failed.message.startswith("network ")
    if not failed.code or unknown_network or failed.message.startswith(_WITHOUT_CODE):
        return FROM_DAEMON + failed.message
    code = "unknown" if failed.message.startswith(_CODE_UNKNOWN) else failed.code
    return FROM_DAEMON + rpc_error(code, failed.message)


def rpc_error(code: str, message: str) -> str:
    """Write an error of the swarm's API as gRPC does."""
    name = "".join(word.capitalize() for word in code.split())
    return f"rpc error: code = {name} desc = {message}"


def template_error(error: BadTemplate) -> str:
    """Put an error in a template of `--format` in the client's words."""
    return f"template parsing error: {error.message}"
