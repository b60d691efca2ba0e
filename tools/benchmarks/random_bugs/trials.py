"""Runs baseline hunts of the correct code, then hunts each code change with the same seeds.

The baseline determines the seeds that fit into the budget. Runs are deterministic, so a seed that
never executes the changed code would repeat the baseline run. Such a seed is skipped, but its time
is charged to the budget.
"""

from __future__ import annotations

import itertools
import resource
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from types import FrameType
from typing import Literal

import msgspec

from simswarm.hunt.swarm.failures import RunOutcome
from simswarm.runner.bootstrap import FormationFailed
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError, Unsupported
from tools.fuzz.target import build_target

HANG = 30.0
"""CPU seconds after which a single hunt counts as hanging."""
MEMORY = 3 * 2**30
"""Bytes of address space for the hunts of one change."""
SLOWEST = 2.0
"""A change that slows the hunts is stopped after this multiple of the budget."""

Verdict = Literal["gone", "not reached", "without effect", "unseen", "found"]
Finder = Literal["", "check", "exception", "limit"]
_Finding = tuple[Finder, str, str]
"""The finder, the name of the failure, and its message."""
_OUT_OF_MEMORY: _Finding = "limit", "a hunt runs out of memory", ""


@dataclass(frozen=True)
class Baseline:
    """One hunt of the correct code."""

    hunt: str
    seed: int
    seconds: float
    """Its CPU time, with drawing the scenario."""
    alarm: str
    """The failure of the correct code. If there is one, the seed is left out."""
    trace: str
    reached: list[str]
    """The keys of the changes whose place it executed."""


@dataclass(frozen=True)
class Trial:
    """The result of hunting one change."""

    key: str
    verdict: Verdict
    hunts: int = 0
    seconds: float = 0.0
    """CPU time that these hunts take with the correct code."""
    finder: Finder = ""
    check: str = ""
    message: str = ""
    reached: int = 0
    """The number of those hunts that executed the place."""
    differing: list[tuple[str, int]] = field(default_factory=list)
    """Hunt and seed of each run with another trace and no failure."""


class Hunts:
    """The hunts of a copy of the repository, taken in turn."""

    def __init__(self) -> None:
        self.swarms = {"control-plane": build_target()}
        self._drawn: dict[tuple[str, int], Scenario] = {}

    def turns(self) -> Iterator[tuple[str, int]]:
        """Yield an endless sequence of hunts and seeds."""
        return ((hunt, seed) for seed in itertools.count(1) for hunt in self.swarms)

    def scenario(self, hunt: str, seed: int) -> Scenario:
        """Draw a scenario, or return the one that was drawn before."""
        if (hunt, seed) not in self._drawn:
            self._drawn[hunt, seed] = self.swarms[hunt].scenario(seed)
        return self._drawn[hunt, seed]

    def run(self, hunt: str, seed: int) -> RunOutcome:
        """Run one hunt.

        The swarm's caches are emptied first, since they would hide a change.
        """
        for name, module in list(sys.modules.items()):
            if name.startswith("simswarm.swarm."):
                for value in vars(module).values():
                    if hasattr(value, "cache_clear"):
                        value.cache_clear()
        return self.swarms[hunt].play(self.scenario(hunt, seed), digest=False)


def baselines(hunts: Hunts, reached: set[str], budget: float) -> list[Baseline]:
    """Hunt the correct code until the budget of CPU seconds is spent; probes fill `reached`.

    Hunts that fail aren't charged, but have a budget of the same size.
    """
    done: list[Baseline] = []
    for hunt, seed in hunts.turns():
        reached.clear()
        start = time.process_time()
        outcome = hunts.run(hunt, seed)
        seconds = time.process_time() - start
        if sum(run.seconds for run in done if not run.alarm) + seconds > budget:
            break
        alarm = outcome.failure.name if outcome.failure else ""
        done.append(Baseline(hunt, seed, seconds, alarm, _hash_trace(outcome), sorted(reached)))
        if sum(run.seconds for run in done if run.alarm) > budget:
            break
    return done


def trial(key: str, hunts: Hunts, correct: Sequence[Baseline]) -> Trial:
    """Hunt the change that is planted in this process, until something fails."""
    usable = [baseline for baseline in correct if not baseline.alarm]
    deadline = time.process_time() + SLOWEST * sum(baseline.seconds for baseline in usable)
    count, seconds, reached = 0, 0.0, 0
    differing: list[tuple[str, int]] = []
    for baseline in usable:
        if differing and time.process_time() > deadline:
            break
        count += 1
        seconds += baseline.seconds
        if key not in baseline.reached:
            continue
        reached += 1
        match _attempt(hunts, baseline):
            case (finder, check, message):
                return Trial(key, "found", count, seconds, finder, check, message, reached)
            case trace if trace != baseline.trace:
                differing.append((baseline.hunt, baseline.seed))
    verdict: Verdict = "unseen" if differing else "without effect" if reached else "not reached"
    return Trial(key, verdict, count, seconds, reached=reached, differing=differing)


def limit_memory() -> None:
    """Limit this process's memory, so that a runaway hunt raises `MemoryError`."""
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))


class _Hang(BaseException):
    """Aborts a hanging hunt. As a `BaseException`, it bypasses the runner's exception handlers."""


def _interrupt(signum: int, frame: FrameType | None) -> None:
    raise _Hang


def _attempt(hunts: Hunts, baseline: Baseline) -> _Finding | str:
    """Return a finding, or the hash of the trace if nothing fails."""
    signal.signal(signal.SIGPROF, _interrupt)
    signal.setitimer(signal.ITIMER_PROF, HANG)
    try:
        outcome = hunts.run(baseline.hunt, baseline.seed)
    except _Hang:
        return "limit", "a hunt hangs", ""
    except MemoryError:
        return _OUT_OF_MEMORY
    except (FormationFailed, ScenarioError, Unsupported) as error:
        return "exception", type(error).__name__, str(error)
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    if failure := outcome.failure:
        if "MemoryError" in failure.name:
            return _OUT_OF_MEMORY
        return "exception" if failure.kind == "bug" else "check", failure.name, failure.message
    return _hash_trace(outcome)


def _hash_trace(outcome: RunOutcome) -> str:
    records = list(outcome.run.trace) if outcome.run else []
    return sha256(msgspec.json.encode(records)).hexdigest()[:16]
