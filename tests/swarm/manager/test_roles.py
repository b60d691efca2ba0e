"""Role changes: validation by the control API, and reconciliation by the role manager."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Outbox, SetTimer
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.raft_membership import RoleManager
from simswarm.swarm.manager.work_queue import Leadership
from simswarm.swarm.model.config import Member
from simswarm.swarm.model.objects import (
    Cluster,
    Meta,
    Node,
    NodeState,
    NodeStatus,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import ClusterSpec, NodeRole, NodeSpec
from simswarm.swarm.store import Put, Remove
from simswarm.swarm.store.tables import KIND_NAMES
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed, NodeResult, Removed, RemoveNode, UpdateNode
from tests.swarm.manager.control_api import ControlApiHarness
from tests.swarm.manager.manager_group import build_service_spec

MANAGER, WORKER = NodeRole.MANAGER, NodeRole.WORKER


class Office(ControlApiHarness):
    """A control API and a role manager on a store, with a Raft group that does as it is told."""

    def __init__(self, managers: int = 3, workers: int = 1) -> None:
        super().__init__()
        self.out = Outbox(codec.encode, Now(0, 5))
        self.members = [Member(n, f"m{n}", f"m{n}", f"node-m{n}") for n in range(1, managers + 1)]
        self.down: set[str] = set()
        self.own = "m1"
        self.removed: list[str] = []
        self.handed_over = 0
        self.put(Cluster("c", ClusterSpec()))
        for member in self.members:
            self.put(node(member.name, MANAGER))
        for number in range(1, workers + 1):
            self.put(node(f"w{number}", WORKER))

    def put(self, item) -> None:
        self.index += 1
        self.store.apply([Put(item)], self.index)

    def start(self) -> None:
        self.roles = RoleManager(Leadership(self.store, self.out, Entropy(1)), self)
        self.store.watch(self.roles)
        self.roles.start()

    def look_again(self) -> None:
        """The 5 s are over; fails if nobody waits for them."""
        timers = [effect for effect in self.out.drain() if isinstance(effect, SetTimer)]
        assert [(timer.key.name, timer.at) for timer in timers] == [("reconcile", 5 * SECOND)]
        self.roles.on_timer("reconcile")

    def node(self, name: str) -> Node:
        found = self.store.get(Node, f"node-{name}")
        assert found is not None
        return found

    def want(self, name: str, role: NodeRole):
        found = self.node(name)
        return self.request(
            UpdateNode(found.id, found.meta.version, replace(found.spec, role=role)),
        )

    # the Raft group

    def find_raft_member(self, node: Node) -> Member | None:
        return next((member for member in self.members if member.node_id == node.id), None)

    def is_local_member(self, member: Member) -> bool:
        return member.name == self.own

    def can_remove(self, member: Member) -> bool:
        others = [one for one in self.members if one != member]
        up = [one for one in others if one.name not in self.down]
        return len(up) >= len(others) // 2 + 1

    def remove(self, member: Member) -> None:
        self.removed.append(member.name)
        self.members.remove(member)

    def transfer_leadership(self) -> bool:
        self.handed_over += 1
        return True


def node(name: str, role: NodeRole) -> Node:
    status = NodeStatus(NodeState.READY)
    spec = NodeSpec(name=name, role=role)
    return Node(f"node-{name}", spec, Meta(1), status=status, role=role)


def test_api05_the_last_manager_cannot_be_demoted():
    office = Office(managers=1)
    refused = CallFailed(
        "failed precondition", "attempting to demote the last manager of the swarm"
    )
    assert office.want("m1", WORKER) == refused


def test_api05_no_demotion_may_cost_the_quorum():
    office = Office(managers=3)
    office.down.add("m2")
    text = "can't remove member from the raft: this would result in a loss of quorum"
    assert office.want("m3", WORKER) == CallFailed("failed precondition", text)
    # the one that is down may go: both others remain
    assert isinstance(office.want("m2", WORKER), NodeResult)


def test_api05_a_manager_that_is_not_a_raft_member_yet_is_not_found():
    office = Office(managers=2)
    assert isinstance(office.want("w1", MANAGER), NodeResult)
    text = "can't find manager in raft memberlist"
    assert office.want("w1", WORKER) == CallFailed("not found", text)


def test_api02_a_node_is_removed_when_it_is_down_or_by_force():
    office = Office(workers=2)
    text = "node node-w1 is not down and can't be removed"
    assert office.request(RemoveNode("node-w1")) == CallFailed("failed precondition", text)
    assert office.request(RemoveNode("node-w1", force=True)) == Removed("node-w1")
    office.put(replace(office.node("w2"), status=NodeStatus(NodeState.DOWN)))
    assert office.request(RemoveNode("node-w2")) == Removed("node-w2")
    assert office.request(RemoveNode("node-w2")) == CallFailed(
        "not found", "node node-w2 not found"
    )
    assert office.request(RemoveNode("")) == CallFailed("invalid argument", "invalid argument")


def test_a_removed_node_is_barred_by_the_same_entry():
    office = Office(workers=2)
    before = office.index
    office.request(RemoveNode("node-w1", force=True))
    assert office.store.get(Node, "node-w1") is None
    assert office.index == before + 1
    assert [id for id, _ in office.store.find(Cluster)[0].blacklisted] == ["node-w1"]


@pytest.mark.parametrize("force", [False, True])
def test_api02_a_manager_must_be_demoted_before_removal(force):
    text = (
        "node node-m2 is a cluster manager and is a member of the raft cluster. "
        "It must be demoted to worker before removal"
    )
    answer = Office().request(RemoveNode("node-m2", force=force))
    assert answer == CallFailed("failed precondition", text)


def test_api06_unfinished_tasks_of_a_removed_node_are_orphaned():
    office = Office()
    for number, state in enumerate((TaskState.RUNNING, TaskState.COMPLETE, TaskState.FAILED)):
        status = TaskStatus(state, message="as it was")
        wish = TaskState.RUNNING
        office.put(
            Task(f"t{number}", build_service_spec().task, "s", "s", status, wish, 1, "node-w1")
        )
    office.request(RemoveNode("node-w1", force=True))
    now = [office.store.get(Task, f"t{number}").status for number in range(3)]
    assert [status.state for status in now] == [
        TaskState.ORPHANED,
        TaskState.COMPLETE,
        TaskState.FAILED,
    ]
    assert now[0].message == "Task belonged to a node that has been deleted"


@pytest.mark.parametrize("running", [True, False])
def test_mgr21_a_demoted_node_leaves_raft_before_its_role_changes(running):
    """Also when the wish is older than the leader (`OnStartup`)."""
    office = Office()
    if running:
        office.start()
    office.want("m3", WORKER)
    office.want("w1", MANAGER)
    if not running:
        office.start()
    assert office.node("w1").role is MANAGER
    assert (office.removed, office.node("m3").role) == (["m3"], MANAGER)
    office.look_again()
    assert office.node("m3").role is WORKER


def test_mgr22_a_deleted_manager_leaves_raft():
    office = Office()
    office.start()
    office.index += 1
    office.store.apply([Remove(KIND_NAMES[Node], "node-m2")], office.index)
    assert office.removed == ["m2"]


def test_mgr22_a_new_leader_removes_members_whose_nodes_are_gone():
    office = Office()
    office.members.append(Member(9, "m9", "m9", "node-m9"))
    office.start()
    assert office.removed == ["m9"]


def test_a_member_needed_for_the_quorum_stays_until_others_are_back():
    office = Office()
    office.start()
    office.put(replace(office.node("m3"), spec=NodeSpec(name="m3", role=WORKER)))
    assert office.removed == ["m3"]
    office = Office()
    office.down.add("m2")
    office.start()
    office.put(replace(office.node("m3"), spec=NodeSpec(name="m3", role=WORKER)))
    assert office.removed == []
    office.look_again()
    assert office.removed == []
    office.down.clear()
    office.look_again()
    assert office.removed == ["m3"]


def test_a_demoted_leader_removes_itself_only_if_the_leadership_transfer_fails():
    office = Office()
    office.start()
    office.want("m1", WORKER)
    assert (office.handed_over, office.removed) == (1, [])
    office.roles.on_timer("reconcile")
    assert (office.handed_over, office.removed) == (1, [])
    office.out.now = Now(25 * SECOND, 5)
    office.roles.on_timer("reconcile")
    assert office.removed == ["m1"]


def test_a_worker_that_became_a_raft_member_is_removed_from_the_group():
    office = Office(managers=3)
    office.start()
    office.members.append(Member(9, "w1", "w1", "node-w1"))
    office.put(replace(office.node("w1"), status=NodeStatus(NodeState.READY, "again")))
    assert office.removed == ["w1"]
