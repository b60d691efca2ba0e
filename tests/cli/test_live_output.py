"""The output of `live` commands, tested without starting a swarm."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from simswarm.cli.app import run
from simswarm.extras import MissingExtra
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.load import measure_load
from simswarm.live.supervisor import takedown, world
from simswarm.live.supervisor.state import StateFolder


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run_json(capsys, line):
    code = run(["live", *line.split(), "--format", "json"])
    return code, json.loads(capsys.readouterr().out)


@pytest.mark.parametrize("command", ["watch", "down"])
def test_a_missing_swarm_is_reported_as_json(command, capsys):
    code, result = run_json(capsys, f"{command} --name absent")
    assert code == result["exit_code"] == 6
    assert "absent" in result["error"]


@pytest.mark.parametrize("command", ["env", "down"])
def test_the_error_for_a_missing_swarm_names_the_existing_swarms(command, capsys):
    StateFolder("other").create("none")
    assert run_json(capsys, command)[1]["error"].endswith("choose one with --name: other")


@pytest.mark.slow
def test_a_kept_swarm_is_reported_with_the_command_that_removes_it(capsys):
    cluster = "{managers: 1, workers: 0, raft: {tick: 100ms}}"
    Path("a.yaml").write_text(f"simswarm: 1\ncluster: {cluster}\nuntil: 100ms\n")
    try:
        run(["live", "run", "a.yaml", "--engine", "none", "--keep", "--name", "kept"])
    finally:
        run(["live", "down", "--name", "kept"])
    status = capsys.readouterr().err
    assert "the live swarm 'kept' and its processes are still running" in status
    assert "simswarm live down --name kept" in status


@pytest.mark.slow
def test_unchecked_invariants_are_named_only_with_verbose(capsys):
    cluster = "{managers: 1, workers: 0, raft: {tick: 100ms}}"
    Path("a.yaml").write_text(f"simswarm: 1\ncluster: {cluster}\nuntil: 100ms\n")
    for options in ([], ["-v"]):
        run(["live", "run", "a.yaml", "--engine", "none", *options])
        output = capsys.readouterr().out
        assert "invariants are not checked in live runs" in output
        assert ("one vote per term" in output) == bool(options)


@pytest.fixture
def set_load(monkeypatch):
    """Return a function that sets the load average of a machine with two CPUs."""
    monkeypatch.setattr("os.cpu_count", lambda: 2)
    return lambda load: monkeypatch.setattr("os.getloadavg", lambda: (load, 0, 0))


@pytest.mark.parametrize(("load", "is_overloaded"), [(3.8, False), (4.0, True)])
def test_check_names_an_overload_and_refuses_nothing(load, is_overloaded, set_load, capsys):
    set_load(load)
    Path("a.yaml").write_text("simswarm: 1\nuntil: 1s")
    assert run(["live", "check", "a.yaml", "--engine", "none"]) == 0
    assert ("the machine is overloaded" in capsys.readouterr().out) is is_overloaded


@pytest.mark.slow
def test_a_run_records_an_overload_and_names_it_before_it_starts(set_load, capsys):
    set_load(7.0)
    cluster = "{managers: 1, workers: 0, raft: {tick: 100ms}}"
    Path("a.yaml").write_text(f"simswarm: 1\ncluster: {cluster}\nuntil: 100ms\n")
    run(["live", "run", "a.yaml", "--engine", "none", "--format", "json"])
    printed = capsys.readouterr()
    result = json.loads(printed.out)
    assert "the machine is overloaded (a load of 3.5 per CPU)" in printed.err
    assert (result["verdict"], result["live"]["load"]) == ("pass", 3.5)
    assert any("the machine was overloaded" in warning for warning in result["warnings"])


def test_the_local_load_is_not_recorded_for_hosts_on_other_machines(set_load):
    set_load(7.0)
    plans = [HostPlan((MachineRecord(name, ()),), ("m1",), "forky") for name in ("", "lab-a")]
    assert [measure_load(plan) for plan in plans] == [3.5, None]


def test_the_command_that_removes_a_swarm_names_its_directory(tmp_path):
    assert StateFolder("a").down_command == "simswarm live down --name a"
    assert StateFolder("a", Path("x y")).down_command.endswith(f"--dir '{tmp_path}/x y'")


def test_check_does_not_blame_the_engine_for_a_missing_extra(capsys, monkeypatch):
    def refuse(feature):
        raise MissingExtra(f"{feature} needs the extra [live]")

    monkeypatch.setattr("simswarm.live.preflight.needed_by", refuse)
    Path("a.yaml").write_text("simswarm: 1\nuntil: 1s")
    assert run(["live", "check", "a.yaml"]) == 6
    assert "can't be run live without the `live` extra" in capsys.readouterr().out


def test_a_refused_scenario_is_reported_as_json_with_its_problems(capsys):
    Path("a.yaml").write_text("simswarm: 1\nevents: [{at: 1s, memory: {target: m1, used: 1g}}]")
    code, result = run_json(capsys, "run a.yaml --engine none")
    assert code == result["exit_code"] == 6
    assert any(problem["code"].startswith("E4") for problem in result["problems"])


@pytest.mark.parametrize(("warning", "expected"), [("", 0), ("a machine is unreachable", 6)])
def test_down_prints_only_json_to_stdout(warning, expected, capsys, monkeypatch):
    ended = SimpleNamespace(processes=1, containers=0, warning=warning)
    monkeypatch.setattr(takedown, "take_down", lambda *_, **__: ended)
    code, result = run_json(capsys, "down")
    assert code == expected
    assert warning in result["error"] if warning else result == {"stopped": ["default"]}


def test_watch_prints_the_records_that_match_any_pattern(capsys, monkeypatch):
    class World:
        def __init__(self, folder):
            self.hosts = {}

        restore_time_origin = close = lambda self: None

    def watch_records(world, duration):
        for text in ("task.state m1", "raft.role w1", "node.state m1", "task.state w2"):
            kind, node = text.split()
            yield [SimpleNamespace(kind=kind, node=node, line=text.encode)]

    monkeypatch.setattr("simswarm.live.story.watch_records", watch_records)
    monkeypatch.setattr(world, "LiveWorld", World)
    monkeypatch.setattr(StateFolder, "load", lambda self: SimpleNamespace(kind="simswarm"))
    filters = ["--kind", "task.*", "--kind", "raft.*", "--node", "m*", "--node", "w1"]
    assert run(["live", "watch", *filters]) == 2
    assert "add --format ndjson" in capsys.readouterr().err
    assert run(["live", "watch", "--format", "ndjson", *filters]) == 0
    assert capsys.readouterr().out == "task.state m1\nraft.role w1\n"
