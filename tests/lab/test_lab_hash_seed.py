"""A finding's test pins the hash seed, so that it repeats the failure in any process."""

import math
import os
import subprocess
import sys
import threading
from unittest.mock import Mock

import pytest

from simswarm import lab
from simswarm.lab.hashseed import find_hash_seed

NODE = """
from simswarm import lab

class Picky:
    def __init__(self, setup): pass
    def step(self, given, now):
        assert hash("text") % 3

if __name__ == "__main__":
    if hash("text") % 3 == 0:
        report = lab.hunt(Picky, seeds=1)
        print(report, report.save_test("test_found.py"))
"""


@pytest.fixture
def few_processes():
    """Leave the search for hash seeds on."""


@pytest.mark.slow
def test_a_failure_under_a_random_hash_seed_is_repeated_under_others(tmp_path):
    def python(hash_seed, *words):
        env = os.environ | {"PYTHONHASHSEED": str(hash_seed)}
        command = [sys.executable, *words]
        return subprocess.run(command, env=env, cwd=tmp_path, capture_output=True, text=True)

    (tmp_path / "picky.py").write_text(NODE)
    printed = next(filter(None, (python("random", "picky.py").stdout for _ in range(100))))
    assert "hash_seed=" in printed
    harmless = next(n for n in range(99) if python(n, "-c", "exit(hash('text') % 3)").returncode)
    test = "import test_found as t; [one() for n, one in vars(t).items() if n[:5] == 'test_']"
    assert "AssertionError: m1: AssertionError" in python(harmless, "-c", test).stderr


def test_a_known_hash_seed_is_pinned_without_another_run(monkeypatch):
    monkeypatch.setattr("simswarm.lab.finding.get_current_hash_seed", lambda: 7)
    monkeypatch.delattr("simswarm.lab.finding.run_plan")
    assert "hash_seed=7)" in lab.hunt(lambda setup: 1 / 0).findings[0].as_test()


def test_the_first_hash_seed_that_reproduces_the_failure_is_pinned():
    passed, failed = Mock(invariant=""), Mock(invariant="election safety")
    assert find_hash_seed(Mock(side_effect=[passed, failed]), failed, math.inf) == (1, "")


def test_the_report_says_if_the_hash_seed_cannot_be_pinned(monkeypatch):
    monkeypatch.setattr("simswarm.lab.finding.get_current_hash_seed", lambda: None)
    lock = threading.Lock()
    assert "the test pins no hash seed" in str(lab.hunt(lambda setup: lock.release()))


@pytest.mark.slow
def test_a_hunt_runs_only_the_named_file_and_its_imports_from_the_current_directory(tmp_path):
    for name in (
        *sys.stdlib_module_names,
        "greenlet",
        "cloudpickle",
        "msgspec",
        "simswarm",
        "rich",
    ):
        (tmp_path / f"{name}.py").write_text(f"open('{name}.executed', 'w'); raise SystemExit(9)")
    (tmp_path / "sibling.py").write_text("def fail(*arguments): raise KeyError('planted')")
    (tmp_path / "mine.py").write_text(
        "import sibling\nfrom simswarm import lab\n"
        "class Member(lab.Process): main = serve = sibling.fail"
    )
    command = [sys.executable, "-Pm", "simswarm", "lab", "hunt", "mine.py:Member"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    # The saved test starts a child process, because it pins the hash seed.
    (saved,) = tmp_path.rglob("test_*.py")
    script = (
        "import runpy, simswarm.lab.search, simswarm.lab.process.program\n"
        f"found = runpy.run_path({str(saved)!r})\n"
        "try: [test() for name, test in found.items() if name.startswith('test_')]\n"
        # To print a traceback, Python 3.15 would itself import from the test's directory.
        "except AssertionError as error: raise SystemExit(str(error))"
    )
    command = [sys.executable, "-Pc", script]
    replayed = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert not list(tmp_path.glob("*.executed"))
    assert "KeyError: 'planted'" in done.stdout, done.stderr
    assert "KeyError: 'planted'" in replayed.stderr
