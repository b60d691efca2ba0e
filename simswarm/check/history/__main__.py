"""Command line of the linearizability checker: `python -m simswarm.check.history FILE`.

The first line of the output is the verdict. If the history is not linearizable, the shortest
failing window follows. Exit codes: 0 linearizable, 1 not linearizable, 2 invalid file or usage, 3
unknown.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Sequence
from io import BufferedReader
from pathlib import Path
from typing import cast

from simswarm.check.history.checking import STEPS, Verdict, check
from simswarm.check.history.model import Register
from simswarm.check.history.picture import format_failure, format_value
from simswarm.check.history.reading import Line, read
from simswarm.files.userfiles import open_file, open_text, read_lines
from simswarm.printable import printable
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.json_types import JsonValue

EXIT_CODES = {"linearizable": 0, "not linearizable": 1, "unknown": 3}
USAGE = 2
INTERRUPTED = 130


def main(arguments: Sequence[str] | None = None) -> int:
    """Check the history in a file and print the verdict; return the exit code."""
    args = _build_parser().parse_args(arguments)
    try:
        lines = _read_history(args.file)
        history = [line.operation for line in lines]
        verdict = check(history, Register(args.initial), steps=args.steps)
    except InvalidSpec as error:
        sys.stderr.write(printable(f"{error.message}\n"))
        return USAGE
    except OSError as error:
        sys.stderr.write(printable(f"{args.file}: {error.strerror or error}\n"))
        return USAGE
    except KeyboardInterrupt:
        sys.stderr.write("interrupted\n")
        return INTERRUPTED
    sys.stdout.write(printable(_format_verdict(verdict, [line.number for line in lines])) + "\n")
    return EXIT_CODES[verdict.result]


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m simswarm.check.history",
        description="Check whether a history is linearizable. Format: docs/how-to/histories.md",
        epilog="exit codes: 0 linearizable, 1 not linearizable, 2 invalid file or usage, 3 unknown",
    )
    parser.add_argument("file", metavar="FILE", help="NDJSON, one operation per line; - for stdin")
    parser.add_argument(
        "--initial",
        type=_parse_json,
        default=None,
        metavar="JSON",
        help="initial value of every key (default: null)",
    )
    parser.add_argument(
        "--steps",
        type=_parse_step_limit,
        default=STEPS,
        metavar="N",
        help=f"maximum number of search steps (default: {STEPS:,})",
    )
    return parser


def _parse_json(text: str) -> JsonValue:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        raise argparse.ArgumentTypeError(
            f"expected a JSON value (strings need double quotes), found {text}"
        ) from None


def _parse_step_limit(text: str) -> int:
    try:
        number = int(text.replace("_", ""))
    except ValueError:
        number = -1
    if number < 1:
        raise argparse.ArgumentTypeError(f"expected a positive integer, found {text}")
    return number


def _read_history(name: str) -> list[Line]:
    with sys.stdin.buffer if name == "-" else open_file(Path(name)) as file:
        text = open_text(cast("BufferedReader", file), errors="surrogateescape")
        return read(read_lines(text), "<stdin>" if name == "-" else name)


def _format_verdict(verdict: Verdict, lines: Sequence[int]) -> str:
    if verdict.result == "not linearizable":
        return f"{verdict.result}\n{format_failure(verdict, lines)}"
    if verdict.result == "unknown":
        keys = ", ".join(format_value(key) for key in verdict.undecided)
        return (
            f"{verdict.result}\nkey {keys}: undecided after {verdict.steps:,} search steps; "
            "raise the limit with --steps N"
        )
    return verdict.result


if __name__ == "__main__":
    sys.exit(main())
