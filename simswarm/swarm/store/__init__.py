"""Swarm's replicated object store, with transactions and watches.

A write is a function of committed state. `Store.update(write)` queues it; when no proposal is in
flight, it runs on a `Tx` overlay of the newest tables, and its changes go to the proposer. Only
`Store.apply`, called for every committed entry on leader and followers alike, changes tables and
notifies the watchers.

Reading order: `changes`, `tables`, `store`.
"""

from simswarm.swarm.store.changes import (
    Change,
    Created,
    Deleted,
    ObjectChange,
    Put,
    Remove,
    Updated,
)
from simswarm.swarm.store.store import NamedWrite, Outcome, Store, Write
from simswarm.swarm.store.tables import (
    Selector,
    Tx,
    View,
    by_desired_state,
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
    "by_mode",
    "by_name",
    "by_node",
    "by_service",
    "by_slot",
    "by_state",
]
