"""Formats the fixes of an audit as an override file, with the commands that it needs."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Mapping

from simswarm.audits.fixes.proposal import Pin
from simswarm.audits.inputs.origin import OVERRIDE_HEADER, StackOrigin
from simswarm.audits.report import Report
from simswarm.quoting import quote
from simswarm.scenario.loading.write import format_flow_style, format_scalar
from simswarm.swarm.base.json_types import JsonObject

Nodes = Mapping[str, str]
"""The host name of the real node that currently runs each service."""


def format_label_commands(pins: Iterable[Pin], nodes: Nodes, *, prefix: str) -> Iterator[str]:
    """Yield the shell commands that label the nodes before the override is deployed.

    `prefix` turns the name of a service in the audit into its name in the swarm.
    """
    for pin in pins:
        known = {nodes.get(service) for service in pin.services}
        node = known.pop() if len(known) == 1 else None
        if node is None:
            names = " ".join(prefix + service for service in pin.services)
            yield f"docker service ps --filter desired-state=running {names}    # shows NODE"
            yield "# Before the first deploy, choose a node that its constraints allow."
        if node is None and pin.services[1:]:
            yield "# If they run on different nodes, merge their copies of the data first."
        yield "# The next command must show no other node."
        yield f"docker node ls --filter node.label={pin.label}"
        yield f"docker node update --label-add {pin.label}=true {quote(node or 'NODE')}"


def format_override_file(report: Report, origin: StackOrigin, deploy: str, nodes: Nodes) -> str:
    """Return the text of one stack's override file; `deploy` is the command that deploys it."""
    changes = report.changes
    pins = [pin for pin in changes.pins if origin.keys.keys() & {*pin.services, *pin.readers}]
    remarks = [f"{OVERRIDE_HEADER} {origin.name or report.name}."]
    if pins:
        remarks += ["First label the node that has the data; elsewhere, a service starts empty."]
        remarks += ["A second deployment of this stack needs labels of its own: rename them."]
    commands = format_label_commands(pins, nodes, prefix=origin.missing_prefix)
    services = origin.select(changes.override)
    if services:
        remarks += [f"  {line}" for line in (*commands, deploy)]
    else:
        remarks += ["This file contains no fix, so you don't need to deploy it."]
    remarks += _format_remaining_findings(report, origin)
    lines = [f"# {' '.join(line.splitlines())}" for line in remarks]
    if origin.version is not None:
        lines.append(f'version: "{origin.version}"')
    return "\n".join((*lines, *format_yaml_block({"services": services}))) + "\n"


def _format_remaining_findings(report: Report, origin: StackOrigin) -> Iterator[str]:
    """Yield the data findings and outages without a fix, so that the file doesn't seem complete."""
    # A pin is proposed for a service's data, but it keeps the service's address too.
    pinned = [name for pin in report.changes.pins for name in (*pin.services, *pin.readers)]
    fixed_by_pins = {("moving-address", name) for name in pinned}
    remaining = [
        entry
        for entry in report.entries
        if entry.finding.service in origin.keys and entry.is_actionable and not entry.needs_server
        if entry.fix is None and not entry.accepted and entry.finding.key not in fixed_by_pins
    ]
    for severity, title in (("data", "risks to data"), ("outage", "outages")):
        entries = [entry for entry in remaining if entry.finding.severity == severity]
        if entries:
            yield f"This file doesn't fix these {title}; resolve them manually:"
        for entry in entries:
            yield f"  {entry.finding.message}"
            yield from (f"    {line}" for line in textwrap.wrap(entry.advice, 92))


def format_yaml_block(data: JsonObject, indent: str = "") -> Iterator[str]:
    """Yield the lines of nested mappings in YAML's block style."""
    for key, value in data.items():
        # in YAML 1.1, which older clients read, a service `no` would be false
        name = (
            f'"{key}"'
            if key.lower() in ("y", "n", "yes", "no", "on", "off")
            else format_scalar(key)
        )
        if isinstance(value, Mapping) and value:
            yield f"{indent}{name}:"
            yield from format_yaml_block(dict(value), indent + "  ")
        else:
            yield f"{indent}{name}: {format_flow_style(value)}"
