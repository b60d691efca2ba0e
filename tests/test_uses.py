"""One short end-to-end test of each simulated use, of `audit` and of the lab, for `make test`."""

import io
import json
import re
from pathlib import Path

import pytest
from hypothesis import given, settings

from simswarm import lab
from simswarm.cli.app import run
from simswarm.lab.students import VERSIONS, adapt_raft
from simswarm.testing import SETTINGS, raft_runs, simulate
from tests.digests import HINT, read_baseline


@pytest.fixture(autouse=True)
def _work_in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_a_failover_has_its_pinned_digest_and_replays(capsys):
    pinned = read_baseline().scenarios["scenarios/teaching/01-leader-crash.yaml"]
    assert run(["run", "leader-crash", "--seed", "1", "--format", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["digest"] == pinned.digest, HINT
    assert run(["replay", "last", "--verify"]) == 0
    assert "identical" in capsys.readouterr().out


def test_a_property_test_of_raft_fails_only_with_a_planted_bug():
    def search(examples, **options):
        @given(raft_runs(managers=3, **options))
        @settings(SETTINGS, max_examples=examples, derandomize=True, database=None)
        def check(example):
            simulate(example)

        check()

    search(3)
    with pytest.raises(AssertionError, match="elected by a majority"):
        search(100, mutant="E05")


def test_a_sweep_is_plotted(capsys):
    assert run(["sweep", "leader-crash", "--seeds", "1..2", "-j", "1"]) == 0
    assert "2 of 2" in capsys.readouterr().out
    assert run(["plot", "last", "--out", "plot.png"]) == 0
    assert Path("plot.png").read_bytes().startswith(b"\x89PNG")


def test_a_student_creates_a_service_in_the_playground(capsys, monkeypatch):
    typed = "docker swarm init\ndocker service create --name web nginx\ndocker service ls\n"
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    assert run(["play", "--terminal"]) == 0
    assert re.search(r"web +replicated +1/1", capsys.readouterr().out)


def test_an_audit_finds_an_unpinned_database(capsys):
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    Path("stack.yml").write_text(json.dumps({"services": {"db": db}, "volumes": {"data": {}}}))
    assert run(["audit", "stack.yml", "--nodes", "2", "-j", "1"]) == 1
    assert "error[data-left-behind]" in capsys.readouterr().out


def test_the_lab_finds_a_students_mistake_and_accepts_its_correction():
    report = lab.hunt(adapt_raft(VERSIONS["ada"]), seeds=100, budget=0)
    assert report.invariant == "election safety"
    assert lab.run_plan(adapt_raft(VERSIONS["ada-corrected"]), report.plan).verdict == "passed"
