"""Live runs on a failing machine: a full disk, killed processes, and stalled processes."""

from __future__ import annotations

import json
import os
import resource
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.runner import add_host_fault_to_errors
from simswarm.live.supervisor.following import LONGEST_SILENCE, ObservationLostError, TraceFollower
from simswarm.live.supervisor.processes import find_watchdog_processes
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.watchdog import LOG_FILE
from simswarm.runner.bootstrap import FormationFailed
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.specs import NodeRole
from simswarm.worlds.live.control import (
    Booted,
    ControlCommand,
    Halted,
    Mark,
    ProcessConfig,
    Start,
    decode_report,
    encode_line,
)
from simswarm.worlds.live.node_process import STOPPED, TRACE_FAILED
from simswarm.worlds.live.traces import TraceReader, TraceWriter, Watermark

BREAKS = """
simswarm: 1
name: breaks
stack: {services: {web: {image: a, deploy: {replicas: 1}}}}
cluster: {managers: 1, workers: 2, raft: {tick: 100ms}, dispatcher_heartbeat: 1s}
events: [{at: 4s, scale: {web: 3}}]
expect: [{name: never more than one, always: "time < 2 || services.web.running <= 1"}]
until: 7s
"""
HOLDS = BREAKS.replace("running <= 1", "running <= 3").replace("until: 7s", "until: 20s")


class LiveRun:
    """`simswarm live run` in a process of its own."""

    def __init__(self, folder: Path, text: str) -> None:
        self.state = StateFolder("default", folder / ".simswarm/live")
        (folder / "x.yaml").write_text(text)
        command = ["live", "run", "x.yaml", "--engine", "none", "--format", "json"]
        self._process = subprocess.Popen(
            [sys.executable, "-m", "simswarm", *command],
            cwd=folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def pid(self, node: str) -> int:
        """The node's process, once the swarm is up."""
        wait_until(lambda: self.state.exists and self.state.load().origin > 0)
        return next(pid for pid, name in self.state.processes().items() if name == node)

    def result(self) -> tuple[int, Any]:
        """Its exit code and its result."""
        out, said = self._process.communicate(timeout=120)
        assert out, said
        return self._process.returncode, json.loads(out)

    def close(self) -> None:
        """End it, should it still run."""
        self._process.terminate()
        self._process.communicate()


def wait_until(ready: Callable[[], bool]) -> None:
    limit = time.monotonic() + 120
    while not ready():
        assert time.monotonic() < limit
        time.sleep(0.02)


@pytest.fixture
def live_run(tmp_path: Path) -> Iterator[Callable[[str], LiveRun]]:
    """Starts live runs that end with the test."""
    started: list[LiveRun] = []

    def start(text: str) -> LiveRun:
        started.append(LiveRun(tmp_path, text))
        return started[-1]

    yield start
    for one in started:
        one.close()


def test_a_node_that_can_write_neither_trace_nor_log_says_so_and_ends(tmp_path: Path) -> None:
    address = str(tmp_path / "control")
    node = NodeConfig("w1", "w1", NodeRole.WORKER, ("m1",))
    config = ProcessConfig("x", node, str(tmp_path), address, "none", "normal")
    (tmp_path / "config.json").write_bytes(encode_line(config))
    command = [
        sys.executable,
        "-m",
        "simswarm.worlds.live.node_process",
        str(tmp_path / "config.json"),
    ]
    with open("/dev/full", "wb") as full:
        process = subprocess.Popen(command, stdout=full, stderr=full)
    wait_until(Path(address).exists)
    resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (0, 0))
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(address)
        connection.sendall(encode_line(Mark()))
        with connection.makefile("rb") as reports:
            said = [decode_report(text) for text in reports][-1]
    assert process.wait(60) == TRACE_FAILED
    assert isinstance(said, Halted)
    assert "trace.ndjson: File too large" in said.reason


@pytest.mark.parametrize("order", [Start(()), Mark()], ids=["booted", "not booted"])
def test_a_node_that_is_stopped_exits_cleanly(tmp_path: Path, order: ControlCommand) -> None:
    address = str(tmp_path / "control")
    node = NodeConfig("w1", "w1", NodeRole.WORKER, ("m1",))
    config = ProcessConfig("x", node, str(tmp_path), address, "none", "normal")
    (tmp_path / "config.json").write_bytes(encode_line(config))
    command = [
        sys.executable,
        "-m",
        "simswarm.worlds.live.node_process",
        str(tmp_path / "config.json"),
    ]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as process:
        wait_until(Path(address).exists)
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(address)
            connection.sendall(encode_line(order))
            with connection.makefile("rb") as reports:
                assert reports.readline()
                if isinstance(order, Start):
                    assert isinstance(decode_report(reports.readline()), Booted)
                process.terminate()  # with a supervisor that listens on
                _, said = process.communicate(timeout=60)
    assert process.returncode == STOPPED, said


@pytest.mark.slow
def test_a_run_with_a_truncated_trace_has_no_verdict(live_run: Any) -> None:
    run = live_run(BREAKS)
    run_pid = run.pid("w1")
    size = run.state.trace_file("w1").stat().st_size
    resource.prlimit(run_pid, resource.RLIMIT_FSIZE, (size, size))  # as a disk that is full
    code, result = run.result()
    assert (code, result["verdict"]) == (3, "undecided")
    assert "can't write its trace" in result["live"]["undecided"]
    assert [expectation["verdict"] for expectation in result["expectations"]] == ["undecided"]


@pytest.mark.slow
def test_a_killed_node_is_restarted(live_run: Any) -> None:
    run = live_run(HOLDS)
    os.kill(run.pid("w1"), signal.SIGKILL)
    code, result = run.result()
    assert (code, result["verdict"]) == (0, "pass"), result
    assert any(
        "w1 died: the node's process was killed by SIGKILL" in warning
        for warning in result["warnings"]
    )
    assert result["services"]["web"]["running"] == 3


@pytest.mark.slow
def test_a_run_is_evaluated_although_its_user_stops_a_node(live_run: Any) -> None:
    run = live_run(HOLDS)
    os.kill(run.pid("w2"), signal.SIGTERM)
    code, result = run.result()
    assert (code, result["verdict"]) == (0, "pass"), json.dumps(result)
    assert result["services"]["web"]["running"] == 3


class QuietHost:
    """A node whose trace doesn't grow."""

    name, is_followed, reached, stalled = "w1", True, 5, 0

    def __init__(self, trace: TraceReader) -> None:
        self.read_trace, self.quiet = trace.read, 0

    def silence(self, now: int) -> int:
        return self.quiet

    def send(self, order: ControlCommand) -> None:
        assert order == Mark()


def test_the_observed_time_waits_for_a_node_that_writes_nothing(tmp_path: Path) -> None:
    writer, reader = TraceWriter(tmp_path / "trace"), TraceReader(tmp_path / "trace")
    host, disturbances = QuietHost(reader), list[str]()
    following = TraceFollower(
        {"w1": cast("Any", host)},
        lambda *_: None,
        lambda template, seconds: disturbances.append(template.format(f"{seconds:.1f} s")),
    )
    host.quiet = 3 * SECOND
    following.read()
    assert following.observed_until(99) == 5
    writer.add(Watermark(42))
    writer.close()
    host.quiet = 0
    following.read()
    assert following.observed_until(99) == 42
    assert disturbances == ["w1 was stalled for 3.0 s by a slow disk or a blocked process"]
    host.quiet = LONGEST_SILENCE + 1
    with pytest.raises(ObservationLostError, match="w1 has written nothing to its trace for 30 s"):
        following.read()
    reader.close()


@pytest.mark.slow
def test_a_node_of_a_swarm_that_is_up_is_started_again_unless_it_was_stopped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> None:
    monkeypatch.chdir(tmp_path)
    state = StateFolder("default")
    up = ["live", "up", "--engine", "none", "--managers", "1", "--tick", "100ms"]
    try:
        assert simswarm([*up, "--format", "json"]) == 0
        nodes = json.loads(capsys.readouterr().out)["nodes"]
        label = state.load().label
        os.kill(nodes["w2"]["pid"], signal.SIGTERM)  # as a user who stops it
        os.kill(nodes["w1"]["pid"], signal.SIGKILL)
        log = state.path / LOG_FILE
        wait_until(lambda: "w1: up again" in log.read_text())
        assert sorted(state.processes().values()) == ["m1", "w1"]
        assert "w2" not in log.read_text()
        watch = ["live", "watch", "--format", "ndjson", "--for", "500ms"]
        assert simswarm([*watch, "--kind", "process.*"]) == 0
        seen = [json.loads(text) for text in capsys.readouterr().out.splitlines()]
        assert [(one["node"], one["kind"]) for one in seen] == [
            ("w1", "process.crash"),
            ("w1", "process.restart"),
        ]
        assert simswarm(["live", "watch", "--for", "600ms"]) == 0
        story = capsys.readouterr().out
        assert "0.0s  swarm is up, leader m1" in story.splitlines()[0]
        assert story.count("w1 stops: ") == 1
    finally:
        assert simswarm(["live", "down"]) == 0
    assert find_watchdog_processes(label) == []
    assert state.processes() == {}


def test_a_swarm_that_does_not_come_up_reports_the_machines_fault() -> None:
    world = SimpleNamespace(last_host_fault="m1 waited 1.0 s for a file descriptor")
    with (
        pytest.raises(FormationFailed, match=r"nobody joined \(perhaps because m1 waited"),
        add_host_fault_to_errors(cast("Any", world)),
    ):
        raise FormationFailed("nobody joined")
