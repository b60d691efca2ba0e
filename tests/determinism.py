"""Check that a scenario and seed give the same digest in any process, Python and trace level.

    python -m tests.determinism              the matrix (part of the longer suite)
    python -m tests.determinism JOB FILE…    one process's digests, as JSON (what the matrix calls)

A quarter of the shipped scenarios is run once, for a baseline and a bundle. The baseline must equal
the pinned results and stories (see `digests.py`), which `test_shipped_scenarios.py` checks for all.
Then these scenarios are run with the full trace, stopped at random moments and continued as a fork
with nothing injected; and their bundles are replayed with `--verify`. Each of the two has its own
PYTHONHASHSEED, the scenarios in reverse order, and another supported Python if this machine has one
(in a virtual environment, kept in .venvs/). A few scenarios are also run and replayed in a process
of their own, and must give another digest with another seed. Two processes run at a time.

With SIMSWARM_LONG=1 (`make soak`) every scenario gets every comparison and more forks, and each
condition is also changed alone, which shows the cause of a difference.
"""

from __future__ import annotations

import argparse
import io
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import redirect_stdout
from pathlib import Path

import msgspec

from simswarm.cli.app import run as simswarm
from simswarm.runner.fork import fork_scenario
from simswarm.runner.options import RunOptions
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from tests.digests import (
    HINT,
    STORY_HINT,
    Result,
    describe_changes,
    describe_story_changes,
    format_story,
    read_baseline,
    shipped,
)
from tests.paths import ROOT, use_fixed_key
from tests.pythons import list_tested_versions

IS_LONG = bool(os.environ.get("SIMSWARM_LONG"))
FORKS = 20 if IS_LONG else 4
"""Moments at which each scenario is stopped."""
PROCESSES = 2
Digests = dict[str, str]


def bundle_of(file: str, folder: Path) -> Path:
    """Return the path of the baseline's bundle of a scenario."""
    return folder / f"{file.replace(os.sep, '-')}.swrun"


def saved(file: str, options: argparse.Namespace) -> str:
    """Run a scenario and save its bundle and its story; return the digest."""
    run = play(load_scenario(ROOT / file, {"x-trace": options.level}, runnable=True))
    bundle = bundle_of(file, options.bundles)
    run.save(bundle)
    bundle.with_suffix(".txt").write_text(format_story(run._story_lines()), encoding="utf-8")
    return run.digest


def played(file: str, options: argparse.Namespace) -> str:
    """Run a scenario with a stop after each share (0 to 1) of its length; return the digest."""
    scenario = load_scenario(ROOT / file, {"x-trace": options.level}, runnable=True)
    length = Bundle(bundle_of(file, options.bundles)).result["simulated_seconds"] * SECOND
    moments = sorted(int(length * share) for share in options.fork_shares)
    for moment in moments:
        scenario = fork_scenario(scenario, moment, [])
    runner = ScenarioRunner(scenario, RunOptions(seed=options.seed))
    runner.form()
    for moment in moments:
        runner.advance(moment)
    runner.play()
    return runner.finish().digest


def replayed(file: str, options: argparse.Namespace) -> str:
    """Replay the baseline's bundle with `--verify`; return the digest."""
    with redirect_stdout(io.StringIO()) as output:
        code = simswarm(["-q", "replay", str(bundle_of(file, options.bundles)), "--verify"])
    return _verified(code, output.getvalue())


def alone(file: str, _: argparse.Namespace) -> str:
    """Run a scenario and replay its bundle, each in a process of its own; return the digest."""
    run = [sys.executable, "-m", "simswarm", "-q"]
    with tempfile.TemporaryDirectory() as folder:
        options = ["--seed", str(load_scenario(file).seed), "--out", folder]
        subprocess.run([*run, "run", file, *options], capture_output=True, check=False)
        bundle = next(Path(folder).glob("*.swrun"))
        words = [*run, "replay", str(bundle), "--verify"]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
    return _verified(done.returncode, done.stdout)


def _verified(code: int, output: str) -> str:
    """Return the digest that `replay --verify` found identical, or else its code and output."""
    return output.split()[-1] if code == 0 and "identical" in output else f"exit {code}: {output}"


JOBS = {job.__name__: job for job in (saved, played, replayed, alone)}


def elsewhere(python: str, hash_seed: str, *arguments: str) -> Digests:
    """Return the digests that a job finds in a process of its own."""
    words = [python, "-m", "tests.determinism", *arguments]
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(words)}\n{done.stderr.decode()}")
    found: Digests = json.loads(done.stdout)
    return found


def pythons() -> Iterator[tuple[str, str]]:
    """(version, interpreter with everything installed) of the other Pythons on this machine."""
    mine = f"{sys.version_info.major}.{sys.version_info.minor}"
    for version in list_tested_versions():
        found = None if version == mine else _interpreter(version)
        if found is None:
            continue
        folder = ROOT / ".venvs" / version
        python = folder / "bin" / "python"
        if not (folder / ".ready").exists():
            print(f"setting up Python {version}", flush=True)
            subprocess.run([found, "-m", "venv", str(folder)], check=True)
            install = [python, "-m", "tools.install", "requirements.lock"]
            subprocess.run(install, cwd=ROOT, check=True)
            (folder / ".ready").touch()
        yield version, str(python)


def _interpreter(version: str) -> str | None:
    """An interpreter of this version that runs: on the path, or among pyenv's."""
    candidates = [shutil.which(f"python{version}")]
    pyenv = os.environ.get("PYENV_ROOT")
    if pyenv:
        versions = sorted(Path(pyenv, "versions").glob(f"{version}.*/bin/python"))
        candidates += [str(path) for path in versions]
    for candidate in candidates:
        if candidate is None:
            continue
        told = subprocess.run([candidate, "--version"], capture_output=True, check=False)
        if told.returncode == 0 and f"Python {version}." in told.stdout.decode():
            return candidate
    return None


class Matrix:
    """Comparisons with one baseline, counted."""

    def __init__(self, processes: ThreadPoolExecutor, bundles: str) -> None:
        self.processes = processes
        self.bundles = bundles
        self.baseline: Digests = {}
        self.passed = self.failed = 0

    def start(
        self, python: str, hash_seed: str, job: str, files: list[str], *options: str
    ) -> Future[Digests]:
        """Find digests in a process of its own, as soon as another one has ended."""
        arguments = (job, *files, "--bundles", self.bundles, *options)
        return self.processes.submit(elsewhere, python, hash_seed, *arguments)

    def compare_with_pinned(self) -> None:
        """Count the baseline's results and stories that equal the pinned ones."""
        results, stories = {}, {}
        for file in self.baseline:
            bundle = bundle_of(file, Path(self.bundles))
            results[file] = msgspec.convert(Bundle(bundle).result, Result)
            stories[file] = bundle.with_suffix(".txt").read_text(encoding="utf-8")
        for changes, hint in (
            (describe_changes(read_baseline(), results), HINT),
            (describe_story_changes(stories), STORY_HINT),
        ):
            self.failed += len(changes)
            self.passed += len(results) - len(changes)
            if changes:
                print(*changes, hint, sep="\n")
        print(f"pinned results and stories: {len(results)} compared", flush=True)

    def compare(self, what: str, found: Future[Digests], *, equal: bool = True) -> None:
        """Count the digests that are the baseline's; if not `equal`, those that are not."""
        for file, digest in found.result().items():
            if (digest == self.baseline[file]) is equal:
                self.passed += 1
            else:
                self.failed += 1
                print(f"DIFFERS  {what}: {file} ({digest})", flush=True)
        print(f"{what}: {len(found.result())} compared", flush=True)


def matrix(files: list[str]) -> int:
    """Make all comparisons; return 0 if all held."""
    mine = sys.executable
    if IS_LONG:
        few = files
    else:
        files = files[::4]
        few = files[::7]
    backwards = files[::-1]
    moments = random.Random(1)
    shares = [f"{moments.random():.6f}" for _ in range(FORKS)]
    with tempfile.TemporaryDirectory() as bundles, ThreadPoolExecutor(PROCESSES) as processes:
        table = Matrix(processes, bundles)
        baseline = table.start(mine, "0", "saved", files)
        versions = dict(pythons())
        same = {"a process each": table.start(mine, "random", "alone", few)}
        table.baseline = baseline.result()
        table.compare_with_pinned()
        others = [*versions.items(), ("as here", mine), ("as here", mine)]
        version, python = others[0]
        same[f"Python {version}, PYTHONHASHSEED 1, full trace, {FORKS} forks"] = table.start(
            python, "1", "played", backwards, "--level", "full", "--fork-shares", *shares
        )
        version, python = others[1]
        same[f"Python {version}, PYTHONHASHSEED random, replay --verify"] = table.start(
            python, "random", "replayed", backwards
        )
        if IS_LONG:
            same["PYTHONHASHSEED 1"] = table.start(mine, "1", "played", files)
            same["full trace"] = table.start(mine, "0", "played", files, "--level", "full")
            for version, python in versions.items():
                same[f"Python {version}"] = table.start(python, "0", "played", files)
            for share in shares:
                forks = ("--fork-shares", share)
                same[f"a fork at {share}"] = table.start(mine, "0", "played", files, *forks)
        other = table.start(mine, "0", "played", few, "--seed", "987654")
        for what, found in same.items():
            table.compare(what, found)
        table.compare("another seed", other, equal=False)
    print(f"{table.passed} passed, {table.failed} failed")
    return 1 if table.failed or not table.passed else 0


def main() -> int:
    """The command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("job", nargs="?", choices=("matrix", *JOBS), default="matrix")
    parser.add_argument("files", nargs="*", help="all shipped scenarios by default")
    parser.add_argument("--bundles", type=Path, help="the folder of the baseline's bundles")
    parser.add_argument("--seed", type=int)
    parser.add_argument("--level", default="normal")
    parser.add_argument("--fork-shares", type=float, nargs="*", default=[])
    options = parser.parse_args()
    files = options.files or shipped()
    if options.job == "matrix":
        return matrix(files)
    print(json.dumps({file: JOBS[options.job](file, options) for file in files}))
    return 0


if __name__ == "__main__":
    use_fixed_key()
    sys.exit(main())
