"""Errors of the Engine API, with dockerd's status codes.

Source: moby api/server/httpstatus, as recorded from Docker 20.10.24.
"""

from __future__ import annotations

from simswarm.docker.errors import FROM_DAEMON

_STATUS_BY_PREFIX = {
    "rpc error: code = InvalidArgument": 400,
    "rpc error: code = FailedPrecondition": 400,
    "rpc error: code = PermissionDenied": 403,
    "rpc error: code = NotFound": 404,
    "rpc error: code = AlreadyExists": 409,
    "rpc error: code = Unimplemented": 501,
    "rpc error: code = Unavailable": 503,
    "Invalid filter": 400,
    "invalid filter: 'type'": 500,
    "invalid filter": 400,
    "invalid value for filter": 400,
    "invalid key string": 400,
    "swarm could not be unlocked": 401,
    "Ingress network can only": 403,
    'plugin "': 404,
    "This node is ": 503,
    "Swarm is encrypted": 503,
    "You are attempting to leave": 503,
    "Timeout was reached": 503,
}


class ApiError(Exception):
    """A request is answered with this status and message: as JSON, or else as plain text."""

    def __init__(self, status: int, message: str, *, is_plain: bool = False) -> None:
        super().__init__(message)
        self.status, self.message, self.is_plain = status, message, is_plain


def api_error(printed: str) -> ApiError:
    """Convert an error of the engine, as `dockercli` words it."""
    text = printed.removeprefix(FROM_DAEMON)
    statuses = (status for prefix, status in _STATUS_BY_PREFIX.items() if text.startswith(prefix))
    return ApiError(next(statuses, 500), text)


def not_simulated(subject: str) -> ApiError:
    """Return the error for a feature that dockerd has and simswarm lacks."""
    return ApiError(501, f"simswarm does not simulate {subject}.")
