"""Writes results for pipelines: as JUnit XML, and as annotations of GitHub Actions.

Source: GitHub's documentation, "Workflow commands for GitHub Actions".
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple
from xml.etree import ElementTree

from simswarm.files.problems import Place, Problem
from simswarm.swarm.base.printable import printable

Status = Literal["passed", "failed", "warning", "undecided", "skipped"]
_ELEMENTS = {"failed": "failure", "undecided": "error", "skipped": "skipped"}
_LEVELS = {"failed": "error", "undecided": "error", "warning": "warning"}


class Outcome(NamedTuple):
    """The result of one expectation, check or file."""

    name: str
    status: Status
    message: str = ""
    place: Place | None = None


def of_problem(problem: Problem) -> Outcome:
    """Return the outcome for an error or a warning about a file."""
    name = f"{problem.code} at {problem.file}:{problem.line}:{problem.column}"
    message = "\n".join(filter(None, (problem.message, problem.hint)))
    place = Place(problem.file, problem.line, problem.column)
    return Outcome(name, "failed" if problem.is_error else "warning", message, place)


def junit(suite: str, outcomes: Sequence[Outcome]) -> str:
    """Return a test suite. A warning is a test that passes with an output."""
    statuses = [one.status for one in outcomes]
    counts: dict[str, Status] = {"failures": "failed", "errors": "undecided", "skipped": "skipped"}
    totals = {key: str(statuses.count(status)) for key, status in counts.items()}
    totals["tests"] = str(len(outcomes))
    root = ElementTree.Element("testsuites", totals)
    tests = ElementTree.SubElement(root, "testsuite", totals, name=printable(suite))
    for one in outcomes:
        case = ElementTree.SubElement(tests, "testcase", classname=printable(suite))
        case.set("name", printable(one.name))
        if one.place is not None:
            case.attrib |= {"file": printable(one.place.file), "line": str(one.place.line)}
        message = printable(one.message)
        if one.status in _ELEMENTS:
            summary = message.partition("\n")[0]
            ElementTree.SubElement(case, _ELEMENTS[one.status], message=summary).text = message
        elif message:
            ElementTree.SubElement(case, "system-out").text = message
    ElementTree.indent(root)
    # The report may go to a log, where a message must not begin a line of its own. Messages have no
    # raw `<`, so the newlines of the indentation are those between two tags.
    return re.sub(r"\n(?! *<)", "&#10;", ElementTree.tostring(root).decode("ascii"))


def github_annotations(outcomes: Sequence[Outcome]) -> Iterator[str]:
    """Yield a workflow command for each outcome that needs attention."""
    for one in outcomes:
        if one.status in _LEVELS:
            place = {} if one.place is None else {"file": one.place.file, "line": one.place.line}
            pairs = (
                f"{key}={_property(value)}" for key, value in (place | {"title": one.name}).items()
            )
            yield f"::{_LEVELS[one.status]} {','.join(pairs)}::{_data(one.message)}"


def _data(text: str) -> str:
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _property(value: object) -> str:
    return _data(str(value)).replace(":", "%3A").replace(",", "%2C")
