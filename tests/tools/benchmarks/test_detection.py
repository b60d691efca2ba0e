"""Detection power: interrupted searches continue, and the pages match the journal."""

from __future__ import annotations

import argparse
import csv
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from simswarm.hunt.raft.states import PROBES
from tests.hunt.fault_kinds import FAULT_KINDS
from tools.benchmarks import detection
from tools.benchmarks.catalogues import BUGS, CONSENSUS, CONTROL_PLANE, CONTROLS
from tools.benchmarks.detection import JobRunner, controls, searches, shrinks
from tools.benchmarks.detectionpage import write_pages
from tools.benchmarks.journal import Journal


def options(**changes):
    plain = {
        "only": ["R07"], "parts": ["main"], "cpu": 5.0, "cpu_others": 1.0, "repeats": 1,
        "equivalent": False,
    }  # fmt: skip
    return argparse.Namespace(**(plain | changes))


@pytest.fixture
def journal(tmp_path):
    return Journal(tmp_path / "journal.jsonl")


def carry_out(journal, jobs, until=None):
    # in this process, so that nothing is planted in another test's worker
    with ThreadPoolExecutor(1) as pool:
        JobRunner(journal, pool, 1, until or time.monotonic() + 60).run(list(jobs))


def search(mutant="E05", *, repeat=0, part="main", **figures):
    plain = {"runs": 10, "cpu": 0.5, "alarms": 0, "first": 1}
    return {"part": part, "mutant": mutant, "repeat": repeat} | plain | figures


def hunted(profile="no-faults", *, first=1, alarms=(), counters=()):
    return {
        "part": "control", "mutant": "", "repeat": 0, "profile": profile, "first": first,
        "runs": 100, "cpu": 1.0, "steps": 5000, "simulated": 10**11, "verdicts": {"passed": 100},
        "counters": dict.fromkeys(counters, 1), "alarms": list(alarms),
    }  # fmt: skip


@pytest.mark.slow
def test_a_bug_is_found_once_and_its_failure_reduced(journal, tmp_path):
    carry_out(journal, searches(journal, options()))
    found = journal.search("main", "R07", 0)
    assert found.found
    assert found.invariant in BUGS["R07"].bugs["R07"].caught_by
    assert not list(searches(journal, options()))
    carry_out(journal, shrinks(journal, options()))
    assert journal.small("R07")["necessary"] <= journal.small("R07")["after"]
    assert not list(shrinks(journal, options()))
    again = Journal(tmp_path / "journal.jsonl")
    assert again.search("main", "R07", 0) == found


def test_a_search_continues_after_the_seeds_it_has_tried(journal):
    journal.add(search("E12", cpu=2.0))
    journal.add(search("E12", cpu=2.0))
    (job,) = searches(journal, options(only=["E12"]))
    assert job.cpu == pytest.approx(1.0)
    assert job.first == 1 + detection.SEED_DISTANCE + 20
    assert not list(searches(journal, options(only=["E12"], cpu=4.0)))
    assert list(searches(journal, options(only=["E12"], cpu=60.0)))


@pytest.mark.slow
def test_violations_of_the_correct_code_are_no_findings(journal, monkeypatch):
    accused = BUGS["R07"].targets["main"]("R07")
    monkeypatch.setitem(BUGS["R07"].targets, "main", lambda bug: accused)
    monkeypatch.setattr(detection, "CHECKPOINT_SECONDS", 1.0)
    carry_out(journal, searches(journal, options(cpu=1.0)))
    assert not journal.search("main", "R07", 0).found
    assert sum(line["alarms"] for line in journal.of("main")) > 0


def test_equivalent_bugs_are_only_searched_on_request(journal):
    assert not list(searches(journal, options(only=["E21"])))
    assert list(searches(journal, options(only=["E21"], equivalent=True)))


def test_an_incomplete_journal_line_is_repeated(tmp_path):
    path = tmp_path / "journal.jsonl"
    path.write_text(json.dumps(search()) + "\n" + json.dumps(search())[:20])
    journal = Journal(path)
    journal.add(search(repeat=1))
    assert [one.runs for one in Journal(path).searches("main", "E05")] == [10, 10]


def test_the_control_is_spread_evenly_and_continues(journal):
    jobs = list(controls(journal, 100 * len(CONTROLS)))
    assert sorted(job.profile for job in jobs) == sorted(CONTROLS)
    journal.add(hunted(jobs[0].profile, first=jobs[0].first))
    assert list(controls(journal, 100 * len(CONTROLS))) == jobs[1:]
    (job,) = controls(journal, 100, ["churn"])
    assert (job.profile, job.count) == ("churn", 100)


def test_the_control_hunts_the_correct_code(journal):
    carry_out(journal, [detection.Job("control", first=1, profile="churn", count=5)])
    (line,) = journal.of("control")
    assert (line["runs"], line["alarms"], line["verdicts"]["passed"]) == (5, [], 5)


@pytest.mark.slow
def test_a_catalogue_has_its_own_page_with_a_budget_in_hunts(journal, tmp_path):
    journal.add(search("O10", runs=60, seed=7, invariant="running tasks are not deleted"))
    journal.add(search("O12", runs=61, seed=7, invariant="running tasks are not deleted"))
    journal.add(search("E05", seed=7, invariant="election safety"))
    write_pages(journal, tmp_path, CONTROL_PLANE)
    page = (tmp_path / "detection-power-control-plane.md").read_text()
    assert "**1 of 2** are found within 60 hunts" in page
    assert "E05" not in page


@pytest.mark.slow
def test_pages_count_what_was_not_found(journal, tmp_path):
    journal.add(search("E05", seed=7, invariant="election safety"))
    journal.add(search("E23", cpu=60.0))
    journal.add(search("E12", cpu=60.0))
    journal.add({"part": "shrink", "mutant": "E05", "repeat": 0, "before": 9, "after": 2,
                 "necessary": 2})  # fmt: skip
    assert write_pages(journal, tmp_path, CONSENSUS) == []
    page = (tmp_path / "detection-power-consensus.md").read_text()
    assert "safety bugs: **1 of 2**" in page
    assert "2 of 3" not in page
    assert "1 of 3 are found by at least one search" in page
    assert "**not found** | 0 of 1 | > 20 |" in page
    assert "| 9 to 2 | 2 of 2 |" in page
    assert "- E23, the longer log wins, whatever its terms: 60 s (10 hunts)." in page
    assert "the correct code was not hunted yet" in page
    assert "stopped after" not in page
    assert (tmp_path / "detection-power-consensus.png").stat().st_size > 1000
    rows = list(
        csv.DictReader((tmp_path / "detection-power-consensus.csv").read_text().splitlines())
    )
    assert {row["id"] for row in rows} == set(CONSENSUS.bugs)
    assert [row["found"] for row in rows if row["id"] in ("E05", "E23")] == ["1", "0"]


@pytest.mark.slow
def test_pages_say_which_searches_were_stopped_early(journal, tmp_path):
    journal.add(search("E05", seed=7, invariant="election safety"))
    journal.add(search("E23", cpu=2.0))
    write_pages(journal, tmp_path, CONSENSUS)
    page = (tmp_path / "detection-power-consensus.md").read_text()
    assert "Of the others, 1 had a shorter search: it was stopped after 2" in page


def test_pages_name_false_alarms_and_missing_faults(journal, tmp_path):
    counters = {*FAULT_KINDS, *PROBES} - {"wipe"}
    journal.add(hunted(counters=counters, alarms=[(5, "log matching", "at 3")]))
    problems = write_pages(journal, tmp_path, CONSENSUS)
    assert problems == [
        "false alarm: no-faults, seed 5: log matching: at 3",
        "never seen in 100 hunts of the correct code: wipe",
    ]
    page = (tmp_path / "detection-power-consensus.md").read_text()
    assert "**false alarms: 1 in 100 hunts**" in page
    assert "| wipe | **0** |" in page
