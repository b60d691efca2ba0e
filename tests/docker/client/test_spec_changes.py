"""An update changes the fields that its flags name, and keeps all others, as docker does."""

from __future__ import annotations

import pytest

from simswarm.docker.client.spec_changes import (
    HEALTH,
    NETWORKS,
    ListChange,
    NodeChange,
    ServiceChange,
    apply_node_change,
    apply_service_change,
)
from simswarm.docker.errors import Refusal
from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.specs import (
    Availability,
    ContainerSpec,
    EndpointSpec,
    FailureAction,
    GenericResource,
    Global,
    Mount,
    NodeSpec,
    Placement,
    Port,
    Replicated,
    Resources,
    RestartCondition,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)

CONTAINER = ContainerSpec(
    image="shop/web:1",
    env=("A=1", "B=2"),
    labels=(("c", "d"),),
    health=HealthCheck(("CMD", "x"), interval=SECOND),
    mounts=(Mount("volume", "v", "/data"),),
)
FRONT, BACK = NetworkReference("front"), NetworkReference("back", ("shop",))
SPEC = ServiceSpec(
    name="web",
    task=TaskSpec(
        container=CONTAINER,
        placement=Placement(("node.role==worker",), ("node.labels.zone",), 2),
        reservations=Resources(0, 1, (GenericResource("gpu", count=1),)),
        networks=(FRONT,),
    ),
    mode=Replicated(3),
    labels=(("live", "true"),),
    endpoint=EndpointSpec(ports=(Port(80, 8080),)),
)


def changed(settings=None, lists=None, **more):
    return apply_service_change(SPEC, ServiceChange(settings or {}, lists or {}, **more))


def test_an_update_without_flags_changes_nothing():
    assert apply_service_change(SPEC, ServiceChange()) == SPEC


def test_force_increments_the_counter():
    assert changed(force=True).task.force_update == 1


def test_variables_are_replaced_by_name_and_removed():
    change = ListChange(("B=3", "C=4"), ("A",))
    env = changed(lists={"task.container.env": change}).task.container.env
    assert env == ("B=3", "C=4")


def test_labels_of_service_and_container_are_different_things():
    spec = changed(lists={"labels": ListChange((("live", "false"),))})
    assert spec.labels == (("live", "false"),)
    assert spec.task == SPEC.task
    spec = changed(lists={"task.container.labels": ListChange((("e", "f"),), ("c",))})
    assert spec.task.container.labels == (("e", "f"),)


def test_policies_start_from_swarms_defaults():
    assert changed({"update.monitor": SECOND}).update == UpdateConfig(1, monitor=SECOND)
    action = FailureAction.ROLLBACK
    assert changed({"rollback.failure_action": action}).rollback == UpdateConfig(
        1, failure_action=action, monitor=5 * SECOND
    )
    policy = changed({"task.restart.max_attempts": 2}).task.restart
    assert policy == RestartPolicy(RestartCondition.ANY, 5 * SECOND, 2, None)


def test_an_existing_policy_keeps_its_unspecified_fields():
    once = changed({"update.parallelism": 0})
    twice = apply_service_change(once, ServiceChange({"update.delay": SECOND}))
    assert twice.update == UpdateConfig(0, SECOND, monitor=5 * SECOND)


def test_health_checks_are_changed_switched_off_and_on_again():
    assert changed({f"{HEALTH}.retries": 3}).task.container.health == HealthCheck(
        ("CMD", "x"), interval=SECOND, retries=3
    )
    both = changed({f"{HEALTH}.start_period": SECOND, f"{HEALTH}.start_interval": 2})
    expected = HealthCheck(("CMD", "x"), SECOND, start_period=SECOND, start_interval=2)
    assert both.task.container.health == expected
    off = changed(no_health_check=True)
    assert off.task.container.health == HealthCheck(("NONE",))
    on = apply_service_change(off, ServiceChange({f"{HEALTH}.test": ("CMD-SHELL", "y")}))
    assert on.task.container.health == HealthCheck(("CMD-SHELL", "y"))
    retried = apply_service_change(off, ServiceChange({f"{HEALTH}.retries": 2}))
    assert retried.task.container.health == HealthCheck(retries=2)
    with pytest.raises(Refusal, match="conflicts"):
        changed({f"{HEALTH}.retries": 1}, no_health_check=True)


def test_lists_grow_and_shrink():
    spec = changed(
        lists={
            "task.placement.constraints": ListChange(("node.role==worker", "node.labels.a==b")),
            "task.placement.preferences": ListChange((), ("node.labels.zone",)),
            NETWORKS: ListChange((BACK,), ("front",)),
            "task.reservations.generic": ListChange((GenericResource("gpu", count=2),)),
            "task.container.mounts": ListChange((Mount("bind", "/x", "/data"),)),
        }
    )
    both = ("node.labels.a==b", "node.role==worker", "node.role==worker")
    assert spec.task.placement.constraints == both
    assert spec.task.placement.preferences == ()
    assert spec.task.networks == (BACK,)
    assert spec.task.reservations.generic == (GenericResource("gpu", count=2),)
    assert spec.task.container.mounts == (Mount("bind", "/x", "/data"),)
    unmounted = changed(lists={"task.container.mounts": ListChange(rm=("/data",))})
    assert unmounted.task.container.mounts == ()


def test_ports_are_added_and_removed_by_target():
    both = changed(lists={"endpoint.ports": ListChange((Port(443, 8443),))}).endpoint
    assert both is not None
    assert both.ports == (Port(80, 8080), Port(443, 8443))
    none = changed(lists={"endpoint.ports": ListChange(rm=(Port(80),))}).endpoint
    assert none is not None
    assert none.ports == ()


def test_a_global_service_has_no_replicas():
    whole = ServiceSpec("agent", SPEC.task, Global())
    with pytest.raises(Refusal, match="replicas can only be used with replicated mode"):
        apply_service_change(whole, ServiceChange(replicas=2))


def test_a_node_changes_labels_and_availability():
    node = NodeSpec("w1", (("old", "1"),))
    change = NodeChange(ListChange((("disk", "ssd"),), ("old",)), Availability.DRAIN)
    assert apply_node_change(node, change) == NodeSpec(
        "w1", (("disk", "ssd"),), availability=Availability.DRAIN
    )
    with pytest.raises(Refusal, match="key nosuch doesn't exist in node's labels"):
        apply_node_change(node, NodeChange(ListChange(rm=("nosuch",))))
