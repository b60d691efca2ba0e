"""Finds objects for requests, as committed at the leader.

An empty filter matches everything. Services and nodes are selected by names, ids or id prefixes, of
which any may match. Names are compared in lower case.

Source: swarmkit manager/controlapi/*.go (List*). As there, a leader without contact to the other
managers answers from its own state until it steps down, so a list may be a few seconds old.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Node, Task
from simswarm.swarm.store import View, by_name, by_node, by_service
from simswarm.swarm.store.tables import KIND_NAMES, T
from simswarm.swarm.wire.control import ListNodes, ListTasks, ManagerStatus, NodeList, TaskList

Operation = partial[Any]
"""A validated request. Called in a write, it changes the store and returns the answer."""


def get_existing(view: View, kind: type[T], id: str) -> T:
    """Return the object with this id.

    Raises:
        NotFound: there is none.
    """
    found = view.get(kind, id)
    if found is None:
        raise NotFound(f"{KIND_NAMES[kind].lower()} {id} not found")
    return found


def at_version(item: T, version: int) -> T:
    """Return the object with the version that the client has read, which the store checks."""
    return replace(item, meta=replace(item.meta, version=version))


def select(
    view: View,
    kind: type[T],
    names: Sequence[str] = (),
    ids: Sequence[str] = (),
    prefixes: tuple[str, ...] = (),
) -> tuple[T, ...]:
    """Return the objects with these names, ids or id prefixes, in order of id."""
    if not names and not ids and not prefixes:
        return tuple(view.find(kind))
    found = {item.id: item for name in names for item in view.find(kind, by_name(name))}
    found |= {
        candidate.id: candidate for id in ids if (candidate := view.get(kind, id)) is not None
    }
    if prefixes:
        found |= {item.id: item for item in view.find(kind) if item.id.startswith(prefixes)}
    return tuple(found[id] for id in sorted(found))


def list_tasks(view: View, request: ListTasks) -> TaskList:
    """Return the tasks of these services on these nodes, in order of id."""
    services, nodes = request.service_ids, request.node_ids
    if services:
        found = [task for id in dict.fromkeys(services) for task in view.find(Task, by_service(id))]
    elif nodes:
        found = [task for id in dict.fromkeys(nodes) for task in view.find(Task, by_node(id))]
    else:
        found = view.find(Task)
    found = [task for task in found if not nodes or task.node_id in nodes]
    return TaskList(tuple(sorted(found, key=lambda task: task.id)))


def list_nodes(view: View, request: ListNodes, managers: tuple[ManagerStatus, ...]) -> NodeList:
    """Return nodes with these names, ids or prefixes, in order of id, and the managers among
    them."""
    hostnames = [name.lower() for name in request.names]
    renamed = [node.id for node in view.find(Node) if node.hostname.lower() in hostnames]
    nodes = select(view, Node, request.names, (*request.ids, *renamed), request.prefixes)
    if request.names or request.ids or request.prefixes:
        names = dict.fromkeys(node.name for node in nodes)
        managers = tuple(status for status in managers if status.name in names)
    return NodeList(nodes, managers)
