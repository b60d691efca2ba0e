"""Three bugs in a student's Raft are found and shrunk; the corrected Raft passes."""

from __future__ import annotations

import ast
import inspect
import subprocess
import sys
from pathlib import Path

import pytest

from simswarm import lab
from simswarm.lab.students import VERSIONS, adapt_raft, glue

MISTAKES = {
    "ada": {"election safety"},
    "ben": {"committed entries are durable", "progress", "members catch up"},
    "cleo": {"committed entries are durable", "progress", "members catch up"},
}
STUDENTS = sorted(MISTAKES)
FOLDER = Path(inspect.getfile(glue)).parent


@pytest.fixture(scope="module")
def reports():
    first_seeds = {"ada": 659, "ben": 655, "cleo": 663}  # Each is known to find the mistake.
    return {
        name: lab.hunt(adapt_raft(VERSIONS[name]), seeds=range(first, first + 100), profile="basic")
        for name, first in first_seeds.items()
    }


@pytest.mark.slow
@pytest.mark.parametrize("name", STUDENTS)
def test_a_students_mistake_is_found(reports, name):
    report = reports[name]
    assert report.invariant in MISTAKES[name]
    assert report.runs <= 100


@pytest.mark.slow
@pytest.mark.parametrize("name", STUDENTS)
def test_a_students_mistake_is_found_in_the_first_hundred_seeds(name):
    assert lab.hunt(adapt_raft(VERSIONS[name]), seeds=100, budget=0).invariant in MISTAKES[name]


@pytest.mark.slow
@pytest.mark.parametrize("name", STUDENTS)
def test_a_finding_is_shrunk_and_each_remaining_fault_is_necessary(reports, name):
    counterexample = reports[name].findings[0]
    assert len(counterexample.plan.faults) <= 4
    assert len(counterexample.plan.faults) < len(counterexample.original.faults)
    assert counterexample.necessary == (True,) * len(counterexample.plan.faults)


@pytest.mark.slow
@pytest.mark.parametrize("name", STUDENTS)
def test_the_smallest_plan_shows_the_same_run_again(reports, name):
    counterexample = reports[name].findings[0]
    again = lab.run_plan(adapt_raft(VERSIONS[name]), counterexample.plan)
    assert again.digest == counterexample.outcome.digest
    assert again.message == counterexample.outcome.message


@pytest.mark.slow
@pytest.mark.parametrize("name", STUDENTS)
def test_the_fixed_raft_passes_the_smallest_plan(reports, name):
    outcome = lab.run_plan(
        adapt_raft(VERSIONS[f"{name}-corrected"]), reports[name].findings[0].plan
    )
    assert outcome.verdict == "passed", outcome.message


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [8, pytest.param(1000, marks=pytest.mark.soak)])
@pytest.mark.parametrize("members", [3, 5])
def test_the_corrected_raft_survives(members, seeds):
    report = lab.hunt(adapt_raft(VERSIONS["ada-corrected"]), members=members, seeds=seeds)
    assert report.held, str(report)
    assert report.counters["elections"] > seeds
    assert report.counters["commits"] > 5 * seeds


@pytest.mark.slow
@pytest.mark.parametrize("name", ["ben", "cleo"])
def test_a_mistake_is_found_by_what_clients_see_alone(name):
    class Hidden(adapt_raft(VERSIONS[name])):
        view = None

        def __getattribute__(self, what):
            if what == "view":
                raise AttributeError(what)
            return super().__getattribute__(what)

    report = lab.hunt(Hidden, seeds=400, budget=0)
    assert not report.held
    assert report.counters["views"] == 0


def test_the_students_raft_does_not_depend_on_simswarm():
    tree = ast.parse((FOLDER / "raft.py").read_text())
    imported = [
        alias.name if isinstance(node, ast.Import) else node.module
        for node in ast.walk(tree)
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    ]
    assert imported
    assert all(module.split(".")[0] in sys.stdlib_module_names for module in imported)


def test_the_adapter_has_fifty_lines_of_code():
    tree = ast.parse(inspect.getsource(glue))
    (body,) = [node for node in tree.body if isinstance(node, ast.ClassDef)]
    code = [line for line in ast.unparse(body).splitlines() if line.strip()]
    docs = sum(isinstance(node, ast.Expr | ast.FunctionDef) for node in ast.walk(body))
    assert docs
    assert len(code) <= 50


@pytest.mark.slow
def test_another_process_with_another_hash_seed_finds_the_same():
    code = (
        "from simswarm import lab; from simswarm.lab.students import VERSIONS, adapt_raft;"
        "r = lab.hunt(adapt_raft(VERSIONS['ada']), seeds=range(659, 669), profile='basic');"
        "print(r.findings[0].outcome.digest, len(r.findings[0].plan.faults))"
    )
    answers = [
        subprocess.run(
            [sys.executable, "-c", code],
            env={"PYTHONHASHSEED": seed, "PATH": "", "PYTHONPATH": str(FOLDER.parents[2])},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in ("1", "2")
    ]
    assert answers[0] == answers[1]
