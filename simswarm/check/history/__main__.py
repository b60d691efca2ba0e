"""`python -m simswarm.check.history FILE`: linearizable, not linearizable or unknown.

The verdict is the first line of the output; if there is a failing window, it follows. Exit codes: 0
linearizable, 1 not linearizable, 3 unknown, 2 bad file or usage.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Sequence
from pathlib import Path

from simswarm.check.history.checking import STEPS, Verdict, check
from simswarm.check.history.model import Json, Register
from simswarm.check.history.picture import picture, shown
from simswarm.check.history.reading import Line, read
from simswarm.files.userfiles import open_file, read_lines
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.printable import printable

CODES = {"linearizable": 0, "not linearizable": 1, "unknown": 3}
USAGE, INTERRUPTED = 2, 130


def main(arguments: Sequence[str] | None = None) -> int:
    """Check the history in a file and print the verdict; return the exit code."""
    args = _parser().parse_args(arguments)
    try:
        lines = _read(args.file)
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
    sys.stdout.write(printable(_text(verdict, [line.number for line in lines])) + "\n")
    return CODES[verdict.result]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m simswarm.check.history",
        description="Check whether a history is linearizable. Format: docs/how-to/histories.md",
        epilog="exit codes: 0 linearizable, 1 not linearizable, 3 unknown, 2 bad file or usage",
    )
    parser.add_argument("file", metavar="FILE", help="NDJSON, one operation per line; - for stdin")
    parser.add_argument(
        "--initial", type=_json, default=None, metavar="JSON", help="first value (default: null)"
    )
    parser.add_argument(
        "--steps",
        type=_steps,
        default=STEPS,
        metavar="N",
        help=f"limit for the search (default: {STEPS:,})",
    )
    return parser


def _json(text: str) -> Json:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        raise argparse.ArgumentTypeError(f"not JSON: {text} (strings need quotes)") from None


def _steps(text: str) -> int:
    try:
        number = int(text.replace("_", ""))
    except ValueError:
        number = -1
    if number < 1:
        raise argparse.ArgumentTypeError(f"not a number of steps: {text}")
    return number


def _read(name: str) -> list[Line]:
    if name == "-":
        return read(sys.stdin.buffer, "<stdin>")
    with open_file(Path(name)) as lines:
        return read(read_lines(lines), name)


def _text(verdict: Verdict, lines: Sequence[int]) -> str:
    if verdict.result == "not linearizable":
        return f"{verdict.result}\n{picture(verdict, lines)}"
    if verdict.result == "unknown":
        keys = ", ".join(shown(key) for key in verdict.undecided)
        return (
            f"{verdict.result}\nkey {keys}: undecided after {verdict.steps:,} search steps; "
            "--steps N looks further"
        )
    return verdict.result


if __name__ == "__main__":
    sys.exit(main())
