"""Small tables of a swarm and of a run, which notebooks show even where scripts are off."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from html import escape
from typing import Any

from simswarm.report.viewer.page import Heading

_LEFT = 'style="text-align:left"'


def swarm_table(caption: str, state: Mapping[str, Any]) -> str:
    """Return the nodes and their tasks as the managers see them; `state` is as in a result."""
    tasks: dict[str | None, list[str]] = {}
    for name, service in state["services"].items():
        for task in service["tasks"]:
            if task["desired_state"] in ("ready", "running", "complete") and task["ended"] is None:
                slot = task["node"] if task["slot"] is None else task["slot"]
                remark = (
                    "" if task["state"] == "running" else f" ({task['error'] or task['state']})"
                )
                tasks.setdefault(task["node"], []).append(f"{name}.{slot}{remark}")
    rows = [
        (
            name,
            "★ leader" if node["leader"] else node["role"],
            "up" if node["up"] else "✕ not running",
            f"{node['status']}, {node['availability']}",
            ", ".join(tasks.get(name, ())),
        )
        for name, node in state["nodes"].items()
    ]
    if None in tasks:
        rows.append(("nowhere yet", "", "", "", ", ".join(tasks[None])))
    return _table(
        caption, ("node", "role", "Docker", "managers think", "tasks they count on"), rows
    )


def verdict_table(heading: Heading) -> str:
    """Return a run's verdict and those of its expectations."""
    rows = [(check.verdict.upper(), check.text) for check in heading.checks]
    caption = f"{heading.name}: {heading.verdict.upper()}, {heading.summary}"
    return _table(caption, ("verdict", "check") if rows else (), rows)


def _table(caption: str, columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    head, body = _row("th", columns), "".join(_row("td", row) for row in rows)
    return (
        f"<p><b>{escape(caption)}</b></p><table><thead>{head}</thead><tbody>{body}</tbody></table>"
    )


def _row(tag: str, cells: Sequence[str]) -> str:
    return f"<tr>{''.join(f'<{tag} {_LEFT}>{escape(cell)}</{tag}>' for cell in cells)}</tr>"
