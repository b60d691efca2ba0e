"""Problems of a scenario file: code, words, place, excerpt, hint; and the error that holds them.

    scenarios/bad.yaml:4:24: error[E101]: unknown key 'worker'
        3 | stack: ./docker-stack.yml
        4 | cluster: {managers: 3, worker: 5}
          |                        ^^^^^^  did you mean 'workers'?

All problems of a file are reported at once, in the order of the file.

Not here: what the codes mean (`codes.py`), how places are found (`positions.py`).
"""

from __future__ import annotations

import difflib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.printable import printable, printable_inline

ONCE = ("W209", "W211", "W212")
"""Warnings about something that many services of a stack may have in common."""
WIDEST, CONTEXT = 160, 40
"""Characters of a line that are shown, and how many of them before the place in question."""


class Place(NamedTuple):
    """A piece of text in a file: line and column from 1, length in characters."""

    file: str
    line: int
    column: int
    length: int = 1


class Problem(NamedTuple):
    """One thing that is wrong, or doubtful, with a scenario."""

    code: str
    message: str
    file: str
    line: int
    """0 for an argument of a Python call; `file` then names the call."""
    column: int
    hint: str = ""
    length: int = 1
    excerpt: tuple[tuple[int, str], ...] = ()
    """The line in question, and the one before it: (number, text)."""

    @property
    def is_error(self) -> bool:
        """True if it keeps the scenario from running; codes of warnings start with W."""
        return not self.code.startswith("W")

    @property
    def severity(self) -> str:
        """`error` or `warning`."""
        return "error" if self.is_error else "warning"

    def to_json(self) -> dict[str, str | int]:
        """Return the problem as JSON, without the excerpt."""
        names = ("code", "severity", "message", "hint", "file", "line", "column", "length")
        return {name: getattr(self, name) for name in names}

    def headline(self) -> str:
        """`file:line:column: error[E101]: message`, as editors read it."""
        where = f"{self.file}:{self.line}:{self.column}" if self.line else self.file
        return f"{where}: {self.severity}[{self.code}]: {self.message}"

    def text(self) -> str:
        """Return the whole report: headline, excerpt, caret and hint."""
        if not self.line:
            headline = f"{self.headline()}; {self.hint}" if self.hint else self.headline()
            return "\n".join([headline, *(f"    in {text}" for _, text in self.excerpt)])
        lines = [self.headline()]
        first = max(0, self.column - CONTEXT) if self.column > WIDEST - CONTEXT else 0
        lines += [f"{number:5d} | {_part(text, first)}" for number, text in self.excerpt]
        if self.excerpt:
            caret = " " * (self.column - 1 - first) + "^" * min(self.length, WIDEST)
            lines.append(f"      | {caret}" + (f"  {self.hint}" if self.hint else ""))
        elif self.hint:
            lines.append(f"      {self.hint}")
        return "\n".join(map(printable_inline, lines))


def _part(text: str, first: int) -> str:
    """Return the part of a line that is shown."""
    return text[first : first + WIDEST] + ("…" if len(text) > first + WIDEST else "")


class ScenarioErrors(ScenarioError):
    """A scenario can't be used. `problems` holds every error, and the warnings beside them."""

    def __init__(self, problems: Iterable[Problem]) -> None:
        self.problems = tuple(problems)
        super().__init__(printable("\n".join(problem.text() for problem in self.problems)))


class InvalidYaml(ScenarioErrors):
    """A stack file isn't YAML. `docker_message` is docker's error, whose line may be inexact."""

    def __init__(self, problem: Problem, line: int = 0) -> None:
        super().__init__([problem])
        self.docker_message = f"yaml: {f'line {line}: ' if line else ''}{problem.message}"


@contextmanager
def errors_at(call: str) -> Iterator[None]:
    """Attribute errors in settings to a Python call instead of the option `--set`.

    Errors in files keep their positions. Of nested blocks, the outermost names the call.

    Raises:
        ScenarioErrors: the block raised it.
    """

    def attribute(problem: Problem) -> Problem:
        is_setting = problem.file.startswith("--set") or not problem.line
        return problem._replace(file=call, line=0, column=0) if is_setting else problem

    try:
        yield
    except ScenarioErrors as errors:
        raise ScenarioErrors(map(attribute, errors.problems)) from None


def sorted_problems(problems: Iterable[Problem]) -> list[Problem]:
    """Problems by file and place, each once."""
    return sorted(dict.fromkeys(problems), key=lambda one: (one.file, one.line, one.column))


def without_repeated_warnings(problems: Sequence[Problem]) -> list[Problem]:
    """Merge equal warnings about a key, image or variable of a file; each stands at its first
    place."""
    places = Counter((problem.file, problem.code, problem.message) for problem in problems)
    found: list[Problem] = []
    for problem in problems:
        count = places.pop((problem.file, problem.code, problem.message), 0)
        if problem.code not in ONCE or count == 1:
            found.append(problem)
        elif count:
            found.append(problem._replace(message=f"{problem.message} ({count} times)"))
    return found


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Return a hint with the most similar known word, or an empty string."""
    matches = difflib.get_close_matches(name, list(known), n=1, cutoff=0.6)
    return f"did you mean '{matches[0]}'?" if matches else ""
