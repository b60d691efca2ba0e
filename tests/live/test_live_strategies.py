"""Live runs that place tasks with a strategy other than `spread`."""

import json
from pathlib import Path

import pytest

from simswarm.cli.app import run as cli
from tests.strategy_files import CODE, MISTAKES, write_files

pytestmark = pytest.mark.slow
SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 1, raft: {tick: 100ms}}
stack: {services: {web: {image: web, deploy: {replicas: 2}}}}
until: 2s
"""
LAST = ["--strategy", "mine.py:last"]
IN_MEMORY = ["--engine", "none"]


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_files(SCENARIO)


def run_live(capsys, *options):
    code = cli(["live", "run", "s.yaml", "--format", "json", *options])
    return code, json.loads(capsys.readouterr().out)


def list_nodes(result, state=None):
    tasks = result["services"]["web"]["tasks"]
    return [task["node"] for task in tasks if state in (None, task["state"])]


@pytest.mark.live
def test_a_users_function_places_real_containers(machine, capsys):
    expect = "expect: [{converged: {within: 60s, stable: 1s}}]"
    write_files(SCENARIO.replace("until: 2s", expect))
    code, result = run_live(capsys, *LAST)
    assert (code, list_nodes(result, "running")) == (0, ["w1", "w1"])


def test_a_restarted_manager_still_has_the_function(capsys):
    # Which nodes are eligible after a restart depends on timing, but the failure doesn't.
    code = "def two_slots(task, nodes):\n    assert task.slot <= 2\n    return nodes[0]\n"
    scale = "{every: {period: 1s, start: 3s}, scale: {web: 3}}"
    events = f"events: [{{at: 1s, crash: m1, for: 1s}}, {scale}]"
    cluster = SCENARIO.replace("100ms}", "100ms}, node: {boot: 100ms}")
    write_files(cluster.replace("2s", "60s") + events, code)
    _, result = run_live(capsys, *IN_MEMORY, "--strategy", "mine.py:two_slots")
    assert "two_slots couldn't place web.3" in result["error"]


def test_binpack_reaches_the_managers(capsys):
    _, result = run_live(capsys, *IN_MEMORY, "--set", "cluster.strategy=binpack")
    assert list_nodes(result) == ["m1", "m1"]


@pytest.mark.parametrize(("name", "texts"), MISTAKES)
def test_a_faulty_function_ends_the_run_with_the_users_line(name, texts, capsys):
    code, result = run_live(capsys, *IN_MEMORY, "--strategy", f"mine.py:{name}")
    assert (code, [text for text in texts if text not in result["error"]]) == (2, [])
    assert not Path(".simswarm/live").exists()


def test_a_file_that_a_node_cannot_load_is_reported_with_its_line(capsys):
    write_files(SCENARIO, "open('s.yaml').close()\n" + CODE)  # Nodes have another directory.
    code, result = run_live(capsys, *IN_MEMORY, *LAST)
    assert code == 2
    assert 'mine.py", line 1' in result["error"]
    assert "gets only this file" in result["error"]


def test_a_running_swarm_is_used_only_with_the_code_that_it_has(capsys):
    write_files(SCENARIO.replace("stack:", "#").replace("2s", "100ms"))
    try:
        assert run_live(capsys, *IN_MEMORY, *LAST, "--keep")[0] == 0
        assert run_live(capsys, *IN_MEMORY)[0] == 6
        write_files(SCENARIO, CODE.replace("-1", "0"))
        code, result = run_live(capsys, *IN_MEMORY, *LAST)
        assert (code, "different placement strategy" in result["error"]) == (6, True)
        write_files(SCENARIO)
        assert list_nodes(run_live(capsys, *IN_MEMORY, *LAST)[1]) == ["w1", "w1"]
    finally:
        cli(["live", "down"])
