"""Choose the exit status of a failed docker command, as the Docker CLI does."""

from __future__ import annotations

from simswarm.docker.errors import FROM_DAEMON
from simswarm.docker.flags import FlagError, UsageError
from simswarm.play.program import FAILURE, NOT_FOUND

DOCKER_FAILURE = 125
NOT_EXECUTABLE = 126


def get_usage_status(error: UsageError) -> int:
    """Return the exit status for a command line that the client refuses."""
    return DOCKER_FAILURE if isinstance(error, FlagError) else FAILURE


def get_run_failure_status(message: str) -> int:
    """Return the exit status of a `docker run` that couldn't start its container.

    Docker avoids 1, so that a script can tell such a failure from that of the container's program.
    """
    if message.startswith(FROM_DAEMON):
        if "executable file not found" in message or "no such file or directory" in message:
            return NOT_FOUND
        if "permission denied" in message or "is a directory" in message:
            return NOT_EXECUTABLE
    return DOCKER_FAILURE
