"""`docker service ps`, `node ps` and `stack ps`: the tasks of a slot below each other.

Source: docker/cli cli/command/task/print.go, formatter.go.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.flags import ListFormat
from simswarm.docker.units import (
    SHORT_ID,
    ago,
    ellipsis,
    natural_sort_key,
    parse_rfc3339,
    plain_image,
)
from simswarm.swarm.base.time import Instant

Json = Mapping[str, Any]
ERROR_LENGTH = 30

TASKS = Columns(
    "ID Name Image Node DesiredState CurrentState Error Ports", id="_ID", type="*task.taskContext"
)


class Names(NamedTuple):
    """Names by id; an unknown id is shown itself."""

    services: Mapping[str, str]
    nodes: Mapping[str, str]


def task_list(
    tasks: Sequence[Json],
    names: Names,
    list_format: ListFormat,
    now: Instant,
    *,
    no_trunc: bool = False,
) -> str:
    """Format tasks by name, the newest of each first."""
    named = [(_name(task, names), task) for task in tasks]
    named.sort(key=lambda one: -parse_rfc3339(one[1]["CreatedAt"]))
    named.sort(key=lambda one: natural_sort_key(one[0]))
    rows, before = [], ""
    for name, task in named:
        row = _row(task, names, now, no_trunc=no_trunc)
        shown = f" \\_ {name}" if name == before and not list_format.format else name
        rows.append({**row, "Name": shown})
        before = name
    return format_list(TASKS, rows, list_format)


def _name(task: Json, names: Names) -> str:
    service = names.services.get(task["ServiceID"], task["ServiceID"])
    return f"{service}.{task.get('Slot') or task.get('NodeID', '')}"


def _row(task: Json, names: Names, now: Instant, *, no_trunc: bool) -> Json:
    status, image = task["Status"], task["Spec"]["ContainerSpec"]["Image"]
    error = status.get("Err", "")
    if error and not no_trunc:
        error = ellipsis(error, ERROR_LENGTH)
    since = ago(status["Timestamp"], now).lower()
    ports = status.get("PortStatus", {}).get("Ports") or ()
    return {
        "ID": task["ID"] if no_trunc else task["ID"][:SHORT_ID],
        "_ID": task["ID"],
        "Image": image if no_trunc else plain_image(image),
        "Node": names.nodes.get(task.get("NodeID", ""), task.get("NodeID", "")),
        "DesiredState": task["DesiredState"].capitalize(),
        "CurrentState": f"{status['State'].capitalize()} {since}",
        "Error": f'"{error}"' if error else "",
        "Ports": ",".join(
            f"*:{one['PublishedPort']}->{one['TargetPort']}/{one.get('Protocol', 'tcp')}"
            for one in ports
        ),
    }
