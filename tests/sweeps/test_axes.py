"""Distributions show the limit that belongs to the measured value."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.shipped import find_scenario
from simswarm.sweeps.axes import build_axis

SCENARIO = """\
simswarm: 1
name: limits
cluster: {managers: 1, workers: 0}
until: 15s
stack: {services: {web: {image: "web:1"}}}
expect:
  - {name: up, running: {service: web, exactly: 1, within: 5s}}
  - {eventually: services.web.running == 1, within: 8s}
  - {raft: {leader_changes: 3, committed_lost: 7}}
  - {raft: {committed_lost: 5}}
  - {availability: {service: web, max_downtime: 4s, during: 5s..end}}
  - {availability: {service: web, max_downtime: 4s, min: 30%, during: 5s..end}}
sweep: {seeds: 1..2, measure: [up]}
"""


def test_the_limit_is_as_far_from_the_measured_value_as_the_margin_says():
    done = simswarm.run(SCENARIO)
    for outcome in done.expectations:
        limit = build_axis(done.scenario, outcome.name).limit
        assert abs(limit - outcome.measured) == pytest.approx(outcome.margin), outcome


def test_broken_connections_have_their_own_axis():
    scenario = simswarm.load_scenario(find_scenario("idle-connections-break"))
    assert build_axis(scenario, "10 idle minutes don't")[:2] == ("broken connections", 0)


@pytest.mark.slow
def test_the_plot_of_a_sweep_has_limit_and_axis_title(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "limits.yaml").write_text(SCENARIO)
    assert run(["sweep", "limits.yaml", "-j", "1", "--out", "sweep"]) == 0
    assert run(["plot", str(next(tmp_path.rglob("runs.csv")).parent), "--out", "up"]) == 0
    figure = (tmp_path / "up.svg").read_text()
    assert "limit 5 s" in figure
    assert "time until 'up' holds (s)" in figure
    assert "limits: up" in figure


@pytest.mark.parametrize(
    ("expectation", "title"),
    [
        ("converged: {}", "convergence time (s)"),
        ("leader_elected: {}", "election time (s)"),
        ("update: {service: web, state: completed}", "update time (s)"),
        ("update: {service: web, state: rollback_completed}", "time until rollback completed (s)"),
    ],
)
def test_the_axis_of_a_time_names_the_quantity_and_its_unit(expectation, title):
    text = SCENARIO.replace("running: {service: web, exactly: 1, within: 5s}", expectation)
    assert build_axis(simswarm.load_scenario(text), "up").title == title
