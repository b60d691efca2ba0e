"""Writes the report for a catalogue of planted bugs: detection-power-NAME.{md,csv,png}.

The measurements come from `detection.py`, and the estimates from `survival.py`.
"""

from __future__ import annotations

import csv
import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from io import StringIO
from pathlib import Path

from simswarm.hunt.mutants import Mutant
from simswarm.report.plots.sample import ecdf
from tools.benchmarks.catalogues import Catalogue, is_safety
from tools.benchmarks.controlpage import Control
from tools.benchmarks.journal import Journal, Searched
from tools.benchmarks.machine import describe
from tools.benchmarks.survival import Mean, Search, found_by, mean, median, sample, share_interval
from tools.origin import written_by

NAME = "detection-power"
BUDGETS = (1, 10, 60)
HUNTS = 60
"""A budget in hunts, which doesn't depend on the machine."""
PARTS = {
    "main": "the hunter",
    "uniform": "uniform random faults",
    "client": "clients' answers alone",
}
COLUMNS = (
    *("id", "catalogue", "kind", "rare", "part", "searches", "found", "hunts", "cpu_seconds"),
    *("mean_cpu", "mean_cpu_low", "mean_cpu_high"),
    *("mean_hunts", "mean_hunts_low", "mean_hunts_high", "median_cpu"),
    *("invariants", "faults", "shrunk", "necessary"),
    *("seam", "rule", "instance", "mutation", "equivalent"),
)


@dataclass(frozen=True)
class Row:
    """One planted bug and all searches for it."""

    catalogue: str
    mutant: Mutant
    parts: dict[str, list[Searched]]
    small: dict[str, object] | None

    @staticmethod
    def all_of(journal: Journal, catalogue: Catalogue) -> list[Row]:
        """Read the rows of a catalogue from the journal."""
        return [
            Row(
                catalogue.name,
                mutant,
                {part: journal.searches(part, mutant.id) for part in PARTS},
                journal.small(mutant.id),
            )
            for mutant in catalogue.bugs.values()
        ]

    def cpu(self, part: str) -> list[Search]:
        """Return the bug's searches with their CPU seconds."""
        return [Search(done.cpu, done.found) for done in self.parts[part]]

    def hunts(self, part: str) -> list[Search]:
        """Return the bug's searches with their number of hunts."""
        return [Search(done.runs, done.found) for done in self.parts[part]]

    def found(self, part: str) -> int:
        """Return the number of searches that found the bug."""
        return sum(done.found for done in self.parts[part])

    @property
    def counts(self) -> bool:
        """True if the bug can be found and was searched for."""
        return bool(self.parts["main"]) and not self.mutant.equivalent


def write_pages(journal: Journal, folder: Path, catalogue: Catalogue) -> list[str]:
    """Write the three files of a catalogue; return the problems in the results."""
    folder.mkdir(parents=True, exist_ok=True)
    name = f"{NAME}-{catalogue.slug}"
    rows, control = Row.all_of(journal, catalogue), Control.of(journal, catalogue)
    page = _head(name, f" --catalogue {catalogue.slug}") + _chapter(rows, control)
    (folder / f"{name}.md").write_text("\n".join(page).rstrip() + "\n")
    (folder / f"{name}.csv").write_text(_csv(rows))
    _picture(rows, folder / f"{name}.png")
    return list(control.problems())


def _picture(rows: Sequence[Row], path: Path) -> None:
    samples = {title: sample(_pooled(_safety(rows), part)) for part, title in PARTS.items()}
    curves = {title: pooled for title, pooled in samples.items() if pooled.reached}
    if not curves:
        return
    drawing = ecdf("Planted safety bugs found", "CPU-seconds", curves)
    axes = drawing.figure.axes[0]
    axes.set_xscale("log")
    axes.set_ylabel("share of searches")
    for budget in BUDGETS:
        axes.axvline(budget, color="0.8", linewidth=0.8, zorder=0)
    drawing.figure.savefig(path, dpi=144, metadata={"Software": None})


def _safety(rows: Sequence[Row]) -> list[Row]:
    """Return the safety bugs, both permanent and intermittent; the published target applies to
    them.
    """
    return [row for row in rows if row.counts and is_safety(row.mutant) and not row.mutant.is_rare]


def _pooled(rows: Sequence[Row], part: str) -> list[Search]:
    return [search for row in rows for search in row.cpu(part)]


# ── Markdown ─────────────────────────────────────────────────────────────────────────────────


def _head(name: str, option: str) -> list[str]:
    machine = describe()
    return [
        "# Detection power for our own planted bugs",
        "",
        "How well `simswarm hunt` finds bugs that are planted one at a time, "
        "and how many false alarms it "
        "gives for the correct code. "
        f"{written_by(f'python -m tools.benchmarks.detection{option}')}; "
        "`--control N` adds the hunts of the correct code. "
        f"{machine['cpu']}, one core, {machine['python']}.",
        "",
        "We wrote both these bugs and the checks that find them, so the shares say little about "
        "the next, unknown bug. [Random changes](detection-power.md) say more.",
        "",
        f"![Share of searches that have found their bug, by CPU-seconds]({name}.png)",
        "",
    ]


def _chapter(rows: Sequence[Row], control: Control) -> list[str]:
    counted = [row for row in rows if row.counts]
    return [
        f"## {control.catalogue.name.capitalize()}",
        "",
        *_summary(rows, control),
        "",
        *_budgets(rows),
        "### Each planted bug",
        "",
        "Each row shows the number of searches that found the bug, and the violated invariant; the "
        "mean CPU-seconds and hunts until then with their 95 % interval, including searches that "
        "found nothing; the findings with only the checks of client responses, and with uniform "
        "faults; and for the first failure the number of faults before and after it was reduced, "
        "and how many of the remaining ones are necessary.",
        "",
        *_table([row for row in counted if not row.mutant.is_rare]),
        "### Intermittent bugs",
        "",
        "The same bugs, triggered in only about one call in a hundred.",
        "",
        *_table([row for row in counted if row.mutant.is_rare]),
        *_missed(counted),
        *_equivalent(rows),
        *control.page(),
    ]


def _summary(rows: Sequence[Row], control: Control) -> list[str]:
    safety = _safety(rows)
    searched = [row for row in rows if row.counts]
    lines = []
    for title, some in (
        ("safety bugs", safety),
        ("all bugs that can be found, rare ones included", searched),
    ):
        if not some:
            continue
        found = [row for row in some if median(row.cpu("main")) <= BUDGETS[-1]]
        low, high = share_interval(len(found), len(some))
        middle = sorted(median(row.cpu("main")) for row in some)[(len(some) - 1) // 2]
        lines.append(
            f"- {title}: **{len(found)} of {len(some)}** ({len(found) / len(some):.0%}; 95 % "
            f"interval {low:.0%} to {high:.0%}) are found within {BUDGETS[-1]} CPU-seconds by "
            f"half of the searches or more; the median bug in **{_number(middle)} CPU-seconds**."
            + _cut_short([row for row in some if row not in found])
        )
    quick = [row for row in searched if median(row.hunts("main")) <= HUNTS]
    lines.append(
        f"- **{len(quick)} of {len(searched)}** are found within {HUNTS} hunts by half of the "
        "searches or more."
    )
    ever = [row for row in searched if row.found("main")]
    spent = sum(search.cpu for row in searched for search in row.parts["main"])
    lines.append(
        f"- {len(ever)} of {len(searched)} are found by at least one search; all main searches "
        f"together took {spent / 60:,.0f} CPU-minutes."
    )
    return [*lines, *control.summary()]


def _cut_short(rows: Sequence[Row]) -> str:
    """Describe the searches that were stopped before the target's time."""
    spent = [sum(search.cpu for search in row.parts["main"]) for row in rows]
    early = [cpu for cpu in spent if cpu < BUDGETS[-1]]
    if not early:
        return ""
    return (
        f" Of the others, {len(early)} had a shorter search: it was stopped after "
        f"{_number(min(early))} to {_number(max(early))} CPU-seconds."
    )


def _budgets(rows: Sequence[Row]) -> list[str]:
    lines = [
        "### By budget",
        "",
        "Share of searches for safety bugs that have found their bug (Kaplan-Meier, 95 % "
        "interval).",
        "",
        "| | searches | " + " | ".join(f"{budget} s" for budget in BUDGETS) + " |",
        "| --- | ---: |" + " ---: |" * len(BUDGETS),
    ]
    for part, title in PARTS.items():
        searches = _pooled(_safety(rows), part)
        if not searches:
            continue
        # after the last search has ended without a finding, the curve is unknown
        known = min((search.spent for search in searches if not search.found), default=BUDGETS[-1])
        cells = []
        for budget in BUDGETS:
            share, low, high = found_by(searches, budget)
            cells.append("-" if budget > known else f"{share:.0%} ({low:.0%}–{high:.0%})")
        lines.append(f"| {title} | {len(searches)} | {' | '.join(cells)} |")
    return [*lines, ""]


def _table(rows: Sequence[Row]) -> list[str]:
    lines = [
        "| id | planted bug | found by | found | CPU-seconds | hunts | client checks only | "
        "uniform "
        "| faults | necessary |",
        "| --- | --- | --- | ---: | ---: | ---: | ---: | ---: | --- | --- |",
    ]
    for row in rows:
        main = row.parts["main"]
        small = row.small
        cells = [
            row.mutant.id,
            row.mutant.mutation,
            ", ".join(_invariants(main)) or "**not found**",
            f"{row.found('main')} of {len(main)}",
            _interval(mean(row.cpu("main"))),
            _interval(mean(row.hunts("main"))),
            _brief(row, "client"),
            _brief(row, "uniform"),
            f"{small['before']} to {small['after']}" if small else "",
            f"{small['necessary']} of {small['after']}" if small else "",
        ]
        lines.append("| " + " | ".join(cells) + " |")
    return [*lines, ""]


def _brief(row: Row, part: str) -> str:
    searches = row.cpu(part)
    if not searches:
        return ""
    if not row.found(part):
        return f"> {_number(mean(searches).low)}"
    return _number(mean(searches).value)


def _missed(rows: Iterable[Row]) -> list[str]:
    missed = [row for row in rows if row.found("main") < len(row.parts["main"])]
    lines = ["### Missed", ""]
    if not missed:
        return [*lines, "Every search found its bug.", ""]
    lines += ["Searches that ended without finding their bug, and the budget that they used.", ""]
    for row in missed:
        failed = [search for search in row.parts["main"] if not search.found]
        spent = ", ".join(f"{search.cpu:.0f} s ({search.runs:,} hunts)" for search in failed)
        lines.append(f"- {row.mutant.id}, {row.mutant.mutation}: {spent}.")
    return [*lines, ""]


def _equivalent(rows: Iterable[Row]) -> list[str]:
    lines = [
        "### Equivalent",
        "",
        "No run can distinguish these from the correct code, for these reasons.",
        "",
    ]
    for row in rows:
        if row.mutant.equivalent:
            runs = sum(search.runs for search in row.parts["main"])
            looked = f" Searched for anyway in {runs:,} hunts." if runs else ""
            if row.found("main"):
                looked += " **Found, so this reasoning is wrong.**"
            lines.append(
                f"- {row.mutant.id}, {row.mutant.mutation}: {row.mutant.equivalent}.{looked}"
            )
    return [*lines, ""]


def _invariants(searches: Iterable[Searched]) -> list[str]:
    return list(dict.fromkeys(search.invariant for search in searches if search.found))


def _interval(estimate: Mean) -> str:
    if math.isinf(estimate.value):
        return f"> {_number(estimate.low)}"
    return f"{_number(estimate.value)} ({_number(estimate.low)}–{_number(estimate.high)})"


def _number(value: float) -> str:
    if math.isinf(value):
        return "∞"
    return f"{value:,.0f}" if value >= 100 else f"{value:.2g}"


# ── CSV ──────────────────────────────────────────────────────────────────────────────────────


def _csv(rows: Iterable[Row]) -> str:
    out = StringIO()
    table = csv.DictWriter(out, COLUMNS, lineterminator="\n")
    table.writeheader()
    for row in rows:
        for part in PARTS:
            if row.parts[part] or part == "main":
                table.writerow(_cells(row, part))
    return out.getvalue()


def _cells(row: Row, part: str) -> dict[str, object]:
    mutant, searches = row.mutant, row.parts[part]
    cells: dict[str, object] = {
        "id": mutant.id,
        "catalogue": row.catalogue,
        "kind": "safety" if is_safety(mutant) else "liveness",
        "rare": mutant.is_rare,
        "part": part,
        "searches": len(searches),
        "found": row.found(part),
        "hunts": sum(search.runs for search in searches),
        "cpu_seconds": round(sum(search.cpu for search in searches), 3),
        "invariants": "; ".join(_invariants(searches)),
        "seam": mutant.changes,
        "rule": mutant.rule,
        "instance": mutant.report,
        "mutation": mutant.mutation,
        "equivalent": mutant.equivalent,
    }
    if searches:
        for name, some in (("cpu", row.cpu(part)), ("hunts", row.hunts(part))):
            found = mean(some)
            cells |= {
                f"mean_{name}": f"{found.value:.4g}",
                f"mean_{name}_low": f"{found.low:.4g}",
                f"mean_{name}_high": f"{found.high:.4g}",
            }
        cells["median_cpu"] = f"{median(row.cpu(part)):.4g}"
    if part == "main" and row.small:
        cells |= {
            "faults": row.small["before"],
            "shrunk": row.small["after"],
            "necessary": row.small["necessary"],
        }
    return cells
