"""Describes an OOM kill, for the story and for the path of a task."""

from __future__ import annotations

from simswarm.docker.units import format_size
from simswarm.report.story.service_story import format_task_name
from simswarm.swarm.base.trace.containers import ContainerOutOfMemory
from simswarm.swarm.base.words import plural

MAX_NEIGHBOURS = 3
"""The maximum number of other containers that the description of an OOM kill names."""


def describe_oom_kill(record: ContainerOutOfMemory) -> str:
    """Describe a `memory.kill` record: the victim, and the limit or the users of the memory."""
    victim = format_task_name(record)
    limit = format_size(record.limit)
    if record.cause == "limit":
        return (
            f"{victim} is out of memory on {record.node}: "
            f"the kernel kills it at its limit of {limit}"
        )
    pairs = (entry.rpartition("=") for entry in record.neighbours or ())
    # The old and the new task of a slot have the same name.
    users = [(f"another {name}" if name == victim else name, int(size)) for name, _, size in pairs]
    if rest := users[MAX_NEIGHBOURS:]:
        users[MAX_NEIGHBOURS:] = [
            (plural(len(rest), "more container"), sum(size for _, size in rest))
        ]
    if record.other:
        users.append(("other processes", record.other))
    others = ", ".join(f"{name} {format_size(size)}" for name, size in users)
    return (
        f"{record.node} is out of memory ({limit}): the kernel kills {victim}, which uses "
        f"{format_size(record.used)}" + (f"; also in use: {others}" if others else "")
    )
