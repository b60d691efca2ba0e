"""`simswarm run` accepts a saved run, and treats it like the scenario file that it came from."""

import json
import shlex
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run

pytestmark = pytest.mark.slow

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 4}
env: {TAG: "1"}
stack: {services: {web: {image: "web:${TAG}", deploy: {replicas: 2}}}}
events: [{id: outage, at: 3s, crash: "random(2, workers)", for: 2s}]
nemesis: {between: 1s..9s, every: 2s, for: 1s}
expect: [{at_end: time > 1}]
until: 12s
seed: 1
"""
FORK = "--fork-at 6s --with 'scale: {web: 3}'"


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a.yaml").write_text(SCENARIO)
    Path("a.env").write_text("TAG=3\n")
    Path("other.yml").write_text("services: {db: {image: db, env_file: a.env}}")


@pytest.fixture
def result_of(capsys):
    def run_and_parse(arguments):
        capsys.readouterr()
        assert run(["run", *shlex.split(arguments), "--format", "json"]) in (0, 1, 3)
        return json.loads(capsys.readouterr().out)

    return run_and_parse


@pytest.mark.parametrize(
    "options",
    [
        "",
        "--seed 2",
        "--set seed=2",
        "--set cluster.workers=2",
        "--set nemesis.every=1s",
        "--set stack=other.yml",
        "--env TAG=2",
        "--env-file a.env",
        "--until 7s",
        FORK,
        f"--seed 2 {FORK}",
    ],
)
def test_options_change_a_saved_run_as_they_change_its_file(result_of, options):
    saved = result_of("a.yaml")
    digest = result_of(f"last {options}")["digest"]
    assert digest == result_of(f"a.yaml {options}")["digest"]
    assert (digest == saved["digest"]) == (not options)


def test_a_saved_fork_keeps_its_event_with_another_seed(result_of):
    result_of(f"a.yaml {FORK}")
    assert result_of("last --seed 2")["digest"] == result_of(f"a.yaml --seed 2 {FORK}")["digest"]


def test_faults_that_were_chosen_by_hand_are_not_drawn_again(result_of):
    chosen = SCENARIO.replace("for: 1s}", "for: 1s, drawn: true}").replace("outage", "nemesis-1")
    Path("a.yaml").write_text(chosen)
    result_of("a.yaml")
    assert result_of("last --seed 2")["digest"] == result_of("a.yaml --seed 2")["digest"]


def test_the_printed_command_still_works_after_other_runs(result_of, capsys):
    result_of("a.yaml")
    run(["run", "last", "--seed", "2"])
    (again,) = [line for line in capsys.readouterr().out.splitlines() if "  again " in line]
    result_of("a.yaml --set cluster.workers=3")
    digest = result_of(again.partition("simswarm run ")[2])["digest"]
    assert digest == result_of("a.yaml --seed 2")["digest"]


def test_a_run_with_the_same_digest_does_not_replace_its_source(result_of):
    source = Path(result_of("a.yaml")["bundle"])
    content = source.read_bytes()
    saved = Path(result_of("last --set 'title=Another title'")["bundle"])
    assert saved.stem == f"{source.stem}-2"
    assert source.read_bytes() == content


def test_a_variable_cannot_make_a_saved_run_read_a_file(capsys):
    Path("private.env").write_text("COLOR=blue\n")
    stack = {"services": {"web": {"image": "web", "env_file": "${TAG:-a}.env"}}}
    simswarm.run({"simswarm": 1, "until": "1s", "stack": stack}).save("theirs.swrun")
    assert run(["run", "theirs.swrun", "--env", "TAG=private"]) == 2
    assert "must be self-contained" in capsys.readouterr().err


def test_other_commands_point_to_run(capsys):
    assert run(["sweep", "last"]) == 2
    assert "`simswarm run last` accepts a saved run" in capsys.readouterr().err
