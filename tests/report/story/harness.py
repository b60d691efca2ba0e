"""Builds a story from explicit trace records."""

from __future__ import annotations

from simswarm.report.story.story import Story
from simswarm.swarm.base.time import SECOND
from tests.records import make_record

UP = ("", "swarm.up", {"leader": "m1", "term": 1})


def told(*records: tuple, start: float = 0.0, scenario=None) -> list[str]:
    """Sentences about records (node, kind, fields[, seconds]) after the swarm is up."""
    story = Story(scenario)
    for record in (UP, *records):
        node, kind, fields, *at = record
        t = int((at[0] if at else start) * SECOND)
        story.on_record(make_record(t, node, kind, tuple(fields.items())))
    story.close()
    return [f"{line.text}" + (f" [{line.remark}]" if line.remark else "") for line in story.lines][
        1:
    ]


def task(number: int, state: str, desired: str = "running", **fields) -> tuple:
    shape = {"task": f"t{number}", "service": "web", "slot": number, "assigned": "w1"}
    return "m1", "task.state", shape | {"to": state, "desired": desired} | fields


def waits(number: int, error: str, service: str = "web") -> tuple:
    return "m1", "task.message", {"task": f"t{number}", "service": service, "error": error}
