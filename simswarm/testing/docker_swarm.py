"""A simulated swarm behind the Docker Engine API, for the tests of a tool that uses that API.

The server runs in a thread, so a test may block, run an event loop, or start `docker`. Steering
goes through a socket, as for any other client.

Invariants:
    I1. `problems` reports a violated invariant and any exception in the server, even if the tool
        has handled the error that it got.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import os
import socket
import tempfile
import threading
import traceback
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, Self, TypeVar

from simswarm.files.problems import errors_at
from simswarm.runner.premises import MAY_FAIL_HINT
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.loading.write import in_words
from simswarm.scenario.model import Scenario
from simswarm.serve.api_faults import Kind, ToolRequest
from simswarm.serve.server import Addresses, Server, node_socket, steering_socket
from simswarm.serve.session import Session, load_served, parse_speed
from simswarm.serve.streams import POLL_SECONDS
from simswarm.swarm.base.errors import ScenarioError, SimswarmError
from simswarm.testing.arguments import as_overrides

ResultT = TypeVar("ResultT")

LONGEST_FOLDER = 50
"""Bytes of the folder for temporary files. A socket's whole path may have only 103 on macOS."""


class SteeringFailed(SimswarmError):
    """The swarm has refused an order of the test, or the order had no effect."""


class DockerSwarm:
    """A swarm with a manual clock that serves the Engine API until `close`, or the end of `with`.

    The pytest fixture `docker_swarm` is one. Steering methods raise `SteeringFailed`. The end of
    `with` raises `AssertionError` if there are `problems`.
    """

    def __init__(
        self, scenario: str | Path | None = None, *, speed: float | str = 0, **settings: Any
    ) -> None:
        """Form a swarm, and serve it.

        Args:
            scenario: A scenario file or the name of a shipped one; else 3 managers and 3 workers.
                Its stacks are deployed, its events must take effect, and its expectations must
                pass by the end of the test.
            speed: As for `set_speed`.
            settings: What `simswarm.Cluster` takes: `workers`, `engine`, `seed`, `stack`, …

        Raises:
            ScenarioError: the scenario or a setting is invalid.
        """
        try:
            factor = parse_speed(str(speed))
        except ValueError as error:
            raise ScenarioError(f"speed: {error}") from None
        with errors_at("DockerSwarm()"):
            loaded = load_served(
                None if scenario is None else str(scenario), as_overrides(settings)
            )
        self.requests: list[ToolRequest] = []
        """All requests to the Engine API so far, without steering. The test may clear the list."""
        self._bugs: list[str] = []
        self._reported_events: set[int] = set()
        """The numbers of the events whose failure the test has seen as an exception."""
        self._replay: tuple[Scenario, Run] | None = None
        self._final_problems: list[str] | None = None
        with ExitStack() as cleanup:
            self._session = cleanup.enter_context(closing(Session(loaded, factor)))
            is_short = len(os.fsencode(tempfile.gettempdir())) <= LONGEST_FOLDER
            folder = tempfile.TemporaryDirectory(
                prefix="simswarm-", dir=None if is_short else "/tmp"
            )
            self._folder = Path(cleanup.enter_context(folder))
            self._main = self._folder / "docker.sock"
            self._server = Server(self._session, Addresses(self._main, self._folder))
            self._server.engines.requests = self.requests
            started = Future[asyncio.AbstractEventLoop]()
            self._thread = threading.Thread(target=self._serve, args=(started,), daemon=True)
            self._thread.start()
            self._loop = started.result()
            self._cleanup = cleanup.pop_all()

    def __repr__(self) -> str:
        return f"<swarm at {self.docker_host}, {self.now:.3f} s>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *error: object) -> None:
        self.close()
        if kind is None and (problems := self.problems()):
            raise AssertionError("\n".join(problems))

    def _serve(self, started: Future[asyncio.AbstractEventLoop]) -> None:
        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            loop = runner.get_loop()
            loop.set_exception_handler(lambda _, context: self._note_bug(context))
            serving = loop.create_task(self._server.serve(lambda: started.set_result(loop)))
            loop.run_until_complete(asyncio.wait([serving]))
            if (error := serving.exception()) is not None:
                self._note_bug({"message": "the server has stopped", "exception": error})
                if not started.done():
                    started.set_exception(error)

    def _note_bug(self, context: Mapping[str, Any]) -> None:
        error = context.get("exception")
        lines = [] if error is None else traceback.format_exception(error)
        self._bugs.append("".join([f"{context['message']}\n", *lines]).rstrip())

    def close(self) -> None:
        """Cut all connections, and remove the sockets."""
        if not self._server.has_ended:
            self._loop.call_soon_threadsafe(self._server.stop)
        self._thread.join()
        with self._cleanup:
            self._final_problems = self.problems()

    # ── addresses ────────────────────────────────────────────────────────────────────────────

    @property
    def docker_host(self) -> str:
        """The address for `DOCKER_HOST`. It answers as m1, or as another manager if m1 is down."""
        return f"unix://{self._main}"

    def host_of(self, node: str) -> str:
        """Return the address of one node. It refuses connections while that node is down."""
        if node not in self._session.world.hosts:
            raise SteeringFailed(f"there is no node {node}")
        return f"unix://{node_socket(self._folder, node)}"

    # ── steering ─────────────────────────────────────────────────────────────────────────────

    @property
    def now(self) -> float:
        """Simulated seconds since the swarm was up."""
        return self._session.now / 1e9

    def status(self) -> dict[str, Any]:
        """Return `time`, `speed`, `digest`, `leader`, `converged`, `violations` and `failures`."""
        return dict(self._steer("GET", "status"))

    def advance(self, by: str | float | None = None, *, until: str | float | None = None) -> None:
        """Let time pass: `advance("30s")`, `advance(until="5m")` or `advance(until="converged")`.

        Numbers are seconds. This also raises if an event that was planned has failed.
        """
        given = {key: _duration(at) for key, at in (("by", by), ("until", until)) if at is not None}
        self._steer("POST", "advance", given)
        self._raise_new_failures()

    def inject(self, event: Mapping[str, Any]) -> list[str]:
        """Fire an event of a scenario, such as `{"crash": "w1"}`, and return its warnings."""
        self._raise_new_failures()
        first = self._session.event_count
        try:
            return list(self._steer("POST", "inject", event)["warnings"])
        except SteeringFailed:
            self._reported_events.update(range(first, self._session.event_count))
            raise

    def set_speed(self, speed: float | str) -> None:
        """Let the clock run: simulated seconds per second, or `"max"`. 0 stops it again."""
        self._steer("POST", "speed", {"speed": speed})

    def backdate(self) -> None:
        """Show the time so far in its full length, as the past. No timestamp may have been read."""
        self._steer("POST", "backdate")

    def fail(self, kind: Kind, *, duration: str | float | None = None, **options: Any) -> None:
        """Add a fault of the API: `fail("error", method="POST", path="/services/*", status=500)`.

        Args:
            kind: `refuse`, `cut`, `hang`, `end` or `error`.
            duration: The real time that `refuse` or `hang` lasts; else until `clear_faults`.
            options: `method`, `path`, `node`, `skip`, `times`, `when`, `status` and `message`.
        """
        lasting = {} if duration is None else {"for": _duration(duration)}
        self._steer("POST", "faults", {"kind": kind, **options, **lasting})

    def clear_faults(self) -> None:
        """Remove all faults of the API. Requests that hang go on."""
        self._steer("DELETE", "faults")

    def _steer(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Any:
        __tracebackhide__ = True
        with closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(None)
            try:
                connection.sock.connect(str(steering_socket(self._main)))
                connection.request(method, f"/simswarm/{path}", json.dumps(dict(body or {})))
                with connection.getresponse() as response:
                    answer = json.loads(response.read() or "null")
            except OSError as error:
                if self._server.has_ended:
                    self._thread.join()
                raise SteeringFailed("\n".join([f"{path}: {error}", *self._bugs])) from None
        if response.status >= 300:
            raise SteeringFailed(f"{path}: {answer['message']}")
        return answer

    def _read(self, read: Callable[[], ResultT]) -> ResultT:
        """Call a function between two steps of the simulation, which has a thread of its own."""
        result = Future[ResultT]()

        def call() -> None:
            try:
                result.set_result(read())
            except Exception as error:
                result.set_exception(error)

        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(call)
        while self._thread.is_alive() and not result.done():
            wait([result], timeout=POLL_SECONDS)
        return result.result() if result.done() else read()

    def _find_new_failures(self) -> dict[int, str]:
        """Return by number the unreported events that have failed, whatever happens later."""
        runner = self._session.runner
        scenario, simulation = runner.scenario, runner.simulation
        # An expectation may yet read a command's error, and a later firing may succeed.
        may_be_intended = bool(scenario.expect or scenario.nemesis)
        skipped = self._reported_events | {
            failure.number
            for failure in simulation.find_failed_events()
            if failure.cause == "command" and may_be_intended
        }
        failures = simulation.actions.failures
        return {
            number: reason
            for number, reason in failures.items()
            if number not in skipped and not simulation.timeline.is_repeated(number)
        }

    def _raise_new_failures(self) -> None:
        __tracebackhide__ = True
        if new := self._read(self._find_new_failures):
            self._reported_events.update(new)
            raise SteeringFailed(f"a planned event has failed: {'; '.join(new.values())}")

    # ── results ──────────────────────────────────────────────────────────────────────────────

    def problems(self) -> list[str]:
        """Return the reasons why a test of this swarm must fail if it ends now.

        These are exceptions in the server, violated invariants, expectations that don't pass,
        events without `may_fail` that have failed or not fired, stacks that the swarm has refused,
        and faults of the API that no request has met.
        """
        if self._final_problems is not None:
            return list(self._final_problems)
        return self._read(self._find_problems)

    def _find_problems(self) -> list[str]:
        found = list(self._bugs)
        found += [
            f"the swarm violated an invariant: {invariant.name}: {violation}"
            for invariant in self._session.runner.invariants
            for violation in invariant.violations
        ]
        if not self._bugs:
            found += self._check_scenario()
        found += self._session.runner.refused_stacks()
        self._server.count_refusals()
        faults = (active.fault for active in self._server.engines.faults.active if active.is_unmet)
        return found + [
            f"no request has met the fault '{fault.kind}' for {fault.method} {fault.path}; "
            "call clear_faults() if none should"
            for fault in faults
        ]

    def _check_scenario(self) -> Iterator[str]:
        """Yield the expectations that don't pass, and the events that haven't taken effect."""
        runner = self._session.runner
        unmet = runner.find_unmet_premises()
        if runner.scenario.expect:
            run = self._replay_session()
            unmet = run.unmet_premises
            for result in run.expectations:
                if result.verdict != "pass":
                    verdict = "failed" if result.verdict == "fail" else "is undecided"
                    yield f"the expectation '{result.name}' {verdict}: {result.message}"
        failures = self._find_new_failures()
        yield from (f"a planned event has failed: {reason}" for reason in failures.values())
        for premise in unmet:
            if premise.event not in failures and premise.event not in self._reported_events:
                yield f"{premise.name}: {premise.advice}"
        for event, _ in self._session.waiting:
            if not event.may_fail:
                yield f"the injected event {in_words(event)} never fired ({MAY_FAIL_HINT})"

    def _replay_session(self) -> Run:
        """Run the session so far again. Evaluating its own expectations would end the session."""
        scenario = self._session.recorded_scenario()
        if self._replay is None or self._replay[0] != scenario:
            self._replay = scenario, play(scenario, digest=False, shares_objects=False)
        return self._replay[1]


def _duration(value: str | float) -> str:
    return value if isinstance(value, str) else f"{round(value * 1e9)}ns"
