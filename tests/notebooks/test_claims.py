"""Check the claims in the text of each notebook against the variables that its cells define."""

from __future__ import annotations

import ast
import re
from types import SimpleNamespace

import numpy as np
import pytest

import simswarm
from tests.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
NOTEBOOKS = ROOT / "notebooks"
long_study = pytest.mark.soak
"""Marks a notebook whose claims need all of its many runs. `make update` checks it too."""


class Notebook:
    """A notebook whose code cells are executed in order, in the test's process."""

    def __init__(self, number: str) -> None:
        import jupytext

        (self.path,) = NOTEBOOKS.glob(f"{number}-*.py")
        cells = jupytext.read(self.path).cells
        self.remaining = [cell.source for cell in cells if cell.cell_type == "code"]
        self.namespace = {"__name__": "__main__"}
        self.has_shown_page = False

    def run(self, through: str | None = None) -> SimpleNamespace:
        """Execute cells through the next one that contains `through`, or else to the end."""
        while self.remaining:
            source = self.remaining.pop(0)
            self._execute(source)
            if through is not None and through in source:
                break
        else:
            assert through is None, f"no remaining cell contains {through!r}"
            assert self.has_shown_page
        return SimpleNamespace(**self.namespace)

    def _execute(self, source: str) -> None:
        """Execute a cell, and render the value of its last expression as Jupyter does."""
        cell = ast.parse(source)
        last = cell.body.pop() if cell.body and isinstance(cell.body[-1], ast.Expr) else None
        exec(compile(cell, self.path.name, "exec"), self.namespace)
        if last is None:
            return
        value = eval(compile(ast.Expression(last.value), self.path.name, "eval"), self.namespace)
        for method in ("__repr__", "_repr_html_", "_repr_png_"):
            if hasattr(value, method):
                self.has_shown_page |= "<iframe" in str(getattr(value, method)())


@pytest.fixture(autouse=True)
def _isolate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("matplotlib.pyplot.show", lambda: None)


def list_verdicts(run: simswarm.Run) -> list[str]:
    return [expectation.verdict for expectation in run.expectations]


def find_times(run: simswarm.Run, kind: str, **fields: str) -> list[float]:
    """Return the times of the matching records, from the start of the update at 10 s onwards."""
    return [
        record.t
        for record in run.trace.records(kind)
        if record.t >= 10 and fields.items() <= dict(record.fields).items()
    ]


def test_three_delays_add_up_after_the_leader_crashes():
    notebook = Notebook("01")
    swarm = notebook.run(through='until="converged"').swarm
    assert [node["tasks"] for node in swarm.nodes.values()] == [1, 1, 1, 1, 1]
    assert [node["role"] for node in swarm.nodes.values()].count("manager") == 3

    lesson = notebook.run(through='swarm.advance("5s")')
    assert swarm.leader is None
    assert swarm.services["web"]["running"] == 5
    assert swarm.nodes[lesson.old_leader]["status"] == "ready"

    lesson = notebook.run()
    times = lesson.find_times
    assert times("raft.role", role="leader") == [lesson.elected]
    assert times("node.state", subject=lesson.old_leader, to="down") == [lesson.declared_down]
    assert times("engine.container", action="start") == [lesson.started]
    assert 10 <= lesson.elected <= 20
    assert min(times("node.state") + times("task.state")) >= lesson.elected
    assert len(times("node.state", to="unknown")) == 5
    assert 27 <= lesson.declared_down - lesson.elected <= 33
    assert 5 <= lesson.started - lesson.declared_down < 7
    assert len(times("engine.container", action="die")) == 1
    assert swarm.services["web"]["running"] == 5
    assert list_verdicts(lesson.attempt) == ["fail"] * 3
    assert lesson.solved.verdict == "pass"


def test_a_task_is_pending_until_a_node_passes_all_filters():
    lesson = Notebook("02").run()
    assert sorted(task["state"] for task in lesson.tasks) == ["pending", "running"]
    assert "insufficient resources on 1 node" in lesson.explanation
    assert "constraints not satisfied on 2 nodes" in lesson.explanation
    assert lesson.placements == {
        "unchanged": ["w1"],
        "w2 has the label": ["w1", "w2"],
        "w1 has 6 GB": ["w1", "w1"],
    }
    assert list_verdicts(lesson.attempt)[:3] == ["fail"] * 3
    assert lesson.solved.verdict == "pass"


@long_study
def test_only_start_first_with_a_health_check_loses_no_requests():
    lesson = Notebook("03").run()
    runs = lesson.runs
    assert [name for name, run in runs.items() if run.verdict == "pass"] == ["both"]
    assert runs["both"].result["services"]["shop"]["running"] == 1
    assert round(runs["both"].result["traffic"][0]["requests"] / 40) == 10

    for run in (runs["defaults"], runs["health check"]):
        (started,) = find_times(run, "engine.container", action="start")
        assert min(find_times(run, "engine.container", action="die")) < started
        assert min(find_times(run, "request.failed")) < started
        assert find_times(run, "traffic.balancer", action="restore")

    (started,) = find_times(runs["start-first"], "engine.container", action="start")
    failures = find_times(runs["start-first"], "request.failed")
    assert started <= min(failures) <= max(failures) < started + 2.1
    assert list_verdicts(lesson.attempt)[:3] == ["fail"] * 3
    assert lesson.solved.verdict == "pass"


@long_study
def test_a_promise_that_one_run_keeps_is_broken_by_other_seeds():
    lesson = Notebook("04").run()
    assert lesson.run.verdict == "pass"
    assert simswarm.run(lesson.SCENARIO, seed=1).digest == lesson.run.digest
    assert len(lesson.table) - lesson.passed > len(lesson.table) / 5
    assert lesson.count_campaigns(lesson.fastest) == 1 < lesson.count_campaigns(lesson.slowest)

    by_tick = lesson.ticks.by("cluster.raft.election_tick")
    assert by_tick[3].interval("leader_elected")[1] < by_tick[10].interval("leader_elected")[0]
    assert np.ptp(by_tick[3]["leader_elected"]) < np.ptp(by_tick[10]["leader_elected"])

    assert len(lesson.failover_times) == 40
    assert lesson.failover_times.max() < 60  # a run that never elected a leader would be inf
    assert (1 - 0.07) ** 40 > 0.05
    assert (1 - 0.01) ** 299 < 1 - 0.95 < (1 - 0.01) ** 298
    assert not any(lesson.attempt.values())
    assert all(lesson.solved.values())


@long_study
def test_a_leader_crash_delays_the_autoscaler_by_a_command_timeout():
    lesson = Notebook("05").run()
    requests = lesson.list_requests(lesson.baseline)
    assert 900 < len(requests) < 1000
    assert requests[requests.t > 90].duration.max() < 0.9
    (failed,) = [call for call in lesson.crashed.trace.records("call") if call.get("error")]
    assert round(failed.get("duration")) == 20
    slow = lesson.count_slow_requests(lesson.baseline)
    assert 50 < slow < lesson.count_slow_requests(lesson.crashed) / 1.5
    assert not any(lesson.attempt.values())
    assert all(lesson.solved.values())


@long_study
def test_packing_with_replicas_apart_avoids_fragmentation_and_outages():
    lesson = Notebook("06").run()
    means, errors = lesson.means, lesson.errors
    assert set(lesson.table["verdict"]) == {"pass"}
    services = lesson.run.result["services"].values()
    assert len(lesson.list_tasks(lesson.run, lesson.END)) == sum(s["replicas"] for s in services)
    runs = (lesson.run, simswarm.run(lesson.scenario, seed=1))
    packed, default = ([crash.node for crash in run.trace.records("process.crash")] for run in runs)
    assert packed == default

    spread, *others = means["waiting tasks"]
    assert spread > 0.1 > 0.01 > max(others)
    assert list(means["nodes in use"].sort_values().index) == ["binpack", "pack_apart", "spread"]
    lost = "tasks lost per crash"
    assert (means - 2 * errors)[lost].max() < (means + 2 * errors)[lost].min()
    assert list(means.index[means["outages"] > 0]) == ["binpack"]
    assert not any(lesson.attempt.values())
    assert all(lesson.solved.values())


@long_study
def test_a_larger_swarm_converges_later_only_with_packet_loss():
    lesson = Notebook("07").run()
    lossless, _, lossy = lesson.medians.T.to_numpy()
    assert np.ptp(lossless) < 0.05
    assert list(lossy) == sorted(lossy)
    assert round(lossy[-1] / lossy[0]) == 2

    for workers, seconds in lesson.scaling_times.items():
        more_per_node = (200 - 10) / (workers + 1)
        assert (seconds[200] - seconds[10]) / more_per_node == pytest.approx(0.1, rel=0.1)
    assert (lesson.scaling_times[8] < lesson.scaling_times[2]).all()

    in_timeouts = lesson.election_times.div(lesson.election_times.index, axis="index")
    assert in_timeouts["median"].between(0.95, 1.3).all()
    assert (in_timeouts["max"] > 2).all()
    slowest = lesson.election_runs.loc[lesson.election_runs["leader_elected"].idxmax()]
    settings = {lesson.TIMEOUT: int(slowest[lesson.TIMEOUT])}
    run = simswarm.run(lesson.ELECTION, int(slowest["seed"]), settings)
    assert len(find_times(run, "raft.role", role="candidate")) > 1

    assert set(lesson.gossip_runs["verdict"]) == {"pass"}
    assert lesson.gossip_times["median"].is_monotonic_increasing
    width = re.search(rb"/MediaBox \[ 0 0 ([\d.]+) ", lesson.PDF.read_bytes())[1]
    assert float(width) / 72 == pytest.approx(3.4)
    assert not any(lesson.attempt.values())
    assert all(lesson.solved.values())


@long_study
def test_a_search_refutes_only_unsafe_quorums_and_may_miss_some():
    lesson = Notebook("08").run()
    assert "fail" not in lesson.verdicts
    assert {"pass", "undecided"} == set(lesson.verdicts)
    assert len(lesson.counterexample.scenario.events) <= 4
    assert lesson.counterexample.outcome.invariant == "linearizable"
    leaders = {(e["term"], e["leader"]) for e in lesson.elections}
    assert len({term for term, _ in leaders}) < len(leaders)
    refuted = {pair for pair, examples in lesson.refuted_after.items() if examples}
    assert not any(lesson.is_safe(*pair) for pair in refuted)
    assert {(2, 2), (2, 3)} <= refuted
    assert not any(lesson.attempt.values())
    assert all(lesson.solved.values())
