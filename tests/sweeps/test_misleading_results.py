"""A sweep reports only true lower bounds, and says when its numbers could mislead."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.job import run_job
from simswarm.sweeps.sweep import plan, sample

ELECTION = """
simswarm: 1
cluster: {managers: 3, workers: 1}
events: [{id: fault, at: 1s, crash: w1}]
expect: [{leader_elected: {after: fault, within: 25s}}]
until: 4s
"""
WEB = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack:
  services:
    web:
      image: web:1
      ports: ["80:80"]
      deploy: {replicas: "${N:-1}", update_config: {failure_action: rollback}}
expect: [{converged: {within: 60s}}]
"""
OUTAGE = """
simswarm: 1
cluster: {managers: 3, workers: 2}
images: {"web:1": {pull: 2s}}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 2, placement: {constraints: [node.role==worker]}}}
events: [{id: it, at: 10s, crash: leader}]
expect: [{converged: {after: it, within: 3m}}]
"""
NO_LOSS = "no task was lost, so 'converged' timed no replacement"
TOO_EARLY = "'converged' timed a disruption while the swarm was still deploying or recovering"
DEPLOY = "stack.services.web.deploy"
SLOW_PULL = {"images.web:1.pull": "30s"}
ON_EVERY_NODE = {DEPLOY: {"replicas": 5}}


def sweep_row(text, measure, **settings):
    (job,) = plan(load_scenario(text, settings), [1], measures=[measure]).build_jobs(1)
    return run_job(job)[0]


@pytest.mark.parametrize("fault", [{"crash": "w1"}, {"partition": "leader", "for": "4s"}])
@pytest.mark.slow
def test_an_election_that_may_never_be_needed_has_no_lower_bound(fault):
    events = [{"id": "fault", "at": "1s", **fault}]
    short = sweep_row(ELECTION, "leader_elected", events=events)
    assert sweep_row(ELECTION, "leader_elected", events=events, until="30s")["leader_elected"] == 0
    assert (short["leader_elected.waited"], short["leader_elected.partial"]) == (None, True)


def test_an_election_after_a_lost_leader_has_a_bound_and_its_run_is_counted_once():
    row = sweep_row(ELECTION, "leader_elected", **{"events.fault.crash": "leader"})
    assert sample([row], "leader_elected").summarize(" s").endswith("(1 of 1 run > 3 s)")


def test_a_time_that_may_be_zero_has_no_lower_bound():
    expect = [{"converged": {"after": "10s", "within": "5s"}}]
    assert sweep_row(WEB, "converged", expect=expect)["converged"] == 0
    assert sweep_row(WEB, "converged", expect=expect, until="12s")["converged.waited"] is None


def test_a_latency_percentile_of_a_partial_window_has_no_lower_bound():
    limits = {"failed_requests": 0, "latency": {"p50": "1s"}, "during": "0s..60s"}
    row = sweep_row(
        WEB,
        "availability",
        traffic=[{"name": "users", "to": "web", "rate": "2/s"}],
        events=[{"at": "0s", "scale": {"web": 0}}, {"at": "10s", "scale": {"web": 1}}],
        expect=[{"availability": {"flow": "users", **limits}}],
        until="9s",
    )
    assert (row["verdict"], row["availability.waited"]) == ("fail", None)


@pytest.mark.parametrize(
    ("settings", "grid", "words"),
    [
        ({}, {'images["wep:1"].start': ["1s", "2s"]}, "did you mean 'web:1'"),
        ({}, {"env.NN": [1, 2]}, "the variable 'NN'"),
        ({"env.NN": 1}, {}, "the variable 'NN'"),
    ],
)
def test_a_setting_without_effect_in_any_cell_gets_a_warning(settings, grid, words):
    (note,) = plan(load_scenario(WEB, settings), [1], grid).notes
    assert words in note


def test_a_setting_that_one_cell_uses_gets_no_warning():
    grid = {
        "stack.services.web.image": ["web:1", "web:${TAG}"],
        'images["web:2"].start': ["1s"],
        "env.TAG": [2],
        "env.N": [1],
    }
    assert plan(load_scenario(WEB, {"env.TAG": 3}), [1], grid).notes == ()


@pytest.mark.slow
def test_a_cell_whose_update_was_rolled_back_gets_a_note(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    update = "events: [{at: 0s, update: {service: web, image: 'web:2'}}]"
    (tmp_path / "web.yaml").write_text(WEB + update)
    sweep = ["sweep", "web.yaml", "--seeds=1..2", "-j1", '--grid=images["web:2"].pull=2s,missing']
    note = "the update of web was rolled back in 2 runs"
    run(sweep)
    notes = [line for line in capsys.readouterr().out.splitlines() if "the update of" in line]
    assert notes == [f'note  {note} with images["web:2"].pull=missing']
    run([*sweep, "--format=json"])
    ((cell, (reason, outcome)),) = json.loads(capsys.readouterr().out)["notes"].items()
    assert (cell, outcome) == ('images["web:2"].pull=missing', note)
    assert reason.startswith("event 1 (update): the release of web was rolled back; to test that")


@pytest.mark.slow
def test_a_run_that_needed_no_election_gets_a_note():
    (note,) = sweep_row(ELECTION, "leader_elected", until="30s")["notes"]
    assert "measured no recovery" in note
    crash = {"events.fault.crash": "leader"}
    assert "notes" not in sweep_row(ELECTION, "leader_elected", until="30s", **crash)


@pytest.mark.parametrize(
    ("event", "settings", "notes"),
    [
        ({"crash": "leader"}, {}, [NO_LOSS]),
        ({"partition": "leader"}, {}, [NO_LOSS]),
        ({"pause": "leader"}, {}, [NO_LOSS]),
        ({"partition": "w1", "for": "3s"}, {}, [NO_LOSS]),
        ({"crash": "leader"}, ON_EVERY_NODE, []),
        ({"crash": "w1"}, {}, []),
        ({"crash": "w1", "for": "1s"}, {}, []),
        ({"crash": "w1"}, {DEPLOY: {"mode": "global"}}, []),
        ({"partition": "w1"}, {}, []),
        ({"pause": "w1"}, {}, []),
        ({"drain": "w1"}, {}, []),
        ({"container": {"target": "web.1", "exit": 137}}, {"cluster.managers": 1}, []),
        ({"crash": "w1", "at": "0s"}, {"begin": "converged"}, []),
        ({"crash": "w1", "at": "0s"}, {}, [TOO_EARLY]),
        ({"crash": "w1"}, SLOW_PULL, [TOO_EARLY]),
        ({"crash": "leader"}, SLOW_PULL, [TOO_EARLY]),
        ({"drain": "w1"}, SLOW_PULL, [TOO_EARLY]),
        ({"scale": {"web": 3}}, {}, []),
        ({"scale": {"web": 3}}, SLOW_PULL, []),
        ({"update": {"service": "web", "image": "web:2"}}, {}, []),
    ],
    ids=str,
)
@pytest.mark.slow
def test_a_time_after_a_disruption_gets_a_note_unless_it_is_a_recovery(event, settings, notes):
    row = sweep_row(OUTAGE, "converged", events=[{"id": "it", "at": "10s", **event}], **settings)
    assert row["converged"] is not None
    assert row.get("notes", []) == notes


@pytest.mark.parametrize(
    ("earlier", "notes"),
    [
        ({"at": "9s", "scale": {"web": 4}}, [TOO_EARLY]),
        ({"at": "5s", "crash": "random(running(web))"}, [TOO_EARLY]),
        ({"at": "10s", "crash": "random(running(web))"}, []),
        ({"at": "5s", "scale": {"web": 1}}, []),
    ],
    ids=str,
)
@pytest.mark.slow
def test_an_earlier_event_gets_a_note_if_the_swarm_was_still_busy_with_it(earlier, notes):
    events = [earlier, {"id": "it", "at": "10s", "crash": "running(web)"}]
    row = sweep_row(OUTAGE, "converged", events=events, **{"cluster.workers": 6})
    assert row.get("notes", []) == notes


@pytest.mark.slow
def test_each_figure_counts_the_runs_that_lost_no_task(tmp_path, capsys):
    scenario = load_scenario(OUTAGE, {DEPLOY: {"replicas": 1}})
    grid = {f"{DEPLOY}.replicas": [0, 5]}
    table = simswarm.sweep(scenario, seeds=2, grid=grid, jobs=1, out=tmp_path)
    note = f"{NO_LOSS} in 2 runs"
    for kind in ("ecdf", "band", "phases"):
        (legend,) = table.plot("converged", by="replicas", kind=kind).figure.legends
        assert note in legend.get_title().get_text().replace("\n", " ")
    assert run(["plot", str(tmp_path)]) == 0
    assert note in capsys.readouterr().err


@pytest.mark.slow
def test_a_plot_accepts_another_spelling_of_a_grid_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "web.yaml").write_text(WEB.replace("web:1", "web:1.0"))
    grid = 'images["web:1.0"].start=1s,2s'
    assert run(["sweep", "web.yaml", "--seeds", "1", "-j", "1", "--grid", grid]) == 0
    assert run(["plot", "last", "--by", "images.web:1.0.start"]) == 0
    assert run(["plot", "last", "--by", "images.web:1.0.pull"]) == 2
    assert run(["plot", "last", "--by", "images["]) == 2
