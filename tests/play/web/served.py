"""Serve the playground's page from a thread, for tests, benchmarks and pictures."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPMessage
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from simswarm.play.lessons import Lesson
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.web.access import TOKEN_HEADER
from simswarm.play.web.server import serve_page

TIMEOUT_SECONDS = 120
SWARM = """\
docker swarm init
token=$(docker swarm join-token -q worker)
for n in 2 3; do ssh node$n docker swarm join --token $token node1:2377; done"""
SERVICE = "docker service create --name web --replicas 3 --publish 8080:80 nginx"


class Answer(NamedTuple):
    status: int
    headers: HTTPMessage
    text: str


@dataclass(frozen=True)
class ServedPage:
    """A running server, and a client that sends what the page would send."""

    url: str
    playground: Playground
    stop: Callable[[], None]
    """Stop the server, and wait until it has ended."""

    @property
    def port(self) -> int:
        return urlsplit(self.url).port or 0

    @property
    def token(self) -> str:
        return urlsplit(self.url).fragment

    def request(
        self, method: str, path: str, body: bytes = b"", headers: Mapping[str, str] | None = None
    ) -> Answer:
        """Send a request. Without `headers`, it has the token."""
        headers = {TOKEN_HEADER: self.token} if headers is None else headers
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, path, body, dict(headers))
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read().decode())

    def post(self, path: str, /, **fields: object) -> Answer:
        return self.request("POST", f"/api/{path}", json.dumps(fields).encode())

    def call(self, path: str, /, **fields: object) -> Any:
        answer = self.post(path, **fields)
        assert answer.status == 200, answer.text
        return json.loads(answer.text)

    def read_console(self, name: str = "node1") -> Any:
        return next(state for state in self.call("poll")["consoles"] if state["name"] == name)

    def read_screen(self, name: str = "node1") -> str:
        """Return a console's transcript as a terminal would show it."""
        return "".join(
            entry["text"]
            if entry["kind"] in ("output", "clear")
            else f"{entry.get('label', '')}{entry['text']}\n"
            for entry in self.read_console(name)["entries"]
        )

    def run(self, text: str, console: str = "node1") -> str:
        """Type lines, wait until they have run, and return the whole transcript."""
        self.call("console/type", console=console, text=text)
        wait_until(lambda: not self.read_console(console)["is_busy"])
        return self.read_screen(console)


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, "the condition has not become true"
        time.sleep(0.02)


@contextmanager
def served_page(
    nodes: int = 3,
    *,
    speed: float = 0,
    lessons: Sequence[Lesson] = (),
    opening_lesson: Lesson | None = None,
    port: int = 0,
) -> Iterator[ServedPage]:
    """Serve a new playground. At the default speed, time passes only inside commands."""
    scenario = load_start_scenario(nodes=[f"node{number + 1}" for number in range(nodes)])
    ready: Future[Any] = Future()

    async def serve() -> None:
        task, loop = asyncio.current_task(), asyncio.get_running_loop()
        assert task is not None

        def stop() -> None:
            if not ended.done():
                loop.call_soon_threadsafe(task.cancel)
            ended.result(TIMEOUT_SECONDS)

        with suppress(asyncio.CancelledError):
            async with Playground(scenario, speed) as playground:
                await serve_page(
                    playground,
                    port=port,
                    lessons=lessons,
                    opening_lesson=opening_lesson,
                    on_ready=lambda url: ready.set_result(ServedPage(url, playground, stop)),
                )

    with ThreadPoolExecutor(1) as pool:
        ended = pool.submit(asyncio.run, serve())
        wait([ready, ended], return_when=FIRST_COMPLETED)
        if not ready.done():
            ended.result()
        try:
            yield ready.result()
        finally:
            ready.result().stop()
