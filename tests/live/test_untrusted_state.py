"""A live swarm's state directory may be forged, copied, renamed or deleted."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.hosts.choice import find_machines
from simswarm.live.hosts.plan import HostPlan
from simswarm.live.supervisor import takedown
from simswarm.live.supervisor.processes import find_watchdog_processes
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import is_running
from simswarm.swarm.base.values import replace

DEFAULT = Path(".simswarm/live/default")
UP = ["live", "up", "--engine", "none", "--managers", "1", "--workers", "0", "--tick", "100ms"]
ALONE = "simswarm: 1\nname: x\ncluster: {managers: 1, workers: 0, raft: {tick: 100ms}}\nuntil: 1s\n"
RUN = ["live", "run", "x.yaml", "--engine", "none"]
WATCH = ["live", "watch", "--for", "1ms"]


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The current folder; `../documents/letter` must survive."""
    (tmp_path / "documents").mkdir()
    (tmp_path / "documents/letter").write_text("dear")
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "x.yaml").write_text(ALONE)
    monkeypatch.chdir(folder)
    return folder


@pytest.fixture
def up(capsys: Any) -> Iterator[Callable[..., int]]:
    """Starts a swarm of one node and returns its process id. Nothing outlives the test."""
    before = list(takedown.left_running)

    def start(*options: str) -> int:
        assert simswarm([*UP, "--format", "json", *options]) == 0
        return json.loads(capsys.readouterr().out)["nodes"]["m1"]["pid"]

    yield start
    for child in reversed(takedown.left_running):
        if child not in before:
            child.kill()
            child.wait()


def wait_until(ready: Callable[[], bool]) -> None:
    limit = time.monotonic() + 60
    while not ready():
        assert time.monotonic() < limit
        time.sleep(0.05)


def has_exited(pid: int) -> bool:
    """Return True if a process is gone, or the kernel is tearing it down.

    An exiting process loses its command line a few milliseconds before it becomes a zombie.
    """
    with suppress(FileNotFoundError, ProcessLookupError):
        if not Path(f"/proc/{pid}/cmdline").read_bytes():
            return True
    return not is_running(pid)


def edit(folder: Path, **changes: Any) -> None:
    file = folder / "swarm.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | changes))


def letter_is_there() -> bool:
    return [path.read_text() for path in Path("../documents").iterdir()] == ["dear"]


def test_no_path_or_process_id_is_taken_from_the_file() -> None:
    StateFolder("default").create("none")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        edit(DEFAULT, sockets="../documents", created_by=other.pid)
        (DEFAULT / "nodes").symlink_to(Path("../documents").resolve())
        assert simswarm(["live", "down"]) == 0
        assert other.poll() is None
    assert letter_is_there()
    assert not DEFAULT.exists()


@pytest.mark.parametrize("command", [["live", "down"], ["live", "down", "--all"], WATCH, RUN])
def test_a_directory_that_was_created_elsewhere_is_refused(command: list[str], capsys: Any) -> None:
    original = StateFolder("default", Path("../other"))
    original.create("none")
    shutil.copytree(original.path, DEFAULT)
    assert simswarm(command) == 6
    assert "copied, cloned or edited" in capsys.readouterr().err
    assert original.exists
    assert (DEFAULT / "swarm.json").exists()


@pytest.mark.parametrize(
    "change", [{"label": "other-336927b8"}, {"label": "../../documents"}, {"engine": "docker"}]
)
def test_an_edited_identity_is_refused(change: dict[str, str], capsys: Any) -> None:
    StateFolder("default").create("none")
    edit(DEFAULT, **change)
    assert simswarm(["live", "down"]) == 6
    assert "nothing was touched" in capsys.readouterr().err


def test_a_refused_directory_does_not_keep_the_others_up() -> None:
    for name in ("a", "b"):
        StateFolder(name).create("none")
    edit(DEFAULT.with_name("a"), label="x")
    assert simswarm(["live", "down", "--all"]) == 6
    assert StateFolder.all() == ["a"]


def test_a_directory_without_a_swarm_is_not_deleted(capsys: Any) -> None:
    assert simswarm(["live", "down", "--dir", "..", "--name", "documents"]) == 6
    assert letter_is_there()
    assert simswarm([*UP, "--dir", "..", "--name", "documents"]) == 6
    assert "is not a live swarm" in capsys.readouterr().err
    assert letter_is_there()


@pytest.mark.parametrize("link", [DEFAULT, *DEFAULT.parents[:2]], ids=str)
@pytest.mark.parametrize("command", [["live", "down"], UP, WATCH, RUN], ids=lambda words: words[1])
def test_a_link_to_another_swarm_is_not_followed(
    link: Path, command: list[str], capsys: Any
) -> None:
    other = Path("../other").resolve()
    theirs = StateFolder("default", other / DEFAULT.parent)
    theirs.create("none")
    link.parent.mkdir(parents=True, exist_ok=True)
    link.symlink_to(other / link)
    assert simswarm(command) == 6
    assert "is a symlink" in capsys.readouterr().err
    assert theirs.exists


def test_a_link_in_the_directory_is_not_followed(capsys: Any) -> None:
    StateFolder("default").create("none")
    (DEFAULT / "journal.ndjson").symlink_to(Path("../documents/letter").resolve())
    assert simswarm(WATCH) == 6
    assert "journal.ndjson is a symlink" in capsys.readouterr().err


def test_the_name_of_a_node_is_no_path(capsys: Any) -> None:
    Path("x.yaml").write_text(ALONE + "events: [{at: 0s, join: ../../../../../documents/x}]\n")
    assert simswarm(RUN) == 6
    assert "a live node can't be called" in capsys.readouterr().err
    assert letter_is_there()


def test_the_directory_stays_while_a_process_does(monkeypatch: Any, capsys: Any) -> None:
    label = StateFolder("default").create("none").label
    monkeypatch.setattr(takedown, "send_signal", lambda pid, number: None)
    monkeypatch.setattr(takedown, "STOP_SECONDS", 0)
    monkeypatch.setattr(takedown, "KILL_SECONDS", 0)
    words = ["simswarm.worlds.live.node_process", "nodes/m1/config.json", label]
    command = [sys.executable, "-c", "import sys; print(flush=True); sys.stdin.read()", *words]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:
        node.stdout.readline()
        assert simswarm(["live", "down"]) == 6
        assert f"didn't exit: {node.pid}" in capsys.readouterr().err
    assert simswarm(["live", "down"]) == 0


@pytest.mark.slow
def test_nodes_are_found_however_the_directory_is_spelled(up: Any) -> None:
    Path("inner").mkdir()
    Path("alias").symlink_to("state")
    pid = up("--dir", "inner/../state")
    assert simswarm(["live", "down", "--dir", "alias"]) == 0
    assert has_exited(pid)


@pytest.mark.slow
def test_a_renamed_swarm_is_kept_up_and_taken_down(up: Any, project: Path) -> None:
    pid = up()
    # The new path is also too long for the address of a socket.
    project.rename(project.with_name("renamed" * 20))
    DEFAULT.rename(DEFAULT.with_name("other"))
    state = StateFolder("other")
    assert list(state.processes()) == [pid]
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: "m1: up again" in (state.path / "watchdog.log").read_text())
    processes = [*state.processes(), *find_watchdog_processes(state.load().label)]
    try:
        assert simswarm(["live", "down", "--name", "other"]) == 0
        assert [has_exited(process) for process in processes] == [True, True]
    finally:
        for one in filter(is_running, processes):
            with suppress(ProcessLookupError):
                os.kill(one, signal.SIGKILL)


@pytest.mark.slow
def test_a_swarm_ends_with_its_directory_and_not_with_a_copy(up: Any) -> None:
    pid = up()
    shutil.copytree(DEFAULT, "copy/default", ignore=shutil.ignore_patterns("*.sock"))
    assert simswarm(["live", "down", "--dir", "copy"]) == 6
    assert is_running(pid)
    shutil.rmtree(".simswarm", ignore_errors=True)
    wait_until(lambda: not is_running(pid))


@pytest.mark.slow
def test_a_swarm_ends_whose_directory_is_deleted_before_its_watchdog_has_started(up: Any) -> None:
    pid = up()
    (DEFAULT / "swarm.json").unlink()  # The watchdog is still importing its modules.
    wait_until(lambda: not is_running(pid))


@pytest.mark.slow
def test_nodes_import_nothing_from_the_project(up: Any) -> None:
    Path("msgspec.py").write_text("open('executed', 'w')")
    assert is_running(up())
    assert not Path("executed").exists()


@pytest.mark.live
def test_the_directory_stays_if_the_containers_are_on_another_engine(
    engine: Any, capsys: Any
) -> None:
    machine = replace(find_machines(())[0], engine_id="another engine's id")
    StateFolder("default").create("docker", HostPlan((machine,), ("m1",), "bookworm"))
    assert simswarm(["live", "down"]) == 6
    assert "started on another engine" in capsys.readouterr().err
    assert StateFolder("default").exists
