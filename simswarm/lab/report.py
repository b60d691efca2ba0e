"""The report of a hunt in the lab: verdict, smallest failing plan, its run, and a test.

Not here: hunting (`search.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import indent

from simswarm.hunt.plan import Plan
from simswarm.hunt.planfile import Finding, in_words, settings_in_words, write
from simswarm.hunt.result import story
from simswarm.hunt.run import HELD, NOT_RECOVERABLE, UNKNOWN, Outcome


@dataclass
class Counterexample:
    """A failing plan, and the smallest one that still fails in the same way."""

    original: Plan
    """The generated plan."""
    plan: Plan
    """The smallest plan."""
    outcome: Outcome
    """The result of the smallest plan, with its trace."""
    necessary: tuple[bool, ...]
    """For each fault of the smallest plan, True if the violation needs it."""
    is_deterministic: bool = True
    """True if a second run of the plan gave the same result."""
    seed: int = -1
    """The seed that generated it; -1: written by hand."""


@dataclass
class Report:
    """The result of a hunt."""

    node: str
    members: int
    profile: str
    runs: int = 0
    simulated: int = 0
    """Nanoseconds, of all runs."""
    verdicts: Counter[str] = field(default_factory=Counter)
    counters: Counter[str] = field(default_factory=Counter)
    """Number of elections, operations and faults of each kind in all runs."""
    counterexample: Counterexample | None = None

    def take(self, outcome: Outcome) -> None:
        """Add the result of one run."""
        self.runs += 1
        self.simulated += outcome.at
        self.verdicts[outcome.verdict] += 1
        self.counters.update(outcome.counters)

    @property
    def held(self) -> bool:
        """True if no run violated an invariant."""
        return self.counterexample is None

    @property
    def plan(self) -> Plan | None:
        """The smallest failing plan."""
        return self.counterexample.plan if self.counterexample else None

    @property
    def invariant(self) -> str:
        """The violated invariant; empty if there is none."""
        return self.counterexample.outcome.invariant if self.counterexample else ""

    def check(self) -> None:
        """Raise an error if a run violated an invariant.

        Raises:
            AssertionError: with the whole report as its message.
        """
        if self.counterexample is not None:
            raise AssertionError(str(self))

    def __str__(self) -> str:
        return "\n".join(self.lines())

    def lines(self) -> Iterator[str]:
        """Yield the lines of the report."""
        seconds = f"{self.simulated / 1e9:,.0f} simulated seconds"
        if self.counterexample is None:
            yield f"{self.node}: nothing found in {self.runs} runs ({seconds})"
            rest = [f"{self.verdicts[one]} {one}" for one in (HELD, NOT_RECOVERABLE, UNKNOWN)]
            yield "  " + ", ".join(rest)
            return
        yield from self._failure(self.counterexample)

    def _failure(self, found: Counterexample) -> Iterator[str]:
        outcome = found.outcome
        yield f"{self.node}: violated: {outcome.invariant}"
        yield f"  {outcome.message}"
        if not found.is_deterministic:
            yield "  but a second run of this plan gave another result: the node uses another"
            yield "  source of randomness than setup.random, reads a clock, or iterates over a set"
            return
        where = f"seed {found.seed}, run {self.runs}" if found.seed >= 0 else "one plan"
        yield f"  {where}; shrunk: {_count(found.original)} became {_count(found.plan)}"
        yield f"  {settings_in_words(found.plan)}"
        for fault, needed in zip(found.plan.faults, found.necessary, strict=False):
            yield f"    {in_words(fault, found.plan)}" + ("" if needed else "  (not needed)")
        yield "what happened"
        yield from story(outcome)
        yield "as a test"
        yield from (f"  {line}".rstrip() for line in self.as_test().splitlines())

    def as_test(self) -> str:
        """Return a Python test that runs the smallest plan."""
        if self.counterexample is None:
            return ""
        name = self.node.rsplit(".", 1)[-1]
        plan = indent(write(Finding(self.counterexample.plan, name="lab")), " " * 8)
        return (
            f"from simswarm import lab\n\n\n"
            f"def test_{_words(self.counterexample.outcome.invariant)}():\n"
            f'    plan = lab.read_plan("""\n{plan}    """)\n'
            f"    outcome = lab.play({name}, plan)\n"
            f"    assert not outcome.violated, outcome.message\n"
        )

    def save_test(self, path: str | Path, module: str) -> Path:
        """Write the test of `as_test` to a file.

        Args:
            path: The file.
            module: The module of the node's class, such as `mypackage.raft`.
        """
        name = self.node.rsplit(".", 1)[-1]
        target = Path(path)
        text = self.as_test().replace(
            "from simswarm import lab\n", f"from {module} import {name}\nfrom simswarm import lab\n"
        )
        target.write_text(text, encoding="utf-8")
        return target


def _count(plan: Plan) -> str:
    number = len(plan.faults)
    faults = "1 fault" if number == 1 else f"{number} faults"
    return f"{faults} among {plan.members} member{'' if plan.members == 1 else 's'}"


def _words(name: str) -> str:
    return "".join(char if char.isalnum() else "_" for char in name)
