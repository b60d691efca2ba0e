"""Together, the parts of CI run exactly what the whole of CI runs."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from collections import Counter
from pathlib import Path

import yaml

from tests.conftest import QUICK_TESTS, REAL_TIME_TESTS
from tests.paths import ROOT


def make(*arguments: str) -> str:
    """Run make independently of an enclosing make, and return its output."""
    command = ["make", "--no-print-directory", "--assume-old=.venv/.test", *arguments]
    environment = {"PATH": os.environ["PATH"]}
    return subprocess.check_output(command, cwd=ROOT, env=environment, text=True)


def find_test_files(paths: list[str]) -> set[Path]:
    files = set()
    for path in paths:
        assert (ROOT / path).exists(), path
        files |= {ROOT / path} if path.endswith(".py") else set((ROOT / path).rglob("test_*.py"))
    return files


def list_work(target: str) -> Counter[str]:
    """Count the test files, with their marker expression, and the other commands of a target."""
    work: Counter[str] = Counter()
    for line in make("--dry-run", target).replace(".venv/bin/", "").splitlines():
        words = shlex.split(line.removeprefix("nice "))
        if words[:3] == ["python", "-m", "pytest"]:
            markers = words[words.index("-m", 3) + 1]
            selected = [word for word in words if word.startswith("tests")]
            ignored = [word.partition("=")[2] for word in words if word.startswith("--ignore=")]
            files = find_test_files(selected) - find_test_files(ignored)
            work.update(f"{markers}: {file}" for file in files)
        elif "make" not in words:  # A dry run also prints the commands of a nested make.
            work[line] += 1
    return work


def test_the_parts_run_everything_in_the_longer_suite_exactly_once():
    whole = list_work("test-long")
    parts = [list_work(f"test-long-{part}") for part in make("parts").split()]
    assert sum(parts, Counter()) == whole
    assert {f"not quick and not soak: {file}" for file in find_test_files(["tests"])} < set(whole)


def test_the_files_that_the_quick_suite_leaves_out_belong_to_the_longer_one():
    quick = list_work("test")
    for file in find_test_files(["tests"]):
        path = file.relative_to(ROOT).as_posix()
        may_be_quick = path.startswith(QUICK_TESTS) and not path.startswith(REAL_TIME_TESTS)
        assert (f"quick: {file}" in quick) == may_be_quick


def test_the_soak_does_not_take_a_long_search_for_a_hang():
    longest_search_seconds = 30 * 60  # for unlawful verdicts, on a slow machine
    commands = make("--dry-run", "soak")
    timeouts = re.findall(r"-m pytest .*-o faulthandler_timeout=(\d+)", commands)
    assert len(timeouts) == commands.count("-m pytest")
    assert min(map(int, timeouts)) > longest_search_seconds


def test_the_hosted_workflow_runs_every_part():
    workflow = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())
    assert workflow["jobs"]["test-long"]["strategy"]["matrix"]["part"] == make("parts").split()
