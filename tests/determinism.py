"""Same scenario and seed, same digest: whatever the hashes, Python, process or trace level.

    python -m tests.determinism              the whole matrix (part of the longer suite)
    python -m tests.determinism digests …    one process's digests, as JSON (what the matrix calls)

For every shipped scenario: PYTHONHASHSEED 0, 1 and random; every supported Python that is on this
machine (in a virtual environment of its own, kept in .venvs/); many runs in one process or a
process each; both trace levels; a replay with `--verify`; forks with nothing injected, stopped at
random moments and continued. Another seed must give another digest. Two processes run at a time.

Each process changes several of these conditions at once. With SIMSWARM_LONG=1 (`make soak`) each is
also changed alone, which shows the cause of a difference.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
VERSIONS = ("3.11", "3.12", "3.13")
IS_LONG = bool(os.environ.get("SIMSWARM_LONG"))
FORKS = 20 if IS_LONG else 4
"""Forks of each scenario; `make soak` runs the larger number."""
PROCESSES = 2


def shipped() -> list[str]:
    """Every scenario of the repository, by path."""
    return sorted(str(path.relative_to(ROOT)) for path in (ROOT / "scenarios").rglob("*.yaml"))


def digests(
    files: list[str], seed: int | None, level: str, fork_shares: list[float]
) -> dict[str, str]:
    """Return the digest of each file, or `refused` if it can't run yet.

    `fork_shares` are the parts of the run (0 to 1) after which it is forked. If a fork has another
    digest than its run, the result is that digest and the share.
    """
    from simswarm.base.errors import ScenarioError
    from simswarm.runner.fork import forked
    from simswarm.runner.runner import ScenarioRunner, play
    from simswarm.scenario.loading.load import load_scenario

    found = {}
    for file in files:
        try:
            scenario = load_scenario(ROOT / file, {"x-trace": level}, runnable=True)
        except ScenarioError:
            found[file] = "refused"
            continue
        run = play(scenario, seed=seed)
        found[file] = run.digest
        for share in fork_shares:
            moment = int(run.result["simulated_seconds"] * share * 1e9)
            runner = ScenarioRunner(forked(scenario, moment, []), seed=seed)
            runner.form()
            runner.advance(moment)
            runner.play()
            digest = runner.finish().digest
            if digest != run.digest:
                found[file] = f"{digest} after a fork at {share:.1%}"
    return found


def elsewhere(python: str, hash_seed: str, files: list[str], *options: str) -> dict[str, str]:
    """The digests that a process of its own finds."""
    words = [python, "-m", "tests.determinism", "digests", *files, *options]
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(words)}\n{done.stderr.decode()}")
    found: dict[str, str] = json.loads(done.stdout)
    return found


def is_replayed(file: str, digest: str) -> bool:
    """Run a scenario in a process of its own; return True if `replay --verify` finds its bundle
    identical, with this digest."""
    run = [sys.executable, "-m", "simswarm", "-q"]
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([*run, "run", file, "--out", folder], cwd=ROOT,
                       capture_output=True, check=False)  # fmt: skip
        bundle = next(Path(folder).glob("*.swrun"))
        done = subprocess.run([*run, "replay", str(bundle), "--verify"], cwd=ROOT,
                              capture_output=True, check=False)  # fmt: skip
    output = (done.stdout + done.stderr).decode()
    return done.returncode != 5 and "identical" in output and digest in output


def pythons() -> Iterator[tuple[str, str]]:
    """(version, interpreter with everything installed) of the other Pythons on this machine."""
    mine = f"{sys.version_info.major}.{sys.version_info.minor}"
    for version in VERSIONS:
        found = None if version == mine else _interpreter(version)
        if found is None:
            continue
        folder = ROOT / ".venvs" / version
        python = folder / "bin" / "python"
        if not (folder / ".ready").exists():
            print(f"setting up Python {version}", flush=True)
            subprocess.run([found, "-m", "venv", str(folder)], check=True)
            pip = [str(python), "-m", "pip", "--disable-pip-version-check", "--quiet", "install"]
            lock = str(ROOT / "requirements.lock")
            subprocess.run([*pip, "--require-hashes", "-r", lock], check=True)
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

    def __init__(self, processes: ThreadPoolExecutor) -> None:
        self.processes = processes
        self.files = shipped()
        self.baseline = elsewhere(sys.executable, "0", self.files)
        self.passed = self.failed = 0
        running = [file for file in self.files if self.baseline[file] != "refused"]
        print(f"{len(running)} of {len(self.files)} scenarios can run")
        self.files = running

    def start(self, python: str, hash_seed: str, *options: str) -> Future[dict[str, str]]:
        """Find digests in a process of its own, as soon as another one has ended."""
        return self.processes.submit(elsewhere, python, hash_seed, self.files, *options)

    def compare(self, what: str, found: Future[dict[str, str]], *, equal: bool = True) -> None:
        """Count the digests that are the baseline's; if not `equal`, those that are not."""
        compared = 0
        for file, digest in found.result().items():
            held = (digest == self.baseline[file]) is equal
            self._count(held, f"{what}: {file} ({digest})")
            compared += 1
        print(f"{what}: {compared} compared", flush=True)

    def replay(self) -> None:
        """Replay a bundle of each scenario with --verify."""
        results = self.processes.map(is_replayed, self.files, map(self.baseline.get, self.files))
        for file, identical in zip(self.files, results, strict=True):
            self._count(identical, f"replay: {file}")
        print(f"replay --verify: {len(self.files)} compared", flush=True)

    def _count(self, held: bool, what: str) -> None:
        if held:
            self.passed += 1
        else:
            self.failed += 1
            print(f"DIFFERS  {what}", flush=True)


def matrix() -> int:
    """Compare everything with everything; return 0 if all held."""
    with ThreadPoolExecutor(PROCESSES) as processes:
        table = Matrix(processes)
        mine = sys.executable
        versions = dict(pythons())
        others = [*versions.items(), ("as here", mine), ("as here", mine)]
        moments = random.Random(1)
        shares = [f"{moments.random():.6f}" for _ in range(FORKS)]
        same = {}
        for number, (hash_seed, level) in enumerate((("1", "full"), ("random", "normal"))):
            version, python = others[number]
            forks = shares[number::2]
            what = (
                f"Python {version}, PYTHONHASHSEED {hash_seed}, {level} trace, {len(forks)} forks"
            )
            same[what] = table.start(python, hash_seed, "--level", level, "--fork-shares", *forks)
        if IS_LONG:
            same["PYTHONHASHSEED 1"] = table.start(mine, "1")
            same["full trace"] = table.start(mine, "0", "--level", "full")
            same |= {f"Python {name}": table.start(path, "0") for name, path in versions.items()}
        other = table.start(mine, "0", "--seed", "987654")
        for what, found in same.items():
            table.compare(what, found)
        table.compare("another seed", other, equal=False)
        table.replay()
    print(f"{table.passed} passed, {table.failed} failed")
    return 1 if table.failed or not table.passed else 0


def main() -> int:
    """The command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", nargs="?", choices=("matrix", "digests"), default="matrix")
    parser.add_argument("files", nargs="*")
    parser.add_argument("--seed", type=int)
    parser.add_argument("--level", default="normal")
    parser.add_argument("--fork-shares", type=float, nargs="*", default=[])
    chosen = parser.parse_args()
    if chosen.command == "matrix":
        return matrix()
    print(json.dumps(digests(chosen.files, chosen.seed, chosen.level, chosen.fork_shares)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
