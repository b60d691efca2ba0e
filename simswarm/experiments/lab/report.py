"""The report of a hunt in the lab: verdict, smallest failing plan, its run, and a test.

Not here: hunting (`search.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path
from textwrap import indent

from simswarm.experiments.hunt.planfile import Finding, in_words, write
from simswarm.experiments.hunt.raft.plan import Plan
from simswarm.experiments.hunt.raft.run import HELD, NOT_RECOVERABLE, UNKNOWN, Outcome
from simswarm.experiments.lab.run import UNCHECKED
from simswarm.report.viewer import Heading, Page, Step, protocol_page
from simswarm.report.viewer.narrative import Transcript, narrate
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.userfiles import write_file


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
    """For each fault of the smallest plan, True if the violation needs it. Empty if shrinking
    ended early."""
    is_deterministic: bool = True
    """True if a second run of the plan gave the same result."""
    seed: int = -1
    """The seed that generated it; -1: written by hand, or secret."""
    transcript: Transcript = field(default_factory=Transcript, repr=False)


@dataclass
class Report:
    """The result of a hunt."""

    node: str
    members: int | Sequence[int]
    profile: str
    runs: int = 0
    simulated: int = 0
    """Nanoseconds, of all runs."""
    verdicts: Counter[str] = field(default_factory=Counter)
    counters: Counter[str] = field(default_factory=Counter)
    """Number of elections, operations and faults of each kind in all runs."""
    counterexample: Counterexample | None = None
    promises: str = "all"

    def add(self, outcome: Outcome) -> None:
        """Add the result of one run."""
        self.runs += 1
        self.simulated += outcome.at
        self.verdicts[outcome.verdict] += 1
        self.counters.update(outcome.counters)

    @property
    def held(self) -> bool:
        """True if no run violated an invariant, and at least one could be judged."""
        return self.counterexample is None and not self.why_undecided

    @property
    def why_undecided(self) -> str:
        """The reason why a hunt without a violation shows nothing; empty if it is decided."""
        if self.counterexample or self.verdicts[HELD] or self.verdicts[NOT_RECOVERABLE]:
            return ""
        if self.verdicts[UNKNOWN]:
            return "the clients' histories were too complex to check"
        return "no run with faults had an acknowledged write and a later read"

    @property
    def plan(self) -> Plan | None:
        """The smallest failing plan."""
        return self.counterexample.plan if self.counterexample else None

    @property
    def invariant(self) -> str:
        """The violated invariant; empty if there is none."""
        return self.counterexample.outcome.invariant if self.counterexample else ""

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
        seconds = f"{self.simulated / 1e9:,.0f} simulated seconds"
        if self.counterexample is None:
            result = "UNDECIDED after" if self.why_undecided else "nothing found in"
            yield f"{self.node}: {result} {self.runs} runs ({seconds})"
            if self.why_undecided:
                yield f"  {self.why_undecided}"
            rest = [f"{self.verdicts[one]} {one}" for one in (HELD, NOT_RECOVERABLE, UNKNOWN)]
            if self.verdicts[UNCHECKED]:
                rest.append(f"{self.verdicts[UNCHECKED]} {UNCHECKED}")
            yield "  " + ", ".join(rest)
            yield from self._exercised()
            return
        yield from self._failure(self.counterexample)

    def _exercised(self) -> Iterator[str]:
        """Tell how much a hunt without findings has tested, and how to test more."""
        count = self.counters
        answered = f"{count['answers']:,} of {count['operations']:,} commands answered"
        yield f"  exercised: {count['faults']:,} faults, {answered}"
        if count["views"]:
            names = ("elections", "leader changes", "commits", "entries replaced")
            yield "             " + ", ".join(f"{count[name]:,} {name}" for name in names)
        else:
            yield "  not checked: elections and logs, because the node has no view()"
        if self.promises == "safety":
            yield "  not checked: progress after faults, because only safety is promised"
        more = f"seeds={10 * self.runs}" + (", members=5" if self.members == 3 else "")
        more += "" if self.profile == "swarm" else ', profile="swarm"'
        yield f"  this is no proof; to test more, try {more}"

    def _failure(self, found: Counterexample) -> Iterator[str]:
        outcome = found.outcome
        yield f"{self.node}: violated: {outcome.invariant}"
        yield f"  {outcome.message}"
        if not found.is_deterministic:
            yield "  but a second run of this plan gave another result: the node uses another"
            yield "  source of randomness than setup.random, reads a clock, or iterates over a set"
            return
        where = f"seed {found.seed}, run {self.runs}" if found.seed >= 0 else f"run {self.runs}"
        yield f"  {where}; shrunk: {_size(found.original)} became {_size(found.plan)}"
        yield f"  {_describe_settings(found.plan)}"
        for fault, needed in zip_longest(found.plan.faults, found.necessary):
            yield f"    {in_words(fault, found.plan)}" + "  (not needed)" * (needed is False)
        if (
            recovery := _describe_recovery(found.plan)
        ) and outcome.at >= found.plan.fault_phase * MILLISECOND:
            yield f"    {recovery}"
        if steps := found.transcript.steps:
            yield f"what happened (the page of this report shows all {len(steps):,} steps)"
            yield from narrate(found.transcript, outcome.message)
        yield "as a test"
        yield from (f"  {line}".rstrip() for line in self.as_test().splitlines())

    def view(self) -> Page:
        """Return the counterexample as a page with a column per node and a row per step.

        Raises:
            InvalidSpec: nothing was found.
        """
        found = self.counterexample
        if found is None:
            raise InvalidSpec(f"lab: nothing was found in {self.runs} runs, so there is no page")
        heading = Heading(
            self.node,
            verdict="fail",
            summary=f"{found.outcome.invariant}: {found.outcome.message}",
            notes=[
                _describe_settings(found.plan),
                *(in_words(fault, found.plan) for fault in found.plan.faults),
            ],
            code=self.as_test() if found.is_deterministic else "",
        )
        unrecorded = Step(
            found.outcome.at, "", "the steps of this run weren't recorded", fault=True
        )
        steps, opening = found.transcript.steps or [unrecorded], found.transcript.violating_step
        return protocol_page(heading, found.plan.names, steps, at_step=opening)

    def save_page(self, path: str | Path) -> Path:
        """Write the page of `view` to an HTML file that works offline."""
        return self.view().save(path)

    def _expression(self) -> str:
        """Return the node as Python: the name of its class, or the call of `lab.program`."""
        return self.node if self.node.endswith(")") else self.node.rsplit(".", 1)[-1]

    def as_test(self) -> str:
        """Return a Python test that runs the smallest plan."""
        if self.counterexample is None:
            return ""
        name = self._expression()
        plan = indent(write(Finding(self.counterexample.plan, name="lab")), " " * 8)
        promises = "" if self.promises == "all" else f', promises="{self.promises}"'
        return (
            f"from simswarm import lab\n\n\n"
            f"def test_{_identifier(self.counterexample.outcome.invariant)}():\n"
            f'    plan = lab.read_plan("""\n{plan}    """)\n'
            f"    outcome = lab.play({name}, plan{promises})\n"
            f"    assert not outcome.violated, outcome.message\n"
        )

    def save_test(self, path: str | Path, module: str) -> Path:
        """Write the test of `as_test` to a file.

        Args:
            path: The file.
            module: The module of the node's class, such as `mypackage.raft`.
        """
        name = self._expression()
        target = Path(path)
        text = self.as_test()
        if text and name.isidentifier():
            text = f"from {module} import {name}\n{text}"
        write_file(target, text)
        return target


def _describe_settings(plan: Plan) -> str:
    """Describe the clients and the network of a plan."""
    few = {0: "1 client, after the faults", 1: "1 client"}
    clients = few.get(plan.clients, f"{plan.clients} clients")
    network = {"perfect": "a perfect network", "lan": "a LAN", "slow": "a slow, lossy network"}
    transport = "ordered streams"
    if plan.transport == "datagram":
        transport = "datagrams, which aren't sent again if they are lost"
    return f"{clients}; apart from faults, {network[plan.network]}; messages over {transport}"


def _describe_recovery(plan: Plan) -> str:
    """Describe the members that stay impaired after the faults; empty if all are healed."""
    if not 0 < plan.core < plan.members:
        return ""
    fates = {"down": "killed", "cut": "cut off", "mute": "not heard", "deaf": "unable to receive"}
    first = plan.names[plan.core_first % plan.members]
    key = f" (`core_first: {plan.core_first}`)" if plan.core_first else ""
    core = f"{plan.core} members (`core`), counted from {first}{key}, have to go on alone"
    return f"from {plan.fault_phase / 1000:g}s on, {core}; the rest are {fates[plan.outside]}"


def _size(plan: Plan) -> str:
    number = len(plan.faults)
    faults = "1 fault" if number == 1 else f"{number} faults"
    return f"{faults} among {plan.members} member{'' if plan.members == 1 else 's'}"


def _identifier(name: str) -> str:
    return "".join(char if char.isalnum() else "_" for char in name)
