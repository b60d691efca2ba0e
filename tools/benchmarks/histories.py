"""Runs the linearizability checker on recorded histories with known verdicts.

    python -m tools.benchmarks.histories DIR [--steps N] [--ndjson OUT]

Reads two kinds of files in DIR, as in the test data of the Porcupine checker:

- `*.log`, Jepsen's: `process :type :op value`, for one register that starts as nil. `:invoke`
  starts an operation, `:ok` ends it, `:fail` means that it had no effect (a failed cas saw another
  value; other operations are left out), `:info` that its outcome is unknown.
- `c10-*.txt`: `{:process 9, :type :invoke, :f :append, :key "0", :value "x"}`, for strings that
  start empty, with get, put and append.

The line number is the time. The command prints a table of verdicts and CPU seconds. If DIR contains
an `expected.csv` (columns file, verdict), it compares the verdicts, and ends with code 1 if one
differs. `--ndjson` saves the histories in the format that `python -m simswarm.check.history` reads.
"""

from __future__ import annotations

import argparse
import csv
import json
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from time import process_time
from typing import Any

from simswarm.check.history import Operation, Register, Verdict, check
from simswarm.check.history.checking import STEPS

JEPSEN = re.compile(r"(\d+)\s+:(invoke|ok|fail|info)\s+:(read|write|cas)\s+(\S.*?)\s*$")
KEYED = re.compile(
    r'\{:process (\d+), :type :(\w+), :f :(\w+), :key "([^"]*)", :value (nil|"[^"]*")\}\s*$'
)
KEYED_OPS = {"get": "read", "put": "write", "append": "append"}


@dataclass(frozen=True)
class Event:
    """One line of a log."""

    line: int
    process: int
    type: str
    op: str
    key: str
    value: Any


@dataclass(frozen=True)
class Row:
    """One line of the table."""

    file: str
    verdict: Verdict
    expected: str
    seconds: float

    @property
    def agrees(self) -> bool:
        return self.expected in ("", self.verdict.result)


class BadLog(Exception):
    """A line has an unknown format."""


def convert(path: Path) -> tuple[list[Operation], Register]:
    """Return the operations of a log and the register that they use."""
    if path.suffix == ".log":
        return _operations(path, jepsen), Register(None)
    return _operations(path, keyed), Register("")


def _operations(path: Path, reader: Callable[[str], Iterator[Event]]) -> list[Operation]:
    try:
        return list(operations(reader(path.read_text())))
    except BadLog as error:
        raise BadLog(f"{path}:{error}") from None


def jepsen(text: str) -> Iterator[Event]:
    """Parse the lines of a log with one register."""
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip():
            continue
        found = JEPSEN.search(line)
        if found is None:
            raise BadLog(f"{number}: expected `process :type :op value`, found {line.strip()[:60]}")
        process, kind, op, value = found.groups()
        yield Event(number, int(process), kind, op, "register", _jepsen_value(value))


def _jepsen_value(text: str) -> Any:
    if text == "nil" or text.startswith(":"):
        return None
    if text.startswith("["):
        return [_jepsen_value(part) for part in text.strip("[]").split()]
    return int(text)


def keyed(text: str) -> Iterator[Event]:
    """Parse the lines of a log of a key-value store with string values."""
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip():
            continue
        found = KEYED.match(line)
        if found is None or found[3] not in KEYED_OPS:
            raise BadLog(
                f"{number}: expected `{{:process …, :value …}}`, found {line.strip()[:60]}"
            )
        process, kind, op, key, value = found.groups()
        plain = None if value == "nil" else value[1:-1]
        yield Event(number, int(process), kind, KEYED_OPS[op], key, plain)


def operations(events: Iterator[Event]) -> Iterator[Operation]:
    """Pair invocations with their completions to form operations."""
    pending: dict[int, Event] = {}
    for event in events:
        if event.type == "invoke":
            pending[event.process] = event
            continue
        invocation = pending.pop(event.process, None)
        if invocation is None or invocation.op != event.op:
            raise BadLog(f"{event.line}: process {event.process} has no operation to complete")
        if event.type == "info":
            yield _operation(invocation, None)
        elif event.type == "ok" or event.op == "cas":
            yield _operation(invocation, event)
    for invocation in pending.values():
        yield _operation(invocation, None)


def _operation(invocation: Event, answer: Event | None) -> Operation:
    output = None
    if answer is not None and invocation.op == "read":
        output = answer.value
    elif answer is not None and invocation.op == "cas":
        output = answer.type == "ok"
    return Operation(
        client=invocation.process,
        op=invocation.op,
        key=invocation.key,
        input=None if invocation.op == "read" else invocation.value,
        output=output,
        start=invocation.line,
        end=None if answer is None else answer.line,
    )


def expected_verdicts(folder: Path) -> dict[str, str]:
    """Return the known verdicts by file."""
    path = folder / "expected.csv"
    if not path.exists():
        return {}
    with path.open(newline="") as lines:
        return {row["file"]: row["verdict"] for row in csv.DictReader(lines)}


def measure(folder: Path, steps: int, ndjson: Path | None = None) -> list[Row]:
    """Check every history in a directory."""
    known = expected_verdicts(folder)
    rows: list[Row] = []
    for path in sorted((*folder.glob("*.log"), *folder.glob("c10-*.txt"))):
        history, register = convert(path)
        if ndjson is not None:
            _save(history, ndjson / f"{path.stem}.ndjson")
        before = process_time()
        verdict = check(history, register, steps=steps)
        rows.append(Row(path.name, verdict, known.get(path.name, ""), process_time() - before))
    return rows


def _save(history: Sequence[Operation], path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as out:
        for operation in history:
            fields = {name: getattr(operation, name) for name in operation.__struct_fields__}
            out.write(json.dumps(fields) + "\n")


def table(rows: Sequence[Row]) -> str:
    """Return the table as text, with a line of totals."""
    lines = [f"{'history':14} {'operations':>10} {'steps':>9} {'window':>6} {'CPU s':>7}  verdict"]
    for row in rows:
        window = row.verdict.window
        size = "" if window is None else str(len(window.operations))
        verdict_text = row.verdict.result + ("" if row.agrees else f"  EXPECTED {row.expected}")
        lines.append(
            f"{row.file:14} {row.verdict.operations:10} {row.verdict.steps:9} {size:>6} "
            f"{row.seconds:7.3f}  {verdict_text}"
        )
    compared = sum(row.expected != "" for row in rows)
    agree = sum(row.expected != "" and row.agrees for row in rows)
    seconds = [row.seconds for row in rows]
    lines.append(
        f"{len(rows)} histories, {agree} of {compared} known verdicts agree; "
        f"{sum(seconds):.2f} CPU s in all, {max(seconds):.3f} the longest"
    )
    return "\n".join(lines)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.benchmarks.histories")
    parser.add_argument("folder", type=Path, metavar="DIR")
    parser.add_argument(
        "--steps", type=int, default=STEPS, help="maximum number of search steps per history"
    )
    parser.add_argument(
        "--ndjson", type=Path, metavar="OUT", help="directory for the converted histories"
    )
    args = parser.parse_args(arguments)
    try:
        rows = measure(args.folder, args.steps, args.ndjson)
    except BadLog as error:
        sys.stderr.write(f"{error}\n")
        return 2
    if not rows:
        sys.stderr.write(f"{args.folder}: found no *.log or c10-*.txt files\n")
        return 2
    sys.stdout.write(table(rows) + "\n")
    return 0 if all(row.agrees for row in rows) else 1


if __name__ == "__main__":
    sys.exit(main())
