"""Errors and warnings about input files, formatted like compiler diagnostics.

    scenarios/bad.yaml:4:24: error[E101]: unknown key 'worker'
        3 | stack: ./docker-stack.yml
        4 | cluster: {managers: 3, worker: 5}
          |                        ^^^^^^  did you mean 'workers'?

All problems of a file are reported at once, in the order of the file.

The codes are explained in `scenario/text/codes.py`. Source positions are tracked in `yamltext.py`.
"""

from __future__ import annotations

import difflib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from simswarm.printable import escape_for_single_line, printable
from simswarm.swarm.base.errors import ScenarioError

DEDUPLICATED_CODES = ("W209", "W211", "W212")
"""The codes of warnings that are reported only once, even if many services cause them."""
MAX_EXCERPT_WIDTH = 160
"""The maximum width of an excerpt."""
CONTEXT = 40
"""The context that is kept before the column in a longer line."""


class Place(NamedTuple):
    """A span of text in a file. Line and column start at 1; the length is in characters."""

    file: str
    line: int
    column: int
    length: int = 1


class ScenarioHint(str):
    """A hint that applies only if there is a scenario file, so not in the playground."""


class Problem(NamedTuple):
    """An error or a warning about a scenario or stack file."""

    code: str
    message: str
    file: str
    line: int
    """The line number, starting at 1. It is 0 if the problem is in an argument of a Python call;
    `file` then names that call.
    """
    column: int
    hint: str = ""
    length: int = 1
    excerpt: tuple[tuple[int, str], ...] = ()
    """The offending line and the line before it, as pairs of line number and text."""

    @property
    def is_error(self) -> bool:
        """True for an error, which prevents the scenario from running; False for a warning."""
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
        """Return `file:line:column: error[E101]: message`, a format that editors can parse."""
        where = f"{self.file}:{self.line}:{self.column}" if self.line else self.file
        return format_headline(where, self.severity, self.code, self.message)

    def text(self) -> str:
        """Return the whole report: headline, excerpt, caret and hint."""
        if not self.line:
            headline = f"{self.headline()}; {self.hint}" if self.hint else self.headline()
            return "\n".join([headline, *(f"    in {text}" for _, text in self.excerpt)])
        lines = [self.headline()]
        first = max(0, self.column - CONTEXT) if self.column > MAX_EXCERPT_WIDTH - CONTEXT else 0
        lines += [format_source_line(number, text, first) for number, text in self.excerpt]
        if self.excerpt:
            caret = " " * (self.column - 1 - first) + "^" * min(self.length, MAX_EXCERPT_WIDTH)
            lines.append(f"      | {caret}" + (f"  {self.hint}" if self.hint else ""))
        elif self.hint:
            lines.append(f"      {self.hint}")
        return "\n".join(map(escape_for_single_line, lines))


def format_headline(where: str, severity: str, code: str, message: str) -> str:
    """Return the first line of a diagnostic. `where` is a file, usually with a position."""
    return f"{where}: {severity}[{code}]: {message}"


def format_source_line(number: int, text: str, first: int = 0) -> str:
    """Return the number of a line and its visible part, which starts at the index `first`."""
    end = first + MAX_EXCERPT_WIDTH
    return f"{number:5d} | {text[first:end]}{'…' if len(text) > end else ''}"


class ScenarioErrors(ScenarioError):
    """Raised when a scenario or stack file is invalid.

    Args:
        problems: All errors and warnings that were found. They are available as the attribute
            `problems`, each with its `code`, `message`, `file`, `line`, `column` and `hint`.
    """

    def __init__(self, problems: Iterable[Problem]) -> None:
        self.problems = tuple(problems)
        super().__init__(printable("\n".join(problem.text() for problem in self.problems)))

    def __reduce__(self) -> tuple[type[ScenarioErrors], tuple[tuple[Problem, ...]]]:
        # Worker processes pickle errors, and by default the message would become the argument.
        return ScenarioErrors, (self.problems,)


class InvalidYaml(ScenarioErrors):
    """A stack file isn't YAML. `docker_message` is docker's error, whose line may be inexact."""

    def __init__(self, problem: Problem, line: int = 0) -> None:
        super().__init__([problem])
        self.docker_message = f"yaml: {f'line {line}: ' if line else ''}{problem.message}"


@contextmanager
def attribute_errors_to_call(call: str) -> Iterator[None]:
    """Make errors in settings name the Python call that passed the settings, instead of `--set`.

    Errors in files keep their positions. If blocks are nested, the outermost name is used.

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


def sort_problems(problems: Iterable[Problem]) -> list[Problem]:
    """Return the problems without duplicates, sorted by file and position."""
    return sorted(
        dict.fromkeys(problems), key=lambda problem: (problem.file, problem.line, problem.column)
    )


def merge_repeated_warnings(problems: Sequence[Problem]) -> list[Problem]:
    """Merge repeated warnings into their first occurrence, and append the number of occurrences."""
    counts = Counter((problem.file, problem.code, problem.message) for problem in problems)
    merged: list[Problem] = []
    for problem in problems:
        count = counts.pop((problem.file, problem.code, problem.message), 0)
        if problem.code not in DEDUPLICATED_CODES or count == 1:
            merged.append(problem)
        elif count:
            merged.append(problem._replace(message=f"{problem.message} ({count} times)"))
    return merged


def did_you_mean(name: str, known: Iterable[str], min_similarity: float = 0.6) -> str:
    """Return a "did you mean …?" hint for a misspelled name, or "" if no known name is similar."""
    matches = difflib.get_close_matches(name, list(known), n=1, cutoff=min_similarity)
    return f"did you mean '{matches[0]}'?" if matches else ""
