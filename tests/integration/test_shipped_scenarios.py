"""The shipped scenarios pass, are reported consistently, are numbered, and cite their sources."""

from __future__ import annotations

import math
import re

import msgspec
import pytest

import simswarm
from simswarm.cli import seeds
from simswarm.cli.app import run as run_command
from simswarm.cli.show import format_impact
from simswarm.report.facts.history import RunHistory
from simswarm.report.viewer.run_data import RunDataBuilder
from simswarm.report.viewer.tracks import Tracks
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import get_shipped_directory, list_shipped_scenarios
from simswarm.swarm.base.time import SECOND
from tests import digests
from tests.paths import ROOT
from tests.report.viewer.track_states import states
from tests.searches import keep
from tools import gallery

SHIPPED = list_shipped_scenarios()
RUN_WITH_AVAILABILITY = (
    "global-service",
    "host-port-taken",
    "leader-crash",
    "restart-policy",
    "rolling-update",
    "wrong-constraint",
)
"""The scenarios that are run a second time, with an `availability` expectation for each service."""
FAILED_WITH_A_FURTHER_SEED = (
    "force-new-cluster",
    "jobs-run-again",
    "partition",
    "proxy",
    "quorum-lost",
    "random-faults",
    "rolling-update",
    "wedged-leader",
)
"""The scenarios that had to be corrected, because they passed only with some of their seeds."""


def test_lessons_are_numbered_without_gaps_and_ask_one_question():
    lessons = sorted(get_shipped_directory().glob("teaching/[0-9]*.yaml"))
    assert [int(path.name[:2]) for path in lessons] == list(range(1, len(lessons) + 1))
    for path in lessons:
        lesson = load_scenario(path)
        assert lesson.question.endswith("?"), path.name
        assert lesson.look_for, path.name


def test_incidents_cite_where_they_happened():
    for path in get_shipped_directory().glob("incidents/*.yaml"):
        assert re.match(r"# (moby|docker|hashicorp|traefik)/\w+#\d+", path.read_text()), path.name


def test_incidents_name_their_engine():
    incidents = sorted(get_shipped_directory().glob("incidents/*.yaml"))
    assert incidents
    for path in incidents:
        assert "engine" in load_scenario(path).cluster.model_fields_set, path.name


def assert_result_and_story_are_pinned(name, run):
    file = str(SHIPPED[name].resolve().relative_to(ROOT))
    baseline = digests.read_baseline()
    assert file in baseline.scenarios, digests.STORY_HINT
    result = msgspec.convert(run.result, digests.Result)
    assert digests.describe_changes(baseline, {file: result}) == [], digests.HINT
    changes = digests.describe_story_changes({file: digests.format_story(run._story_lines())})
    assert not changes, "\n".join((*changes, digests.STORY_HINT))


@pytest.mark.slow
@pytest.mark.parametrize("name", SHIPPED)
def test_a_shipped_scenario_passes_and_its_reports_agree(name):
    run = simswarm.run(name)
    failed = [(outcome.name, outcome.message) for outcome in run.expectations]
    assert run.verdict == "pass", failed
    assert run.result["expectations"]
    assert all(invariant.holds for invariant in run.invariants)
    assert len(run.invariants) >= 10
    assert all(outcome.line for outcome in run.expectations)
    assert_result_and_story_are_pinned(name, run)
    assert_table_plot_viewer_and_availability_agree(name, run)
    if SHIPPED[name].parent.name == "teaching":
        assert_page_is_small_and_agrees_with_the_run(run)
    if name in gallery.list_gallery_scenarios():
        assert gallery.NAVIGATION in gallery.build_page(name, run).html


@pytest.mark.slow
@pytest.mark.parametrize("name", keep(SHIPPED, FAILED_WITH_A_FURTHER_SEED))
def test_a_shipped_scenario_passes_with_all_its_seeds(name, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(seeds, "LONG_RUN_SECONDS", math.inf)  # The tests already use every core.
    assert run_command(["run", name, "-q"]) == 0, capsys.readouterr().out


def assert_table_plot_viewer_and_availability_agree(name, run):
    impacts = run.result["impact"]
    history = RunHistory(run.trace)
    starts = {service: history.services[service].impact_start or 0 for service in impacts}
    table = format_impact({"": (run.result, run.trace)})
    assert max(map(len, table), default=0) <= 100
    plotted = run.plot("tasks").rows
    page = RunDataBuilder(run.scenario)
    page.add(run.trace)
    lanes = dict(page.build(round(run.result["simulated_seconds"] * SECOND))["healthy"])
    assert lanes.keys() == impacts.keys()
    available = {
        service: count_fewest_healthy(run, service, start) for service, start in starts.items()
    }
    if name in RUN_WITH_AVAILABILITY:
        serving = {
            service: count_fewest_healthy(run, service, start, "serving")
            for service, start in starts.items()
        }
        assert measure_availability(name, run, starts) == serving

    for service, impact in impacts.items():
        start = starts[service]
        rows = [row for row in plotted if row["service"] == service]
        in_plot = [row["running"] for row in rows if row["seconds"] >= start / SECOND]
        in_lane = [count for _, count, _ in lanes[service]][-len(in_plot) :]
        assert in_lane == in_plot
        assert (min(in_plot), max(in_plot)) == (impact["lowest"], impact["highest"])
        assert available[service] == impact["lowest"]
        line = next((line for line in table if line.split()[0] == service), None)
        if line is not None or impact["seconds_too_few"] or impact["seconds_too_many"]:
            assert f"  {impact['lowest']} of " in line


def count_fewest_healthy(run, service, start, state="healthy"):
    """Return the minimum, from `start` on, of a service's healthy or serving containers."""
    truth, counts = GroundTruth(), {start: 0}
    for record in run.trace:
        truth.on_record(record)
        counts[max(record.t_ns, start)] = getattr(truth, state).get(service, 0)
    return min(counts.values())


def measure_availability(name, run, starts):
    # A window opens before the other things that happen at its first instant.
    windows = {service: f"{t + 1}ns..end" for service, t in starts.items()}
    expect = [
        {"name": service, "availability": {"service": service, "min": 1, "during": window}}
        for service, window in windows.items()
    ]
    until = f"{round(run.result['simulated_seconds'] * SECOND)}ns"
    judged = simswarm.run(name, set={"expect": expect, "until": until}).result["expectations"]
    return {result["name"]: result["measured"] for result in judged}


def assert_page_is_small_and_agrees_with_the_run(run):
    assert len(run.view().html.encode()) < 300_000
    tracks, truth, records = Tracks(run.trace), GroundTruth(), list(reversed(run.trace))
    for view in run._views[1:]:
        while records and records[-1].t_ns <= view["t"] * SECOND:
            truth.on_record(records.pop())
        nodes, tasks = states(tracks.nodes, view["t"]), states(tracks.tasks, view["t"])
        for name, node in view["nodes"].items():
            assert (nodes[name].status, not nodes[name].outage) == (node["status"], node["up"])
        alive = {
            (task.node, id) for id, task in tasks.items() if task.status in ("running", "stopping")
        }
        healthy = {key for key, container in truth.containers.items() if container.healthy}
        assert healthy <= alive <= set(truth.containers)
