"""The benchmarks run and report their results; no test depends on the speed."""

from __future__ import annotations

import json

import pytest

from tests.searches import sample
from tools.benchmarks import raft_core
from tools.benchmarks.__main__ import write
from tools.benchmarks.cluster import CASES, Case, Figures, find, measure
from tools.benchmarks.report import Report, summary
from tools.benchmarks.running import rounds, run


def figures(name="c", **changes):
    plain = {
        "digest": "sha256:1", "simulated": 100.0, "cpu": 2.0, "steps": 4000, "bare_calls": 1e7,
        "rss": 50 * 2**20,
    }  # fmt: skip
    return Figures(name, **(plain | changes))


@pytest.mark.slow
@pytest.mark.parametrize("name", sample(case.name for case in CASES))
def test_every_case_runs_at_a_small_size(name):
    case = find(name).tiny()
    found = measure(case)
    assert found.digest.startswith("sha256:")
    assert found.simulated == case.seconds
    assert found.steps > 0
    assert found.tasks == case.services * case.replicas
    assert (found.writes > 0) == (case.writes > 0)
    assert found.failed_writes == 0 or case.faults
    assert (found.faults > 0) == case.faults
    assert (found.checked > 0) == case.watched


@pytest.mark.slow
def test_invariants_do_not_change_the_measured_run():
    assert measure(find("writes-25").tiny()).digest == measure(find("writes-25-bare").tiny()).digest


def test_a_violated_invariant_gives_no_result(monkeypatch):
    monkeypatch.setattr(
        "tools.benchmarks.swarms.Swarm.problems", lambda swarm: ["election safety: no"]
    )
    with pytest.raises(RuntimeError, match="election safety"):
        measure(find("idle-5").tiny())


@pytest.mark.slow
def test_a_case_runs_in_a_process_of_its_own():
    found = run(find("writes-25"), tiny=True)
    assert found.name == "writes-25"


def test_rounds_take_turns_and_must_agree(monkeypatch):
    asked, digests = [], iter(["sha256:1", "sha256:1", "sha256:1", "sha256:2"])

    def one(case, *, tiny):
        asked.append(case.name)
        return figures(case.name, digest=next(digests))

    monkeypatch.setattr("tools.benchmarks.running.run", one)
    cases = [find("idle-5"), find("idle-25")]
    with pytest.raises(RuntimeError, match="idle-25: rounds with different digests"):
        rounds(cases, 2, tiny=True, log=lambda line: None)
    assert asked == ["idle-5", "idle-25", "idle-5", "idle-25"]


def test_a_case_is_evaluated_by_its_median():
    case = Case("c", "a case", 100, target=50)
    rows = [figures(cpu=cpu) for cpu in (2.0, 90.0, 1.0)]
    row = summary(case, rows)
    assert row["simulated_seconds_per_cpu_second"] == 50
    assert row["events_per_simulated_second"] == 40
    assert [target["reached"] for target in row["targets"]] == [True]
    assert summary(Case("c", "", 100, target=51), rows)["targets"][0]["reached"] is False


def test_limits_of_time_memory_and_creations_are_evaluated():
    case = Case("c", "a case", 100, cpu_limit=2, memory_limit=40 * 2**20, creations=200)
    row = summary(case, [figures(tasks=300, creation_cpu=1.0)])
    assert [target["reached"] for target in row["targets"]] == [True, False, True]
    assert row["task_creations_per_cpu_second"] == 300


def test_the_report_has_ratios_targets_and_the_machine(tmp_path):
    report = Report({"cpu": "a chip", "cores": 2, "python": "CPython 3.11"}, 3, "Written by me")
    case = Case("writes-25", "writes", 100, target=60)
    report.add_swarm(case, [figures()])
    report.add_pairs({"writes-25": [figures(cpu=3.0)], "writes-25-bare": [figures(cpu=2.0)]})
    write(report, tmp_path)
    data = json.loads((tmp_path / "benchmarks.json").read_text())
    assert data["machine"]["cpu"] == "a chip"
    assert [row["ratio"] for row in data["ratios"]] == [1.5]
    text = (tmp_path / "benchmarks.md").read_text()
    assert "Written by me. Cpu a chip;" in text
    assert "`idle-25`, `writes-25-bare`, `large-1000`." in text.partition("Not measured: ")[2]
    for part in ("a chip", "**falls short**", "| 40.0 |"):
        assert part in text


def test_the_raft_core_gives_its_figures(monkeypatch):
    monkeypatch.setattr(raft_core, "ROUNDS", 1)
    monkeypatch.setattr(raft_core, "best", lambda run, amount: (run(64), 1.0)[1])
    assert raft_core.measure(3)["messages_per_proposal"] > 0
