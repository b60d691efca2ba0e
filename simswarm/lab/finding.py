"""Formats a violation found by a hunt as a text report, an HTML page or a regression test."""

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

from simswarm.files.userfiles import refuse_overwriting_inputs, write_file
from simswarm.hunt import planfile
from simswarm.hunt.planfile import format_fault
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import Outcome
from simswarm.lab.hangs import HANGS
from simswarm.lab.hashseed import (
    HashSeed,
    explain_missing_seed,
    find_hash_seed,
    get_current_hash_seed,
)
from simswarm.lab.hosting import HostedProgram
from simswarm.lab.programs import Program
from simswarm.lab.run import NodeUnderTest, run_plan
from simswarm.lab.view_checks import ENDLESS
from simswarm.report.viewer import Heading, Page, ProtocolStep, build_protocol_page
from simswarm.report.viewer.narrative import Transcript, narrate
from simswarm.swarm.base.time import MILLISECOND

OUT_OF_TIME = "the CPU time ran out"


@dataclass(repr=False)
class Finding:
    """A violation found by a hunt, with the original failing plan and its shrunk version."""

    subject: NodeUnderTest
    """The node under test and the checks that apply to it."""
    kind: str
    """The label by which failures are grouped: the invariant, the location of an exception, and a
    note if the failure needs a power loss.
    """
    original: Plan
    """The failing plan before shrinking."""
    plan: Plan
    """The shrunk plan, which violates the same invariant."""
    outcome: Outcome
    """The result of running the shrunk plan, including its trace."""
    count: int = 1
    """The number of runs in the hunt that had this kind of failure."""
    seed: int = -1
    """The seed that generated the plan, or -1 if the plan was handwritten or its seed is secret."""
    run: int = 1
    """The position of the failing run in the hunt, counted from 1."""
    necessary: tuple[bool, ...] = ()
    """For each fault of the smallest plan, True if the violation needs it. Empty if shrinking
    ended early."""
    is_deterministic: bool = True
    """True if a second run of the plan gave the same result."""
    transcript: Transcript = field(default_factory=Transcript)
    """The recorded steps of the shrunk plan's run."""
    why_not_minimal: str | None = None
    """The reason why shrinking was skipped or has ended early."""
    is_recording_cut_off: bool = False
    """True if the hunt's CPU time ran out before the steps were recorded."""
    hash_seed_runs: float = math.inf
    """The number of runs that the remaining CPU budget allows for finding a hash seed."""

    @property
    def invariant(self) -> str:
        """The violated invariant."""
        return self.outcome.invariant

    @property
    def name(self) -> str:
        """The finding's `kind` as an identifier, for use in file and test names."""
        return "_".join(re.findall(r"[A-Za-z0-9]+", self.kind))[:100]

    @cached_property
    def hash_seed(self) -> HashSeed:
        """The `PYTHONHASHSEED` value that the generated regression test uses to reproduce the bug.

        If the current process has a random hash seed, subprocesses are started to find a seed that
        reproduces the failure.
        """
        node, promises, ignore = self.subject
        if isinstance(node, Program) or not self.is_deterministic:
            return HashSeed()
        if (own := get_current_hash_seed()) is not None:
            return HashSeed(own)
        if self.invariant in (HANGS, ENDLESS):
            return explain_missing_seed("the run is too long to repeat")
        return find_hash_seed(
            lambda seed: run_plan(
                node, self.plan, promises=promises, ignore=ignore, hash_seed=seed
            ),
            self.outcome,
            self.hash_seed_runs,
        )

    def __repr__(self) -> str:
        return "\n".join(self.lines())

    def summary(self, *, as_options: bool = False) -> Iterator[str]:
        """Yield the lines that describe the violation and the faults that cause it.

        Args:
            as_options: If True, hints name command-line options instead of Python arguments.
        """
        plan = self.plan
        yield f"  {self.outcome.message}"
        where = f"seed {self.seed}, run {self.run}" if self.seed >= 0 else f"run {self.run}"
        if not self.is_deterministic:
            yield f"  {where}; a second run of this plan gave a different result, so the node"
            if isinstance(self.subject.node, HostedProgram):
                yield "  keeps state in the adapter's module, or iterates over a set of objects"
            else:
                yield "  depends on a real clock, set order, or randomness outside setup.random"
            return
        yield f"  {where}; {self._describe_shrinking()}"
        if self.why_not_minimal == OUT_OF_TIME and self.seed >= 0:
            if as_options:
                change = f"the command with `--seeds {self.seed}..{self.seed}` and without `--cpu`"
            else:
                change = f"the hunt with `seeds=[{self.seed}]` and without `cpu`"
            yield f"  to shrink it, repeat {change}"
        if self.is_recording_cut_off:
            yield "  steps not recorded because CPU time ran out; rerun this seed with no CPU limit"
        yield f"  {_describe_settings(plan, self.subject)}"
        for fault, needed in zip_longest(plan.faults, self.necessary):
            note = "  (not needed)" if needed is False else ""
            yield f"    {format_fault(fault, plan)}{note}"
        recovery = _describe_recovery(plan)
        if recovery and self.outcome.at_ns >= plan.fault_phase * MILLISECOND:
            yield f"    {recovery}"
        if self.hash_seed.note:
            yield f"  {self.hash_seed.note}"

    def _describe_shrinking(self) -> str:
        before = _describe_plan_size(self.original)
        after = _describe_plan_size(self.plan)
        reason = self.why_not_minimal
        if before == after:
            return f"{after}; not reduced, because {reason}" if reason else after
        ending = f"; shrinking ended early, because {reason}" if reason else ""
        return f"shrunk: {before} became {after}{ending}"

    def lines(self, *, as_options: bool = False) -> Iterator[str]:
        """Yield the lines of the full report: summary, relevant steps and regression test.

        Args:
            as_options: If True, hints name command-line options instead of Python arguments.
        """
        yield f"{self.subject.name}: violated: {self.invariant}"
        yield from self.summary(as_options=as_options)
        if not self.is_deterministic:
            return
        if steps := self.transcript.steps:
            yield f"what happened (the HTML report shows all {len(steps):,} steps)"
            yield from narrate(self.transcript, self.outcome.entry, self.outcome.values)
        yield "as a test"
        yield from (f"  {line}".rstrip() for line in self.as_test().splitlines())

    def view(self) -> Page:
        """Return an HTML view of the failing run: one column per node, one row per step."""
        heading = Heading(
            self.subject.name,
            verdict="fail",
            summary=f"{self.invariant}: {self.outcome.message}",
            notes=[
                _describe_settings(self.plan, self.subject),
                *(format_fault(fault, self.plan) for fault in self.plan.faults),
            ],
            code=self.as_test() if self.is_deterministic else "",
            input_files=list_source_files(self.subject),
        )
        unrecorded = ProtocolStep(
            self.outcome.at_ns, "", "the steps of this run weren't recorded", fault=True
        )
        steps = self.transcript.steps or [unrecorded]
        opening = self.transcript.violating_step
        return build_protocol_page(heading, self.plan.names, steps, at_step=opening)

    def save_page(self, path: str | Path) -> Path:
        """Save the visualization of the failing run as a self-contained HTML file.

        Args:
            path: The file to write.

        Returns:
            The path of the file.
        """
        return self.view().save(path)

    def _format_node_expression(self) -> str:
        """Return a Python expression for the node: its class name, or the call that created it."""
        name = self.subject.name
        return name if name.endswith(")") else name.rsplit(".", 1)[-1]

    def as_test(self, name: str = "") -> str:
        """Return the source code of a regression test that runs the shrunk plan.

        Args:
            name: The Python expression for the node in the test. The default is the node's class
                name, or the call that created the node.
        """
        plan = indent(planfile.write(planfile.Finding(self.plan, name="lab")), " " * 8)
        arguments = [name or self._format_node_expression(), "plan"]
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
            f"    outcome = lab.run_plan({', '.join(arguments)})\n"
            '    assert outcome.verdict == "passed", outcome.message\n'
        )

    def save_test(self, path: str | Path, module: str = "") -> Path:
        """Write a regression test that reproduces this failure to a Python file.

        Args:
            path: The file to write.
            module: The module from which the test imports the node's class. The default is the
                module that defines the class.

        Returns:
            The path of the file.
        """
        name = self._format_node_expression()
        text = self.as_test()
        if name.isidentifier():
            module = module or self.subject.node.__module__
            module = Path(sys.argv[0]).stem if module == "__main__" else module
            text = f"from {module} import {name}\n{text}"
        refuse_overwriting_inputs(Path(path), inputs=list_source_files(self.subject))
        write_file(Path(path), text)
        return Path(path)


def list_source_files(node_under_test: NodeUnderTest) -> list[Path]:
    """Return the files of the code under test, which a saved page or test must not overwrite."""
    node = node_under_test.node
    modules = map(inspect.getmodule, node.__mro__ if isinstance(node, type) else [node])
    files = [getattr(module, "__file__", None) for module in modules]
    return [Path(file) for file in (*files, *getattr(node, "lab_files", ())) if file]


def _describe_settings(plan: Plan, node_under_test: NodeUnderTest) -> str:
    """Return a summary of a fault plan's client workload and network conditions."""
    few = {0: "1 client, after the faults", 1: "1 client"}
    clients = few.get(plan.clients, f"{plan.clients} clients")
    network = {"perfect": "a perfect network", "lan": "a LAN", "slow": "a slow, lossy network"}
    if isinstance(node_under_test.node, HostedProgram):  # a program chooses its own transport
        return f"{clients}; apart from faults, {network[plan.network]}"
    transport = "ordered streams"
    if plan.transport == "datagram":
        transport = "datagrams, without retransmission"
    return f"{clients}; apart from faults, {network[plan.network]}; messages over {transport}"


def _describe_recovery(plan: Plan) -> str:
    """Describe the nodes that remain faulty in the recovery phase; return "" if there are none."""
    if not 0 < plan.core < plan.members:
        return ""
    states = {
        "down": "killed",
        "cut": "cut off",
        "mute": "unable to send",
        "deaf": "unable to receive",
    }
    first = plan.names[plan.core_first % plan.members]
    key = f" (`core_first: {plan.core_first}`)" if plan.core_first else ""
    core = f"{plan.core} members (`core`), counted from {first}{key}, must recover on their own"
    return f"from {plan.fault_phase / 1000:g}s on, {core}; the rest are {states[plan.outside]}"


def _describe_plan_size(plan: Plan) -> str:
    number = len(plan.faults)
    faults = "1 fault" if number == 1 else f"{number} faults"
    return f"{faults} among {plan.members} member{'' if plan.members == 1 else 's'}"
