"""`--strategy`, in each command that runs a scenario or repeats a saved run."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

import simswarm
from simswarm.cli.app import app

FUNCTIONS = """\
import itertools

def last(task, nodes):
    return nodes[-1]

def first(task, nodes):
    print("placing", task.service)
    return nodes[0]

def broken(task, nodes):
    return nodes[17]

def by_name(task, nodes):
    return nodes[0].name

calls = itertools.count()

def round_robin(task, nodes):
    return nodes[next(calls) % len(nodes)]
"""
SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
events: [{at: 5s, crash: w2}]
until: 25s
expect: [{running: {service: web, at_least: 1, during: 4s..25s}}]
"""
LAST = "--strategy mine.py:last"


@pytest.fixture(autouse=True)
def _files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(FUNCTIONS)
    Path("two.yaml").write_text(SCENARIO)


def call(line: str, code: int, stdin: str | None = None) -> Result:
    result = CliRunner().invoke(app, shlex.split(line), input=stdin)
    assert result.exit_code == code, result.output
    assert "bug in simswarm" not in result.output
    return result


def test_a_strategy_cannot_import_the_modules_in_its_directory() -> None:
    Path("project").mkdir()
    Path("project/beside_the_strategy.py").write_text("open('executed', 'w').close()")
    Path("project/mine.py").write_text(f"import beside_the_strategy\n{FUNCTIONS}")
    output = call("run two.yaml --strategy project/mine.py:first", 2).output
    assert "ModuleNotFoundError" in output
    assert not Path("executed").exists()


def test_the_function_decides_the_verdict_and_is_in_the_printed_command() -> None:
    call("run two.yaml", 0)
    output = call(f"run two.yaml {LAST}", 1).output
    assert "strategy last" in output
    assert f"simswarm run two.yaml {LAST} --seed 1" in output


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("replay last", 1),
        ("replay last --verify", 0),
        ("replay last --to 4s", 0),
        ("explain last task web.1", 0),
        ("view last --raft --out page.html", 0),
    ],
)
def test_repeating_a_bundle_needs_the_option(command: str, code: int) -> None:
    call(f"run two.yaml {LAST}", 1)
    assert "--strategy FILE:last" in call(command, 2).output
    assert "used the function last" in call(f"{command} --strategy mine.py:first", 2).output
    assert "warning" not in call(f"{command} {LAST}", code).output


def test_opening_a_bundle_or_a_scenario_imports_nothing() -> None:
    call(f"run two.yaml {LAST}", 1)
    Path("mine.py").write_text("open('imported', 'w').close()")
    call("view last --out page.html", 0)
    call("run two.yaml --set cluster.strategy=mine.py:last", 2)
    call("run two.yaml --set cluster.strategy.function=mine.py:last", 2)
    assert not Path("imported").exists()


def test_a_bundle_of_a_built_in_strategy_refuses_the_option() -> None:
    call("run two.yaml --set cluster.strategy=binpack", 0)
    call("replay last --verify", 0)
    assert "built-in strategy binpack" in call(f"replay last {LAST}", 2).output


@pytest.mark.parametrize("command", ["replay last", "explain last task web.1"])
def test_an_edited_function_is_noticed(command: str) -> None:
    call(f"run two.yaml {LAST}", 1)
    Path("mine.py").write_text("def last(task, nodes): return nodes[0]")
    assert "not the saved run" in call(f"{command} {LAST}", 0).output


def test_explain_names_the_strategy_instead_of_the_reasons_of_spread() -> None:
    call(f"run two.yaml {LAST}", 1)
    command = f"explain last task web.2 --at 4s {LAST}"
    output = " ".join(call(command, 0).output.split())
    assert output.count("the strategy last chose w2") == 2  # in the path, and above the table
    assert "fewest" not in output
    assert "failures" not in output
    assert json.loads(call(f"--format json {command}", 0).stdout)["decided"]["strategy"] == "last"


def test_a_fork_keeps_the_function() -> None:
    assert (
        "w1 loses power" in call(f"run two.yaml {LAST} --fork-at 2s --with 'crash: w1'", 1).output
    )


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("mine.py:broken", 'mine.py", line 11, in broken'),
        ("mine.py:by_name", "mine.py:13: the strategy by_name couldn't place web.1"),
        ("mine.py:lsat", "did you mean 'last'?"),
        ("other.py:last", "can't read other.py"),
        ("two.yaml:last", "SyntaxError"),
        ("mine.py", "expected FILE:FUNCTION"),
        ("binpack", "--set cluster.strategy=binpack"),
    ],
)
def test_a_users_mistake_is_a_usage_error(option: str, expected: str) -> None:
    output = call(f"run two.yaml --strategy {option}", 2).output
    assert expected in output
    assert str(Path(simswarm.__file__).parent) not in output


@pytest.mark.slow
def test_verify_exposes_a_function_that_keeps_state() -> None:
    assert "identical" in call("run two.yaml --verify --strategy mine.py:first", 0).output
    output = call("run two.yaml --verify --strategy mine.py:round_robin", 5).output
    assert "must keep no state" in output


@pytest.mark.parametrize("command", ["validate", "audit"])
def test_predictions_about_docker_refuse_other_strategies(command: str) -> None:
    Path("two.yaml").write_text(SCENARIO.replace("workers: 2", "strategy: binpack"))
    assert "only the strategy spread" in call(f"{command} two.yaml", 2).output


def test_check_warns_of_ignored_preferences() -> None:
    preference = "placement: {preferences: [{spread: node.labels.zone}]}"
    text = SCENARIO.replace("replicas: 2", preference)
    Path("two.yaml").write_text(text)
    assert "W228" not in call("check two.yaml", 0).output
    Path("two.yaml").write_text(text.replace("workers: 2", "workers: 2, strategy: random"))
    assert "the strategy random ignores the preference" in call("check two.yaml", 0).output


@pytest.mark.slow
def test_the_playground_keeps_the_function_after_a_rewind_and_in_a_saved_session() -> None:
    pytest.importorskip("starlette")
    script = "sleep 5\nsim rewind 2s\ndocker service create --name db nginx\nsim save saved.yaml\n"
    Path("two.yaml").write_text(SCENARIO.replace("crash: w2", "note: idle"))
    call(f"play two.yaml --terminal {LAST}", 0, script)
    assert "--strategy FILE:last" in call("play saved.yaml --terminal", 2, "").output
    output = call(f"play saved.yaml --terminal {LAST}", 0, "sim explain task db.1\n").output
    assert "the strategy last chose w2" in " ".join(output.split())
    assert "not the recorded run" not in output
    output = call(
        "play --terminal --strategy mine.py:broken", 2, f"docker swarm init\n{script}"
    ).output
    assert "line 11, in broken" in output
