"""Serves a simulated swarm over the Docker Engine API, for testing tools that use that API.

The server runs in a thread, so a test may block, run an event loop, or start `docker`. Simulation
control requests go through a socket, as they do for any other client.

Invariants:
    I1. `problems` reports violated invariants and exceptions in the server, even if the tool
        under test has handled the resulting error.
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

from simswarm.files.problems import attribute_errors_to_call
from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.runner.verdict.premises import MAY_FAIL_HINT
from simswarm.scenario.loading.write import format_event_line
from simswarm.scenario.model import Scenario
from simswarm.serve.api_faults import Kind, ToolRequest
from simswarm.serve.endpoints.simulation_control import list_violations
from simswarm.serve.server import ListenAddresses, Server, control_socket, node_socket
from simswarm.serve.session import Session, load_served_scenario, parse_speed
from simswarm.serve.streams import POLL_SECONDS
from simswarm.swarm.base.errors import ScenarioError, SimswarmError
from simswarm.testing.arguments import settings_to_overrides

ResultT = TypeVar("ResultT")

MAX_TEMP_DIR_LENGTH = 50
"""The maximum length of the temporary directory's path, in bytes. macOS limits a socket's path to
103 bytes.
"""


class SimulationControlError(SimswarmError):
    """A request to control the simulation was refused, or an event failed to take effect."""


class DockerSwarm:
    """A simulated swarm that serves the Docker Engine API on a Unix socket.

    By default the clock is manual: time passes only in `advance`. The pytest fixture `docker_swarm`
    provides an instance. The server runs until `close` is called or the `with` block ends. Leaving
    the block raises `AssertionError` if `problems` reports any. Methods that control the simulation
    raise `SimulationControlError` if the request fails.
    """

    def __init__(
        self, scenario: str | Path | None = None, *, speed: float | str = 0, **settings: Any
    ) -> None:
        """Form a swarm, and start the server.

        Args:
            scenario: The path of a scenario file, or the name of a built-in scenario. Its stacks
                are deployed, its events must take effect, and its expectations must pass by the end
                of the test. The default is an empty swarm of 3 managers and 3 workers.
            speed: The initial clock speed; see `set_speed`.
            **settings: Arguments of `simswarm.Cluster`, such as `workers`, `seed` or `stack`.

        Raises:
            ScenarioError: The scenario or a setting is invalid.
        """
        try:
            factor = parse_speed(str(speed))
        except ValueError as error:
            raise ScenarioError(f"speed: {error}") from None
        with attribute_errors_to_call("DockerSwarm()"):
            loaded = load_served_scenario(
                None if scenario is None else str(scenario), settings_to_overrides(settings)
            )
        self.requests: list[ToolRequest] = []
        """The Engine API requests so far, excluding simulation control. A test may clear it."""
        self._bugs: list[str] = []
        self._reported_events: set[int] = set()
        """The indices of the failed events that were already raised as exceptions."""
        self._replay: tuple[Scenario, Run] | None = None
        self._final_problems: list[str] | None = None
        with ExitStack() as cleanup:
            self._session = cleanup.enter_context(closing(Session(loaded, factor)))
            is_short = len(os.fsencode(tempfile.gettempdir())) <= MAX_TEMP_DIR_LENGTH
            folder = tempfile.TemporaryDirectory(
                prefix="simswarm-", dir=None if is_short else "/tmp"
            )
            self._folder = Path(cleanup.enter_context(folder))
            self._main = self._folder / "docker.sock"
            self._server = Server(self._session, ListenAddresses(self._main, self._folder))
            self._server.engines.requests = self.requests
            started = Future[asyncio.AbstractEventLoop]()
            self._thread = threading.Thread(target=self._run_server, args=(started,), daemon=True)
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

    def _run_server(self, started: Future[asyncio.AbstractEventLoop]) -> None:
        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            loop = runner.get_loop()
            loop.set_exception_handler(lambda _, context: self._record_server_exception(context))
            serving = loop.create_task(self._server.serve(lambda: started.set_result(loop)))
            loop.run_until_complete(asyncio.wait([serving]))
            if (error := serving.exception()) is not None:
                self._record_server_exception(
                    {"message": "the server has stopped", "exception": error}
                )
                if not started.done():
                    started.set_exception(error)

    def _record_server_exception(self, context: Mapping[str, Any]) -> None:
        error = context.get("exception")
        lines = [] if error is None else traceback.format_exception(error)
        self._bugs.append("".join([f"{context['message']}\n", *lines]).rstrip())

    def close(self) -> None:
        """Stop the server, close all connections, and remove the sockets."""
        if not self._server.has_ended:
            self._loop.call_soon_threadsafe(self._server.stop)
        self._thread.join()
        with self._cleanup:
            self._final_problems = self.problems()

    # ── addresses ────────────────────────────────────────────────────────────────────────────

    @property
    def docker_host(self) -> str:
        """The address for `DOCKER_HOST`, served by m1, or by another manager if m1 is down."""
        return f"unix://{self._main}"

    def host_of(self, node: str) -> str:
        """Return the `DOCKER_HOST` address of a node.

        Connections to this address are refused while the node is down.

        Args:
            node: The node's name, such as `"w1"`.

        Raises:
            SimulationControlError: The node does not exist.
        """
        if node not in self._session.world.hosts:
            raise SimulationControlError(f"the swarm has no node named {node}")
        return f"unix://{node_socket(self._folder, node)}"

    # ── simulation control ───────────────────────────────────────────────────────────────────

    @property
    def now(self) -> float:
        """The simulated time, in seconds since the swarm was formed."""
        return self._session.now / 1e9

    def status(self) -> dict[str, Any]:
        """Return the state of the simulation as a dictionary.

        The keys are `time`, `speed`, `digest`, `leader`, `converged`, `violations` and `failures`.
        """
        return dict(self._send_control_request("GET", "status"))

    def advance(self, by: str | float | None = None, *, until: str | float | None = None) -> None:
        """Advance the simulated clock.

        Args:
            by: The duration to advance by: a string such as `"30s"`, or a number of seconds.
            until: The time to advance to, in the same forms, or `"converged"` to advance until the
                swarm has converged.

        Raises:
            SimulationControlError: The request is refused, or a scheduled event has failed.
        """
        body = {
            key: _format_duration_argument(at)
            for key, at in (("by", by), ("until", until))
            if at is not None
        }
        self._send_control_request("POST", "advance", body)
        self._raise_new_failures()

    def inject(self, event: Mapping[str, Any]) -> list[str]:
        """Inject a fault or another scenario event.

        Args:
            event: An event in scenario syntax, such as `{"crash": "w1"}`.

        Returns:
            The warnings that the event caused.

        Raises:
            SimulationControlError: The event is invalid or fails, or an earlier event has failed.
        """
        self._raise_new_failures()
        first = self._session.recorder.event_count
        try:
            return list(self._send_control_request("POST", "inject", event)["warnings"])
        except SimulationControlError:
            self._reported_events.update(range(first, self._session.recorder.event_count))
            raise

    def set_speed(self, speed: float | str) -> None:
        """Set the speed at which the simulated clock runs by itself.

        Args:
            speed: Simulated seconds per real second, or `"max"`. 0 selects the manual clock.
        """
        self._send_control_request("POST", "speed", {"speed": speed})

    def backdate(self) -> None:
        """Shift the API's timestamps so that the simulated time so far lies in the real past.

        Raises:
            SimulationControlError: A client has already read a timestamp.
        """
        self._send_control_request("POST", "backdate")

    def fail(self, kind: Kind, *, duration: str | float | None = None, **options: Any) -> None:
        """Inject a fault into the Engine API.

        For example: `fail("error", method="POST", path="/services/*", status=500)`.

        Args:
            kind: `"refuse"` refuses connections, `"cut"` drops the connection, `"hang"` stalls the
                request, `"end"` ends a streaming response, and `"error"` returns an HTTP error.
            duration: The real time for which `"refuse"` or `"hang"` lasts, as a string such as
                `"2s"` or in seconds. By default, it lasts until `clear_faults` is called.
            **options: `method`, `path` (a shell pattern) and `node` select the requests. `skip` is
                the number of matching requests to let through first, and `times` the number to
                affect, or `"always"`. `when` is `"before"`, `"after"` or `"during"` the request.
                `status` and `message` define the response for `"error"`.
        """
        lasting = {} if duration is None else {"for": _format_duration_argument(duration)}
        self._send_control_request("POST", "faults", {"kind": kind, **options, **lasting})

    def clear_faults(self) -> None:
        """Remove all Engine API faults. Stalled requests resume."""
        self._send_control_request("DELETE", "faults")

    def _send_control_request(
        self, method: str, path: str, body: Mapping[str, Any] | None = None
    ) -> Any:
        __tracebackhide__ = True
        with closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(None)
            try:
                connection.sock.connect(str(control_socket(self._main)))
                connection.request(method, f"/simswarm/{path}", json.dumps(dict(body or {})))
                with connection.getresponse() as response:
                    payload = json.loads(response.read() or "null")
            except OSError as error:
                if self._server.has_ended:
                    self._thread.join()
                raise SimulationControlError("\n".join([f"{path}: {error}", *self._bugs])) from None
        if response.status >= 300:
            raise SimulationControlError(f"{path}: {payload['message']}")
        return payload

    def _call_in_server_thread(self, read: Callable[[], ResultT]) -> ResultT:
        """Call a function in the simulation's thread, between two steps, and return its result."""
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
        """Return the errors of failed scenario events not yet reported, keyed by event index."""
        runner = self._session.runner
        # An expectation may yet read a command's error, and a later firing may succeed.
        may_be_intended = bool(runner.scenario.expect or runner.scenario.nemesis)
        return {
            failure.number: failure.reason
            for failure in runner.state.event_log.find_known_failures()
            if failure.number not in self._reported_events and failure.event.every is None
            if not (failure.cause == "command" and may_be_intended)
        }

    def _raise_new_failures(self) -> None:
        __tracebackhide__ = True
        if new := self._call_in_server_thread(self._find_new_failures):
            self._reported_events.update(new)
            raise SimulationControlError(f"a planned event has failed: {'; '.join(new.values())}")

    # ── results ──────────────────────────────────────────────────────────────────────────────

    def problems(self) -> list[str]:
        """Return the reasons why a test of this swarm must fail if it ends now.

        These are exceptions in the server, violated invariants, expectations that don't pass,
        events without `may_fail` that have failed or not fired, stacks that the swarm has refused,
        and faults of the API that no request has triggered.
        """
        if self._final_problems is not None:
            return list(self._final_problems)
        return self._call_in_server_thread(self._find_problems)

    def _find_problems(self) -> list[str]:
        problems = list(self._bugs)
        problems += [
            f"the swarm violated an invariant: {text}" for text in list_violations(self._session)
        ]
        if not self._bugs:
            problems += self._find_scenario_failures()
        problems += self._session.runner.stacks.describe_refusals()
        self._server.count_refusals()
        faults = (
            active.fault
            for active in self._server.engines.faults.active
            if active.was_never_triggered
        )
        return problems + [
            f"no request has triggered the fault '{fault.kind}' for {fault.method} {fault.path}; "
            "call clear_faults() if that is expected"
            for fault in faults
        ]

    def _find_scenario_failures(self) -> Iterator[str]:
        """Yield a message for each failed expectation and each event that had no effect."""
        runner = self._session.runner
        unmet = runner.results.find_unmet_premises()
        if runner.scenario.expect:
            run = self._replay_session()
            # A test may end right after it has injected a fault, and check the effect itself.
            failed = {failure.number for failure in runner.simulation.find_failed_events()}
            injected = range(len(runner.scenario.events), self._session.recorder.event_count)
            unmet = [
                premise
                for premise in run.unmet_premises
                if premise.event not in injected or premise.event in failed
            ]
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
                yield f"the injected event {format_event_line(event)} never fired ({MAY_FAIL_HINT})"

    def _replay_session(self) -> Run:
        """Replay the session in a separate run, to evaluate expectations without ending it."""
        scenario = self._session.recorder.build_scenario(self._session.now)
        if self._replay is None or self._replay[0] != scenario:
            self._replay = scenario, play(scenario, RunOptions(digest=False, shares_objects=False))
        return self._replay[1]


def _format_duration_argument(value: str | float) -> str:
    return value if isinstance(value, str) else f"{round(value * 1e9)}ns"
