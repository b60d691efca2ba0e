"""Compares all recordings of a real swarm with the matching scenarios over many seeds.

    python -m tools.fidelity [--seeds 100] [--only c-worker-crash] [--out results]

The recordings are in `tests/data/recordings` (Docker Engine 20.10.24, six nodes on one busy
machine, up to three runs), the scenarios with the same steps in `scenarios/fidelity`. The command
writes `fidelity.md` and `fidelity.json`, without the facts that are equal. Every difference must
have its reason in `REASONS`.
"""

from __future__ import annotations

import argparse
import json
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Executor
from itertools import groupby
from pathlib import Path

from simswarm.live.compare.evaluation import MIN_SEEDS, Comparison, Row, compare, format_value
from simswarm.live.compare.network_facts import FAILED_REQUESTS
from simswarm.live.compare.phases import format_phase_title
from simswarm.live.validate.runs import simulate
from simswarm.runner.executor import create_process_pool
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.model_version import MODEL_VERSION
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
}
"""Recording → the reason why its facts differ."""

KINDS = {"count": "counts", "words": "texts", "order": "orders", "timer": "times"}
HEAD = """# Fidelity: simswarm compared with a real swarm

{origin}.
It compares recordings of Docker Engine 20.10.24 (up to
three runs each, six nodes on one busy machine) with the same steps simulated over many seeds, by
these rules: states, messages and counts must be equal or within the simulated
range, the order of events must be possible, and the managers' delays must lie between the 0.5 % and
99.5 % quantile, within half a second. `shown` are times that containers and engines took: they
depend on the machine and are not compared.

A command with `--only` compares only the recordings with that text in their names. The others keep
their earlier results, so `model version` shows the version that each recording was compared with.
"""
TABLE = """\
| recording | model version | seeds | facts | equal | in range | shown | different |
|---|---|---|---|---|---|---|---|"""


def compare_recording(name: str, seeds: int, pool: Executor) -> Comparison:
    """Compare one recording with its scenario."""
    scenario = load_scenario(SCENARIOS / f"{name}.yaml", runnable=True)
    simulated = [
        sample.history
        for sample in simulate(format_locked_scenario(scenario), range(1, seeds + 1), pool)
    ]
    return compare(read_recording(RECORDINGS / f"{name}.jsonl.gz"), simulated)


def section(name: str, found: Comparison) -> list[str]:
    """Return a recording's section of the page."""
    lines = [f"## {name}", "", f"{summary(found)}.", "", *markdown(found), ""]
    if found.same:
        return lines
    return [*lines, f"Why it differs: {REASONS.get(name, 'not explained yet')}.", ""]


def row(name: str, found: Comparison, seeds: int) -> str:
    """Return a recording's row in the table at the top."""
    verdicts = [row.verdict for row in found.rows]
    counts = [verdicts.count(verdict) for verdict in ("equal", "inside", "shown", "different")]
    cells = (name, MODEL_VERSION, seeds, len(verdicts), *counts)
    return "| " + " | ".join(map(str, cells)) + " |"


def earlier(page: Path) -> dict[str, tuple[str, str]]:
    """Read the rows and sections of all recordings from the existing page."""
    if not page.exists():
        return {}
    head, *sections = page.read_text().split("\n## ")
    rows = {line.split(" | ")[0]: line for line in head.splitlines()}
    named = {text.partition("\n")[0]: text.rstrip() for text in sections}
    return {name: (rows[f"| {name}"], f"## {text}") for name, text in named.items()}


def main() -> None:
    """Compare the recordings and write the page."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument(
        "--only", default="", help="Recordings to compare again; the others keep their results."
    )
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    args = parser.parse_args()
    if args.seeds < MIN_SEEDS:
        parser.error(f"--seeds must be at least {MIN_SEEDS} to compare times")
    page, data_file = args.out / "fidelity.md", args.out / "fidelity.json"
    names = sorted(path.name.removesuffix(".jsonl.gz") for path in RECORDINGS.iterdir())
    parts = earlier(page) if args.only else {}
    data = json.loads(data_file.read_text()) if parts else {}
    with create_process_pool() as pool:
        for name in names:
            if args.only in name:
                found = compare_recording(name, args.seeds, pool)
                print(f"{name}: {summary(found)}", flush=True)
                text = "\n".join(section(name, found)).rstrip()
                parts[name] = row(name, found, args.seeds), text
                facts = [row.to_json() for row in found.rows if row.verdict != "equal"]
                data[name] = found.to_json() | {"facts": facts}
    parts = dict(sorted(parts.items()))
    table = [TABLE, *(line for line, _ in parts.values())]
    args.out.mkdir(parents=True, exist_ok=True)
    only = f" --only {args.only}" if args.only else ""
    head = HEAD.format(origin=written_by(f"python -m tools.fidelity{only}"))
    page.write_text(
        "\n\n".join([head.rstrip(), "\n".join(table), *(s for _, s in parts.values())]) + "\n"
    )
    data_file.write_text(json.dumps(dict(sorted(data.items())), indent=0) + "\n")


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
