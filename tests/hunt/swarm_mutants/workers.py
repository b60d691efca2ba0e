"""Planted bugs in nodes: in the handling of tasks, role changes and certificates
(group O, with `orchestration.py` and `placement.py`).

`bug` replaces the functions named under `changes` by the one that it decorates, whose first
argument is the original. `caught_by` lists invariants; at least one should be violated.

Source: the reports named with each; rules of swarmkit's agent, node/node.go, ca/reconciler.go and
manager/controlapi/node.go.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.swarm.agent.taskdb import StatusChanged, TaskDatabase
from simswarm.swarm.agent.worker import Worker
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.dispatcher.assignments import Dependencies
from simswarm.swarm.manager.raft_membership import RaftMembership
from simswarm.swarm.model.objects import SecretOrConfigKey, Task, TaskState, TaskStatus, is_terminal
from simswarm.swarm.node import swarm_lifecycle
from simswarm.swarm.node.membership_client import RaftMembershipClient
from tests.hunt.swarm_mutants.orchestration import MOBY, SWARMKIT

bug(
    "O54",
    "the old root certificate is removed while nodes still need it",
    caught_by=("nodes trust each other",),
    changes="swarm.manager.ca.rotation._has_node_adopted_new_root",
    rule="a rotation ends when every node has moved",
)(lambda *_: True)


bug(
    "O55",
    "certificates of a new root lack the cross-signed intermediate",
    caught_by=("nodes trust each other",),
    changes="swarm.manager.ca.server.get_signing_authority",
    rule="during a root rotation, nodes with the old root trust all certificates",
)(lambda original, root_ca: replace(original(root_ca), intermediates=b""))


bug(
    "O56",
    "a manager learns which nodes were removed only when it boots",
    caught_by=("removed nodes are not served",),
    changes="swarm.manager.ca.server.RevokedNodes.on_changes",
    rule="from the entry that removes a node on, every manager refuses it",
)(lambda *_: None)


bug(
    "O57",
    "the certificates of removed nodes are not revoked",
    caught_by=("removed nodes are not served",),
    changes="swarm.manager.controlapi.cluster.revoke_node",
    rule="the certificate of a removed node is refused, even if it is still valid",
)(lambda *_: None)


@bug(
    "O58",
    "a demoted manager keeps the Raft log and its keys",
    caught_by=("demoted managers delete their state",),
    changes="swarm.node.membership_client.RaftMembershipClient.leave",
    rule="only managers have the Raft log and its keys",
)
def _manager_files_stay(_: Any, membership: RaftMembershipClient) -> None:
    membership.member, membership._should_be_manager = None, False


bug(
    "O20",
    "a node removes a task but leaves its container running",
    caught_by=("converged", "nodes and managers agree"),
    changes="swarm.agent.task.TaskManager.remove",
    rule="the container of a removed task is removed",
    report=f"{MOBY}/issues/33218",
)(lambda _, manager, **options: None)


@bug(
    "O140",
    "a secret is taken from a node as soon as one of its users there ends",
    caught_by=("nodes and managers agree", "every failed task has a cause"),
    changes="swarm.manager.dispatcher.assignments.Dependencies.release",
    rule="a node keeps a secret or config until the last task that uses it has ended",
)
def _first_user_releases(
    original: Any, dependencies: Dependencies, user: str, keys: Sequence[SecretOrConfigKey]
) -> Any:
    others = {key: dict(dependencies._users.get(key, {})) for key in keys}
    for key, users in others.items():
        if users.pop(user, True) is None:
            dependencies._users[key] = {user: None}
    released = original(dependencies, user, keys)
    dependencies._users.update({key: users for key, users in others.items() if users})
    return released


@bug(
    "O21",
    "a node forgets tasks that have ended, and starts them again when they are assigned",
    caught_by=("containers start only once",),
    changes="swarm.agent.worker.Worker._add_or_update_task",
    rule="a node keeps the states of its own tasks",
    report=f"{SWARMKIT}/pull/639",
)
def _ended_task_starts_again(original: Any, worker: Worker, task: Task) -> None:
    known = worker._database.tasks.get(task.id)
    if known is not None and is_terminal(known.status.state):
        worker._drop_task(task.id)
        task = replace(task, status=TaskStatus(TaskState.ASSIGNED, 0))
    original(worker, task)


@bug(
    "O105",
    "a node records the status of a task with a field of another type than it reads",
    caught_by=("nodes refuse only damaged disks",),
    changes="swarm.agent.taskdb.TaskDatabase.put_status",
    rule="a node can read its own records after a restart",
)
def _status_is_unreadable(
    original: Any, database: TaskDatabase, task_id: str, status: TaskStatus
) -> Any:
    wrong_type: Any = task_id.encode()
    is_assigned = original(database, task_id, status)
    if is_assigned:
        database._pending["status", task_id] = StatusChanged(wrong_type, status)
    return is_assigned


@patched_bug(
    "O36",
    "a demoted manager asks to rejoin the Raft group at once, and may",
    caught_by=("demoted",),
    changes="swarm.manager.raft_membership.RaftMembership._is_demoted",
    rule="a demoted node can't join the Raft group",
    report=f"{SWARMKIT}/issues/1991",
)
def _demoted_manager_rejoins(patch: Patch) -> None:
    patch.attribute(RaftMembership, "_is_demoted", lambda *_: False)
    patch.attribute(swarm_lifecycle, "ROLE_CHANGE_TIMEOUT", 0)


bug(
    "O38",
    "a node never deletes its records of removed tasks",
    caught_by=("nodes forget deleted tasks",),
    changes="swarm.agent.taskdb.TaskDatabase.drop",
    rule="a node deletes its records of deleted tasks",
    report=f"{SWARMKIT}/issues/2367",
)(lambda *_: None)
