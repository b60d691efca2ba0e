"""Rewrites `node.id` and `node.ip` constraints for the simulated copy of a real swarm.

Simulated nodes don't have the ids and addresses of the real nodes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from simswarm.scenario.model.copy import CopiedNode


def format_subnet_label(subnet: str) -> str:
    """Return the label that marks the copied nodes whose real address is in `subnet`."""
    return "subnet." + re.sub("[:/]", "-", subnet)


def split_constraint(text: str) -> tuple[str, str, str]:
    """Split a constraint into its key in lower case, its operator and its value."""
    key, operator, value, *_ = (*re.split("(==|!=)", text, maxsplit=1), "", "")
    return key.strip().lower(), operator, value.strip()


def rewrite_copied_constraint(
    text: str, nodes: Mapping[str, CopiedNode], hostnames: Mapping[str, str]
) -> str:
    """Rewrite a real swarm's placement constraint to select the same nodes in the simulation.

    `nodes` and `hostnames` are keyed by the node names in the scenario.
    """
    key, operator, value = split_constraint(text)
    if key == "node.ip" and "/" in value:
        return f"node.labels.{format_subnet_label(value)} {operator} inside"
    # A machine that has joined again has an old node with the same address, which is down.
    for name, node in sorted(nodes.items(), key=lambda item: item[1].down):
        if {"node.id": node.id, "node.ip": node.address}.get(key) == value.lower():
            return f"node.hostname {operator} {hostnames[name]}"
    return text
