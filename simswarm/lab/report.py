"""The report of a fuzzing session (`lab.hunt`): its verdict, assumptions and the bugs found.

The search is implemented in `search.py`, and individual findings are formatted in `finding.py`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from simswarm.hunt.raft.kv_state_machine import APPEND, OPS
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import NOT_RECOVERABLE, PASSED, UNCHECKED, UNKNOWN, VIOLATED, Outcome
from simswarm.lab.arguments import LabError
from simswarm.lab.finding import Finding
from simswarm.lab.planning import PlanOptions
from simswarm.lab.run import (
    KEPT,
    LINEARIZABLE,
    ONCE,
    RULES_OF_VIEWS,
    NodeUnderTest,
)
from simswarm.report.viewer import Page

MAX_EXCEPTIONS = 5
"""The maximum number of distinct exceptions that a report lists."""


@dataclass
class Report:
    """The result of `hunt`: its findings and statistics. Print it for a human-readable report."""

    subject: NodeUnderTest
    """The node under test and the checks that apply to it."""
    options: PlanOptions
    """The settings from which the plans were generated."""
    runs: int = 0
    """The number of completed runs."""
    simulated: float = 0.0
    """The total simulated time of all runs, in seconds."""
    verdicts: Counter[str] = field(default_factory=Counter)
    """The number of runs with each `Outcome.verdict`."""
    counters: Counter[str] = field(default_factory=Counter)
    """Number of elections, operations and faults of each kind in all runs."""
    findings: list[Finding] = field(default_factory=list)
    """One finding per kind of violation. Without `keep_going`, there is at most one."""
    exceptions: Counter[tuple[str, str]] = field(default_factory=Counter)
    """Exceptions that a program has logged, or that have ended one of its threads or tasks."""
    shared_packages: tuple[str, ...] = ()
    """The program's packages that all members shared instead of importing their own copies."""
    shared_state: str = ""
    """The message of a run in which a program has changed a variable that its members share."""
    suspect_variables: set[str] = field(default_factory=set)
    """Shared variables that a program seems to have changed indirectly, as by `globals()`."""
    is_out_of_time: bool = False
    """True if the search stopped at its CPU time limit."""
    unfinished_seeds: list[int] = field(default_factory=list)
    """The seeds whose runs were cut off by the limit of CPU time."""
    not_simulated: str = ""
    """The message of the `NotSimulated` error that stopped the hunt after a finding, if any."""

    def add(self, outcome: Outcome) -> None:
        """Add the outcome of one test run to the report's statistics.

        Args:
            outcome: The result of the run.
        """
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
        """True if the hunt passed: no invariant was violated, and the result is not undecided."""
        return not self.findings and not self.why_undecided

    @property
    def why_undecided(self) -> str:
        """The reason why a hunt without violations is inconclusive; otherwise an empty string."""
        if self.findings:
            return ""
        if self.shared_state:
            return self.shared_state
        if self.unfinished_seeds:
            seed = min(self.unfinished_seeds)
            hint = (
                "the node may be stalled or flooding the network; rerun that seed with no CPU limit"
            )
            return f"the CPU time ran out before the run of seed {seed} finished; {hint}"
        if self.runs and not self._has_checked_safety():
            return "nothing was checked: `ignore` disables every applicable safety check"
        if self.verdicts[PASSED]:
            return ""
        if not self.runs:
            return "the CPU time ran out before the first run finished"
        # such a node has served without faults, unless it wasn't required to
        if self.verdicts[NOT_RECOVERABLE] and not self.subject.ignore:
            return ""
        if self.verdicts[UNKNOWN]:
            return "the clients' histories were too complex to check"
        if self.subject.ignore:
            return "no run finished with an acknowledged write and a later read"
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
        """The shrunk plan of the first finding, or None if there are no findings."""
        return self.findings[0].plan if self.findings else None

    @property
    def invariant(self) -> str:
        """The invariant that the first finding violates, or an empty string without findings."""
        return self.findings[0].outcome.invariant if self.findings else ""

    def check(self) -> None:
        """Assert that the hunt passed.

        Raises:
            AssertionError: An invariant was violated, or the hunt is undecided. The message is the
                full report.
        """
        if not self.held:
            raise AssertionError(str(self))

    def __str__(self) -> str:
        return "\n".join(self.lines())

    __repr__ = __str__  # a notebook's cell shows the report

    def format_for_command_line(self) -> str:
        """Return the report with hints that name the options of `simswarm lab hunt`."""
        return "\n".join(self._format_lines(as_options=True))

    def lines(self) -> Iterator[str]:
        """Yield the lines of the report."""
        yield from self._format_lines(as_options=False)

    def _format_lines(self, *, as_options: bool) -> Iterator[str]:
        name = self.subject.name
        runs = f"{self.runs} runs ({self.simulated:,.0f} simulated seconds)"
        if not self.findings:
            result = "UNDECIDED after" if self.why_undecided else "nothing found in"
            yield f"{name}: {result} {runs}"
            if self.why_undecided:
                yield f"  {self.why_undecided}"
            rest = [f"{self.verdicts[kind]} {kind}" for kind in (PASSED, NOT_RECOVERABLE, UNKNOWN)]
            if self.verdicts[UNCHECKED]:
                rest.append(f"{self.verdicts[UNCHECKED]} {UNCHECKED}")
            yield "  " + ", ".join(rest)
            yield from self._describe_assumptions_and_warnings()
            yield from self._describe_coverage()
            yield self._suggest_more_tests(as_options=as_options)
        elif self.verdicts[VIOLATED] == 1:
            verdict, message, *story = self.findings[0].lines(as_options=as_options)
            yield from (verdict, message, *self._describe_assumptions_and_warnings(), *story)
        else:
            yield f"{name}: violations in {self.verdicts[VIOLATED]} of {runs}"
            yield from self._describe_assumptions_and_warnings()
            for finding in self.findings:
                yield ""
                yield f"{finding.count} × {finding.kind}"
                yield from finding.summary(as_options=as_options)

    def _describe_assumptions_and_warnings(self) -> Iterator[str]:
        """Yield lines about the hunt's assumptions, limits, warnings and non-fatal exceptions."""
        yield f"  assumes: {self.options.assumes}"
        timeout = self.options.max_election_timeout
        yield f"  clients: {self.options.clients}; election timeouts of up to {timeout:,} ms"
        if self.subject.ignore:
            yield f"  not checked, because it is ignored: {', '.join(self.subject.ignore)}"
        if self.is_out_of_time:
            yield "  the hunt stopped at its CPU time limit"
        if self.unfinished_seeds:
            seeds = ", ".join(f"seed {seed}" for seed in sorted(self.unfinished_seeds))
            yield f"  not checked, because the run exceeded its time limit: {seeds}"
        if self.not_simulated:
            yield f"  the hunt stopped early: {self.not_simulated}"
        if self.shared_packages:
            shared = f"all members and boots share one copy of {', '.join(self.shared_packages)}"
            yield f"  warning: {shared}; import in main() to get separate copies"
        if self.suspect_variables:
            names = ", ".join(f"`{name}`" for name in sorted(self.suspect_variables))
            yield f"  warning: shared state was changed via globals() or a module: {names:.200}"
            yield "    this state survives crashes and can hide data loss; create it in main()"
        counts: Counter[str] = Counter()
        examples: dict[str, str] = {}
        for (cause, text), count in self.exceptions.most_common():
            counts[examples.setdefault(cause, text)] += count
        if counts:
            yield f"  the program continued after {counts.total():,} exceptions, most often:"
        for text, count in counts.most_common(MAX_EXCEPTIONS):
            yield f"    {count:,} × {text:.300}"

    def _describe_coverage(self) -> Iterator[str]:
        """Yield lines that summarize what was tested."""
        count = self.counters
        completed = f"{count['answers']:,} of {count['operations']:,} commands completed"
        yield f"  exercised: {count['faults']:,} faults, {completed}"
        if count["views"]:
            names = ("elections", "leader changes", "commits", "entries replaced")
            yield "             " + ", ".join(f"{count[name]:,} {name}" for name in names)
        else:
            yield "  not checked: elections and logs, because view() is missing or returns None"
        if gaps := count["logs after a gap"]:
            yield f"  not checked: {gaps:,} logs after snapshots of entries that no view had shown"
        if self.subject.promises == "safety":
            yield "  not checked: progress after faults, because only safety is promised"

    def _suggest_more_tests(self, *, as_options: bool) -> str:
        """Return a line with settings to try, as command-line options or as Python arguments."""
        seeds = 10 * max(1, self.runs)
        hints = [f"--seeds {seeds}" if as_options else f"seeds={seeds}"]
        if self.options.members == 3:
            hints.append("--members 5" if as_options else "members=5")
        if self.options.assumes.crash != "never":  # Stale reads show more often without crashes.
            hints.append("--crash never" if as_options else 'assumes=lab.Assumes(crash="never")')
        if self.options.profile != "swarm" and not as_options:  # The command has no other profile.
            hints.append('profile="swarm"')
        return f"  this doesn't prove correctness; to test more, try {' or '.join(hints)}"

    def _require_first_finding(self, wanted: str) -> Finding:
        if not self.findings:
            raise LabError(f"no violation was found in {self.runs} runs, so there is no {wanted}")
        return self.findings[0]

    def view(self) -> Page:
        """Return an interactive visualization of the first failure, which notebooks display inline.

        Raises:
            InvalidSpec: There are no findings.
        """
        return self._require_first_finding("page").view()

    def save_page(self, path: str | Path) -> Path:
        """Save the visualization of the first failure as a self-contained HTML file.

        Args:
            path: The file to write.

        Returns:
            The path of the file.

        Raises:
            InvalidSpec: There are no findings.
        """
        return self.view().save(path)

    def as_test(self) -> str:
        """Return a regression test for the first finding, or an empty string without findings."""
        return self.findings[0].as_test() if self.findings else ""

    def save_test(self, path: str | Path, module: str = "") -> Path:
        """Save a regression test for the first finding.

        Args:
            path: The file to write.
            module: The module from which the test imports the node's class. The default is the
                module that defines the class.

        Returns:
            The path of the file.

        Raises:
            InvalidSpec: There are no findings.
        """
        return self._require_first_finding("test").save_test(path, module)
