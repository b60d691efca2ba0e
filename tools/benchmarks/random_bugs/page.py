"""Writes results/detection-power.{md,csv} from two measurements of one sample."""

from __future__ import annotations

import csv
import tomllib
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

from simswarm.swarm.base.errors import FailedPrecondition
from tools.benchmarks.random_bugs.changes import PACKAGES, Change
from tools.benchmarks.random_bugs.measurement import Measurement
from tools.benchmarks.random_bugs.trials import HANG, MEMORY, SLOWEST, Trial
from tools.benchmarks.survival import share_interval
from tools.origin import written_by

NAME = "detection-power"
KINDS = Path(__file__).with_name("unseen.toml")
COMMAND = "python -m tools.benchmarks.random_bugs"
CLASSES: tuple[tuple[str, Callable[[Trial], bool]], ...] = (
    ("**not reached**: no hunt executes the changed code", lambda t: t.verdict == "not reached"),
    ("**without effect**: every trace stays the same", lambda t: t.verdict == "without effect"),
    ("**unseen**: a trace differs, and nothing fails", lambda t: t.verdict == "unseen"),
    ("**found**", lambda t: t.verdict == "found"),
    ("… by a check", lambda t: t.finder == "check"),
    ("… by an exception, or a swarm that doesn't form", lambda t: t.finder == "exception"),
    ("… by a hunt that hangs or runs out of memory", lambda t: t.finder == "limit"),
)


@dataclass(frozen=True)
class Kind:
    """A manually assigned category of bugs that the hunt doesn't detect."""

    name: str
    why: str
    changes: list[str]
    harmless: bool = False
    """True if the changed swarm is as correct as the original."""


@dataclass(frozen=True)
class Pair:
    """A change, and its trials at both commits."""

    change: Change
    before: Trial
    after: Trial


def kinds(path: Path = KINDS) -> list[Kind]:
    """Read the kinds of unseen changes."""
    listed = tomllib.loads(path.read_text(encoding="utf-8")).get("kind", [])
    return msgspec.convert(listed, list[Kind])


def write(before: Measurement, after: Measurement, known: Sequence[Kind], folder: Path) -> None:
    """Write the page and its table.

    Raises:
        FailedPrecondition: a measurement is unfinished, the two can't be compared, or the kinds
            aren't those of the unseen changes.
    """
    if problems := _problems(before, after, known):
        raise FailedPrecondition("\n".join(problems))
    every = [
        Pair(change, before.trials[change.key], after.trials[change.key])
        for change in after.changes
    ]
    pairs = [pair for pair in every if "gone" not in (pair.before.verdict, pair.after.verdict)]
    lines = [
        *_head(before, after, pairs),
        *_classes(pairs),
        *_finders(pairs),
        *_unseen(pairs, known),
        *_method(before, after, len(every) - len(pairs)),
    ]
    (folder / f"{NAME}.md").write_text("\n".join(lines), encoding="utf-8")
    _write_csv(every, known, folder / f"{NAME}.csv")


def _problems(before: Measurement, after: Measurement, known: Sequence[Kind]) -> list[str]:
    if (before.changes, before.plan.budget) != (after.changes, after.plan.budget):
        return ["the measurements have different samples or budgets"]
    for measurement in (before, after):
        if len(measurement.trials) < len(measurement.changes):
            return [
                f"the measurement of {measurement.plan.commit[:8]} is unfinished: repeat `hunt`"
            ]
    unseen = Counter(key for key, trial in after.trials.items() if trial.verdict == "unseen")
    listed = Counter(key for kind in known for key in kind.changes)
    return [f"{key} is unseen, and has no kind in {KINDS.name}" for key in unseen - listed] + [
        f"{key} is not unseen, or is listed twice in {KINDS.name}" for key in listed - unseen
    ]


def _head(before: Measurement, after: Measurement, pairs: Sequence[Pair]) -> list[str]:
    shares = _share([pair.before for pair in pairs]), _share([pair.after for pair in pairs])
    return [
        "# Detection power",
        "",
        f"How many randomly generated bugs does `simswarm hunt` find? {len(pairs)} random changes "
        "to manager, agent, node and gossip were planted one at a time, and each was hunted for "
        f"{after.plan.budget:g} CPU seconds. {written_by(f'{COMMAND} page')}.",
        "",
        f"- *Before* is {_described(before)}.",
        f"- *After* is {_described(after)}.",
        "",
        *_table(["found, of", "before", "after"], [["all changes", *shares]]),
        "The intervals are exact 95 % confidence intervals. Every change that isn't found counts "
        "as missed, although some of those changes are harmless.",
        "",
    ]


def _described(measurement: Measurement) -> str:
    counts = Counter(run.hunt for run in measurement.baselines if not run.alarm)
    hunts = " and ".join(f"{count} hunts of `{hunt}`" for hunt, count in counts.items())
    alarms = [f"`{run.hunt}` {run.seed}" for run in measurement.baselines if run.alarm]
    left_out = f"; left out because the correct code fails: {', '.join(alarms)}" if alarms else ""
    return f"commit `{measurement.plan.commit[:8]}`, where that time allows {hunts}{left_out}"


def _share(trials: Sequence[Trial]) -> str:
    if not trials:
        return "0 of 0"
    found = sum(trial.verdict == "found" for trial in trials)
    low, high = share_interval(found, len(trials))
    return f"{found} of {len(trials)}: **{found / len(trials):.0%}** ({low:.0%}–{high:.0%})"


def _classes(pairs: Sequence[Pair]) -> list[str]:
    def counts(holds: Callable[[Trial], bool], own: Sequence[Pair]) -> str:
        return f"{sum(holds(p.before) for p in own)} → {sum(holds(p.after) for p in own)}"

    groups = {"all": pairs} | {
        package: [pair for pair in pairs if pair.change.package == package] for package in PACKAGES
    }
    head = ["before → after", *(f"{name} ({len(own)})" for name, own in groups.items())]
    rows = [[title, *(counts(holds, own) for own in groups.values())] for title, holds in CLASSES]
    gained = sum(pair.after.verdict == "found" != pair.before.verdict for pair in pairs)
    lost = sum(pair.before.verdict == "found" != pair.after.verdict for pair in pairs)
    return [
        "## The four classes",
        "",
        *_table(head, rows),
        f"Found only after: {gained}. Found only before: {lost}.",
        "",
    ]


def _finders(pairs: Sequence[Pair]) -> list[str]:
    def names(trials: Iterable[Trial]) -> Counter[str]:
        return Counter(
            trial.check if trial.finder == "check" else f"*{trial.finder}*"
            for trial in trials
            if trial.verdict == "found"
        )

    before, after = names(pair.before for pair in pairs), names(pair.after for pair in pairs)
    order = sorted(before | after, key=lambda name: (-after[name], -before[name], name))
    rows = [[name, str(before[name]), str(after[name])] for name in order]
    return ["## What found them", "", *_table(["first failure", "before", "after"], rows)]


def _unseen(pairs: Sequence[Pair], known: Sequence[Kind]) -> list[str]:
    lines = [
        "## The unseen changes",
        "",
        "These are unseen at the later commit. We classified them by hand; the shares above don't "
        "depend on this classification. *Harmless* means that the changed swarm is as correct as "
        "the original.",
        "",
    ]
    for kind in sorted(known, key=lambda kind: -len(kind.changes)):
        own = [pair for pair in pairs if pair.change.key in kind.changes]
        remark = ", harmless" if kind.harmless else ""
        lines += [f"### {kind.name} ({len(own)}{remark})", "", kind.why, ""]
        for pair in own:
            change = pair.change
            edit = f"`{change.before}` → `{change.after}`"
            edit = "returns at once" if change.operator == "return early" else edit
            lines.append(f"- `{change.function}`: {edit}")
        lines.append("")
    return lines


def _method(before: Measurement, after: Measurement, gone: int) -> list[str]:
    plan = after.plan
    operators = Counter(change.operator for change in after.changes).most_common()
    return [
        "## Method",
        "",
        f"The sample `{plan.sample}` has {plan.size} of the {after.population:,} changes that the "
        f"tool can make at commit `{plan.drawn_from[:8]}`: "
        f"{', '.join(f'{name} ({count})' for name, count in operators)}. "
        f"Excluded because their code no longer exists: {gone}. The tool skips strings, "
        "assertions, code outside functions, and code that only writes the trace. "
        "The checks were improved with another sample, which shares no statement with this one.",
        "",
        "Seeds start at 1. A change gets the hunts that the correct code completes within the "
        f"budget, or fewer if they take {SLOWEST:g} times the budget with the change. A hunt hangs "
        f"if it takes {HANG:g} CPU seconds; it may use {MEMORY // 2**30} GiB.",
        "",
        "```sh",
        f"{COMMAND} hunt .simswarm/before --commit {before.plan.commit[:8]}",
        f"{COMMAND} hunt .simswarm/after --commit {plan.commit[:8]}",
        f"{COMMAND} page .simswarm/before .simswarm/after",
        "```",
        "",
        f"[{NAME}.csv]({NAME}.csv) has every change. The [index](README.md#finding-bugs) links the "
        "pages on bugs that we wrote ourselves, together with their checks.",
        "",
    ]


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    rule = ["---", *["---:"] * (len(head) - 1)]
    return [*(f"| {' | '.join(cells)} |" for cells in (head, rule, *rows)), ""]


def _write_csv(pairs: Sequence[Pair], known: Sequence[Kind], path: Path) -> None:
    kind_of = {key: kind.name for kind in known for key in kind.changes}
    rows = [
        {
            "key": pair.change.key,
            "file": pair.change.file,
            "function": pair.change.function,
            "statement": pair.change.statement,
            "operator": pair.change.operator,
            "original": pair.change.before,
            "changed": pair.change.after,
            **_cells("before", pair.before),
            **_cells("after", pair.after),
            "kind": kind_of.get(pair.change.key, ""),
        }
        for pair in pairs
    ]
    with path.open("w", newline="", encoding="utf-8") as file:
        table = csv.DictWriter(file, list(rows[0]), lineterminator="\n")
        table.writeheader()
        table.writerows(rows)


def _cells(commit: str, trial: Trial) -> dict[str, str]:
    return {
        commit: trial.verdict,
        f"{commit}_finder": trial.finder,
        f"{commit}_check": trial.check,
        f"{commit}_hunts": str(trial.hunts),
        f"{commit}_cpu_seconds": f"{trial.seconds:.1f}",
    }
