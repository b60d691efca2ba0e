"""One kind of violation that a hunt has found: its smallest plan, as a text, a page and a test."""

from __future__ import annotations

import inspect
import math
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from itertools import zip_longest
from pathlib import Path
from textwrap import indent

from simswarm.files.userfiles import refuse_inputs, write_file
from simswarm.hunt import planfile
from simswarm.hunt.planfile import in_words
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import Outcome
from simswarm.lab.hangs import HANGS
from simswarm.lab.hashseed import HashSeed, explain_unpinned, find_hash_seed, own_hash_seed
from simswarm.lab.hosting import Hosted
from simswarm.lab.programs import Program
from simswarm.lab.run import Subject, play
from simswarm.lab.watching import ENDLESS
from simswarm.report.viewer import Heading, Page, Step, protocol_page
from simswarm.report.viewer.narrative import Transcript, narrate
from simswarm.swarm.base.time import MILLISECOND


@dataclass(repr=False)
class Finding:
    """A failing plan, and the smallest one that still fails in the same way."""

    subject: Subject
    kind: str
    """The invariant, the place of an exception, and a note if the plan doesn't fail with kills."""
    original: Plan
    """The generated plan."""
    plan: Plan
    """The smallest plan."""
    outcome: Outcome
    """The result of the smallest plan, with its trace."""
    count: int = 1
    """The number of the hunt's runs that have failed in this way."""
    seed: int = -1
    """The seed that generated it; -1: written by hand, or secret."""
    run: int = 1
    """The number of that seed's run in the hunt."""
    necessary: tuple[bool, ...] = ()
    """For each fault of the smallest plan, True if the violation needs it. Empty if shrinking
    ended early."""
    is_deterministic: bool = True
    """True if a second run of the plan gave the same result."""
    transcript: Transcript = field(default_factory=Transcript)
    why_not_minimal: str | None = None
    """The reason why shrinking was skipped or has ended early."""
    is_recording_cut_off: bool = False
    """True if the hunt's CPU time ran out before the steps were recorded."""
    hash_seed_runs: float = math.inf
    """The number of runs under other hash seeds that fit into the rest of the hunt's CPU time."""

    @property
    def invariant(self) -> str:
        """The violated invariant."""
        return self.outcome.invariant

    @property
    def name(self) -> str:
        """The kind, as a name for a file or a test."""
        return "_".join(re.findall(r"[A-Za-z0-9]+", self.kind))[:100]

    @cached_property
    def hash_seed(self) -> HashSeed:
        """The hash seed that the test pins. Starts a process if this process has a random seed."""
        node, promises, ignore = self.subject
        if isinstance(node, Program) or not self.is_deterministic:
            return HashSeed()
        if (own := own_hash_seed()) is not None:
            return HashSeed(own)
        if self.invariant in (HANGS, ENDLESS):
            return explain_unpinned("the run is too long to repeat")
        return find_hash_seed(
            lambda seed: play(node, self.plan, promises=promises, ignore=ignore, hash_seed=seed),
            self.outcome,
            self.hash_seed_runs,
        )

    def __repr__(self) -> str:
        return "\n".join(self.lines())

    def summary(self) -> Iterator[str]:
        """Yield the lines with the violation and its faults."""
        plan = self.plan
        yield f"  {self.outcome.message}"
        where = f"seed {self.seed}, run {self.run}" if self.seed >= 0 else f"run {self.run}"
        if not self.is_deterministic:
            yield f"  {where}; but a second run of this plan gave another result: the node"
            if isinstance(self.subject.node, Hosted):
                yield "  keeps state in the adapter's module, or iterates over a set of objects"
            else:
                yield "  uses other randomness than setup.random, a clock, or the order of a set"
            return
        yield f"  {where}; {self._describe_shrinking()}"
        if self.is_recording_cut_off:
            yield "  steps not recorded: the CPU time ran out; hunt this seed without a limit"
        yield f"  {_describe_settings(plan, self.subject)}"
        for fault, needed in zip_longest(plan.faults, self.necessary):
            yield f"    {in_words(fault, plan)}" + "  (not needed)" * (needed is False)
        recovery = _describe_recovery(plan)
        if recovery and self.outcome.at >= plan.fault_phase * MILLISECOND:
            yield f"    {recovery}"
        if self.hash_seed.note:
            yield f"  {self.hash_seed.note}"

    def _describe_shrinking(self) -> str:
        before, after, reason = _size(self.original), _size(self.plan), self.why_not_minimal
        if before == after:
            return f"{after}; not reduced, because {reason}" if reason else after
        ending = f"; shrinking ended early, because {reason}" if reason else ""
        return f"shrunk: {before} became {after}{ending}"

    def lines(self) -> Iterator[str]:
        """Yield the summary, the steps that matter, and the test."""
        yield f"{self.subject.name}: violated: {self.invariant}"
        yield from self.summary()
        if not self.is_deterministic:
            return
        if steps := self.transcript.steps:
            yield f"what happened (the page of this report shows all {len(steps):,} steps)"
            yield from narrate(self.transcript, self.outcome.message)
        yield "as a test"
        yield from (f"  {line}".rstrip() for line in self.as_test().splitlines())

    def view(self) -> Page:
        """Return the run as a page with a column per node and a row per step."""
        heading = Heading(
            self.subject.name,
            verdict="fail",
            summary=f"{self.invariant}: {self.outcome.message}",
            notes=[
                _describe_settings(self.plan, self.subject),
                *(in_words(fault, self.plan) for fault in self.plan.faults),
            ],
            code=self.as_test() if self.is_deterministic else "",
            input_files=source_files(self.subject),
        )
        unrecorded = Step(self.outcome.at, "", "the steps of this run weren't recorded", fault=True)
        steps, opening = self.transcript.steps or [unrecorded], self.transcript.violating_step
        return protocol_page(heading, self.plan.names, steps, at_step=opening)

    def save_page(self, path: str | Path) -> Path:
        """Write the page of `view` to an HTML file that works offline."""
        return self.view().save(path)

    def _expression(self) -> str:
        """Return the node as Python: the name of its class, or the call that has made it."""
        name = self.subject.name
        return name if name.endswith(")") else name.rsplit(".", 1)[-1]

    def as_test(self, name: str = "") -> str:
        """Return a Python test that runs the smallest plan. `name` stands for the node in it."""
        plan = indent(planfile.write(planfile.Finding(self.plan, name="lab")), " " * 8)
        arguments = [name or self._expression(), "plan"]
        if self.subject.promises != "all":
            arguments.append(f'promises="{self.subject.promises}"')
        if self.subject.ignore:
            arguments.append(f"ignore={list(self.subject.ignore)}")
        if self.hash_seed.needed is not None:
            arguments.append(f"hash_seed={self.hash_seed.needed}")
        return (
            f"from simswarm import lab\n\n\n"
            f"def test_{self.name}():\n"
            f'    plan = lab.read_plan("""\n{plan}    """)\n'
            f"    outcome = lab.play({', '.join(arguments)})\n"
            f"    assert not outcome.violated, outcome.message\n"
        )

    def save_test(self, path: str | Path, module: str = "") -> Path:
        """Write the test of `as_test` to a file.

        Args:
            path: The file.
            module: The module from which the test imports the node's class; by default its own.
        """
        name, text = self._expression(), self.as_test()
        if name.isidentifier():
            module = module or self.subject.node.__module__
            module = Path(sys.argv[0]).stem if module == "__main__" else module
            text = f"from {module} import {name}\n{text}"
        refuse_inputs(Path(path), inputs=source_files(self.subject))
        write_file(Path(path), text)
        return Path(path)


def source_files(subject: Subject) -> list[Path]:
    """Return the files of the code under test, which a saved page or test must not overwrite."""
    node = subject.node
    modules = map(inspect.getmodule, node.__mro__ if isinstance(node, type) else [node])
    files = [getattr(module, "__file__", None) for module in modules]
    return [Path(file) for file in (*files, *getattr(node, "lab_files", ())) if file]


def _describe_settings(plan: Plan, subject: Subject) -> str:
    """Describe the clients and the network of a plan."""
    few = {0: "1 client, after the faults", 1: "1 client"}
    clients = few.get(plan.clients, f"{plan.clients} clients")
    network = {"perfect": "a perfect network", "lan": "a LAN", "slow": "a slow, lossy network"}
    if isinstance(subject.node, Hosted):  # a program chooses its own transport
        return f"{clients}; apart from faults, {network[plan.network]}"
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
