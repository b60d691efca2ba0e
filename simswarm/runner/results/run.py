"""A finished run, its locked scenario, and its bundle.

Invariants:
    I1. A bundle's locked scenario gives the run's digest again, on the same engine number.

Not here: running it (`runner/runner.py`), the contents of its result (`result.py`).
"""

from __future__ import annotations

import json
import shlex
import sys
import warnings
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias

from simswarm import __version__
from simswarm.check.invariant import Invariant
from simswarm.files.userfiles import refuse_inputs
from simswarm.runner.expectations.checker import ExpectationResult, Verdict
from simswarm.runner.premises import UnmetPremise
from simswarm.runner.results.bundle import bundle_name, write_bundle
from simswarm.runner.results.recorded_digest import RecordedDigest, compare_digest, digest_lines
from simswarm.runner.results.result import ENGINE, Json
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.guesses import Guess, guess_lines
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Cluster, Event, Scenario
from simswarm.swarm.base.errors import InvalidSpec, NotFound, PrivateFileWarning
from simswarm.swarm.base.time import Duration, Span, duration_argument
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.trace_schema import match_kinds
from simswarm.swarm.base.words import plural
from simswarm.worlds.sim.digest import Checkpoint

if TYPE_CHECKING:
    from simswarm.report.figure import Drawing
    from simswarm.report.story import Line
    from simswarm.report.viewer import Page, Recording

Resolved: TypeAlias = Mapping[int, Mapping[str, tuple[str, ...]]]
"""The nodes of random targets: event number → field → nodes."""


class Trace(tuple[TraceRecord, ...]):
    """The records of a run."""

    __slots__ = ()

    def records(self, kind: str | None = None, node: str | None = None) -> list[TraceRecord]:
        """Return the records of a kind and node, in order of time.

        Args:
            kind: a kind, or a pattern such as `task.*`; None for all kinds.
            node: the name of a node; None for all nodes.

        Raises:
            InvalidSpec: `kind` matches no kind of `docs/trace-format.md`.
            NotFound: the trace has no record of `node`, of any kind.
        """
        kinds = match_kinds("*" if kind is None else kind)
        if node is not None and not any(record.node == node for record in self):
            nodes = ", ".join(sorted({record.node for record in self if record.node}))
            raise NotFound(f"the trace has no node '{node}'; its nodes: {nodes}")
        return [
            record
            for record in self
            if record.kind in kinds and (node is None or record.node == node)
        ]

    def plot(self, kind: str, end: float, cluster: Cluster) -> Drawing:
        """Return a figure of the records up to `end`, in seconds, or of the cluster's topology.

        Raises:
            InvalidSpec: there is no such kind of figure.
        """
        from simswarm.report.plots import PLOTS

        if kind == "topology":
            from simswarm.report.topology import topology

            return topology(cluster)
        if kind not in PLOTS:
            raise InvalidSpec(f"there is no plot '{kind}'; there are {', '.join(PLOTS)}, topology")
        return PLOTS[kind]([json.loads(record.line()) for record in self], end)


@dataclass(slots=True, eq=False, repr=False)
class Run:
    """A finished run."""

    scenario: Scenario
    seed: int
    until: Duration | None
    result: Json
    records: Sequence[TraceRecord]
    invariants: Sequence[Invariant] = ()
    expectations: Sequence[ExpectationResult] = ()
    checkpoints: Sequence[Checkpoint] = ()
    views: Sequence[Json] = ()
    resolved: Resolved = field(default_factory=dict)
    command: str = ""
    """The command line that repeats the run, if it is known."""
    recorded_digest: RecordedDigest | None = None
    """The comparison with the scenario's `x-digest`, if it has one."""
    guesses: Sequence[Guess] = ()
    """The guesses that can bear on the verdict. The result lists all that the run has used."""
    failed_events: frozenset[int] = frozenset()
    """The indexes of the events that didn't take effect, whether or not that was intended."""

    def __repr__(self) -> str:
        held = sum(outcome.verdict == "pass" for outcome in self.expectations)
        parts = [f"{self.verdict} after {self.result.get('simulated_seconds', 0):g} s"]
        if self.expectations:
            parts.append(f"{held} of {plural(len(self.expectations), 'expectation')} held")
        parts += [
            f"'{invariant.name}' violated" for invariant in self.invariants if invariant.violations
        ]
        parts += map(str, self.unmet_premises)
        if self.misses_recorded_digest:
            parts.append("x-digest missed")
        return f"<Run {self.scenario.name}, seed {self.seed}: {', '.join(parts)}>"

    def _repr_html_(self) -> str:
        from simswarm.report.viewer.tables import swarm_table, verdict_table

        return verdict_table(self.recording().heading()) + swarm_table("At the end", self.result)

    @property
    def verdict(self) -> Verdict:
        """`pass`, `fail` or `undecided`."""
        verdict: Verdict = self.result["verdict"]
        return verdict

    @property
    def digest(self) -> str:
        """The digest over the execution."""
        return str(self.result["digest"])

    @property
    def trace(self) -> Trace:
        """The records, with methods to filter and plot them."""
        return Trace(self.records)

    @property
    def unmet_premises(self) -> list[UnmetPremise]:
        """The parts of the scenario that didn't happen, such as an event whose command failed.
        A run with an unmet premise doesn't pass."""
        return [UnmetPremise(**premise) for premise in self.result.get("unmet_premises", ())]

    @property
    def why_undecided(self) -> str:
        """The reason why there is no verdict, if no expectation, invariant or premise gives it."""
        return str(self.result.get("live", {}).get("undecided") or "")

    def guess_lines(self) -> list[str]:
        """Return the guesses that can bear on the verdict as a few lines, with their keys."""
        return guess_lines(map(str, self.guesses))

    def story_lines(self) -> list[Line]:
        """Return the sentences of the story, with their times and causes."""
        from simswarm.report.story import Story

        return Story(raft_alone=self.scenario.hunt is not None).tell(self.records)

    def story(self) -> list[str]:
        """Return the story of the run: its main events, one per line."""
        return [f"{line.time}  {line.text}" for line in self.story_lines()]

    def view(
        self,
        other: Run | None = None,
        *,
        at: Span | None = None,
        predict: bool = False,
        raft: bool = False,
    ) -> Page:
        """Return the run as a page, which a notebook shows in the cell and `save(path)` writes.

        Args:
            other: A second run, to show beside this one.
            at: The moment at which the page opens, such as `"25s"`.
            predict: Hide the verdict and everything after the selected moment.
            raft: Show the steps of Raft, as for every hunt of Raft alone. Other runs need
                `set={"x-trace": "full"}` for it.

        Raises:
            InvalidSpec: the run has no such moment, or no steps of Raft.
        """
        from simswarm.report.viewer import raft_page, swarm_page

        for run in (self, *([] if other is None else [other])):
            warn_of_private_files(run.scenario.origin.file_warnings)
        moment = None if at is None else duration_argument(at)
        if not raft and self.scenario.hunt is None:
            second = None if other is None else other.recording()
            return swarm_page(self.recording(), second, at=moment, predict=predict)
        if other is not None or predict:
            raise InvalidSpec("the steps of Raft are shown for one run, and without predict")
        return raft_page(self.recording(), at=moment)

    def plot(self, kind: str = "tasks") -> Drawing:
        """Return a figure as `simswarm plot` draws it: `tasks`, `roles`, `requests`, …"""
        drawing = self.trace.plot(kind, self.result["simulated_seconds"], self.scenario.cluster)
        return replace(drawing, input_files=self.scenario.origin.input_files)

    def recording(self) -> Recording:
        """Return the data that pages are made from."""
        from simswarm.report.viewer import Recording

        bundle = self.result.get("bundle")
        name = Path(bundle or bundle_name(self.scenario.name, self.seed, self.digest)).name
        replay = f"simswarm replay {shlex.quote(name)}{'' if bundle else '  # after run.save()'}"
        return Recording(self.scenario, self.result, self.records, self.command or replay)

    def lock(self) -> str:
        """Return the scenario file that repeats the run."""
        text = locked(self.scenario, self.seed, self.until, self.resolved)
        recorded = self.recorded_digest
        if recorded is None or recorded.outcome == "not compared":
            return text
        return text + digest_lines(recorded.expected, self.scenario.x_engine)

    def check_recorded_digest(self) -> None:
        """Compare the digest with the scenario's `x-digest`. A run that misses it doesn't pass."""
        scenario = self.scenario
        is_changed = (self.seed, self.until) != (scenario.seed, scenario.until)
        self.recorded_digest = compare_digest(scenario, self.digest, is_changed=is_changed)
        if self.recorded_digest is not None:
            self.result["recorded_digest"] = self.recorded_digest._asdict()
        if self.misses_recorded_digest and self.verdict == "pass":
            self.result["verdict"] = "undecided"

    @property
    def misses_recorded_digest(self) -> bool:
        """True if the run should have reached the scenario's `x-digest`, and hasn't."""
        return self.recorded_digest is not None and self.recorded_digest.outcome == "different"

    def save(
        self, path: str | Path | None = None, *, folder: Path | None = None, **meta: Any
    ) -> Path:
        """Save the run as a bundle, and note its path in the result.

        Args:
            path: The bundle's file; else its name is made of scenario, seed and digest.
            folder: The folder of the file, if `path` is not given.
            meta: Further options of the run, for `meta.json`.

        Raises:
            OSError: the file can't be written, or is one of the scenario's input files.
        """
        warn_of_private_files(self.scenario.origin.file_warnings)
        name = bundle_name(self.scenario.name, self.seed, self.digest)
        path = (folder or Path()) / name if path is None else Path(path)
        refuse_inputs(path, inputs=self.scenario.origin.input_files)
        if self.scenario.hunt is not None:
            meta["hunt"] = True
        if self.command:
            meta["command"] = self.command
        python = ".".join(str(part) for part in sys.version_info[:3])
        known = {"simswarm": __version__, "engine": ENGINE, "python": python}
        known |= {"file": self.scenario.file, "seed": self.seed, "digest": self.digest}
        write_bundle(
            path,
            lock=self.lock(),
            records=self.records,
            views=self.views,
            result=self.result | {"bundle": str(path)},
            meta={**known, **meta},
        )
        self.result["bundle"] = str(path)
        return path


def warn_of_private_files(messages: Iterable[str]) -> None:
    """Issue a `PrivateFileWarning` for each message, at the caller of the calling method."""
    for message in messages:
        warnings.warn(message, PrivateFileWarning, stacklevel=3)


def locked(scenario: Scenario, seed: int, until: int | None, resolved: Resolved) -> str:
    """Return the scenario with seed, end and random targets filled in."""
    events = tuple(
        _with_resolved_targets(event, resolved.get(number, {}))
        for number, event in enumerate(scenario.events)
    )
    return lock(scenario.model_copy(update={"seed": seed, "until": until, "events": events}))


def _with_resolved_targets(event: Event, resolved: Mapping[str, tuple[str, ...]]) -> Event:
    """Replace the random targets of an event by the nodes that were drawn. A repeated event stays
    random."""
    if not resolved or event.every is not None:
        return event
    action = event.action
    fields = {"from": "source", "to": "target"}
    changes: dict[str, Any] = {}
    for name, nodes in resolved.items():
        targets = tuple(map(Named, nodes))
        if not targets:
            return event  # no node was drawn, and a file can't have an empty list
        if name.startswith("group"):
            groups = changes.get("groups", getattr(action, "groups", ()))
            at = int(name.removeprefix("group"))
            changes["groups"] = (*groups[:at], targets, *groups[at + 1 :])
        else:
            changes[fields.get(name, name)] = targets
    return event.model_copy(update={event.verb: action.model_copy(update=changes)})
