"""The leader traces each committed change once, in order, with the documented fields."""

from __future__ import annotations

import re

from simswarm.swarm.base.effects import Observe, Outbox
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.base.trace.committed import CommittedRecord
from simswarm.swarm.base.trace.duplicates import DuplicateFilter
from simswarm.swarm.base.trace.kinds import CLASSES, convert_to_record
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.trace_events import TraceObserver
from simswarm.swarm.model.objects import (
    ContainerStatus,
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
    TaskStatus,
    UpdateState,
    UpdateStatus,
)
from simswarm.swarm.model.specs import Availability, Global, NodeRole, NodeSpec, Replicated
from simswarm.swarm.store import Put, Remove, Store
from simswarm.swarm.wire import codec
from tests.paths import ROOT
from tests.swarm.manager.manager_group import ManagerGroup, build_service_spec, create

FORMAT = ROOT / "docs" / "trace-format.md"


class Idle:
    """A proposer for a store that nobody writes to."""

    def can_propose(self) -> bool:
        return False

    def propose(self, name, changes) -> None:
        raise AssertionError

    def commit_index(self) -> int:
        return 0


class Watched:
    """A store and an observer; the test applies the entries."""

    def __init__(self) -> None:
        self.out = Outbox(codec.encode, Now(0, 0))
        self.store = Store(Idle(), lambda: self.out.now)
        self.observer = TraceObserver(self.store, self.out)
        self.store.watch(self.observer)

    def apply(self, *changes) -> list[tuple[str, dict]]:
        puts = [c if isinstance(c, Remove) else Put(c) for c in changes]
        self.store.apply(puts, self.store.index + 1)
        records = [effect.record for effect in self.out.drain() if isinstance(effect, Observe)]
        return [(record.kind, dict(record.fields)) for record in records]


W1 = Node("node-1", NodeSpec(name="w1"), description=NodeDescription("w1"))
WEB = Service("svc", build_service_spec())
TASK = Task(
    "task-1", build_service_spec().task, "svc", "web", TaskStatus(TaskState.NEW, message="created"),
    TaskState.RUNNING, slot=3,
)  # fmt: skip


def test_a_new_task_has_no_previous_state():
    (record,) = Watched().apply(TASK)
    assert record == (
        "task.state",
        {
            "task": "task-1", "service": "web", "slot": 3, "assigned": None, "image": "nginx:1",
            "from": None, "to": "new", "desired": "running", "message": "created", "error": "",
            "exit_code": None, "iteration": None, "index": 1,
        },
    )  # fmt: skip
    assert list(record[1]) == [
        "task", "service", "slot", "assigned", "image", "from", "to", "desired", "message",
        "error", "exit_code", "iteration", "index",
    ]  # fmt: skip


def test_a_state_change_names_node_error_and_exit_code():
    watched = Watched()
    watched.apply(W1, TASK)
    failed = TaskStatus(
        TaskState.FAILED, error="task: non-zero exit (1)", container=ContainerStatus(exit_code=1)
    )
    (record,) = watched.apply(replace(TASK, node_id="node-1", status=failed))
    fields = record[1]
    assert (fields["from"], fields["to"], fields["assigned"]) == ("new", "failed", "w1")
    assert (fields["error"], fields["exit_code"]) == ("task: non-zero exit (1)", 1)


def test_a_change_of_desired_state_alone_stays_where_it_is():
    watched = Watched()
    watched.apply(TASK)
    (record,) = watched.apply(replace(TASK, desired_state=TaskState.SHUTDOWN))
    assert (record[1]["from"], record[1]["to"], record[1]["desired"]) == ("new", "new", "shutdown")


def test_a_new_pending_reason_has_its_own_kind_and_nothing_else_is_recorded():
    watched = Watched()
    watched.apply(TASK)
    why = replace(TASK.status, error="no suitable node (insufficient resources on 3 nodes)")
    (record,) = watched.apply(replace(TASK, status=why))
    assert record[0] == "task.message"
    assert record[1]["error"] == why.error
    later = replace(TASK, status=replace(why, timestamp=5))
    assert watched.apply(later) == []


def test_a_task_of_a_global_service_has_no_slot():
    (record,) = Watched().apply(replace(TASK, slot=0))
    assert record[1]["slot"] is None


def test_a_node_that_is_gone_is_named_by_its_id():
    watched = Watched()
    (record,) = watched.apply(replace(TASK, node_id="node-9"))
    assert record[1]["assigned"] == "node-9"


def test_a_removed_task_is_recorded():
    watched = Watched()
    watched.apply(TASK)
    ((kind, fields),) = watched.apply(Remove("Task", "task-1"))
    assert (kind, fields["task"], fields["state"]) == ("task.removed", "task-1", "new")


def test_a_new_node_and_its_changes():
    watched = Watched()
    records = watched.apply(W1)
    assert [(kind, f["from"], f["to"]) for kind, f in records] == [
        ("node.state", None, "unknown"),
        ("node.availability", None, "active"),
        ("node.role", None, "worker"),
    ]
    ready = replace(W1, status=NodeStatus(NodeState.READY))
    assert [(k, f["subject"], f["from"], f["to"]) for k, f in watched.apply(ready)] == [
        ("node.state", "w1", "unknown", "ready")
    ]
    down = replace(W1, status=NodeStatus(NodeState.DOWN, "heartbeat failure"))
    assert watched.apply(down)[0][1]["message"] == "heartbeat failure"
    drained = replace(down, spec=replace(down.spec, availability=Availability.DRAIN))
    assert [(k, f["to"]) for k, f in watched.apply(drained)] == [("node.availability", "drain")]
    manager = replace(drained, role=NodeRole.MANAGER)
    assert [(k, f["to"]) for k, f in watched.apply(manager)] == [("node.role", "manager")]
    assert watched.apply(Remove("Node", "node-1")) == [
        ("node.removed", {"subject": "w1", "id": "node-1", "index": 6})
    ]


def test_a_service_from_creation_to_removal():
    watched = Watched()
    ((kind, fields),) = watched.apply(WEB)
    assert kind == "service.spec"
    assert fields == {
        "service": "web", "action": "create", "mode": "replicated", "replicas": 2,
        "image": "nginx:1", "iteration": None, "index": 1,
    }  # fmt: skip
    scaled = replace(WEB, spec=replace(WEB.spec, mode=Replicated(8)))
    assert [(k, f["action"], f["replicas"]) for k, f in watched.apply(scaled)] == [
        ("service.spec", "update", 8)
    ]
    assert watched.apply(Remove("Service", "svc"))[0][1]["action"] == "remove"


def test_update_status_by_its_states():
    watched = Watched()
    watched.apply(WEB)
    updating = replace(WEB, update_status=UpdateStatus(UpdateState.UPDATING, "update in progress"))
    same = replace(WEB, update_status=UpdateStatus(UpdateState.UPDATING, "update in progress", 5))
    done = replace(WEB, update_status=UpdateStatus(UpdateState.COMPLETED, "update completed"))
    steps = [watched.apply(service) for service in (updating, same, done, WEB)]
    assert [[(k, f["from"], f["to"], f["message"]) for k, f in step] for step in steps] == [
        [("service.update", None, "updating", "update in progress")],
        [],
        [("service.update", "updating", "completed", "update completed")],
        [("service.update", "completed", None, "")],
    ]


def test_a_global_service_has_no_replicas():
    ((_, fields),) = Watched().apply(replace(WEB, spec=replace(WEB.spec, mode=Global())))
    assert (fields["mode"], fields["replicas"]) == ("global", None)


def test_only_the_leader_records():
    managers = ManagerGroup()
    managers.request("m2", create())
    managers.advance(2 * SECOND)
    kinds = {name: {kind for kind, _ in host.trace} for name, host in managers.hosts.items()}
    assert "service.spec" in kinds["m1"]
    assert "service.spec" not in kinds["m2"] | kinds["m3"]


def test_a_new_leader_records_the_entries_that_its_predecessor_could_not_commit():
    managers = ManagerGroup()
    # The entry reaches m2 and m3; m1 never learns of it and dies.
    managers.cut.update({("m2", "m1"), ("m3", "m1")})
    managers.call("m1", create())
    managers.settle()
    managers.crash("m1")
    managers.advance(30 * SECOND)
    recorded = [r for host in managers.hosts.values() for r in host.records("service.spec")]
    assert [(record["service"], record["action"]) for record in recorded] == [("web", "create")]


def test_an_entry_recorded_by_two_leaders_is_kept_once():
    managers = ManagerGroup()
    managers.cut.add(("m1", "m2"))
    number = managers.call("m1", create())
    while number not in managers["m1"].replies:
        assert managers.process_next()
    # m3 has the entry and never hears that it is committed; m2 has nothing.
    managers.wire.clear()
    managers.crash("m1")
    managers.advance(60 * SECOND)
    assert managers.leader == "m3"
    first, again = managers["m1"].records("service.spec"), managers["m3"].records("service.spec")
    assert first == again
    assert len(first) == 1

    once = DuplicateFilter()
    kept = [
        (kind, fields)
        for host in (managers["m1"], managers["m3"])
        for kind, fields in host.trace
        if not once.is_duplicate(convert_to_record({"kind": kind} | fields))
    ]
    assert [fields["service"] for kind, fields in kept if kind == "service.spec"] == ["web"]
    assert [fields["subject"] for kind, fields in kept if kind == "node.state"] == ["m1", "m3"]


def test_every_kind_and_field_is_documented():
    watched = Watched()
    seen = watched.apply(W1, WEB, TASK)
    seen += watched.apply(
        replace(TASK, status=TaskStatus(TaskState.NEW, message="m")),
        replace(WEB, update_status=UpdateStatus(UpdateState.UPDATING)),
    )
    seen += watched.apply(Remove("Task", "task-1"), Remove("Node", "node-1"))
    managers = ManagerGroup()
    seen += managers["m1"].trace
    text = FORMAT.read_text()
    rows = dict(re.findall(r"^\| `([a-z.]+)`<br>`\w+` \| ([^|]*)\|", text, re.MULTILINE))
    for kind, fields in seen:
        documented = re.findall(r"`([a-z_]+)[`:]", rows[kind])
        assert documented == list(fields), kind
        is_committed = issubclass(CLASSES[kind], CommittedRecord)
        assert is_committed == (documented[-1] == "index" and "raft" not in kind)
