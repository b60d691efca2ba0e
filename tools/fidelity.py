"""Compares all recordings of a real swarm with the matching scenarios over many seeds.

    python -m tools.fidelity [--seeds 100] [--only c-worker-crash] [--out results]

The recordings are in `tests/data/recordings` (six nodes on one busy machine, up to three runs), the
scenarios with the same steps and the same engine in `scenarios/fidelity`. The command writes
the differences to `fidelity.md`, and all facts that aren't equal to `fidelity.json`. Every
difference must have its reason in `REASONS`. The page ends with the comparisons of
`short_partitions.py` and `sequences.py`.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Executor
from itertools import groupby
from pathlib import Path

from simswarm.live.compare.evaluation import MIN_SEEDS, Comparison, Row, compare, format_value
from simswarm.live.compare.network_facts import FAILED_REQUESTS
from simswarm.live.compare.phases import format_phase_title
from simswarm.live.validate.runs import simulate
from simswarm.parallel.executor import create_process_pool
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from tools import sequences, short_partitions
from tools.origin import written_by
from tools.recordings import read_recording

ROOT = Path(__file__).resolve().parents[1]
SCENARIOS = ROOT / "scenarios" / "fidelity"
RECORDINGS = ROOT / "tests" / "data" / "recordings"
REASONS: dict[str, str] = {
    "alone": "Docker first completes requests that wait for a leader, which took 9 s in one run",
    "roles-change": "a manager that stops first completes its requests, those of its own node "
    "included: how long the node is disconnected depends on the requests at that moment",
    "removed-by-force": "in one run the orchestrator created a task for the "
    "node that was being removed",
    "names-manager-faults": "only the phase after the boot differs. The machine was overloaded "
    "while three engines started, for 24 s: managers and polls were late",
    "rolled-back": "the number of ended tasks in a slot depends on how fast containers fail",
    "v29-names-managers-restart": "the managers answered no reads until their engines had started, "
    "so the polls missed most nodes that were `unknown` after the election",
}
"""Recording → the reason why its facts differ."""

KINDS = {"count": "counts", "words": "texts", "order": "orders", "timer": "times"}
HEAD = """# Fidelity: simswarm compared with a real swarm

{origin}.

**{different} of {compared:,} compared facts differ.** Another {shown} depend on the machine.
[fidelity.json](fidelity.json) has every time, and `--only NAME` prints a recording's whole table.

Recordings of Docker Engine 20.10.24 (up to three runs each, six nodes on one busy machine) are
compared with the same steps simulated over many seeds, by
these rules: states, messages and counts must be equal or within the simulated
range, the order of events must be possible, and the managers' delays must lie between the 0.5 % and
99.5 % quantile, within half a second. `shown` are times that containers and engines took: they
depend on the machine and are not compared.

The recordings named `v29-…` are of a build from shortly before Engine 29.8.0: moby b985e2313a with
pull request 53437. [Short partitions](#short-partitions) were recorded with three versions.
[Sequences](#sequences) inject one fault after another.
"""
TABLE = """\
| recording | facts | equal | in range | shown | different |
|---|---|---|---|---|---|"""


def compare_recording(name: str, seeds: int, pool: Executor) -> Comparison:
    """Compare one recording with its scenario."""
    scenario = load_scenario(SCENARIOS / f"{name}.yaml", runnable=True)
    simulated = [
        sample.history
        for sample in simulate(
            format_locked_scenario(scenario), range(1, seeds + 1), pool, static_arp=False
        )
    ]
    return compare(read_recording(RECORDINGS / f"{name}.jsonl.gz"), simulated)


def format_differences(name: str, found: Comparison) -> list[str]:
    """Return the section of the page for a recording that differs."""
    rows = [f"| {text} | | | |" for text in found.steps]
    for row in found.differences:
        cells = format_phase_title(row.phase), row_title(row), recorded(row), row.simulated
        rows.append("| " + " | ".join(map(_cell, cells)) + " |")
    table = ["| step | what | recorded | simulated |", "|---|---|---|---|", *rows]
    reason = f"Why it differs: {REASONS.get(name, 'not explained yet')}."
    return [f"## {name}", "", *table, "", reason, ""]


def count_verdicts(found: Comparison) -> list[int]:
    """Return the number of facts, followed by the number with each verdict of `TABLE`."""
    verdicts = [row.verdict for row in found.rows]
    return [len(verdicts), *map(verdicts.count, ("equal", "inside", "shown", "different"))]


def main() -> None:
    """Compare the recordings and write the page."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument(
        "--only", default="", help="print the recordings with this text in their names; no page"
    )
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    args = parser.parse_args()
    if args.seeds < MIN_SEEDS:
        parser.error(f"--seeds must be at least {MIN_SEEDS} to compare times")
    origin = written_by(f"python -m tools.fidelity --seeds {args.seeds}")
    names = sorted(path.name.removesuffix(".jsonl.gz") for path in RECORDINGS.iterdir())
    comparisons = {}
    with create_process_pool() as pool:
        for name in names:
            if args.only in name:
                comparisons[name] = compare_recording(name, args.seeds, pool)
                print(f"{name}: {summary(comparisons[name])}", flush=True)
        ending = []
        if args.only in "short-partitions":
            ending += short_partitions.format_section(args.seeds, pool)
        if args.only in "sequences":
            ending += sequences.format_section(args.seeds, pool)
    if args.only:
        for name, found in comparisons.items():
            print("", f"## {name}", "", *markdown(found), sep="\n")
        print(*ending, sep="\n")
        return
    write(comparisons, ending, origin, args.out)
    different = {name for name, found in comparisons.items() if not found.same}
    if unexplained := different - set(REASONS):
        sys.exit(f"REASONS doesn't explain the differences of {', '.join(sorted(unexplained))}")


def write(comparisons: dict[str, Comparison], ending: list[str], origin: str, folder: Path) -> None:
    """Write the page, and a JSON file with the facts that aren't equal."""
    counts = [count_verdicts(found) for found in comparisons.values()]
    totals = [sum(column) for column in zip(*counts, strict=True)]
    facts, _, _, shown, different = totals
    head = HEAD.format(origin=origin, different=different, compared=facts - shown, shown=shown)
    lines = [head, TABLE]
    for name, numbers in zip([*comparisons, "**all**"], [*counts, totals], strict=True):
        lines.append("| " + " | ".join(map(str, (name, *numbers))) + " |")
    lines.append("")
    data = {}
    for name, found in comparisons.items():
        if not found.same:
            lines += format_differences(name, found)
        data[name] = _comparison_to_json(found)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "fidelity.md").write_text("\n".join([*lines, *ending]))
    (folder / "fidelity.json").write_text(json.dumps(data, indent=0) + "\n")


def _comparison_to_json(found: Comparison) -> dict[str, object]:
    """Return a comparison as JSON, without the facts that are equal."""
    return {
        "same": found.same,
        "sides": list(found.sources),
        "not_evaluated": sum(row.verdict == "undecided" for row in found.rows),
        "recorded_runs": found.runs,
        "seeds": found.seeds,
        "steps_that_differ": list(found.steps),
        "differences": len(found.differences),
        "facts": [_row_to_json(row) for row in found.rows if row.verdict != "equal"],
    }


def _row_to_json(row: Row) -> dict[str, object]:
    return {
        "act": row.phase,
        "subject": row.name.subject,
        "what": row.name.what,
        "kind": row.name.kind,
        "recorded": list(row.recorded),
        "simulated": row.simulated,
        "verdict": row.verdict,
        "why": row.why,
    }


def markdown(comparison: Comparison) -> Iterator[str]:
    """Return a table with a row for each time and difference; other facts are counted."""
    yield "| what | recorded | simulated | |"
    yield "|---|---|---|---|"
    yield from (f"| {text} | | | **differs** |" for text in comparison.steps)
    for phase, found in groupby(comparison.rows, key=lambda row: row.phase):
        rows = list(found)
        yield f"| **{_cell(format_phase_title(phase))}** | | | {equal_facts(rows)} |"
        for row in rows:
            if is_notable(row):
                verdict = "**differs**" if row.verdict == "different" else row.verdict
                cells = row_title(row), recorded(row), row.simulated, verdict
                yield "| " + " | ".join(_cell(cell) for cell in cells) + " |"


def summary(comparison: Comparison) -> str:
    """Return one line with the number of facts compared and the result."""
    counts: Counter[str] = Counter(row.verdict for row in comparison.rows)
    words = {
        "equal": "equal",
        "inside": "within the simulated range",
        "shown": "depend on the machine",
        "different": "different",
    }
    if counts["undecided"]:
        words["undecided"] = f"not evaluated (times need {MIN_SEEDS} seeds)"
    listed = ", ".join(f"{counts[verdict]} {text}" for verdict, text in words.items())
    return f"{len(comparison.rows)} facts: {listed}"


def is_notable(row: Row) -> bool:
    """Return True if a row gets its own line in the table: a measurement or a difference."""
    is_measure = row.name.kind in ("timer", "work") or row.name.what == FAILED_REQUESTS
    return is_measure or row.verdict == "different"


def equal_facts(rows: list[Row]) -> str:
    """Describe the equal facts in one phrase."""
    same = Counter(KINDS[row.name.kind] for row in rows if not is_notable(row))
    listed = ", ".join(f"{count} {kind}" for kind, count in sorted(same.items()))
    return f"{listed} the same" if listed else ""


def row_title(row: Row) -> str:
    """Return the subject and the fact of a row."""
    return f"{row.name.subject}: {row.name.what}"


def recorded(row: Row) -> str:
    """Return the recorded values of a row."""
    return ", ".join(format_value(value) for value in row.recorded)


def _cell(text: str) -> str:
    return text.replace("|", "/")


if __name__ == "__main__":
    main()
