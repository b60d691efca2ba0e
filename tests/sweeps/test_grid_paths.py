"""A sweep runs the experiments that its grid names, or says why it doesn't."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.cli.variables import build_variable_overrides
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.sweeps.sweep import plan

WEB = """
simswarm: 1
until: 2s
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:${TAG:-1}"}}}
images: {"web:1": {pull: 1s}, "web:1.0": {pull: 1s}}
events:
  - {id: loss, at: 1s, crash: m1}
  - {id: roll, at: 1s, deploy: {stack: {services: {web: {image: "web:1.0"}}}}}
"""
IDLE = "simswarm: 1\nuntil: 1s\ncluster: {managers: 1, workers: 0}\nexpect: [{at_end: time > 0}]\n"
NETWORK, LATENCY = "cluster.network", "cluster.network.latency"
WORKERS, LIFEGUARD = "cluster.workers", "cluster.lifeguard"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("web.yaml").write_text(WEB)
    Path("idle.yaml").write_text(IDLE)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ((LATENCY, "1ms"), (NETWORK, "wan")),
        ((WORKERS, 1), ('cluster["workers"]', 2)),
        (("events.loss.at", "0s"), ("events[0].at", "2s")),
        (("events.loss.crash.target", "m1"), ("events.0.crash", "leader")),
        (('images["web:1.0"].pull', "2s"), ("images.web:1.0", {"start": "1s"})),
        (
            ("events.roll.deploy.services.web.image", "web:2"),
            ("events.1.deploy.stack.services.web", {"image": "web:3"}),
        ),
    ],
    ids=["prefix", "brackets", "id and index", "short form", "dotted key", "optional key"],
)
def test_a_grid_path_that_replaces_an_earlier_setting_is_refused(earlier, later):
    refusal = "set twice|would replace the earlier setting"
    grid = {path: [value] for path, value in (earlier, later)}
    with pytest.raises(ScenarioError, match=refusal):
        simswarm.sweep(WEB, 1, grid)
    with pytest.raises(ScenarioError, match=refusal):
        plan(load_scenario(WEB, {"sweep.grid": grid}))
    with pytest.raises(ScenarioError, match=refusal):
        simswarm.sweep(WEB, 1, {later[0]: [later[1]]}, set=dict([earlier]))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (f"--set {WORKERS}=1 --grid {WORKERS}=2,3", "set twice"),
        (f"--set {NETWORK}.loss=40% --grid {NETWORK}=lan,wan", f"setting {NETWORK}.loss"),
        ("--env TAG=1 --grid env.TAG=2,3", "set twice"),
    ],
)
def test_the_command_refuses_a_grid_that_replaces_an_option(options, message, capsys):
    assert run(["sweep", "web.yaml", "--seeds=1", "-j1", *options.split()]) == 2
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(
    ("settings", "grid"),
    [
        ({}, {NETWORK: ["lan"], LATENCY: ["1ms"]}),
        ({NETWORK: "wan"}, {LATENCY: ["1ms"]}),
        ({"images.web:1.0.pull": "2s"}, {"images.web:1": [{"pull": "3s"}]}),
        ({"events.loss.at": "0s"}, {"events.1.at": ["2s"]}),
    ],
)
def test_a_grid_path_may_lie_below_or_beside_an_earlier_setting(settings, grid):
    assert plan(load_scenario(WEB, settings), [1], grid, settings=settings).conflicts == ()


def test_a_grid_may_vary_a_variable_of_an_env_file():
    Path("prod.env").write_text("TAG=1\n")
    settings = build_variable_overrides(None, [Path("prod.env")])
    assert plan(load_scenario(WEB, settings), [1], {"env.TAG": [2]}, settings=settings).total == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "warning"),
    [({"set": {"until": "2s"}}, "overrides until"), ({"grid": {WORKERS: [0]}}, "until is not")],
)
def test_python_warns_of_a_conflict_with_the_scenarios_grid(arguments, warning):
    with pytest.warns(UserWarning, match=warning):
        simswarm.sweep(IDLE + "sweep: {grid: {until: [1s]}}", 1, jobs=1, **arguments)


@pytest.mark.parametrize("path", ["seed", '["seed"]'])
def test_no_grid_varies_the_seed(path):
    with pytest.raises(ScenarioError, match="can't vary the seed"):
        load_scenario(IDLE + f"sweep: {{grid: {{'{path}': [5, 6]}}}}")
    with pytest.raises(ScenarioError, match="can't vary the seed"):
        simswarm.sweep(IDLE, 1, {path: [5, 6]})


@pytest.mark.slow
def test_a_path_whose_values_give_identical_runs_gets_a_warning(capsys):
    warning = f"all values of {LIFEGUARD} gave identical runs"
    with pytest.warns(UserWarning, match=warning) as caught:
        table = simswarm.sweep(IDLE, 1, {LIFEGUARD: [True, False], WORKERS: [0, 1]}, jobs=1)
    assert (len(caught), table.list_notes(table.grid)) == (1, [warning])
    command = ["sweep", "idle.yaml", "-j1", f"--grid={LIFEGUARD}=true,false", "--out=out"]
    assert run([*command, "--seeds=1"]) == 0
    assert warning in capsys.readouterr().err
    assert run([*command, "--seeds=2", "--format=json"]) == 0  # resumes the sweep
    assert json.loads(capsys.readouterr().out)["grid_notes"] == [warning]
    assert Path("out/warnings.txt").read_text() == f"{warning}\n"


@pytest.mark.parametrize(
    ("grid", "changes", "idle"),
    [
        ({LIFEGUARD: [True, False]}, [{}, {}], [LIFEGUARD]),
        ({LIFEGUARD: [True]}, [{}], []),
        ({"expect.0.at_end": ["time > 0", "time > 0.5"]}, [{}, {}], []),
        ({LIFEGUARD: [True, False]}, [{}, {"availability": 0.5}], []),
        ({LIFEGUARD: [True, False]}, [{"verdict": "bug"}] * 2, []),
        ({WORKERS: [0, 1, 2]}, [{}, {}], []),
        ({WORKERS: [0, 1, 2]}, [{}, {}, {"digest": "b"}], []),
        ({WORKERS: [0, 1], LIFEGUARD: [True, False]}, [{}, {}, {}, {"digest": "b"}], []),
    ],
    ids=["idle", "one value", "expect", "measure", "bug", "unfinished", "last value", "combined"],
)
def test_a_path_is_idle_only_if_all_its_runs_are_known_to_be_identical(grid, changes, idle):
    rows = [
        {"cell": cell, "seed": 1, "verdict": "pass", "digest": "a", **change}
        for cell, change in enumerate(changes)
    ]
    found = plan(load_scenario(IDLE), [1], grid).describe_idle_paths(rows)
    assert found == [f"all values of {path} gave identical runs" for path in idle]
