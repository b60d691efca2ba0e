"""Looks up and filters objects in the leader's committed state for control API requests.

An empty filter matches everything. Services and nodes are selected by names, ids or id prefixes, of
which any may match. Names are compared in lower case.

Source: swarmkit manager/controlapi/*.go (List*). As there, a leader without contact to the other
managers serves reads from its own state until it steps down, so a list may be a few seconds stale.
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
"""A validated write request: a function that applies it to a transaction and returns the result."""


def get_existing_object(view: View, kind: type[T], id: str) -> T:
    """Return the object with this id.

    Raises:
        NotFound: no object of this kind has the id.
    """
    item = view.get(kind, id)
    if item is None:
        raise NotFound(f"{KIND_NAMES[kind].lower()} {id} not found")
    return item


def with_client_version(item: T, version: int) -> T:
    """Return a copy of the object with the client's version, for optimistic concurrency control."""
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
    matches = {item.id: item for name in names for item in view.find(kind, by_name(name))}
    matches |= {
        candidate.id: candidate for id in ids if (candidate := view.get(kind, id)) is not None
    }
    if prefixes:
        matches |= {item.id: item for item in view.find(kind) if item.id.startswith(prefixes)}
    return tuple(matches[id] for id in sorted(matches))


def list_tasks(view: View, request: ListTasks) -> TaskList:
    """Return the tasks that match the request's service and node filters, sorted by id."""
    services = request.service_ids
    nodes = request.node_ids
    if services:
        tasks = [task for id in dict.fromkeys(services) for task in view.find(Task, by_service(id))]
    elif nodes:
        tasks = [task for id in dict.fromkeys(nodes) for task in view.find(Task, by_node(id))]
    else:
        tasks = view.find(Task)
    tasks = [task for task in tasks if not nodes or task.node_id in nodes]
    return TaskList(tuple(sorted(tasks, key=lambda task: task.id)))


def list_nodes(view: View, request: ListNodes, managers: tuple[ManagerStatus, ...]) -> NodeList:
    """Return the nodes that match the request's filters, sorted by id, with manager statuses."""
    hostnames = [name.lower() for name in request.names]
    ids_by_hostname = [node.id for node in view.find(Node) if node.hostname.lower() in hostnames]
    nodes = select(view, Node, request.names, (*request.ids, *ids_by_hostname), request.prefixes)
    if request.names or request.ids or request.prefixes:
        names = dict.fromkeys(node.name for node in nodes)
        managers = tuple(status for status in managers if status.name in names)
    return NodeList(nodes, managers)
