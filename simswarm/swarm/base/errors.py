"""The exceptions that simswarm raises, and how to handle each of them.

    InvalidSpec, ProposalTooLarge        the user corrects the request
    Unavailable, NotLeader, NoQuorum     the client retries
    Conflict, NotFound                   the caller reads the current state first
    PermissionDenied                     the user gets the permission first
    FailedPrecondition                   the user changes the state of the swarm first
    RemoteProtocolError                  the receiver drops the message and counts it
    StorageCorrupt                       an operator repairs or replaces the node
    ScenarioError                        the author corrects the scenario file
    StrategyError                        the user corrects or passes the placement function
    Unsupported                          simswarm doesn't support this yet

Handlers of messages return or record errors. They never raise an exception, whatever a peer sends.

`code` is the gRPC code that Swarm's control API returns. It is `unknown` for errors of the store
and of Raft, which swarmkit returns without a code.
"""

from __future__ import annotations

import traceback


class SimswarmError(Exception):
    """Base class of simswarm's exceptions.

    Attributes:
        message: The human-readable description of the error.
        code: The gRPC status code that Swarm's control API returns for this kind of error, such as
            `"not found"`.
    """

    code = "unknown"

    def __init__(self, message: str) -> None:
        """Create the error.

        Args:
            message: The description of the error, also available as the attribute `message`.
        """
        super().__init__(message)
        self.message = message


class InvalidSpec(SimswarmError):
    """A request, spec or configuration is invalid, regardless of the state of the swarm."""

    code = "invalid argument"

    def __init__(self, message: str, field: str = "") -> None:
        """Create the error.

        Args:
            message: The description of the error.
            field: The name of the invalid field, for callers that locate it in a file.
        """
        super().__init__(message)
        self.field = field


class Unsupported(SimswarmError):
    """The input uses a feature of a format or protocol that simswarm doesn't support."""

    code = "unimplemented"

    def __init__(self, message: str, hint: str = "", *, feature: str = "") -> None:
        """Create the error.

        Args:
            message: The description of the unsupported feature.
            hint: A supported alternative, or an empty string.
            feature: The name of the feature, if `message` only says that it isn't supported.
        """
        super().__init__(message)
        self.hint = hint
        self.feature = feature


class NotFound(SimswarmError):
    """The requested object, such as a node, service or task, doesn't exist."""

    code = "not found"


class PermissionDenied(SimswarmError):
    """The caller has no permission for this request."""

    code = "permission denied"


class FailedPrecondition(SimswarmError):
    """The request is valid, but the current state of the swarm doesn't allow it."""

    code = "failed precondition"


class Conflict(SimswarmError):
    """The request conflicts with a stored object."""

    code = "already exists"


class NameConflict(Conflict):
    """The requested name is already used by another object."""


class ObjectExists(Conflict):
    """There is already an object with this id."""


class SequenceConflict(Conflict):
    """The object was changed since it was read."""

    code = "unknown"


class InUse(Conflict):
    """The object can't be removed, because another object refers to it."""

    code = "invalid argument"


class Unavailable(SimswarmError):
    """The request can't be served now. The client may retry, perhaps at another manager."""

    code = "unavailable"


class NotLeader(Unavailable):
    """This manager isn't the leader."""

    code = "unknown"


class NoQuorum(Unavailable):
    """The leader can't reach a majority of the managers."""

    code = "unknown"


class ProposalTooLarge(SimswarmError):
    """The change is too large for one log entry."""


class DeadlineExceeded(Unavailable):
    """The request timed out. It may nevertheless have taken effect."""

    code = "deadline exceeded"


class RemoteProtocolError(SimswarmError):
    """A peer sent an invalid message."""

    code = "invalid argument"


class StorageCorrupt(SimswarmError):
    """Stored data is corrupt in a way that a crash can't have caused."""

    code = "data loss"

    def __init__(self, message: str, file: str = "") -> None:
        """Create the error.

        Args:
            message: The description of the damage.
            file: The damaged file or record, if known; its name is put before the message.
        """
        super().__init__(f"{file}: {message}" if file else message)
        self.file = file


class ScenarioError(SimswarmError):
    """A scenario is invalid."""

    code = "invalid argument"


class StrategyError(SimswarmError):
    """A user's placement strategy is missing, raised an exception, or returned a wrong value."""

    code = "failed precondition"

    @classmethod
    def from_exception(cls, subject: str, error: BaseException, own_frames: int) -> StrategyError:
        """Create the error for an exception in the user's code.

        The message contains the traceback, so that it is also available in other processes.

        Args:
            subject: The description of what has failed.
            error: The exception.
            own_frames: The number of simswarm's frames at the top of the traceback, to leave out.

        Returns:
            The error to raise.
        """
        report = traceback.TracebackException.from_exception(error)
        del report.stack[:own_frames]
        return cls(f"{subject}:\n{''.join(report.format()).rstrip()}")


class PrivateFileWarning(UserWarning):
    """A warning that a scenario being exported has read a file that may be private.

    It is issued when a result bundle or a page is created from such a scenario.
    """


def describe_os_error(error: OSError) -> str:
    """Format an error with its file: `/path/trace.ndjson: No space left on device`."""
    where = "" if error.filename is None else f"{error.filename}: "
    return f"{where}{error.strerror or error}"
