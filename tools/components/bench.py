"""A test bench for control loops: a store that commits immediately, and a clock with timers.

`Case` executes the steps of a recorded test case on the bench.

    load / change ──> Store ──on_changes──> loop ──SetTimer──> timers ──run(seconds)──> on_timer

The loop runs without Raft, agents or other loops. Its writes are committed within the call, and
time passes only in `run`.

Invariants:
    I1. Timers fire in order of time, then of their keys.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from simswarm.swarm.base.effects import CancelTimer, Outbox, SetTimer, TimerKey
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership
from simswarm.swarm.model.objects import Cluster, Meta, Node, Service, StoredObject, Task, TaskState
from simswarm.swarm.model.specs import ClusterSpec
from simswarm.swarm.model.versions import get_version_rules
from simswarm.swarm.store import ObjectChange, Outcome, Put, Selector, Store, Tx
from tools.components import objects

START = Now(mono=1_000 * SECOND, wall=1_700_000_000 * SECOND)


class InstantProposer:
    """Commits each proposal immediately and records it."""

    def __init__(self) -> None:
        self.store: Store | None = None
        self.committed: list[tuple[str, tuple[ObjectChange, ...]]] = []

    def can_propose(self) -> bool:
        return True

    def propose(self, name: str, changes: Sequence[ObjectChange]) -> None:
        assert self.store is not None
        self.committed.append((name, tuple(changes)))
        self.store.apply(changes, len(self.committed))
        self.store.finish()

    def commit_index(self) -> int:
        """Return the number of committed proposals."""
        return len(self.committed)


class Step:
    """A store transaction that calls a function."""

    def __init__(self, change: Callable[[Tx], Any]) -> None:
        self.name = "conformance.step"
        self._change = change
        self.error: Exception | None = None

    def __call__(self, tx: Tx) -> None:
        self._change(tx)

    def on_outcome(self, write: object, outcome: Outcome) -> None:
        self.error = outcome.error


class Bench:
    """A store, a clock and timers, with the control loops under test."""

    def __init__(self, seed: int = 1) -> None:
        self.proposer = InstantProposer()
        self.out = Outbox(lambda value: b"", START)
        self.store = Store(self.proposer, lambda: self.out.now)
        self.proposer.store = self.store
        self.entropy = Entropy(seed)
        self.timers: dict[TimerKey, int] = {}
        self.loops: dict[str, ControlLoop] = {}

    def lead(self, epoch: int = 1, engine: str = "20.10", led_before: int = 0) -> Leadership:
        """Return what the control loops of a new leader share."""
        rules = get_version_rules(engine)
        entropy = self.entropy.fork(f"leader/{epoch}")
        return Leadership(self.store, self.out, entropy, epoch, rules, led_before)

    def start(self, *loops: ControlLoop) -> None:
        """Start the loops together: each one sees the others' changes."""
        for loop in loops:
            self.loops[loop.owner] = loop
            self.store.watch(loop)
        for loop in loops:
            loop.start()
        self.take_timers()

    def stop(self) -> None:
        """Stop all loops."""
        for loop in self.loops.values():
            self.store.unwatch(loop)
            loop.stop()
        self.loops.clear()
        self.take_timers()

    def run(self, seconds: float) -> None:
        """Let time pass and fire the timers that are due, in order."""
        until = self.out.now.mono + round(seconds * SECOND)
        while self.timers:
            at, key = min((at, key) for key, at in self.timers.items())
            if at > until:
                break
            del self.timers[key]
            self._advance(max(at, self.out.now.mono))
            self.loops[key.owner].on_timer(key.name)
            self.take_timers()
        self._advance(until)

    def change(self, step: Callable[[Tx], Any]) -> None:
        """Run one transaction from outside the loops.

        Raises:
            SimswarmError: the store refused the transaction.
        """
        write = Step(step)
        self.store.update(write, write)
        self.take_timers()
        if write.error is not None:
            raise write.error

    def load(self, *items: StoredObject) -> None:
        """Put objects into the store unchanged, metadata included, as a log entry would."""
        self.proposer.committed.append(("conformance.load", ()))
        changes = [Put(item) for item in items]
        self.store.apply(changes, len(self.proposer.committed))
        self.take_timers()

    def tasks(self, selector: Selector = None) -> list[Task]:
        """Return the tasks that match the selector."""
        return self.store.find(Task, selector)

    def take_timers(self) -> None:
        """Record the timers that the loops have set, and drop the cancelled ones."""
        for effect in self.out.drain():
            if isinstance(effect, SetTimer):
                self.timers[effect.key] = effect.at
            elif isinstance(effect, CancelTimer):
                self.timers.pop(effect.key, None)

    def _advance(self, mono: int) -> None:
        now = self.out.now
        self.out.now = Now(mono, now.wall + mono - now.mono)


def cluster(history: int = 5) -> Cluster:
    """Return a cluster object with this task history limit."""
    return Cluster("cluster", ClusterSpec(task_history_limit=history))


DELETES: dict[str, type] = {
    "delete_node": Node,
    "delete_service": Service,
    "delete_task": Task,
}


@dataclass
class Case:
    """A running case: the bench, and the latest version of each service."""

    bench: Bench
    services: dict[str, Service] = field(default_factory=dict)
    defined: set[str] = field(default_factory=set)
    """Ids of tasks that the case defines; the component created all others."""

    def load(self, case: JsonMapping) -> None:
        """Load the objects that the case starts with."""
        start = self.bench.out.now.wall
        self.services = {item["id"]: objects.service(item) for item in case.get("services") or ()}
        nodes = [objects.node(item) for item in case.get("nodes") or ()]
        tasks = [objects.task(item, self.services, start) for item in case.get("tasks") or ()]
        self.defined = {task.id for task in tasks}
        self.bench.load(*nodes, *self.services.values(), *tasks)

    def step(self, operations: list[JsonMapping]) -> None:
        """Carry out one step: first the waits, then all changes in one transaction."""
        for operation in operations:
            if operation["op"] == "wait":
                self.bench.run(operation["seconds"])

        def write(tx: Tx) -> None:
            for operation in operations:
                self.operate(tx, operation)

        self.bench.change(write)

    def operate(self, tx: Tx, operation: JsonMapping) -> None:
        match operation["op"]:
            case "create_node" | "update_node":
                _put(tx, objects.node(operation["node"]))
            case "create_service" | "update_service":
                service = objects.service(operation["service"])
                self.services[service.id] = service
                _put(tx, service)
            case "create_task":
                task = objects.task(operation["task"], self.services, tx.now.wall)
                self.defined.add(task.id)
                tx.create(replace(task, meta=Meta(created_at=task.meta.created_at)))
            case "delete_node" | "delete_service" | "delete_task" as op:
                if tx.get(DELETES[op], operation["id"]) is not None:
                    tx.delete(DELETES[op], operation["id"])
            case "history_limit":
                (cluster,) = tx.find(Cluster)
                spec = replace(cluster.spec, task_history_limit=operation["limit"])
                tx.update(replace(cluster, spec=spec))
            case "task_state":
                _set_states(tx, operation)
            case "live_tasks_state" | "ending_tasks_state":
                for task in tx.find(Task):
                    if _is_selected(task, operation):
                        _report(tx, task, objects.state(operation["state"]))


def _put(tx: Tx, item: Any) -> None:
    stored = tx.get(type(item), item.id)
    if stored is None:
        tx.create(item)
    else:
        tx.update(replace(item, meta=stored.meta))


def _set_states(tx: Tx, operation: JsonMapping) -> None:
    task = tx.get(Task, operation["id"])
    if task is None:
        return
    if operation.get("state"):
        state = objects.state(operation["state"])
        task = replace(task, status=replace(task.status, state=state))
    if operation.get("desired_state"):
        task = replace(task, desired_state=objects.state(operation["desired_state"]))
    tx.update(task)


def _is_selected(task: Task, operation: JsonMapping) -> bool:
    if task.status.state > TaskState.RUNNING:
        return False
    if operation["op"] == "ending_tasks_state":
        return task.desired_state > TaskState.COMPLETE
    return (
        task.desired_state <= TaskState.COMPLETE
        and task.service_id == operation["service_id"]
        and operation.get("slot") in (None, task.slot)
        and operation.get("node_id") in (None, task.node_id)
    )


def _report(tx: Tx, task: Task, state: TaskState) -> None:
    tx.update(replace(task, status=replace(task.status, state=state, timestamp=tx.now.wall)))
