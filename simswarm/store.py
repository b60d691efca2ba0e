"""Swarm's object store without the simulator: view, update, apply, watch.

The code is in `swarm/store/`.
"""

from simswarm.swarm.store import (
    Change,
    Created,
    Deleted,
    NamedWrite,
    ObjectChange,
    Outcome,
    Put,
    Remove,
    Selector,
    Store,
    Tx,
    Updated,
    View,
    Write,
    by_desired_state,
    by_kind,
    by_mode,
    by_name,
    by_node,
    by_service,
    by_slot,
    by_state,
)

__all__ = [
    "Change",
    "Created",
    "Deleted",
    "NamedWrite",
    "ObjectChange",
    "Outcome",
    "Put",
    "Remove",
    "Selector",
    "Store",
    "Tx",
    "Updated",
    "View",
    "Write",
    "by_desired_state",
    "by_kind",
    "by_mode",
    "by_name",
    "by_node",
    "by_service",
    "by_slot",
    "by_state",
]
