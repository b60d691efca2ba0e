"""Refuse requests that don't come from the playground's own page.

Any web site can make a browser send requests to the loopback interface, and any local user can
connect to it. The `Host` check stops DNS rebinding, the `Origin` check stops other sites, including
those on other loopback ports, and the token stops everyone who hasn't seen the page's URL.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from hmac import compare_digest

from starlette.datastructures import Headers

from simswarm.docker.api.errors import ApiError

LOOPBACK = "127.0.0.1"
TOKEN_HEADER = "X-Simswarm-Token"
_DEFAULT_HTTP_PORT = 80


@dataclass(frozen=True)
class Access:
    """The address and the secret token that a request must present."""

    port: int
    token: str = field(repr=False)

    @property
    def url(self) -> str:
        """The page's URL. A browser sends its fragment neither to servers nor as a referrer."""
        return f"http://{LOOPBACK}:{self.port}/#{self.token}"

    def check_host_and_origin(self, headers: Headers) -> None:
        """Raise `ApiError` if a request is addressed to another host, or sent by another origin."""
        suffix = "" if self.port == _DEFAULT_HTTP_PORT else f":{self.port}"
        host = headers.get("host", "").lower()
        if host not in (f"{LOOPBACK}{suffix}", f"localhost{suffix}"):
            raise ApiError(403, f"the Host header must be {LOOPBACK}{suffix}")
        if any(origin != f"http://{host}" for origin in headers.getlist("origin")):
            raise ApiError(403, "requests from other origins are not allowed")

    def check_token(self, headers: Headers) -> None:
        """Raise `ApiError` unless a request has the token."""
        if not compare_digest(headers.get(TOKEN_HEADER, "").encode(), self.token.encode()):
            raise ApiError(401, "wrong access token; open the URL that `simswarm play` printed")
