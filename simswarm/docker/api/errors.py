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
    """An HTTP error response of the Engine API, with a status code and a message.

    The message is sent as JSON, or as plain text if `is_plain` is true.
    """

    def __init__(self, status: int, message: str, *, is_plain: bool = False) -> None:
        super().__init__(message)
        self.status = status
        self.message = message
        self.is_plain = is_plain


class NotSimulatedError(ApiError):
    """The HTTP 501 error for a dockerd feature that simswarm does not simulate."""

    def __init__(self, feature: str) -> None:
        super().__init__(501, f"simswarm does not simulate {feature}.")
        self.feature = feature


def to_api_error(cli_message: str) -> ApiError:
    """Convert a daemon error, as printed by the Docker CLI, to an HTTP error response."""
    text = cli_message.removeprefix(FROM_DAEMON)
    statuses = (status for prefix, status in _STATUS_BY_PREFIX.items() if text.startswith(prefix))
    return ApiError(next(statuses, 500), text)
