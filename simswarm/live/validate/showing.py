"""Formats a validation as text: the table, the facts that differ, and the likely reasons."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.live.compare.judging import ENOUGH
from simswarm.live.compare.tolerances import EXACT
from simswarm.live.validate.prediction import Cell, Measure, Prediction
from simswarm.live.validate.runs import REAL_COLUMNS
from simswarm.live.validate.validation import Validation
from simswarm.report.sample import format_bound
from simswarm.swarm.base.words import plural

MOST_FACTS = 5
LONGEST_NAME = 44
WORDS = {True: "predicted", False: "NOT PREDICTED", None: "not judged"}


def lines(validation: Validation, *, everything: bool) -> Iterator[str]:
    """Yield all lines but the verdict. `everything`: list all facts that differ."""
    if validation.expectations:
        yield from _table(validation)
        yield ""
    yield from _conditions(validation)
    facts = validation.differences
    shown = facts if everything else facts[:MOST_FACTS]
    if shown:
        yield from ("", "facts that differ")
    for fact in shown:
        text = f"not judged, because {fact.doubt}: {fact.text}" if fact.doubt else fact.text
        yield f"  {fact.column:<6}  {'NOT PREDICTED: ' if fact.decides else ''}{text}"
    if len(shown) < len(facts):
        yield f"  and {len(facts) - len(shown)} more (-v lists them)"
    if validation.reasons:
        yield from ("", "likely reasons")
        yield from (f"  - {reason}" for reason in validation.reasons)


def verdict(validation: Validation) -> str:
    """Return the verdict with its numbers in one line."""
    found = [one.predicted for one in validation.expectations]
    counts = f"{found.count(True)} of {plural(len(found), 'expectation')} predicted"
    for value, words in ((False, "not predicted"), (None, "not judged")):
        counts += f", {found.count(value)} {words}" if value in found else ""
    if not found:
        counts = "the scenario has no expectations: write under `expect` what matters to you"
    if deciding := sum(fact.decides for fact in validation.differences):
        counts += f"; {plural(deciding, 'fact')} not predicted"
    if doubtful := sum(bool(fact.doubt) for fact in validation.differences):
        counts += f"; {plural(doubtful, 'timer')} missed, but not judged"
    if validation.other_settings:
        counts = f"a real run had a different scenario ({counts})"
    word = {True: "PREDICTED", False: "NOT PREDICTED", None: "UNDECIDED"}[validation.predicted]
    return f"{word}  {counts}"


def aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return the rows of a table as indented lines."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  " + "   ".join(map(str.ljust, row, widths)).rstrip() for row in rows]


def _table(validation: Validation) -> Iterator[str]:
    columns = [one for one in REAL_COLUMNS if one in validation.expectations[0].real]
    rows = [["", f"simulated, {plural(len(validation.samples), 'seed')}", *columns, ""]]
    for one in validation.expectations:
        name = one.name if len(one.name) <= LONGEST_NAME else one.name[: LONGEST_NAME - 1] + "…"
        real = [real_text(one.real[column], one.measure) for column in columns]
        rows.append([name, simulated_text(one), *real, WORDS[one.predicted]])
    head, *body = aligned(rows)
    yield head
    for one, line in zip(validation.expectations, body, strict=True):
        yield line
        if one.real and one.reason:
            yield f"      {one.reason}"


def simulated_text(one: Prediction) -> str:
    """Return the verdicts of the seeds, with the interval of their values."""
    values = one.simulated.values
    interval = one.measure.text(min(values), max(values)) if values else ""
    if bounds := one.simulated.lower_bounds:
        bound = format_bound(min(bounds))
        interval = f"{interval}, {plural(len(bounds), 'seed')} {bound}" if values else bound
    return f"{_verdicts(one.simulated)} {interval}".rstrip()


def real_text(cell: Cell, measure: Measure) -> str:
    """Return the verdicts of a real column, with the value of each run."""
    values = ", ".join([*map(measure.text, cell.values), *map(format_bound, cell.lower_bounds)])
    return f"{_verdicts(cell)} {values}".rstrip()


def _verdicts(cell: Cell) -> str:
    if len(cell.verdicts) <= 1:
        return cell.verdict or "-"
    return ", ".join(f"{count} {verdict}" for verdict, count in cell.verdicts.most_common()) + ":"


def _conditions(validation: Validation) -> Iterator[str]:
    """Yield the tolerances that were used, and the way in which the scenario was run."""
    if not validation.runs:
        return
    names: dict[Measure, list[str]] = {}
    for one in validation.expectations:
        if one.measure.tolerance != EXACT and one.simulated.values:
            names.setdefault(one.measure, []).append(one.name)
    for measure, own in names.items():
        room = measure.tolerance
        yield (
            f"tolerance  {measure.text(room.below)} below and {measure.text(room.above)} above, "
            f"plus {room.share:.0%}: {', '.join(own)}"
        )
    versions = " and ".join(validation.engine_versions) or "of an unknown version"
    yield f"engine     Docker Engine {versions}"
    yield "simulated  for that engine, with gossip, without pulls (images were loaded before)"
    if len(validation.samples) < ENOUGH:
        yield f"timers     weren't compared, nor were other facts: that needs {ENOUGH} seeds"
    if validation.stand_ins:
        yield (
            f"stand-ins  {', '.join(validation.stand_ins)}: acted out as the scenario says, "
            "so your own images weren't tested"
        )
