"""Hunts every change of a sample, each in a forked child, and keeps the results in a journal.

The journal's rows are the plan, the sample with the hunts of the correct code, and one row for each
change.
"""

from __future__ import annotations

import csv
import gc
import importlib
import multiprocessing
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from simswarm.runner.results.journal import Journal, lock_directory
from simswarm.swarm.base.errors import FailedPrecondition
from tools.benchmarks.random_bugs.changes import Change, Site, draw, locate, sites_under
from tools.benchmarks.random_bugs.planting import Planter
from tools.benchmarks.random_bugs.trials import (
    Baseline,
    Hunts,
    Trial,
    baselines,
    limit_memory,
    trial,
)
from tools.origin import ROOT

T = TypeVar("T")
PUBLISHED_TABLE = ROOT / "results" / "detection-power.csv"
FOUND = "found"
"""The sample of the changes that `PUBLISHED_TABLE` lists as found."""


@dataclass(frozen=True)
class Plan:
    """The parameters of a measurement."""

    commit: str
    drawn_from: str
    sample: str
    size: int
    budget: float
    """CPU seconds of hunts for each change."""


@dataclass(frozen=True)
class Measurement:
    """The content of a journal."""

    plan: Plan
    population: int
    """The number of all possible changes."""
    changes: list[Change]
    baselines: list[Baseline]
    trials: dict[str, Trial]
    """By key."""


def read(folder: Path) -> Measurement:
    """Read the journal in a directory. The measurement may be unfinished.

    Raises:
        FailedPrecondition: the journal has no baseline hunts of the correct code yet.
    """
    path = Journal(folder).path
    lines = path.read_bytes().split(b"\n")[:-1] if path.exists() else []
    if len(lines) < 2:
        raise FailedPrecondition(f"{folder} has no measurement: start one with `hunt {folder}`")
    plan, start, *rest = map(msgspec.json.decode, lines)
    trials = {row["key"]: row for row in rest if "key" in row}
    return msgspec.convert({"plan": plan, **start, "trials": trials}, Measurement)


def measure(plan: Plan, root: Path, origin: Path, folder: Path, jobs: int) -> None:
    """Hunt the changes that are missing from the journal in `folder`.

    Args:
        plan: what to measure.
        root: the copy of the repository from which simswarm was imported.
        origin: a copy of the commit from which the sample is drawn.
        folder: the directory of the journal.
        jobs: the number of processes.
    """
    with lock_directory(folder):
        journal = Journal(folder)
        try:
            started = journal.open(asdict(plan))
        except FailedPrecondition:
            raise FailedPrecondition(
                f"{folder} has a damaged journal, or one of another commit, sample or budget: "
                "choose another directory"
            ) from None
        population = [site.change for site in sites_under(origin)]
        changes = select_changes(population, plan)
        sites = located(changes, root)
        hunts, planter = prepared(root, sites)
        if not started:
            print(f"hunting the correct code for {plan.budget:g} CPU seconds", file=sys.stderr)
            probed = partial(_probed, hunts, planter, sites, plan.budget)
            [correct] = in_children({"the correct code": probed}, 1)
            if all(baseline.alarm for baseline in correct):
                raise FailedPrecondition("no hunt of the correct code passes within the budget")
            start = {"population": len(population), "changes": changes, "baselines": correct}
            journal.add([msgspec.to_builtins(start)])
        known = read(folder)
        for baseline in known.baselines:
            hunts.scenario(baseline.hunt, baseline.seed)
        work = {
            key: partial(_planted, key, sites.get(key), hunts, planter, known.baselines)
            for key in (change.key for change in changes)
            if key not in known.trials
        }
        for count, result in enumerate(in_children(work, jobs), len(known.trials) + 1):
            journal.add([asdict(result)])
            print(f"{count} of {len(changes)} changes hunted", file=sys.stderr)


def select_changes(population: Sequence[Change], plan: Plan) -> list[Change]:
    """Return the changes that a plan hunts."""
    if plan.sample != FOUND:
        return draw(population, plan.sample, plan.size)
    with PUBLISHED_TABLE.open(newline="", encoding="utf-8") as file:
        keys = {row["key"] for row in csv.DictReader(file) if row["verdict"] == "found"}
    return [change for change in population if change.key in keys][: plan.size]


def located(changes: Sequence[Change], root: Path) -> dict[str, Site]:
    """Return the sites of those changes that a copy of the repository still has, by key."""
    everywhere = sites_under(root)
    return {change.key: site for change in changes if (site := locate(change, everywhere))}


def prepared(root: Path, sites: Mapping[str, Site]) -> tuple[Hunts, Planter]:
    """Import everything that the hunts need, so that the forked children don't have to."""
    for site in sites.values():
        name = site.change.file.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        importlib.import_module(f"simswarm.swarm.{name}")
    hunts = Hunts()
    for hunt in hunts.swarms:
        hunts.run(hunt, 0)
    gc.collect()
    planter = Planter(root / "simswarm" / "swarm")
    gc.freeze()
    return hunts, planter


def in_children(work: Mapping[str, Callable[[], T]], jobs: int) -> Iterator[T]:
    """Call each function in a forked child, `jobs` at a time; return the results as they come.

    Raises:
        RuntimeError: a child ended without a result. It has the function's name.
    """
    context = multiprocessing.get_context("fork")
    waiting = list(work)
    running: dict[Any, tuple[str, multiprocessing.process.BaseProcess]] = {}
    while waiting or running:
        while waiting and len(running) < jobs:
            name = waiting.pop(0)
            receiver, sender = context.Pipe(duplex=False)
            child = context.Process(target=_send, args=(sender, work[name]), daemon=True)
            child.start()
            sender.close()
            running[receiver] = name, child
        ready: Any = wait(list(running))[0]
        name, ended = running.pop(ready)
        try:
            yield ready.recv()
        except EOFError:
            raise RuntimeError(f"the process for {name} ended without a result") from None
        ended.join()


def _send(sender: Connection, function: Callable[[], object]) -> None:
    sender.send(function())


def _probed(
    hunts: Hunts, planter: Planter, sites: Mapping[str, Site], budget: float
) -> list[Baseline]:
    return baselines(hunts, planter.probe(sites), budget)


def _planted(
    key: str, site: Site | None, hunts: Hunts, planter: Planter, correct: Sequence[Baseline]
) -> Trial:
    if site is None:
        return Trial(key, "gone")
    limit_memory()
    planter.plant(site)
    return trial(key, hunts, correct)
