"""A journal that makes long measurements resumable, with one line of JSON per finished job.

Invariants:
    I1. A line represents finished work. Interrupted work, or an incomplete line, is repeated.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Line = dict[str, Any]


@dataclass
class Searched:
    """The progress of one search, summed over all its parts."""

    runs: int = 0
    cpu: float = 0.0
    found: bool = False
    seed: int = 0
    invariant: str = ""

    def add(self, line: Line) -> None:
        """Add a part; parts after a finding don't count."""
        if self.found:
            return
        self.runs += line["runs"]
        self.cpu += line["cpu"]
        if "seed" in line:
            self.found = True
            self.seed, self.invariant = line["seed"], line["invariant"]


class Journal:
    """The results of the finished jobs of a measurement."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lines: list[Line] = []
        self._searched: dict[tuple[str, str, int], Searched] = {}
        if path.exists():
            written = path.read_bytes()
            whole = written[: written.rfind(b"\n") + 1]
            if whole != written:
                path.write_bytes(whole)
            for text in whole.splitlines():
                self._take(json.loads(text))

    def add(self, line: Line) -> None:
        """Record a finished piece of work."""
        self._path.parent.mkdir(parents=True, exist_ok=True)
        with self._path.open("a") as file:
            file.write(json.dumps(line, ensure_ascii=False) + "\n")
        self._take(json.loads(json.dumps(line)))

    def _take(self, line: Line) -> None:
        self._lines.append(line)
        if line["part"] not in ("control", "shrink"):
            self.search(line["part"], line["mutant"], line["repeat"]).add(line)

    def search(self, part: str, mutant: str, repeat: int) -> Searched:
        """Return the progress of a search; empty if it hasn't started."""
        return self._searched.setdefault((part, mutant, repeat), Searched())

    def searches(self, part: str, mutant: str) -> list[Searched]:
        """Return all searches of a kind for a bug that have started."""
        return [
            found
            for (of, id, _), found in sorted(self._searched.items())
            if (of, id) == (part, mutant) and found.runs
        ]

    def of(self, part: str) -> Iterator[Line]:
        """Return all lines of a part."""
        return (line for line in self._lines if line["part"] == part)

    def small(self, mutant: str) -> Line | None:
        """Return the result of reducing a bug's failure."""
        return next((line for line in self.of("shrink") if line["mutant"] == mutant), None)
