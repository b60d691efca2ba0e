"""Invariants of tasks and placement, tested with the changes of a faulty manager."""

from __future__ import annotations

from collections import Counter

import pytest

from simswarm.check.swarm.placement import (
    PlacementConstraintsAreMet,
    ReservationsFitNodeCapacity,
    find_unmet_constraint,
)
from simswarm.check.swarm.tasks import OneLiveTaskPerSlot, StatesOnlyMoveForward
from simswarm.runner.cluster import Cluster
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Service, TaskState, TaskStatus, UpdateState, UpdateStatus
from simswarm.swarm.model.specs import (
    Placement,
    Replicated,
    Resources,
    ServiceSpec,
    UpdateConfig,
    UpdateOrder,
)
from simswarm.swarm.store import Created, Deleted, Updated
from tests.check.objects import SPEC, node, task
from tests.check.watch import Watch


def service(order: UpdateOrder = UpdateOrder.STOP_FIRST) -> Service:
    spec = ServiceSpec("web", SPEC, Replicated(2), update=UpdateConfig(order=order))
    return Service("s1", spec, spec_version=3)


def test_a_task_state_that_goes_back_is_caught():
    watch = Watch(StatesOnlyMoveForward)
    low, high = task("t1", state=TaskState.STARTING), task("t1", state=TaskState.RUNNING)
    watch.on_committed([Updated(high, low)], 5)
    assert watch.holds
    watch.on_committed([Updated(low, high)], 6)
    assert [v.at_ns for v in watch.violations] == [7]
    assert "moved backwards from running to starting" in watch.violations[0].message
    assert watch.checked == 2


def test_a_desired_state_that_goes_back_is_caught():
    watch = Watch(StatesOnlyMoveForward)
    stopping = task("t1", desired_state=TaskState.SHUTDOWN)
    watch.on_committed([Updated(task("t1"), stopping)], 5)
    assert "desired state" in watch.violations[0].message


def test_replacing_a_task_in_one_entry_leaves_one_live_task_in_the_slot():
    watch = Watch(OneLiveTaskPerSlot)
    watch.on_committed([Created(service())], 1)
    watch.on_committed([Created(task("t1"))], 2)
    stopped = task("t1", desired_state=TaskState.SHUTDOWN)
    fresh = task("t2", desired_state=TaskState.READY, state=TaskState.NEW)
    watch.on_committed([Created(fresh), Updated(stopped, task("t1"))], 3)
    assert watch.holds
    assert watch.checked == 2


def test_a_second_live_task_in_a_slot_is_caught():
    watch = Watch(OneLiveTaskPerSlot)
    watch.on_committed([Created(service()), Created(task("t1"))], 1)
    watch.on_committed([Created(task("t2", spec_version=4))], 2)
    assert "one of 2 live tasks in its slot" in watch.violations[0].message


def test_start_first_lets_a_slot_grow_by_one_task_a_version_and_leader():
    elections = [1]
    watch = Watch(OneLiveTaskPerSlot, elections=lambda: elections[0])
    watch.on_committed([Created(service(UpdateOrder.START_FIRST)), Created(task("t1"))], 1)
    watch.on_committed([Created(task("t2", spec_version=4))], 2)
    watch.on_committed([Created(task("t3", spec_version=5))], 3)
    elections[0] = 2
    watch.on_committed([Created(task("t4", spec_version=5))], 4)
    assert watch.holds
    watch.on_committed([Created(task("t5", spec_version=5))], 5)
    assert (
        "exceeds the start-first allowance: its slot has 5 live tasks"
        in watch.violations[0].message
    )


def test_a_second_rollback_to_a_version_may_start_first_again():
    watch = Watch(OneLiveTaskPerSlot)
    old = service(UpdateOrder.START_FIRST)
    watch.on_committed([Created(old), Created(task("t1"))], 1)
    for number in (1, 2):
        status = UpdateStatus(UpdateState.ROLLBACK_STARTED, started_at=number)
        watch.on_committed([Updated(replace(old, update_status=status), old)], 2 * number)
        watch.on_committed([Created(task(f"new-{number}"))], 2 * number + 1)
        assert watch.holds
    watch.on_committed([Created(task("t4"))], 6)
    assert not watch.holds


def test_an_old_task_that_fails_beside_its_successor_is_replaced_once():
    watch = Watch(OneLiveTaskPerSlot)
    watch.on_committed([Created(service(UpdateOrder.START_FIRST)), Created(task("t1"))], 1)
    watch.on_committed([Created(task("t2", spec_version=4))], 2)
    failed = task("t1", state=TaskState.FAILED)
    watch.on_committed([Updated(failed, task("t1"))], 3)
    stopped = task("t1", state=TaskState.FAILED, desired_state=TaskState.SHUTDOWN)
    watch.on_committed([Updated(stopped, failed), Created(task("t3", spec_version=4))], 4)
    assert watch.holds


def test_a_new_task_that_failed_beside_the_old_one_is_tried_again():
    watch = Watch(OneLiveTaskPerSlot)
    watch.on_committed([Created(service(UpdateOrder.START_FIRST)), Created(task("t1"))], 1)
    new = task("t2", spec_version=4)
    watch.on_committed([Created(new)], 2)
    stopped = task("t2", desired_state=TaskState.SHUTDOWN, spec_version=4)
    watch.on_committed([Updated(stopped, new)], 3)
    watch.on_committed([Created(task("t3", spec_version=4))], 4)
    assert watch.holds


def test_a_new_task_is_tried_again_even_if_the_old_one_was_restarted_meanwhile():
    watch = Watch(OneLiveTaskPerSlot)
    watch.on_committed([Created(service(UpdateOrder.START_FIRST)), Created(task("t1"))], 1)
    watch.on_committed([Created(task("t2", spec_version=4))], 2)
    watch.on_committed([Deleted(task("t2", spec_version=4))], 3)
    drained = task("t1", desired_state=TaskState.SHUTDOWN)
    watch.on_committed([Updated(drained, task("t1")), Created(task("t3", spec_version=4))], 4)
    watch.on_committed([Created(task("t4", spec_version=4))], 5)
    assert watch.holds
    watch.on_committed([Created(task("t5", spec_version=4))], 6)
    assert not watch.holds


def test_stopped_and_deleted_tasks_free_their_slot():
    watch = Watch(OneLiveTaskPerSlot)
    watch.on_committed([Created(service()), Created(task("t1")), Created(task("t2", 2))], 1)
    stopped = task("t1", desired_state=TaskState.SHUTDOWN)
    watch.on_committed([Updated(stopped, task("t1")), Deleted(task("t2", 2))], 2)
    watch.on_committed([Created(task("t3")), Created(task("t4", 2))], 3)
    assert watch.holds


def test_reservations_beyond_a_node_are_caught_at_the_assignment():
    watch = Watch(ReservationsFitNodeCapacity)
    spec = replace(SPEC, reservations=Resources(3 * 10**9))
    pending = {"spec": spec, "node_id": "", "state": TaskState.PENDING}
    assigned = {"spec": spec, "state": TaskState.ASSIGNED}
    watch.on_committed([Created(node()), Created(task("t1", **pending))], 1)
    watch.on_committed([Updated(task("t1", **assigned), task("t1", **pending))], 2)
    assert watch.holds
    watch.on_committed([Created(task("t2", 2, **assigned))], 3)
    assert watch.violations[0].message.endswith("raises the reservations on w1 to 6 of 4 CPUs")


def test_an_ended_task_gives_its_reservations_back():
    watch = Watch(ReservationsFitNodeCapacity)
    spec = replace(SPEC, reservations=Resources(memory_bytes=6 * 2**30))
    first = task("t1", spec=spec)
    watch.on_committed([Created(node()), Created(first)], 1)
    watch.on_committed([Updated(replace(first, status=TaskStatus(TaskState.FAILED)), first)], 2)
    watch.on_committed([Created(task("t2", 2, spec=spec))], 3)
    assert watch.holds
    watch.on_committed([Created(task("t3", 3, spec=spec))], 4)
    assert "bytes of memory" in watch.violations[0].message


def test_an_assignment_against_a_constraint_is_caught():
    watch = Watch(PlacementConstraintsAreMet)
    spec = replace(SPEC, placement=Placement(constraints=("node.labels.disk == ssd",)))
    watch.on_committed([Created(node(labels=(("disk", "hdd"),)))], 1)
    watch.on_committed([Created(task("t1", spec=spec, state=TaskState.PENDING))], 2)
    assert watch.checked == 0
    watch.on_committed([Created(task("t2", spec=spec, state=TaskState.ASSIGNED))], 3)
    assert watch.violations[0].message.endswith(
        "on w1 violates the constraint node.labels.disk == ssd"
    )


def test_a_label_removed_a_moment_ago_still_counts():
    now = [10**9]
    watch = Watch(PlacementConstraintsAreMet, lambda: now[0])
    spec = replace(SPEC, placement=Placement(constraints=("node.labels.disk==ssd",)))
    labelled, bare = node(labels=(("disk", "ssd"),)), node()
    watch.on_committed([Created(labelled)], 1)
    watch.on_committed([Updated(bare, labelled)], 2)
    watch.on_committed([Created(task("t1", spec=spec, state=TaskState.ASSIGNED))], 3)
    assert watch.holds
    now[0] += 3 * 10**9
    watch.on_committed([Created(task("t2", spec=spec, state=TaskState.ASSIGNED))], 4)
    assert not watch.holds


def test_constraints_are_read_as_documented():
    here = node(labels=(("disk", "ssd"), ("zone", "A")))
    holding = ["node.role==worker", "node.hostname == W1", "node.labels.zone==a", "node.id!=n2"]
    holding += ["node.platform.os==linux", "node.labels.rack!=r1", "engine.labels.x!=y"]
    for expression in holding:
        assert find_unmet_constraint([expression], here) is None, expression
    for expression in ["node.labels.rack==r1", "rack==large", "node.role != worker"]:
        assert find_unmet_constraint(["node.id==n1", expression], here) == expression


def test_an_update_and_a_changed_node_may_both_replace_a_finished_global_task():
    deploy = {"mode": "global", "restart_policy": {"condition": "on-failure"}}
    swarm = Cluster(
        1,
        1,
        stack={"services": {"once": {"image": "brief:1", "deploy": deploy}}},
        images={"brief:1": {"pull": "300ms", "start": "200ms", "exit": {"after": "1s"}}},
    )
    swarm.advance(10)
    swarm.docker("service update --env-add A=1 once")
    swarm.docker("node update --label-add a=b m1")
    swarm.docker("node update --label-add a=b w1")
    swarm.advance(5)
    assert sorted(Counter(task.node_id for task in swarm.tasks("once")).values()) == [2, 3]
    assert swarm.violations == []


@pytest.mark.parametrize("state", [None, UpdateState.UPDATING, UpdateState.COMPLETED])
def test_a_node_change_exempts_one_task_of_a_global_service_during_an_update(state):
    watch = Watch(OneLiveTaskPerSlot)
    status = None if state is None else UpdateStatus(state)
    watch.on_committed([Created(replace(service(), update_status=status))], 1)
    watch.on_committed([Created(task("t1", slot=0))], 2)
    watch.on_committed([Created(task("t2", slot=0, desired_state=TaskState.READY))], 3)
    assert watch.holds == (state == UpdateState.UPDATING)
    watch.on_committed([Created(task("t3", slot=0, desired_state=TaskState.READY))], 4)
    assert "one of 3 live tasks" in watch.violations[-1].message
