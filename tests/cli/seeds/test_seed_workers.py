"""After a long first run, the other seeds run in worker processes, with the same outcome."""

from __future__ import annotations

import json
import math
import multiprocessing
import os
import pickle
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from simswarm.check.invariant import Invariant
from simswarm.cli import progress, seeds
from simswarm.cli.app import run as run_command
from simswarm.parallel import executor
from simswarm.runner.runner import ScenarioRunner

pytestmark = pytest.mark.slow

SWARM = """\
simswarm: 1
cluster: {managers: 1, workers: 3}
begin: converged
until: 2s
stack:
  services:
    db: {image: "db:${TAG:-1}", secrets: [password]}
  secrets: {password: {file: password.txt}}
"""
LUCKY = SWARM + "expect: [{placement: {service: db, never: [w3]}}]\n"
SOUND = SWARM + "expect: [{running: {service: db, at_least: 1}}]\n"
STRATEGIES = """\
import multiprocessing, os, pathlib, threading

calls = []
lock = threading.Lock()

def count(task, nodes):
    calls.append(task)
    return nodes[len(calls) % len(nodes)]

def draw(task, nodes):
    return nodes[int(task.random * len(nodes))]

def use_lock(task, nodes):
    with lock:
        return nodes[0]

def die(task, nodes):
    if multiprocessing.parent_process():
        os._exit(1)
    return nodes[0]

def fail_later(task, nodes):
    if pathlib.Path("called").exists():
        raise ValueError("no node")
    pathlib.Path("called").touch()
    return nodes[0]
"""


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("password.txt").write_text("hunter2")
    Path("mine.py").write_text(STRATEGIES)


@pytest.fixture
def cli(capsys, monkeypatch):
    """Run a scenario; return the exit code, the output, and the seeds that this process ran."""
    seeds_here = []
    form = ScenarioRunner.form

    def note_seed(runner, *arguments):
        seeds_here.append(runner.seed)
        form(runner, *arguments)

    monkeypatch.setattr(ScenarioRunner, "form", note_seed)

    def run(text, *options, cores=2, long_run_seconds=0):
        monkeypatch.setattr(seeds, "LONG_RUN_SECONDS", long_run_seconds)
        monkeypatch.setattr(executor, "count_available_cores", lambda: cores)
        Path("scenario.yaml").write_text(text)
        seeds_here.clear()
        code = run_command(["run", "scenario.yaml", *options])
        assert not multiprocessing.active_children()
        output = re.sub(r" in [\d.]+ s\n", "\n", capsys.readouterr().out)
        return code, re.sub(r'"timing": \{.*?\}', '"timing": {}', output, flags=re.S), [*seeds_here]

    return run


@pytest.mark.parametrize(
    ("text", "options", "code"),
    [
        (SOUND, ["--format", "json"], 0),
        (LUCKY, ["--env", "TAG=2", "-v"], 1),
        (LUCKY, ["--format", "ndjson"], 1),
        (LUCKY, ["--strategy", "mine.py:count"], 0),  # Its third call would choose w3.
        (LUCKY.replace("w3", "w2"), ["--strategy", "mine.py:draw"], 1),
    ],
)
def test_the_output_does_not_depend_on_the_cores(cli, text, options, code):
    alone, parallel = cli(text, *options, cores=1), cli(text, *options, cores=3)
    assert parallel[:2] == alone[:2] == (code, alone[1])
    assert len(alone[2]) > 1
    assert parallel[2] == [1]


def test_the_failed_run_of_a_worker_is_saved_and_verifies(cli):
    assert cli(LUCKY)[0] == 1
    assert run_command(["replay", "last", "--verify"]) == 0


def test_a_violation_can_be_sent_to_the_main_process():
    invariant = Invariant("one leader", clock=lambda: 7)
    invariant.fail("two leaders")
    copy = pickle.loads(pickle.dumps(invariant.detach()))
    assert (copy.name, copy.violations, copy.holds) == ("one leader", invariant.violations, False)


def test_a_short_run_starts_no_workers(cli):
    assert cli(SOUND, long_run_seconds=math.inf)[2] == [1, 2, 3, 4, 5]


@pytest.mark.parametrize("function", ["die", "use_lock"])
def test_the_main_process_runs_the_seeds_that_workers_cannot(cli, function):
    code, output, seeds_here = cli(SOUND, "--strategy", f"mine.py:{function}", "--format", "json")
    assert (code, json.loads(output)["passed_seeds"]) == (0, [1, 2, 3, 4, 5])
    assert seeds_here == [1, 2, 3, 4, 5]


def test_the_main_process_runs_all_seeds_if_no_worker_can_start(cli, monkeypatch):
    def refuse(process):
        raise BlockingIOError("Resource temporarily unavailable")

    monkeypatch.setattr(multiprocessing.process.BaseProcess, "start", refuse)
    assert cli(SOUND)[::2] == (0, [1, 2, 3, 4, 5])


def test_an_error_in_a_worker_follows_the_header_of_its_seed(cli):
    code, output, _ = cli(SOUND, "--strategy", "mine.py:fail_later")
    assert code == 2
    assert "seed 2" in output.splitlines()[0]


def test_the_progress_says_that_the_first_seed_has_passed(capsys, monkeypatch):
    monkeypatch.setattr(progress, "LINE_PERIOD", 0)
    monkeypatch.setattr(seeds, "LONG_RUN_SECONDS", 0)
    Path("scenario.yaml").write_text(SOUND)
    run_command(["run", "scenario.yaml"])
    line = r"seed 1 passed; seeds 2 to 5: (\d+) % \(--seed 1 skips them\)"
    percentages = [int(text) for text in re.findall(line, capsys.readouterr().err)]
    assert percentages == sorted(percentages)
    assert (percentages[0], percentages[-1]) == (0, 100)


FORKING_COMMAND = """\
import sys, time
from simswarm.cli import main, seeds
from simswarm.parallel import executor
from simswarm.runner.runner import ScenarioRunner

def form(runner, progress, form=ScenarioRunner.form):
    open(f"{runner.seed}.begun", "w").close()
    if runner.seed == endless_seed:
        time.sleep(600)
    form(runner, progress)

endless_seed = int(sys.argv.pop())
ScenarioRunner.form = form
seeds.LONG_RUN_SECONDS = 0
executor.count_available_cores = lambda: 2
main()
"""
needs_fork = pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks the workers")


def start_command(text, endless_seed):
    """Start `simswarm run` in a process group of its own, with one seed that never ends."""
    Path("scenario.yaml").write_text(text)
    command = [sys.executable, "-c", FORKING_COMMAND, "run", "scenario.yaml", str(endless_seed)]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    return subprocess.Popen(command, **pipes, text=True, start_new_session=True)


@needs_fork
def test_the_lowest_failure_ends_the_wait():
    # A remaining worker would keep the pipes open.
    output, _ = start_command(LUCKY, endless_seed=5).communicate(timeout=120)
    assert "failed with seed 4; seeds 1, 2 and 3 passed" in output.splitlines()[-1]


@needs_fork
def test_ctrl_c_names_the_seeds_that_passed_and_leaves_no_worker():
    process = start_command(SOUND, endless_seed=2)
    while not Path("5.begun").exists():
        assert process.poll() is None
        time.sleep(0.05)
    time.sleep(1)  # for the result of seed 4 to arrive
    os.killpg(process.pid, signal.SIGINT)
    output, errors = process.communicate(timeout=120)
    assert re.search(r"\(seeds 1, 3(, 4 and 5| and 4)\) before Ctrl-C", output.splitlines()[-1])
    assert (process.returncode, errors.splitlines()[-1]) == (130, "interrupted")
    assert "Traceback" not in errors
