"""Coverage-guided fuzzing with atheris: `python -m tests.fuzz TARGET --seconds N` (`make fuzz`).

Fuzzing continues after a finding, and prints each distinct traceback once; only an input that times
out ends the run. `.fuzz/TARGET/` holds the corpus, from which the next run continues, and the
failing inputs as `finding-…`. Fix the cause, and keep the finding as a regression test of the
affected module.

Exit codes: 0 if nothing was found, 1 if there are findings.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
import traceback
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path
from typing import Any

import atheris

from tests.paths import ROOT

with atheris.instrument_imports(include=["simswarm"]):
    from tests.fuzz.targets import TARGETS, control

FOLDER = ROOT / ".fuzz"
LONGEST_INPUT = 4096
MOST_DIGITS = 640
"""Python reads no number of more than 4,300 digits. So few are within reach of a fuzzer."""
TOO_LONG, SLOW = 30, 10
"""Seconds for one input, on a machine that does other things too."""


class Watched:
    """A target whose findings are written down."""

    def __init__(self, target: Callable[[Any], None], folder: Path, at_most: int) -> None:
        self._target, self._folder, self._at_most = target, folder, at_most
        self._seen: set[str] = set()

    def __call__(self, data: bytes) -> None:
        """Try one input."""
        drawn = self._target is control
        try:
            self._target(atheris.FuzzedDataProvider(data) if drawn else data)
        except Exception as error:
            last = traceback.extract_tb(error.__traceback__)[-1]
            place = f"{type(error).__name__} {last.filename}:{last.lineno}"
            if place not in self._seen:
                self._seen.add(place)
                self._keep(place, data)

    def _keep(self, place: str, data: bytes) -> None:
        path = self._folder / f"finding-{sha256(place.encode()).hexdigest()[:8]}"
        path.write_bytes(data)
        print(f"\nFINDING {path}\n{traceback.format_exc()}", file=sys.stderr, flush=True)
        if len(self._seen) == self._at_most:
            os._exit(1)


def fuzz(target: str, seconds: int, folder: Path = FOLDER, at_most: int = 100) -> int:
    """Try inputs for so long, or until there are so many findings; 1 if there are any."""
    home = folder / target
    corpus, seeds = home / "corpus", home / "seeds"
    for made in (corpus, seeds):
        made.mkdir(parents=True, exist_ok=True)
    for old in home.glob("finding-*"):
        old.replace(corpus / old.name)  # tried again, among the first
    sys.set_int_max_str_digits(MOST_DIGITS)
    run, beginnings = TARGETS[target]
    words: set[bytes] = set()
    for number, data in enumerate(beginnings()):
        (seeds / str(number)).write_bytes(data)
        words.update(re.findall(rb"[\w.-]{3,30}", data))
    dictionary = home / "words"
    dictionary.write_text("".join(f'"{word.decode()}"\n' for word in sorted(words)))
    child = os.fork()  # the fuzzer ends its process
    if not child:
        options = {
            "max_total_time": seconds,
            "max_len": LONGEST_INPUT,
            "timeout": TOO_LONG,
            "report_slow_units": SLOW,
            "dict": dictionary,
            "artifact_prefix": f"{home}/finding-",
        }
        given = [f"-{name}={value}" for name, value in options.items()]
        atheris.Setup([sys.argv[0], *given, str(corpus), str(seeds)], Watched(run, home, at_most))
        atheris.Fuzz()
    _, status = os.waitpid(child, 0)
    return int(status != 0 or any(home.glob("finding-*")))


def main() -> int:
    """Fuzz one target."""
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz")
    parser.add_argument("target", choices=TARGETS)
    parser.add_argument("--seconds", type=int, default=60)
    given = parser.parse_args()
    return fuzz(given.target, given.seconds)


if __name__ == "__main__":
    sys.exit(main())
