"""Formats the output of `docker service ps`, `node ps` and `stack ps`, grouping tasks by slot.

Source: docker/cli cli/command/task/print.go, formatter.go.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.flags import ListFormat
from simswarm.docker.units import (
    SHORT_ID,
    format_time_ago,
    natural_sort_key,
    parse_rfc3339,
    strip_image_digest,
    truncate_with_ellipsis,
)
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import Instant

ERROR_LENGTH = 30

TASKS = Columns(
    "ID Name Image Node DesiredState CurrentState Error Ports", id="_ID", type="*task.taskContext"
)


def format_task_list(
    tasks: Sequence[JsonMapping],
    names: Mapping[str, str],
    list_format: ListFormat,
    now: Instant,
    *,
    no_trunc: bool = False,
) -> str:
    """Format tasks as a table, sorted by name and, within a slot, newest first.

    `names` has the service and node names by ID. An ID without a name is printed as it is.
    """
    named = [(_format_task_name(task, names), task) for task in tasks]
    named.sort(key=lambda pair: -parse_rfc3339(pair[1]["CreatedAt"]))
    named.sort(key=lambda pair: natural_sort_key(pair[0]))
    rows = []
    previous_name = ""
    for name, task in named:
        row = _build_task_row(task, names, now, no_trunc=no_trunc)
        display_name = f" \\_ {name}" if name == previous_name and not list_format.format else name
        rows.append({**row, "Name": display_name})
        previous_name = name
    return format_list(TASKS, rows, list_format)


def _format_task_name(task: JsonMapping, names: Mapping[str, str]) -> str:
    service = names.get(task["ServiceID"], task["ServiceID"])
    return f"{service}.{task.get('Slot') or task.get('NodeID', '')}"


def _build_task_row(
    task: JsonMapping, names: Mapping[str, str], now: Instant, *, no_trunc: bool
) -> JsonMapping:
    status = task["Status"]
    image = task["Spec"]["ContainerSpec"]["Image"]
    error = status.get("Err", "")
    if error and not no_trunc:
        error = truncate_with_ellipsis(error, ERROR_LENGTH)
    since = format_time_ago(status["Timestamp"], now).lower()
    ports = status.get("PortStatus", {}).get("Ports") or ()
    return {
        "ID": task["ID"] if no_trunc else task["ID"][:SHORT_ID],
        "_ID": task["ID"],
        "Image": image if no_trunc else strip_image_digest(image),
        "Node": names.get(task.get("NodeID", ""), task.get("NodeID", "")),
        "DesiredState": task["DesiredState"].capitalize(),
        "CurrentState": f"{status['State'].capitalize()} {since}",
        "Error": f'"{error}"' if error else "",
        "Ports": ",".join(
            f"*:{port['PublishedPort']}->{port['TargetPort']}/{port.get('Protocol', 'tcp')}"
            for port in ports
        ),
    }
