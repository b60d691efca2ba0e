"""Rewrites constraints on the ids and addresses of real nodes, which a copy's nodes don't have."""

from __future__ import annotations

import re
from collections.abc import Mapping

from simswarm.scenario.model.copy import CopiedNode


def subnet_label(subnet: str) -> str:
    """Return the label that a copy gives to the nodes whose real address is in a subnet."""
    return "subnet." + re.sub("[:/]", "-", subnet)


def constraint_parts(text: str) -> tuple[str, str, str]:
    """Split a constraint into its key in lower case, its operator and its value."""
    key, operator, value, *_ = (*re.split("(==|!=)", text, maxsplit=1), "", "")
    return key.strip().lower(), operator, value.strip()


def copied_constraint(
    text: str, nodes: Mapping[str, CopiedNode], hostnames: Mapping[str, str]
) -> str:
    """Return a constraint that selects the same nodes in the copy as `text` in the real swarm.

    `nodes` and `hostnames` are by the nodes' names in the scenario.
    """
    key, operator, value = constraint_parts(text)
    if key == "node.ip" and "/" in value:
        return f"node.labels.{subnet_label(value)} {operator} inside"
    # A machine that has joined again has an old node with the same address, which is down.
    for name, node in sorted(nodes.items(), key=lambda item: item[1].down):
        if {"node.id": node.id, "node.ip": node.address}.get(key) == value.lower():
            return f"node.hostname {operator} {hostnames[name]}"
    return text
