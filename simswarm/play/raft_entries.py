"""Say what an entry of the managers' Raft log contains, in a student's words."""

from __future__ import annotations

from simswarm.swarm.model.objects import Node, Service, StoredObject, Task, TaskState
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.raft import Entry, EntryKind
from simswarm.swarm.raft.membership import ChangeKind, decode_change
from simswarm.swarm.raftmember.group import decode_members
from simswarm.swarm.store import Store
from simswarm.swarm.store.changes import ObjectChange, Put
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire.codec import decode_proposal

_NAMED_CHANGES = 3


def describe_entry(entry: Entry, store: Store) -> str:
    """Describe an entry, such as `scale web to 5`, by comparing it with a manager's `store`."""
    if entry.kind is EntryKind.CONFIG:
        change = decode_change(entry.data)
        if any(member.kind is ChangeKind.REMOVE for member in change.changes):
            return "remove a manager from the Raft group"
        names = ", ".join(member.name for member in decode_members(change.context))
        return f"add {names} to the Raft group" if names else "change the Raft group"
    if not entry.data:
        return "nothing: a new leader begins its term with an empty entry"
    proposal = decode_proposal(entry.data)
    if store.index >= entry.index:  # The state before the entry is gone.
        return f"an earlier change ({proposal.name})"
    texts = list(dict.fromkeys(_describe_change(change, store) for change in proposal.changes))
    more = len(texts) - _NAMED_CHANGES
    return "; ".join(texts[:_NAMED_CHANGES]) + (f"; and {more} more" if more > 0 else "")


def _describe_change(change: ObjectChange, store: Store) -> str:
    if not isinstance(change, Put):
        old = store.get(KINDS[change.kind], change.id)
        return f"remove {_name(old) if old else change.kind.lower()}"
    new = change.object
    match store.get(type(new), new.id), new:
        case None, _:
            return f"{'add' if isinstance(new, Node) else 'create'} {_name(new)}"
        case Service() as old, Service():
            text = _describe_service(old, new)
        case Task() as old, Task():
            text = _describe_task(old, new, store)
        case Node() as old, Node():
            text = _describe_node(old, new)
        case _:
            text = None
    return text or f"update {_name(new)}"


def _describe_service(old: Service, new: Service) -> str | None:
    name = new.spec.name
    mode = new.spec.mode
    image = new.spec.task.container.image
    texts = []
    if isinstance(mode, Replicated) and mode != old.spec.mode:
        texts.append(f"scale {name} to {mode.replicas}")
    if image != old.spec.task.container.image:
        texts.append(f"update {name} to {image.partition('@')[0]}")
    if not texts and new.endpoint != old.endpoint:
        texts.append(f"allocate the addresses and ports of {name}")
    return "; ".join(texts)


def _describe_task(old: Task, new: Task, store: Store) -> str | None:
    name = _name(new)
    if new.node_id != old.node_id and (node := store.get(Node, new.node_id)):
        return f"assign {name} to {_name(node)}"
    if new.desired_state != old.desired_state:
        return f"{'stop' if new.desired_state > TaskState.COMPLETE else 'start'} {name}"
    if new.status.state != old.status.state:
        return f"mark {name} as {new.status.state.name.lower()}"
    return None


def _describe_node(old: Node, new: Node) -> str | None:
    if new.spec.availability != old.spec.availability:
        return f"set {_name(new)} to {new.spec.availability.name.lower()}"
    if new.spec.role != old.spec.role:
        return f"make {_name(new)} a {new.spec.role.name.lower()}"
    if new.status.state != old.status.state:
        return f"mark {_name(new)} as {new.status.state.name.lower()}"
    return None


def _name(item: StoredObject) -> str:
    match item:
        case Task():
            return f"task {item.service_name}{f'.{item.slot}' if item.slot else ''}"
        case Node():
            return item.name if item.description else "a new node"
        case _:
            return f"{type(item).__name__.lower()} {item.spec.name}"
