"""Static HTML tables of a swarm and of a run, which notebooks can show without JavaScript."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from html import escape
from typing import Any

from simswarm.report.viewer.page import Heading

_LEFT = 'style="text-align:left"'


def render_swarm_table(caption: str, state: Mapping[str, Any]) -> str:
    """Render an HTML table of nodes and their tasks from the `state` field of a run's result."""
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
        rows.append(("unassigned", "", "", "", ", ".join(tasks[None])))
    return _render_table(
        caption, ("node", "role", "Docker", "managers think", "assigned tasks"), rows
    )


def render_verdict_table(heading: Heading) -> str:
    """Render an HTML table with a run's overall verdict and the verdict of each expectation."""
    rows = [
        (check.verdict.upper(), "; ".join(filter(None, (check.text, check.phases))))
        for check in heading.checks
    ]
    caption = f"{heading.name}: {heading.verdict.upper()}, {heading.summary}"
    return _render_table(caption, ("verdict", "check") if rows else (), rows)


def _render_table(caption: str, columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    head = _render_row("th", columns)
    body = "".join(_render_row("td", row) for row in rows)
    return (
        f"<p><b>{escape(caption)}</b></p><table><thead>{head}</thead><tbody>{body}</tbody></table>"
    )


def _render_row(tag: str, cells: Sequence[str]) -> str:
    return f"<tr>{''.join(f'<{tag} {_LEFT}>{escape(cell)}</{tag}>' for cell in cells)}</tr>"
