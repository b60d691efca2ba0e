"""Formats results for CI pipelines, as JUnit XML or as GitHub Actions annotations.

Source: GitHub's documentation, "Workflow commands for GitHub Actions".
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Literal, NamedTuple
from xml.etree import ElementTree

from simswarm.files.problems import Place, Problem
from simswarm.printable import printable

Status = Literal["passed", "failed", "warning", "notice", "undecided", "skipped"]
_ELEMENTS = {"failed": "failure", "undecided": "error", "skipped": "skipped"}
_LEVELS = {"failed": "error", "undecided": "error", "warning": "warning", "notice": "notice"}


class CiOutcome(NamedTuple):
    """The result of one expectation, check or file."""

    name: str
    status: Status
    message: str = ""
    place: Place | None = None


def problem_to_outcome(problem: Problem) -> CiOutcome:
    """Convert a validation error or warning in an input file to a CI test outcome."""
    name = f"{problem.code} at {problem.file}:{problem.line}:{problem.column}"
    message = "\n".join(filter(None, (problem.message, problem.hint)))
    place = Place(problem.file, problem.line, problem.column)
    return CiOutcome(name, "failed" if problem.is_error else "warning", message, place)


def format_junit_xml(suite: str, outcomes: Sequence[CiOutcome]) -> str:
    """Return the outcomes as JUnit XML. A warning or notice becomes a passing test with output."""
    statuses = [outcome.status for outcome in outcomes]
    counts: dict[str, Status] = {"failures": "failed", "errors": "undecided", "skipped": "skipped"}
    totals = {key: str(statuses.count(status)) for key, status in counts.items()}
    totals["tests"] = str(len(outcomes))
    root = ElementTree.Element("testsuites", totals)
    tests = ElementTree.SubElement(root, "testsuite", totals, name=printable(suite))
    seen = Counter[str]()
    for outcome in outcomes:
        seen[outcome.name] += 1
        # GitLab shows only the first of several tests with the same name.
        repeat = f" ({seen[outcome.name]})" if seen[outcome.name] > 1 else ""
        case = ElementTree.SubElement(tests, "testcase", classname=printable(suite))
        case.set("name", printable(outcome.name) + repeat)
        if outcome.place is not None:
            case.attrib |= {"file": printable(outcome.place.file), "line": str(outcome.place.line)}
        message = printable(outcome.message)
        if outcome.status in _ELEMENTS:
            summary = message.partition("\n")[0]
            ElementTree.SubElement(case, _ELEMENTS[outcome.status], message=summary).text = message
        elif message:
            ElementTree.SubElement(case, "system-out").text = message
    ElementTree.indent(root)
    # The report may go to a log, where a message must not begin a line of its own. Messages have no
    # raw `<`, so the newlines of the indentation are those between two tags.
    return re.sub(r"\n(?! *<)", "&#10;", ElementTree.tostring(root).decode("ascii"))


def format_github_annotations(outcomes: Sequence[CiOutcome], workspace: str = "") -> Iterator[str]:
    """Yield a GitHub Actions annotation for each failure, undecided result, warning and notice.

    GitHub expects paths that are relative to `workspace`, whatever the step's directory is.
    """
    for outcome in outcomes:
        if outcome.status in _LEVELS:
            properties: dict[str, object] = {}
            if outcome.place is not None:
                file = _make_relative(outcome.place.file, workspace)
                properties = {"file": file, "line": outcome.place.line}
            properties["title"] = outcome.name
            pairs = (f"{key}={_escape_github_property(value)}" for key, value in properties.items())
            escaped_message = _escape_github_message(outcome.message)
            yield f"::{_LEVELS[outcome.status]} {','.join(pairs)}::{escaped_message}"


def _make_relative(file: str, workspace: str) -> str:
    path, root = Path(file).resolve(), Path(workspace).resolve()
    return path.relative_to(root).as_posix() if workspace and path.is_relative_to(root) else file


def _escape_github_message(text: str) -> str:
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _escape_github_property(value: object) -> str:
    return _escape_github_message(str(value)).replace(":", "%3A").replace(",", "%2C")
