"""Sends the requests of `traffic` in a live run: `GET /`, each in a thread.

Any answer with a status below 500 is a success. A kept connection that turns out to be closed
counts as broken, and its request is repeated on a new one.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple

from simswarm.swarm.base.time import SECOND, Duration
from simswarm.worlds.sim.traffic.requests import REFUSED, RESET, TIMED_OUT

MAX_OPEN_REQUESTS = 256
"""Further requests wait, and the wait counts towards their timeout."""
MAX_ANSWER_BYTES = 16 * 1024 * 1024


class Response(NamedTuple):
    """The result of a request. `error` is empty if it succeeded."""

    error: str
    latency: Duration
    broken: str = ""
    """The error of a kept connection that broke."""


@dataclass(eq=False, repr=False)
class HTTPClient:
    """The connections of one flow."""

    timeout: Duration
    keeps_connections: bool
    pool: ThreadPoolExecutor = field(default_factory=lambda: ThreadPoolExecutor(MAX_OPEN_REQUESTS))
    _idle: dict[str, HTTPConnection] = field(default_factory=dict)

    def get(self, key: str, find_host: Callable[[], str | None], port: int, sent: int) -> Response:
        """Send a request and wait for its answer.

        Args:
            key: Requests with the same key share a kept connection.
            find_host: Returns the address for a new connection; None if nothing is there.
            port: The port there.
            sent: The time on the monotonic clock from which the latency counts.
        """
        kept = self._idle.pop(key, None)
        error = broken = "" if kept is None else self._exchange(key, kept, sent)
        if kept is None or error == RESET:
            host = find_host()
            error = self._exchange(key, HTTPConnection(host, port), sent) if host else REFUSED
        latency = time.monotonic_ns() - sent
        broken = broken if broken in (RESET, TIMED_OUT) else ""
        return Response(TIMED_OUT if latency > self.timeout else error, latency, broken)

    def _exchange(self, key: str, connection: HTTPConnection, sent: int) -> str:
        """Return the error of one request; keep or close its connection."""
        is_reusable = False
        try:
            connection.timeout = max(sent + self.timeout - time.monotonic_ns(), 1) / SECOND
            connection.request("GET", "/")
            with connection.getresponse() as response:
                response.read(MAX_ANSWER_BYTES)
                is_reusable = (
                    self.keeps_connections and response.isclosed() and not response.will_close
                )
        except TimeoutError:
            return TIMED_OUT
        except ConnectionRefusedError:
            return REFUSED
        except ConnectionError:
            return RESET
        except OSError as error:
            return str(error.strerror).lower()
        except HTTPException:
            return "invalid HTTP answer"
        finally:
            if not is_reusable or self._idle.setdefault(key, connection) is not connection:
                connection.close()
        return (
            f"HTTP {response.status}" if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR else ""
        )

    def close(self) -> None:
        """Wait for the requests under way, and close all connections."""
        self.pool.shutdown(cancel_futures=True)
        for connection in self._idle.values():
            connection.close()
