"""The secrecy invariant allows for a late message to a removed node."""

from __future__ import annotations

from types import SimpleNamespace

from simswarm.check.swarm.nodes import SecretsOnlyWhereNeeded
from simswarm.swarm.model.objects import Node, Task, TaskState, TaskStatus
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import ContainerSpec, NodeSpec, TaskSpec
from simswarm.swarm.store import Created, Deleted
from tests.check.watch import Watch

KEY = Reference("k1", "key", "key", "0", "0", 0o444)
SPEC = TaskSpec(ContainerSpec("w:1", secrets=(KEY,)))
TASK = Task(
    "t1",
    spec=SPEC,
    service_id="s1",
    service_name="web",
    node_id="n1",
    status=TaskStatus(TaskState.RUNNING),
    desired_state=TaskState.RUNNING,
)
HELD = {("secret", "k1"): SimpleNamespace(spec=SimpleNamespace(name="key"))}


def test_a_removed_node_may_still_receive_secrets_of_its_tasks():
    watch = Watch(SecretsOnlyWhereNeeded)
    agent = SimpleNamespace(node_id="n1", secrets_and_configs=HELD, tasks=(TASK,))
    watch.on_committed([Created(TASK)], 1)
    watch.on_committed([Deleted(Node("n1", NodeSpec()))], 2)
    watch.on_assignments("w1", agent)
    assert watch.holds
    watch.on_assignments(
        "w2", SimpleNamespace(node_id="n2", secrets_and_configs=HELD, tasks=(TASK,))
    )
    assert "which none of its tasks ever used" in watch.violations[0].message
