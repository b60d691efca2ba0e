"""Exceptions for failed docker commands, and the messages that Docker prints on stderr.

Source: recorded from docker 20.10.24 (client and engine).
"""

from __future__ import annotations

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.gotemplate import BadTemplate
from simswarm.swarm.node.refusals import INVALID_MANAGER_TEXT, INVALID_ROOT_TEXT
from simswarm.swarm.wire.control import CallFailed

_WITHOUT_CODE = (
    INVALID_MANAGER_TEXT,
    INVALID_ROOT_TEXT,
    "x509: ",
    "Timeout was reached before node joined",
    "This node is ",
    "Swarm is encrypted",
    "swarm could not be unlocked",
    "invalid key string",
    "invalid MountType",
    "invalid join token",
    "remote CA does not match",
)
"""Prefixes of errors that come from the engine rather than swarmkit, and have no gRPC code."""
_CODE_UNKNOWN = (
    "update out of sequence",
    "The swarm does not have a leader",
    "raft: failed to process the request",
)
"""Messages that swarmkit returns as plain errors, so the client sees the gRPC code Unknown."""
FROM_DAEMON = "Error response from daemon: "
EXIT_STATUS = "exit status 1"
"""The last line that a failed `docker network rm` prints, since Docker CLI version 28."""
NO_SUCH = "Error: No such "
"""The prefix of the client's error for an object that does not exist."""


class Refusal(Exception):
    """The exception for a failed docker command.

    `output` is what the command printed on stdout, and `error` is its message on stderr.
    """

    def __init__(self, error: str, output: str = "") -> None:
        super().__init__(error)
        self.error = error
        self.output = output


class NameNotResolved(Refusal):
    """The error for a name that matches no object, or several.

    `message` is the engine's wording, and `error` is the client's.
    """

    def __init__(self, kind: str, name: str, message: str, *, ambiguous: bool = False) -> None:
        super().__init__(FROM_DAEMON + message if ambiguous else f"{NO_SUCH}{kind}: {name}")
        self.message = message
        self.ambiguous = ambiguous

    def __str__(self) -> str:
        return self.message


def format_daemon_error(failed: CallFailed) -> str:
    """Format a failed request as the Docker CLI prints it."""
    unknown_network = failed.code == NotFound.code and failed.message.startswith("network ")
    if not failed.code or unknown_network or failed.message.startswith(_WITHOUT_CODE):
        return FROM_DAEMON + failed.message
    code = "unknown" if failed.message.startswith(_CODE_UNKNOWN) else failed.code
    return FROM_DAEMON + format_rpc_error(code, failed.message)


def format_rpc_error(code: str, message: str) -> str:
    """Format a swarmkit error as a gRPC status message."""
    name = "".join(word.capitalize() for word in code.split())
    return f"rpc error: code = {name} desc = {message}"


def format_template_error(error: BadTemplate) -> str:
    """Format an error in a `--format` template as the Docker CLI prints it."""
    return f"template parsing error: {error.message}"
