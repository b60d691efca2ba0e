"""Tests live runs on a failing machine: no verdict may be wrong, and most runs should have one.

    python -m tools.benchmarks.hostfaults [--runs 100] [-j 4]      resumes after an interruption
    python -m tools.benchmarks.hostfaults --page                   only write the page

Each run is a `simswarm live run` of 20 s with five nodes and without Docker. During the run, one
fault hits the machine: a full disk (until the end), a slow disk, no file descriptors, or a killed
node process. Half of the scenarios fail on a healthy machine.

The command fails if

- a run passes or fails although the trace of a node ends before the run does, without a recorded
  crash;
- a run passes that must fail, or the reverse;
- an undecided run doesn't name the fault;
- fewer than 80 % of the runs have a verdict whose fault ended within 5 s, full disks excluded.

It needs root to mount file systems and to freeze one of them again and again.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import resource
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from simswarm.live.supervisor.state import StateFolder
from simswarm.swarm.base.errors import NotFound
from tools.benchmarks.machine import describe
from tools.benchmarks.running import ROOT
from tools.origin import REPORTS, written_by

PAGE = REPORTS / "hostfaults.md"
SCENARIO = """
simswarm: 1
name: hostfault
cluster: {managers: 3, workers: 2}
stack: {services: {web: {image: "shop/web:1", deploy: {replicas: 3}}}}
events: [{at: 12s, scale: {web: 9}}]
expect:
  - {name: not too many, always: "time < 2 || services.web.running <= LIMIT"}
  - {name: enough, at_end: "services.web.running >= 3"}
until: 20s
"""
NODES = ("m1", "m2", "m3", "w1", "w2")
CAUSES = {
    "disk full": ("No space left",),
    "slow disk": ("its disk", "was stalled"),
    "no descriptors": ("file descriptor", "Too many open files"),
    "killed process": ("SIGKILL",),
}
"""Fault → words, one of which an undecided run must use."""
SHORT = 5.0
WANTED_SHARE = 0.8
LIMIT_SECONDS = 180.0
FROZEN, THAWED = 0.4, 0.1
"""Seconds for which a slow disk is frozen and works, alternating."""


@dataclass(frozen=True)
class Case:
    """One run and its fault."""

    number: int
    fault: str
    at: float
    """Seconds after the swarm was up."""
    lasts: float
    nodes: tuple[str, ...]
    """The nodes whose processes are hit; a disk fault hits all nodes."""
    breaks: bool
    """True if the scenario fails on a healthy machine."""

    @property
    def is_short(self) -> bool:
        """True if the run should reach a verdict despite the fault."""
        return self.fault != "disk full" and self.lasts <= SHORT


@dataclass(frozen=True)
class Outcome:
    """The result of a run."""

    case: Case
    verdict: str
    """`pass`, `fail` or `undecided`; `none` if the command failed."""
    cause: str = ""
    unobserved: tuple[str, ...] = ()
    """Nodes whose traces end before the run, without a crash."""

    def problems(self) -> Iterator[str]:
        """Yield a message for each problem with this run."""
        if self.verdict in ("pass", "fail"):
            if self.unobserved:
                yield f"{self.verdict} although {', '.join(self.unobserved)} was not observed"
            if (self.verdict == "fail") is not self.case.breaks:
                yield f"{self.verdict}, but a healthy machine gives the opposite"
        elif not any(phrase in self.cause for phrase in CAUSES[self.case.fault]):
            yield f"{self.verdict} without naming the cause: {self.cause or 'no reason given'}"


def draw(number: int) -> Case:
    """Return the case with this number; it is always the same."""
    rng = random.Random(number)
    fault = list(CAUSES)[number % len(CAUSES)]
    lasts = {"disk full": 20.0, "killed process": 0.0}.get(fault, rng.uniform(0.5, 7))
    hit = NODES if fault == "no descriptors" and rng.random() < 0.5 else (rng.choice(NODES),)
    breaks = number // len(CAUSES) % 2 == 0
    return Case(number, fault, rng.uniform(1, 17 - min(lasts, 7)), lasts, hit, breaks)


# ── one run ──────────────────────────────────────────────────────────────────────────────────


def run(case: Case, folder: Path) -> Outcome:
    """Run a case in its own directory, which is removed afterwards."""
    disk = folder / "disk"
    disk.mkdir(parents=True)
    _mount(case.fault, folder, disk)
    (folder / "run.yaml").write_text(SCENARIO.replace("LIMIT", "3" if case.breaks else "9"))
    state = StateFolder("default", disk)
    arguments = ["--dir", str(disk), "--trace", "trace.ndjson", "--out", "out", "--format", "json"]
    with (folder / "stderr").open("wb") as stderr, (folder / "result").open("wb") as result:
        process = subprocess.Popen(
            _simswarm("run", "run.yaml", "--engine", "none", "--keep", *arguments),
            cwd=folder,
            stdout=result,
            stderr=stderr,
        )
    try:
        with contextlib.suppress(ProcessLookupError, NotFound):  # the run ended early
            _inject(case, state, process)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(LIMIT_SECONDS)
        return _outcome(case, state, folder)
    finally:
        process.kill()
        process.wait()
        clean(folder)


def _simswarm(*arguments: str) -> list[str]:
    return [sys.executable, "-m", "simswarm", "live", *arguments]


def _inject(case: Case, state: StateFolder, process: subprocess.Popen[bytes]) -> None:
    """Wait until the fault is due, then inject it."""
    while not (state.exists and state.load().origin):
        if process.poll() is not None:
            return
        time.sleep(0.05)
    time.sleep(max(0.0, state.load().origin / 1e9 + case.at - time.monotonic()))
    pids = [pid for pid, name in state.processes().items() if name in case.nodes]
    match case.fault:
        case "disk full":
            with contextlib.suppress(OSError), (state.root / "filler").open("wb") as file:
                while True:
                    file.write(bytes(4096))
                    file.flush()
        case "slow disk":
            _freeze(state.root, case.lasts)
        case "no descriptors":
            if len(case.nodes) > 1:
                pids.append(process.pid)
            _limit_descriptors(pids, case.lasts)
        case "killed process":
            for pid in pids:
                os.kill(pid, signal.SIGKILL)


def _freeze(disk: Path, seconds: float) -> None:
    """Freeze the disk repeatedly from another process, so that it doesn't stay frozen if this one
    is killed."""
    turn = f"fsfreeze -f {disk}; sleep {FROZEN}; fsfreeze -u {disk}; sleep {THAWED}"
    turns = max(1, round(seconds / (FROZEN + THAWED)))
    script = f"for _ in $(seq {turns}); do {turn}; done"
    subprocess.run(["sh", "-c", script], start_new_session=True, check=False)


def _limit_descriptors(pids: Sequence[int], seconds: float) -> None:
    """Prevent processes from opening files for some time."""
    before = {}
    for pid in pids:
        soft, hard = before[pid] = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(3, soft), hard))
    time.sleep(seconds)
    for pid, limits in before.items():
        with contextlib.suppress(ProcessLookupError):
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


def _outcome(case: Case, state: StateFolder, folder: Path) -> Outcome:
    outputs = (folder / "result").read_text(), (folder / "stderr").read_text(errors="replace")
    try:
        result = json.loads(outputs[0])
        assert "expectations" in result
    except (ValueError, AssertionError):  # the command failed
        return Outcome(case, "none", "".join(outputs)[-500:])
    doubts = [
        expectation["message"]
        for expectation in result["expectations"]
        if expectation["verdict"] == "undecided"
    ]
    cause = result["live"].get("undecided") or "; ".join(doubts)
    trace = [json.loads(line) for line in (folder / "trace.ndjson").read_bytes().splitlines()]
    unobserved = ()
    if result["verdict"] != "undecided":
        end = state.load().origin + round(result["simulated_seconds"] * 1e9)
        unobserved = tuple(name for name in NODES if not _is_observed(state, name, end, trace))
    return Outcome(case, result["verdict"], cause, unobserved)


def _is_observed(state: StateFolder, node: str, end: int, trace: list[Any]) -> bool:
    """Return True if a node's trace reaches the end of the run, or a recorded crash."""
    life = [
        record["kind"]
        for record in trace
        if record["node"] == node and "process." in record["kind"]
    ]
    if life and life[-1] == "process.crash":
        return True
    for text in state.trace_file(node).read_bytes().splitlines():
        with contextlib.suppress(ValueError):  # an incomplete line
            line = json.loads(text)
            if line["at"] >= end:
                # after the run, the process that restarts the node records its death there
                return bool(line.get("kind") != "process.crash")
    return False


# ── the disks ────────────────────────────────────────────────────────────────────────────────


def _mount(fault: str, folder: Path, disk: Path) -> None:
    match fault:
        case "disk full":
            _root("mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", str(disk))
        case "slow disk":
            image = folder / "image"
            with image.open("wb") as file:
                file.truncate(64 << 20)
            _root("mkfs.ext4", "-q", str(image))
            _root("mount", "-o", "loop", str(image), str(disk))


def _root(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"hostfaults: {' '.join(command)}: {done.stderr.strip()} (needs root)")


def clean(folder: Path) -> None:
    """Remove everything that a run has left, even if it was interrupted."""
    disk = folder / "disk"
    if os.path.ismount(disk):
        subprocess.run(["fsfreeze", "-u", disk], capture_output=True, check=False)
    down = _simswarm("down", "--all", "--dir", str(disk))
    subprocess.run(down, cwd=folder, capture_output=True, check=False)
    if os.path.ismount(disk):
        subprocess.run(["umount", "-l", disk], check=False)
    shutil.rmtree(folder, ignore_errors=True)


# ── all runs ─────────────────────────────────────────────────────────────────────────────────


def read_journal(path: Path) -> dict[int, Outcome]:
    """Return the finished runs by number; a run with an incomplete line is repeated."""
    found = {}
    for text in path.read_text().splitlines() if path.exists() else ():
        with contextlib.suppress(ValueError):
            line = json.loads(text)
            case = Case(**{**line.pop("case"), "nodes": ()})
            line["unobserved"] = tuple(line["unobserved"])
            found[case.number] = Outcome(draw(case.number), **line)
    return found


def measure(count: int, jobs: int, journal: Path, work: Path) -> None:
    """Do the remaining runs, several at a time."""
    for left in work.glob("*"):
        clean(left)
    missing = [number for number in range(count) if number not in read_journal(journal)]
    journal.parent.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(jobs) as pool, journal.open("a") as file:
        runs = [pool.submit(run, draw(number), work / str(number)) for number in missing]
        try:
            for done, future in enumerate(as_completed(runs), 1):
                outcome = future.result()
                file.write(json.dumps(asdict(outcome)) + "\n")
                file.flush()
                _log(f"{done}/{len(runs)}", outcome)
        finally:
            pool.shutdown(wait=False, cancel_futures=True)


def _log(done: str, outcome: Outcome) -> None:
    case = outcome.case
    what = f"{case.fault} at {case.at:.1f} s for {case.lasts:.1f} s"
    print(f"{done:>8}  {what:40} {outcome.verdict:10}", outcome.cause[-110:], flush=True)
    for problem in outcome.problems():
        print(f"          WRONG: run {case.number}: {problem}", flush=True)


# ── the page ─────────────────────────────────────────────────────────────────────────────────


def problems(outcomes: Sequence[Outcome]) -> list[str]:
    """Return everything that makes the command fail."""
    found = [
        f"run {outcome.case.number} ({outcome.case.fault}): {problem}"
        for outcome in outcomes
        for problem in outcome.problems()
    ]
    decided, short = _short(outcomes)
    if decided < WANTED_SHARE * short:
        found.append(f"only {decided} of {short} runs with a short fault have a verdict")
    return found


def _short(outcomes: Sequence[Outcome]) -> tuple[int, int]:
    """Return how many runs with a short fault have a verdict, and how many such runs there are."""
    short = [outcome for outcome in outcomes if outcome.case.is_short]
    return sum(outcome.verdict in ("pass", "fail") for outcome in short), len(short)


def page(outcomes: Sequence[Outcome]) -> str:
    """Return the results as Markdown."""
    decided, short = _short(outcomes)
    wrong = problems(outcomes)
    machine = describe()
    lines = [
        "# Live runs on a failing machine",
        "",
        f"{len(outcomes)} live runs of 20 s, five nodes each, without Docker; one fault is "
        "injected into the machine during each run. Half of the scenarios fail on a healthy "
        "machine.",
        "",
        f"**{len(wrong)} problems.** Of {short} runs whose fault ended within {SHORT:.0f} s (full "
        f"disks excluded), {decided} have a verdict; at least {WANTED_SHARE:.0%} must.",
        "",
        "| fault | runs | pass | fail | undecided | no result |",
        "| --- | ---: | ---: | ---: | ---: | ---: |",
    ]
    for fault in CAUSES:
        verdicts = [outcome.verdict for outcome in outcomes if outcome.case.fault == fault]
        counts = [verdicts.count(word) for word in ("pass", "fail", "undecided", "none")]
        lines.append(f"| {fault} | {len(verdicts)} | {' | '.join(map(str, counts))} |")
    lines += [
        "",
        "The following count as problems: a verdict although a node's trace ends before the run "
        "without a recorded crash; a verdict that differs from the verdict on a healthy machine; "
        "an undecided run that doesn't name its cause.",
        *(["", *(f"- {problem}" for problem in wrong)] if wrong else []),
        "",
        f"{written_by('python -m tools.benchmarks.hostfaults')} on {machine['cores']} cores "
        f"({machine['cpu']}), simswarm {machine['simswarm']}, {machine['python']}.",
    ]
    return "\n".join(lines) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tools.benchmarks.hostfaults",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--runs", type=int, default=100)
    parser.add_argument("-j", "--jobs", type=int, default=2 * (os.cpu_count() or 1))
    parser.add_argument("--page", action="store_true", help="only write the page")
    parser.add_argument("--journal", type=Path, default=ROOT / ".simswarm" / "hostfaults.ndjson")
    parser.add_argument("--out", type=Path, default=PAGE)
    args = parser.parse_args()
    if not args.page:
        work = ROOT / ".simswarm" / "hostfaults"
        measure(args.runs, args.jobs, args.journal, work)
    done = read_journal(args.journal)
    outcomes = [done[number] for number in sorted(done) if number < args.runs]
    args.out.parent.mkdir(parents=True, exist_ok=True)
    args.out.write_text(page(outcomes))
    print(f"\n{args.out}: {len(outcomes)} runs")
    wrong = problems(outcomes)
    for problem in wrong:
        print(f"hostfaults: {problem}", file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
