"""Presents the results of a sweep by cell and expectation: as a text table, or as CI test cases.

For example:

    events.outage.crash  pass    converged            web available
    w1                   0 of 1  no: db 0/1, web 4/5  60% healthy
    w2                   1 of 1  18.2 s               80% healthy
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import zip_longest
from textwrap import wrap

from simswarm.report.pipeline import CiOutcome, Status
from simswarm.report.plots.sample import Sample, build_censoring_notes
from simswarm.swarm.base.words import plural
from simswarm.sweeps.checks import CheckResult
from simswarm.sweeps.job import COUNTS, Cell
from simswarm.sweeps.labels import shorten_path
from simswarm.sweeps.sweep import CellSummary

GAP = "  "
MAX_COLUMN_WIDTH = 44
MIN_HEADING_WIDTH = 16
"""A heading is wrapped to the width of its column's entries, but not below this width."""
MAX_PATH_WIDTH = 20
SEEDS_SHOWN = 20

Column = Sequence[str]
"""A heading, followed by its entries."""


def format_table(summaries: Sequence[CellSummary], width: int) -> list[str]:
    """Return the lines of a table with a row for each cell, and a column for each expectation.

    A table that is wider than `width` characters is transposed if it then fits. Otherwise, its
    columns continue in further blocks.
    """
    paths = [path for path, _ in summaries[0].cell.values]
    keys = [
        [
            shorten_path(path, paths, MAX_PATH_WIDTH),
            *(dict(summary.cell.values)[path] for summary in summaries),
        ]
        for path in paths
    ]
    has_several_seeds = any(summary.runs > 1 for summary in summaries)
    heading = "pass (95% interval)" if has_several_seeds else "pass"
    columns = [[heading, *map(_format_pass_count, summaries)]]
    for name in dict.fromkeys(name for summary in summaries for name in summary.checks):
        entries = [
            _format_check(summary.checks.get(name, {}).values(), summary.runs)
            for summary in summaries
        ]
        columns.append([name, *entries])
    for name in summaries[0].samples:
        if name in COUNTS:
            entries = [_format_sample(summary.samples[name], "") or "-" for summary in summaries]
            columns.append([name, *entries])

    blocks = _split_into_blocks(keys, columns, width)
    if len(blocks) > 1:
        headings = keys or [["expectation", "result"]]
        transposed: list[Column] = list(zip(*headings, *columns, strict=True))
        if _measure_block(transposed) <= width:
            blocks = [transposed]
    lines = [line for block in blocks for line in (*_format_block(block), "")]
    text = "\n".join(entry for column in columns for entry in column[1:])
    if has_several_seeds:
        lines.append("values: median (p10..p90) of the seeds")
    if ">" in text:
        lines += build_censoring_notes(
            _collect_sample(results.values())
            for summary in summaries
            for results in summary.checks.values()
        )
    return lines


def build_outcomes(
    summaries: Sequence[CellSummary], advise: Callable[[Cell, int], Sequence[str]]
) -> Iterator[CiOutcome]:
    """Yield a test case for each cell and check. It passes only if it passed with every seed.

    Args:
        summaries: The results.
        advise: Returns the last lines of a failure's message, given a cell and a seed.
    """
    for summary in summaries:
        for name, results in summary.checks.items():
            label = f"{name} [{summary.cell.label}]" if summary.cell.values else name
            status: Status = "passed"
            message = _format_check(results.values(), summary.runs)
            not_passed = [seed for seed, result in results.items() if result.verdict != "pass"]
            failed = [seed for seed in not_passed if results[seed].verdict == "fail"]
            if seeds := failed or not_passed:
                status = "failed" if failed else "undecided"
                message = (
                    f"seed {seeds[0]}: {results[seeds[0]].message}\n"
                    f"{status} in {len(seeds)} of {plural(summary.runs, 'run')}: "
                    f"{format_seeds(seeds)}"
                )
                message = "\n".join((message, *advise(summary.cell, seeds[0])))
            yield CiOutcome(label, status, message)


def format_seeds(seeds: Sequence[int]) -> str:
    """Return a list such as `seeds 4, 6, 7`, which is abbreviated if it is long."""
    noun = "seeds" if len(seeds) > 1 else "seed"
    more = f" and {len(seeds) - SEEDS_SHOWN:,} more" if len(seeds) > SEEDS_SHOWN else ""
    return f"{noun} {', '.join(map(str, seeds[:SEEDS_SHOWN]))}{more}"


# ── entries ──────────────────────────────────────────────────────────────────────────────────


def _format_pass_count(summary: CellSummary) -> str:
    count = f"{summary.passed} of {summary.runs}"
    if summary.runs == 1:
        return count
    low, high = summary.interval
    return f"{count} ({100 * low:.1f}..{100 * high:.1f}%)"


def _format_check(results: Collection[CheckResult], runs: int) -> str:
    """Return the entry for the results of one check in a cell that has `runs` runs."""
    if not results:
        return "-"
    counts = Counter(result.verdict for result in results)
    verdicts = ", ".join(
        word if runs == 1 else f"{plural(counts[verdict], 'run')} {word}"
        for verdict, word in (("fail", "no" if runs == 1 else "failed"), ("undecided", "undecided"))
        if counts[verdict]
    )
    unit = max(result.unit for result in results)  # A run that ended in a bug has no unit.
    causes = {result.cause for result in results}
    values = _format_sample(_collect_sample(results), unit)
    if values and any(accepted := tuple(result.accepted for result in results)):
        # Accepted failures are always counted, even if the limit is a percentage.
        amounts = _format_sample(Sample(accepted, ()), unit.removeprefix("%"))
        values = f"{amounts}, accepted; apart from that, {values}"
    cause = causes.pop() if len(causes) == 1 else None
    if cause or runs == 1:
        return ": ".join(filter(None, (verdicts, cause or values))) or "yes"
    # The values describe all runs, which they wouldn't seem to do after a count of failures.
    return ", ".join(filter(None, (values, verdicts))) or "yes"


def _collect_sample(results: Collection[CheckResult]) -> Sample:
    reached = tuple(result.value for result in results if result.value is not None)
    waited = tuple(result.waited for result in results if result.waited is not None)
    return Sample(reached, waited, unmeasured=len(results) - len(reached) - len(waited))


def _format_sample(sample: Sample, unit: str) -> str | None:
    """Return the median, and the 10th and 90th percentiles if they differ; None without values."""
    if not sample.size:
        return None
    low, median, high = (sample.format_brief_quantile(share) for share in (0.1, 0.5, 0.9))
    if median == "1":
        unit = re.sub(r"^( .+)s$", r"\1", unit)  # What is counted becomes singular.
    text = f"{median}{unit}" if low == high else f"{median}{unit} ({low}..{high})"
    return f"{text}, {plural(sample.unmeasured, 'run')} not measured" if sample.unmeasured else text


# ── layout ───────────────────────────────────────────────────────────────────────────────────


def _split_into_blocks(
    keys: Sequence[Column], columns: Sequence[Column], width: int
) -> list[list[Column]]:
    """Distribute the columns over blocks that fit the width. Each block begins with `keys`."""
    blocks = [[*keys, columns[0]]]
    for column in columns[1:]:
        if _measure_block([*blocks[-1], column]) > width:
            blocks.append([*keys])
        blocks[-1].append(column)
    return blocks


def _measure_column(column: Column) -> int:
    heading, *entries = column
    # A word of a heading, such as a grid path, isn't broken.
    lengths = [min(len(heading), MIN_HEADING_WIDTH), *map(len, heading.split()), *map(len, entries)]
    return min(max(1, *lengths), MAX_COLUMN_WIDTH)


def _measure_block(columns: Sequence[Column]) -> int:
    return sum(map(_measure_column, columns)) + len(GAP) * (len(columns) - 1)


def _format_block(columns: Sequence[Column]) -> Iterator[str]:
    """Yield the lines of aligned columns. An entry that is too long continues on the next line."""
    widths = [_measure_column(column) for column in columns]
    for row in zip(*columns, strict=True):
        entries = [
            wrap(entry, width, break_on_hyphens=False)
            for entry, width in zip(row, widths, strict=True)
        ]
        for parts in zip_longest(*entries, fillvalue=""):
            padded = (part.ljust(width) for part, width in zip(parts, widths, strict=True))
            yield GAP.join(padded).rstrip()
