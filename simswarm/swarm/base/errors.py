"""The exceptions of simswarm, with the reaction that each one needs.

    InvalidSpec, ProposalTooLarge        the user corrects the request
    Unavailable, NotLeader, NoQuorum     the client retries
    Conflict, NotFound, NoHistory        the caller reads the current state first
    PermissionDenied                     the user gets the permission first
    FailedPrecondition                   the user changes the state of the swarm first
    RemoteProtocolError                  the receiver drops the message and counts it
    StorageCorrupt                       an operator repairs or replaces the node
    ScenarioError                        the author corrects the scenario file
    Unsupported                          simswarm doesn't support this yet

Handlers of messages return or record errors. They never raise an exception, whatever a peer sends.

`code` is the gRPC code that Swarm's control API returns. It is `unknown` for errors of the store
and of Raft, which swarmkit returns without a code.
"""

from __future__ import annotations


class SimswarmError(Exception):
    """Base class of all errors of simswarm."""

    code = "unknown"

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


class InvalidSpec(SimswarmError):
    """The request is invalid, whatever the state of the swarm."""

    code = "invalid argument"


class Unsupported(SimswarmError):
    """A part of the format or protocol that simswarm doesn't support."""

    code = "unimplemented"

    def __init__(self, message: str, hint: str = "") -> None:
        """`hint` names an alternative."""
        super().__init__(message)
        self.hint = hint


class NotFound(SimswarmError):
    """There is no such object."""

    code = "not found"


class PermissionDenied(SimswarmError):
    """The caller has no permission for this request."""

    code = "permission denied"


class FailedPrecondition(SimswarmError):
    """The request isn't possible in the current state of the swarm."""

    code = "failed precondition"


class Conflict(SimswarmError):
    """The request conflicts with a stored object."""

    code = "already exists"


class NameConflict(Conflict):
    """Another object has this name."""


class ObjectExists(Conflict):
    """There is already an object with this id."""


class SequenceConflict(Conflict):
    """The object was changed since it was read."""

    code = "unknown"


class InUse(Conflict):
    """Another object refers to this one."""

    code = "invalid argument"


class NoHistory(SimswarmError):
    """The log no longer contains the changes between two versions."""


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
    """There was no answer in time. The request may have been carried out."""

    code = "deadline exceeded"


class RemoteProtocolError(SimswarmError):
    """A peer sent an invalid message."""

    code = "invalid argument"


class StorageCorrupt(SimswarmError):
    """A file is damaged in a way that no crash explains."""

    code = "data loss"


class ScenarioError(SimswarmError):
    """A scenario file has an error."""

    code = "invalid argument"


class PrivateFileWarning(UserWarning):
    """A bundle or page is made from a scenario that has read a file that seems private."""


def describe_os_error(error: OSError) -> str:
    """Format an error with its file: `/path/trace.ndjson: No space left on device`."""
    where = "" if error.filename is None else f"{error.filename}: "
    return f"{where}{error.strerror or error}"
