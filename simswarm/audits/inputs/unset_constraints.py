"""Gives the constraints with unset variables a value that a node of a known cluster has."""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace

from simswarm.audits.inputs.audit_input import AuditInput, list_stack_files
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.swarm.model.constraints import Subject, get_label_value, parse, satisfies
from simswarm.swarm.model.objects import Node


def fill_constraints_from_cluster(
    audit_input: AuditInput, task_hosts: Mapping[str, str]
) -> AuditInput:
    """Replace the placeholders in constraints, which no node of a known cluster would satisfy.

    The value is that of the first available node that fits, or of the service's host in
    `task_hosts`. A variable has the same value for all services.
    """
    unset = {use.constraint for use in audit_input.missing.variables if "==" in use.constraint}
    if not unset:
        return audit_input
    all_nodes = build_scheduler_nodes(audit_input.scenario.cluster)
    available = [node for node in all_nodes if node.name not in audit_input.unavailable_nodes]
    filled: dict[str, str] = {}
    for spec in audit_input.scenario.services:
        host = task_hosts.get(spec.name)
        constraints = spec.task.placement.constraints
        nodes = [node for node in available if node.hostname == host] or available
        for text in (text for text in constraints if text in unset and text not in filled):
            others = [filled.get(own, own) for own in constraints]
            others = [own for own in others if own not in unset]
            values = (_get_value(text, node) for node in nodes if satisfies(others, node))
            if value := next(filter(None, values), None):
                filled[text] = f"{text.partition('==')[0]}== {value}"
    stacks = deepcopy(dict(audit_input.stacks))
    for _, file in list_stack_files(stacks):
        for service in file.get("services", {}).values():
            placement = ((service or {}).get("deploy") or {}).get("placement") or {}
            if texts := placement.get("constraints"):
                placement["constraints"] = [filled.get(text, text) for text in texts]
    return replace(audit_input, stacks=stacks)


def _get_value(text: str, node: Node) -> str:
    (constraint,) = parse([text])
    if constraint.subject is Subject.HOSTNAME:
        return node.hostname
    return get_label_value(constraint.subject, constraint.label, node)
