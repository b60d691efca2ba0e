"""`docker … ls` filters its objects, and counts the tasks of services."""

from __future__ import annotations

import pytest

from simswarm.docker.api.object_json import node_to_json
from simswarm.docker.api.service_json import service_status_to_json, service_to_json, task_to_json
from simswarm.docker.client.filters import (
    NODES,
    SECRETS_AND_CONFIGS,
    SERVICES,
    TASKS,
    BadFilter,
    apply_filters,
)
from simswarm.docker.client.operations import find_by_name_or_id
from simswarm.docker.errors import NameNotResolved
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    JobStatus,
    Node,
    NodeDescription,
    Service,
    Task,
    TaskStatus,
)
from simswarm.swarm.model.objects import TaskState as State
from simswarm.swarm.model.specs import (
    ContainerSpec,
    Global,
    GlobalJob,
    NodeRole,
    NodeSpec,
    Replicated,
    ReplicatedJob,
    ServiceSpec,
    TaskSpec,
)

NODE = node_to_json(
    Node(
        "n1abc",
        NodeSpec(labels=(("zone", "a"),), role=NodeRole.MANAGER),
        description=NodeDescription("host-1", engine_labels=(("disk", "ssd"),)),
    )
)


@pytest.mark.parametrize(
    ("filters", "found"),
    [
        ((("id", "n1"),), True),
        ((("name", "host"), ("role", "manager")), True),
        ((("name", "other"), ("name", "host-1")), True),
        ((("label", "disk=ssd"),), True),
        ((("label", "zone"),), False),
        ((("node.label", "zone=a"),), True),
        ((("node.label", "zone=a"), ("node.label", "rack")), False),
        ((("membership", "accepted"),), True),
        ((("role", "worker"),), False),
    ],
)
def test_api01_nodes_are_found_by_every_filter(filters, found):
    assert apply_filters([NODE], filters, NODES) == ([NODE] if found else [])


def test_api14_tasks_are_found_by_every_filter():
    tasks = [
        task_to_json(replace(task(State.RUNNING, desired), id=id, node_id=node, slot=slot))
        | {"Name": f"web.{slot}.{id}"}
        for id, desired, node, slot in (
            ("ta1", State.RUNNING, "n1", 1),
            ("ta2", State.SHUTDOWN, "n1", 1),
            ("tb1", State.RUNNING, "n2", 2),
        )
    ]

    def found(*filters):
        return [one["ID"] for one in apply_filters(tasks, filters, TASKS)]

    assert found() == ["ta1", "ta2", "tb1"]
    assert found(("id", "ta")) == ["ta1", "ta2"]
    assert found(("name", "web.2")) == ["tb1"]
    assert found(("node", "n1"), ("desired-state", "running")) == ["ta1"]
    both = (("desired-state", "running"), ("desired-state", "shutdown"))
    assert found(*both) == ["ta1", "ta2", "tb1"]
    with pytest.raises(BadFilter, match="Invalid desired-state filter: 'bogus'"):
        found(("desired-state", "bogus"))


def test_unknown_filters_are_refused():
    for known in (SERVICES, NODES, SECRETS_AND_CONFIGS, TASKS):
        with pytest.raises(BadFilter, match="Invalid filter 'bogus'"):
            apply_filters([], (("bogus", "1"),), known)
    with pytest.raises(BadFilter, match="Invalid role filter: 'boss'"):
        apply_filters([NODE], (("role", "boss"),), NODES)


def service(mode) -> Service:
    job = JobStatus(1) if isinstance(mode, ReplicatedJob | GlobalJob) else None
    return Service("s", ServiceSpec("web", TaskSpec(ContainerSpec("web:1")), mode), job=job)


def task(state, desired=State.RUNNING, iteration=None) -> Task:
    spec = TaskSpec(ContainerSpec("web:1"))
    status = TaskStatus(state)
    return Task("t", spec, "s", "web", status, desired, slot=1, job_iteration=iteration)


@pytest.mark.parametrize(
    ("mode", "tasks", "numbers"),
    [
        (
            Replicated(3),
            [task(State.RUNNING), task(State.RUNNING, State.SHUTDOWN), task(State.FAILED)],
            (2, 3, 0),
        ),
        (Global(), [task(State.RUNNING), task(State.STARTING)], (1, 2, 0)),
        (
            ReplicatedJob(2, 5),
            [
                task(State.RUNNING, State.COMPLETE, 1),
                task(State.COMPLETE, State.COMPLETE, 1),
                task(State.COMPLETE, State.COMPLETE, 0),
            ],
            (1, 2, 1),
        ),
        (
            GlobalJob(),
            [task(State.COMPLETE, State.COMPLETE, 1), task(State.RUNNING, State.COMPLETE, 1)],
            (1, 1, 1),
        ),
    ],
)
def test_api13_tasks_are_counted_by_mode(mode, tasks, numbers):
    status = service_status_to_json(service(mode), tasks)
    assert tuple(status.values()) == numbers


def test_objects_are_found_by_name_id_and_id_prefix():
    one, two = service(Global()), replace(service(Global()), id="sx")
    two = replace(two, spec=replace(two.spec, name="s"))
    assert find_by_name_or_id("service", [one, two], "s") is one
    assert find_by_name_or_id("service", [one, two], "web") is one
    assert find_by_name_or_id("service", [two], "s") is two
    with pytest.raises(NameNotResolved, match=r"service x not found"):
        find_by_name_or_id("service", [one, two], "x")
    more = [replace(two, id="ab", spec=one.spec), replace(two, id="ac", spec=one.spec)]
    with pytest.raises(NameNotResolved, match=r"service a is ambiguous \(2 matches found\)"):
        find_by_name_or_id("service", more, "a")


def test_responses_omit_the_fields_that_the_engine_omits():
    shown = service_to_json(service(Replicated(1)))
    assert shown["Endpoint"] == {"Spec": {}}
    assert "UpdateConfig" not in shown["Spec"]
    assert "UpdateConfig" in service_to_json(service(Replicated(1)), with_defaults=True)["Spec"]
    assert "NodeID" not in task_to_json(task(State.NEW))
