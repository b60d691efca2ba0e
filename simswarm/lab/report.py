"""The report of a hunt in the lab: its verdict, its assumptions and its findings.

Not here: hunting (`search.py`), one finding (`finding.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from simswarm.hunt.raft.kv_state_machine import APPEND, OPS
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import HELD, NOT_RECOVERABLE, UNKNOWN, VIOLATED, Outcome
from simswarm.lab.finding import Finding
from simswarm.lab.planning import PlanOptions
from simswarm.lab.run import (
    KEPT,
    LINEARIZABLE,
    ONCE,
    RULES_OF_VIEWS,
    UNCHECKED,
    Subject,
)
from simswarm.lab.tracebacks import kind_of_exception
from simswarm.report.viewer import Page
from simswarm.swarm.base.errors import InvalidSpec

MAX_EXCEPTIONS = 5
"""Kinds of exception that a report lists."""


@dataclass
class Report:
    """The result of a hunt."""

    subject: Subject
    options: PlanOptions
    runs: int = 0
    simulated: int = 0
    """Nanoseconds, of all runs."""
    verdicts: Counter[str] = field(default_factory=Counter)
    counters: Counter[str] = field(default_factory=Counter)
    """Number of elections, operations and faults of each kind in all runs."""
    findings: list[Finding] = field(default_factory=list)
    """One for each kind of violation; without `keep_going` at most one."""
    exceptions: Counter[str] = field(default_factory=Counter)
    """Exceptions that a program has logged, or that have ended one of its threads or tasks."""
    shared_packages: tuple[str, ...] = ()
    shared_state: str = ""
    """The message of a run in which a program has changed a variable that its members share."""
    suspect_variables: set[str] = field(default_factory=set)
    """Shared variables that a program seems to have changed indirectly, as by `globals()`."""
    is_out_of_time: bool = False
    unfinished_seeds: list[int] = field(default_factory=list)
    """The seeds whose runs were cut off by the limit of CPU time."""
    not_simulated: str = ""
    """The message of a `NotSimulated` that has ended searching or shrinking after a finding."""

    def add(self, outcome: Outcome) -> None:
        """Add the result of one run."""
        self.runs += 1
        self.simulated += outcome.at
        self.verdicts[outcome.verdict] += 1
        self.counters.update(outcome.counters)
        self.exceptions.update(outcome.exceptions)
        self.shared_packages = outcome.shared_packages
        self.suspect_variables |= outcome.suspect_variables
        if outcome.verdict == UNCHECKED and outcome.message:
            self.shared_state = outcome.message

    @property
    def held(self) -> bool:
        """True if no run violated an invariant, and at least one could be judged."""
        return not self.findings and not self.why_undecided

    @property
    def why_undecided(self) -> str:
        """The reason why a hunt without a violation shows nothing; empty if it is decided."""
        if self.findings:
            return ""
        if self.shared_state:
            return self.shared_state
        if self.unfinished_seeds:
            seed = min(self.unfinished_seeds)
            hint = "it may stall or flood, so try that seed without a limit"
            return f"the CPU time was over before the run of seed {seed} had ended; {hint}"
        if self.runs and not self._has_checked_safety():
            return "nothing was checked: all checks of these answers and views are ignored"
        if self.verdicts[HELD]:
            return ""
        if not self.runs:
            return "the CPU time was over before the first run had ended"
        # such a node has served without faults, unless it wasn't required to
        if self.verdicts[NOT_RECOVERABLE] and not self.subject.ignore:
            return ""
        if self.verdicts[UNKNOWN]:
            return "the clients' histories were too complex to check"
        if self.subject.ignore:
            return "no run came to its end with an acknowledged write and a later read"
        return "no run with faults had an acknowledged write and a later read"

    def _has_checked_safety(self) -> bool:
        checks = {KEPT, LINEARIZABLE}
        if APPEND in (self.options.clients.ops or OPS):
            checks.add(ONCE)
        if self.counters["views"]:
            checks.update(RULES_OF_VIEWS)
        return not checks.issubset(self.subject.ignore)

    @property
    def plan(self) -> Plan | None:
        """The smallest plan of the first finding."""
        return self.findings[0].plan if self.findings else None

    @property
    def invariant(self) -> str:
        """The invariant of the first finding; empty if there is none."""
        return self.findings[0].outcome.invariant if self.findings else ""

    def check(self) -> None:
        """Raise an error if a run violated an invariant, or none could be judged.

        Raises:
            AssertionError: with the whole report as its message.
        """
        if not self.held:
            raise AssertionError(str(self))

    def __str__(self) -> str:
        return "\n".join(self.lines())

    __repr__ = __str__  # a notebook's cell shows the report

    def lines(self) -> Iterator[str]:
        """Yield the lines of the report."""
        name = self.subject.name
        runs = f"{self.runs} runs ({self.simulated / 1e9:,.0f} simulated seconds)"
        if not self.findings:
            result = "UNDECIDED after" if self.why_undecided else "nothing found in"
            yield f"{name}: {result} {runs}"
            if self.why_undecided:
                yield f"  {self.why_undecided}"
            rest = [f"{self.verdicts[one]} {one}" for one in (HELD, NOT_RECOVERABLE, UNKNOWN)]
            if self.verdicts[UNCHECKED]:
                rest.append(f"{self.verdicts[UNCHECKED]} {UNCHECKED}")
            yield "  " + ", ".join(rest)
            yield from self._conditions()
            yield from self._exercised()
        elif self.verdicts[VIOLATED] == 1:
            verdict, message, *story = self.findings[0].lines()
            yield from (verdict, message, *self._conditions(), *story)
        else:
            yield f"{name}: violations in {self.verdicts[VIOLATED]} of {runs}"
            yield from self._conditions()
            for finding in self.findings:
                yield ""
                yield f"{finding.count} × {finding.kind}"
                yield from finding.summary()

    def _conditions(self) -> Iterator[str]:
        """Tell what the verdict rests on, and which exceptions the program has survived."""
        yield f"  assumes: {self.options.assumes}"
        timeout = self.options.max_election_timeout
        yield f"  clients: {self.options.clients}; election timeouts of up to {timeout:,} ms"
        if self.subject.ignore:
            yield f"  not checked, because it is ignored: {', '.join(self.subject.ignore)}"
        if self.is_out_of_time:
            yield "  the hunt has ended at its limit of CPU time"
        if self.unfinished_seeds:
            seeds = ", ".join(f"seed {seed}" for seed in sorted(self.unfinished_seeds))
            yield f"  not checked, because the time for the run was over: {seeds}"
        if self.not_simulated:
            yield f"  the hunt has ended early: {self.not_simulated}"
        if self.shared_packages:
            shared = f"all members and boots share one copy of {', '.join(self.shared_packages)}"
            yield f"  warning: {shared}; import it in main() to give each its own"
        if self.suspect_variables:
            names = ", ".join(f"`{name}`" for name in sorted(self.suspect_variables))
            yield f"  warning: shared state was changed via globals() or a module: {names:.200}"
            yield "    it survives every crash, which can hide data loss; create it in main()"
        counts: Counter[str] = Counter()
        examples: dict[str, str] = {}
        for text, count in self.exceptions.most_common():
            counts[examples.setdefault(kind_of_exception(text), text)] += count
        if counts:
            yield f"  the program went on after {counts.total():,} exceptions, most often:"
        for text, count in counts.most_common(MAX_EXCEPTIONS):
            yield f"    {count:,} × {text:.300}"

    def _exercised(self) -> Iterator[str]:
        """Tell how much a hunt without findings has tested, and how to test more."""
        count = self.counters
        answered = f"{count['answers']:,} of {count['operations']:,} commands answered"
        yield f"  exercised: {count['faults']:,} faults, {answered}"
        if count["views"]:
            names = ("elections", "leader changes", "commits", "entries replaced")
            yield "             " + ", ".join(f"{count[name]:,} {name}" for name in names)
        else:
            yield "  not checked: elections and logs, because the node has no view(), or it is None"
        if gaps := count["logs after a gap"]:
            yield f"  not checked: {gaps:,} logs after snapshots of entries that no view had shown"
        if self.subject.promises == "safety":
            yield "  not checked: progress after faults, because only safety is promised"
        more = f"seeds={10 * max(1, self.runs)}" + (
            ", members=5" if self.options.members == 3 else ""
        )
        more += "" if self.options.profile == "swarm" else ', profile="swarm"'
        yield f"  this is no proof; to test more, try {more}"

    def _first(self, wanted: str) -> Finding:
        if not self.findings:
            raise InvalidSpec(
                f"lab: nothing was found in {self.runs} runs, so there is no {wanted}"
            )
        return self.findings[0]

    def view(self) -> Page:
        """Return the page of the first finding; raise `InvalidSpec` if there is none."""
        return self._first("page").view()

    def save_page(self, path: str | Path) -> Path:
        """Write the page of `view` to an HTML file that works offline."""
        return self.view().save(path)

    def as_test(self) -> str:
        """Return the test of the first finding; empty if there is none."""
        return self.findings[0].as_test() if self.findings else ""

    def save_test(self, path: str | Path, module: str = "") -> Path:
        """Write the test of the first finding, as `Finding.save_test` does."""
        return self._first("test").save_test(path, module)
