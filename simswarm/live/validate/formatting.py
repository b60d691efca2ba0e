"""Format a validation report: the results table, the differing metrics and the likely causes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.docker.units import truncate_with_ellipsis
from simswarm.live.compare.evaluation import MIN_SEEDS
from simswarm.live.compare.tolerances import EXACT
from simswarm.live.validate.prediction import Cell, Measure, Prediction
from simswarm.live.validate.runs import REAL_COLUMNS
from simswarm.live.validate.validation import MORE_SEEDS, Validation
from simswarm.report.plots.sample import format_bound
from simswarm.swarm.base.words import plural

MAX_FACTS = 5
LONGEST_NAME = 44
WORDS = {True: "predicted", False: "NOT PREDICTED", None: "not evaluated"}


def format_validation_report(validation: Validation, *, everything: bool) -> Iterator[str]:
    """Yield the lines of a validation report, except for the verdict.

    If `everything` is true, the list of differences isn't truncated.
    """
    if validation.expectations:
        yield from _format_table(validation)
        yield ""
    yield from _format_run_conditions(validation)
    facts = validation.differences
    shown = facts if everything else facts[:MAX_FACTS]
    if shown:
        yield from ("", "facts that differ")
    for fact in shown:
        label = "NOT PREDICTED: " if fact.kind == "invariant" else ""
        yield f"  {fact.column:<6}  {label}{fact.text}"
    if len(shown) < len(facts):
        yield f"  and {len(facts) - len(shown)} more (-v lists them)"
    if validation.unmet_premises:
        yield from ("", "unmet premises")
        yield from (f"  {premise}" for premise in validation.unmet_premises)
    if validation.reasons:
        yield from ("", "likely reasons")
        yield from (f"  - {reason}" for reason in validation.reasons)


def format_verdict(validation: Validation) -> str:
    """Format the validation verdict and its summary counts as one line."""
    found = [expectation.predicted for expectation in validation.expectations]
    counts = f"{found.count(True)} of {plural(len(found), 'expectation')} predicted"
    for value, words in ((False, "not predicted"), (None, "not evaluated")):
        counts += f", {found.count(value)} {words}" if value in found else ""
    if not found:
        counts = "the scenario has no expectations: add some under `expect`"
    kinds = [fact.kind for fact in validation.differences]
    if violations := kinds.count("invariant"):
        counts += f"; {plural(violations, 'invariant violation')} not predicted"
    if validation.failures:
        counts += f"; {plural(len(validation.failures), 'real failure')} that no seed had"
    if timers := kinds.count("timer"):
        counts += f"; {plural(timers, 'timer')} {'differs' if timers == 1 else 'differ'}"
    if validation.unmet_premises:
        counts = f"parts of the scenario didn't go as written ({counts})"
    if validation.other_settings:
        counts = f"a real run had a different scenario ({counts})"
    word = {True: "PREDICTED", False: "NOT PREDICTED", None: "UNDECIDED"}[validation.predicted]
    return f"{word}  {counts}"


def align_columns(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return the rows of a table as indented lines."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  " + "   ".join(map(str.ljust, row, widths)).rstrip() for row in rows]


def _format_table(validation: Validation) -> Iterator[str]:
    columns = [column for column in REAL_COLUMNS if column in validation.expectations[0].real]
    rows = [["", f"simulated, {plural(len(validation.samples), 'seed')}", *columns, ""]]
    for prediction in validation.expectations:
        name = truncate_with_ellipsis(prediction.name, LONGEST_NAME)
        real = [format_real_cell(prediction.real[column], prediction.measure) for column in columns]
        rows.append([name, format_simulated_cell(prediction), *real, WORDS[prediction.predicted]])
    head, *body = align_columns(rows)
    yield head
    for prediction, line in zip(validation.expectations, body, strict=True):
        yield line
        if prediction.real and prediction.reason:
            yield f"      {prediction.reason}"


def format_simulated_cell(prediction: Prediction) -> str:
    """Format a table cell with the verdicts and the value range of the simulated runs."""
    values = prediction.simulated.values
    interval = prediction.measure.text(min(values), max(values)) if values else ""
    if bounds := prediction.simulated.lower_bounds:
        bound = format_bound(min(bounds))
        interval = f"{interval}, {plural(len(bounds), 'seed')} {bound}" if values else bound
    return f"{_format_verdicts(prediction.simulated)} {interval}".rstrip()


def format_real_cell(cell: Cell, measure: Measure) -> str:
    """Format a table cell with the verdicts and the measured values of the real runs."""
    values = ", ".join([*map(measure.text, cell.values), *map(format_bound, cell.lower_bounds)])
    return f"{_format_verdicts(cell)} {values}".rstrip()


def _format_verdicts(cell: Cell) -> str:
    if len(cell.verdicts) <= 1:
        return cell.verdict or "-"
    return ", ".join(f"{count} {verdict}" for verdict, count in cell.verdicts.most_common()) + ":"


def _format_run_conditions(validation: Validation) -> Iterator[str]:
    """Yield the tolerances that were used, and the conditions under which the scenario ran."""
    if not validation.runs:
        return
    names: dict[Measure, list[str]] = {}
    for expectation in validation.expectations:
        if expectation.meaning:
            yield f"value      {expectation.name}: {expectation.meaning}"
        if expectation.measure.tolerance != EXACT and expectation.simulated.values:
            names.setdefault(expectation.measure, []).append(expectation.name)
    for measure, own in names.items():
        tolerance = measure.tolerance
        yield (
            f"tolerance  {measure.text(tolerance.below)} below and "
            f"{measure.text(tolerance.above)} above, plus {tolerance.share:.0%}: {', '.join(own)}"
        )
    if any(
        cell.lower_bounds
        for expectation in validation.expectations
        for cell in (expectation.simulated, *expectation.real.values())
    ):
        yield (
            "> N s      still unknown when the run ended; for `converged`, the missed deadline, "
            "or the time waited minus `stable`"
        )
    versions = " and ".join(validation.engine_versions) or "of an unknown version"
    yield f"engine     Docker Engine {versions}"
    for image in dict.fromkeys(image for run in validation.runs for image in run.real_images):
        yield f"image      {image}"
    yield "simulated  for that engine, with gossip, without pulls (images were loaded before)"
    if len(validation.samples) < MIN_SEEDS:
        yield f"timers     weren't compared, nor were other facts: that needs {MIN_SEEDS} seeds"
    if validation.predicted is False and len(validation.samples) < MORE_SEEDS[-1]:
        yield (
            f"seeds      {len(validation.samples)} seeds can miss a rare outcome: without --seeds, "
            f"{MORE_SEEDS[-1]} are simulated before a miss is reported"
        )
    if validation.stub_images:
        yield (
            f"stubs      {', '.join(validation.stub_images)}: emulated as the scenario describes, "
            "so your own images weren't tested"
        )
