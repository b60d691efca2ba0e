"""The control API validates requests, stores objects and responds as swarmkit does."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.manager.controlapi import api
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.model.image_names import is_image_name
from simswarm.swarm.model.networks import NetworkSpec
from simswarm.swarm.model.objects import (
    Cluster,
    Network,
    Node,
    NodeDescription,
    Service,
    Task,
    TaskState,
    TaskStatus,
    UpdateState,
    UpdateStatus,
)
from simswarm.swarm.model.specs import (
    Availability,
    ClusterSpec,
    EndpointSpec,
    Global,
    GlobalJob,
    NodeSpec,
    Port,
    Replicated,
    ReplicatedJob,
    UpdateConfig,
)
from simswarm.swarm.store import Put
from simswarm.swarm.wire.control import (
    CallFailed,
    ClusterResult,
    CreateService,
    GetCluster,
    ListNodes,
    ListServices,
    ListTasks,
    NodeResult,
    Removed,
    RemoveService,
    ServiceResult,
    UpdateCluster,
    UpdateNode,
    UpdateService,
)
from tests.swarm.manager.control_api import ControlApiHarness
from tests.swarm.manager.manager_group import build_service_spec


@pytest.fixture
def harness() -> ControlApiHarness:
    return ControlApiHarness()


def created(harness: ControlApiHarness, name: str = "web") -> Service:
    answer = harness.request(CreateService(build_service_spec(name)))
    assert isinstance(answer, ServiceResult)
    return answer.service


def put(harness: ControlApiHarness, *items) -> None:
    harness.index += 1
    harness.store.apply([Put(item) for item in items], harness.index)


def test_api07_a_new_service_begins_at_spec_version_zero(harness):
    service = created(harness)
    assert (service.spec_version, service.previous_spec, service.update_status) == (0, None, None)
    assert harness.store.get(Service, service.id) == service


def test_api13_each_update_of_a_job_runs_it_again(harness):
    job = replace(build_service_spec(), mode=ReplicatedJob(1, 2))
    service = harness.request(CreateService(job)).service
    assert service.job.iteration == 0
    again = harness.request(UpdateService(service.id, service.meta.version, job)).service
    assert again.job.iteration == 1


@pytest.mark.parametrize(
    ("change", "text"),
    [
        ({"update": UpdateConfig()}, "Jobs may not have an update config"),
        ({"mode": ReplicatedJob(-1, 1)}, "Maximum concurrent jobs must not be negative"),
        ({"mode": ReplicatedJob(1, -1)}, "Total completed jobs must not be negative"),
    ],
)
def test_api13_an_invalid_job_is_refused(harness, change, text):
    spec = replace(build_service_spec(), **{"mode": GlobalJob(), **change})
    assert harness.request(CreateService(spec)) == CallFailed("invalid argument", text)


def test_api08_a_service_keeps_its_mode(harness):
    service = harness.request(CreateService(replace(build_service_spec(), mode=Global()))).service
    answer = harness.request(UpdateService(service.id, service.meta.version, build_service_spec()))
    assert answer == CallFailed("unimplemented", "service mode change is not allowed")


def test_api08_an_update_keeps_the_previous_spec_and_clears_the_status(harness):
    before = created(harness)
    put(harness, replace(before, update_status=UpdateStatus(UpdateState.COMPLETED)))
    spec = build_service_spec(replicas=5)
    after = harness.request(UpdateService(before.id, before.meta.version, spec)).service
    assert after.spec == spec
    assert after.spec_version == before.meta.version
    assert (after.previous_spec, after.previous_spec_version) == (before.spec, 0)
    assert after.update_status is None
    assert after.meta.version > before.meta.version
    assert after.meta.created_at == before.meta.created_at


def test_an_update_that_changes_nothing_is_a_new_version_all_the_same(harness):
    before = created(harness)
    after = harness.request(UpdateService(before.id, before.meta.version, before.spec)).service
    assert after.meta.version > before.meta.version
    assert after.spec_version == before.meta.version


def test_api08_a_rollback_swaps_the_specs_and_a_second_one_restores_them(harness):
    first = created(harness)
    second = harness.request(
        UpdateService(first.id, first.meta.version, build_service_spec(replicas=5))
    ).service
    rolled = harness.request(
        UpdateService(first.id, second.meta.version, second.spec, rollback=True)
    ).service
    assert (rolled.spec, rolled.spec_version) == (first.spec, 0)
    assert (rolled.previous_spec, rolled.previous_spec_version) == (
        second.spec,
        second.spec_version,
    )
    assert rolled.update_status == UpdateStatus(
        UpdateState.ROLLBACK_STARTED, "manually requested rollback", started_at=5
    )
    again = harness.request(
        UpdateService(first.id, rolled.meta.version, rolled.spec, rollback=True)
    ).service
    assert (again.spec, again.spec_version) == (second.spec, second.spec_version)


def test_removing_a_service_leaves_its_tasks_to_the_orchestrator(harness):
    service = created(harness)
    task = Task(
        "t", service.spec.task, service.id, "web", TaskStatus(TaskState.NEW), TaskState.RUNNING, 1
    )
    put(harness, task)
    assert harness.request(RemoveService(service.id)) == Removed(service.id)
    assert harness.store.get(Service, service.id) is None
    assert harness.store.get(Task, "t") == task


def test_api11_a_failure_ratio_that_is_not_a_number_is_refused(harness):
    spec = replace(build_service_spec(), update=UpdateConfig(max_failure_ratio=float("nan")))
    assert isinstance(harness.request(CreateService(spec)), CallFailed)


@pytest.mark.parametrize("replicas", [-1, 2**63])
def test_api11_invalid_replica_counts_are_refused(harness, replicas):
    spec = replace(build_service_spec(), mode=Replicated(replicas))
    assert harness.request(CreateService(spec)) == CallFailed(
        "invalid argument", "Number of replicas must be non-negative"
    )


@pytest.mark.parametrize(
    ("mine", "theirs", "clash"),
    [
        ("ingress", "ingress", True),
        ("ingress", "host", True),
        ("host", "ingress", True),
        ("host", "host", False),
    ],
)
def test_api07_published_ports_conflict_as_in_the_table(harness, mine, theirs, clash):
    def with_port(name: str, mode: str, protocol: str = "tcp"):
        return CreateService(
            replace(
                build_service_spec(name),
                endpoint=EndpointSpec(ports=(Port(80, 8080, protocol, mode),)),
            )
        )

    put(harness, Network("ingress", NetworkSpec("ingress", ingress=True)))
    assert isinstance(harness.request(with_port("a", theirs)), ServiceResult)
    assert isinstance(harness.request(with_port("b", mine)), CallFailed) is clash
    assert isinstance(harness.request(with_port("c", mine, "udp")), ServiceResult)


NODE = Node("n1", NodeSpec(name="w1"), description=NodeDescription("w1"))


def test_api12_an_update_that_publishes_a_port_twice_is_refused(harness):
    service = created(harness)
    ports = (Port(80, 8080), Port(81, 8080))
    spec = replace(service.spec, endpoint=EndpointSpec(ports=ports))
    answer = harness.request(UpdateService(service.id, service.meta.version, spec))
    assert answer == CallFailed(
        "invalid argument", "EndpointSpec: duplicate published ports provided"
    )
    assert harness.store.get(Service, service.id) == service


def test_api04_a_nodes_availability_and_labels_change_with_the_version_read(harness):
    put(harness, NODE)
    spec = replace(NODE.spec, availability=Availability.DRAIN, labels=labels({"zone": "a"}))
    stale = harness.request(UpdateNode("n1", 99, spec))
    assert stale == CallFailed("unknown", "update out of sequence")
    put(harness, replace(NODE, meta=replace(NODE.meta, version=3)))
    answer = harness.request(UpdateNode("n1", 3, spec))
    assert isinstance(answer, NodeResult)
    assert answer.node.spec == spec
    assert answer.node.description == NODE.description


@pytest.mark.parametrize(
    ("request_", "answer"),
    [
        (UpdateNode("", 1, NodeSpec()), CallFailed("invalid argument", "invalid argument")),
        (UpdateNode("x", 0, NodeSpec()), CallFailed("invalid argument", "invalid argument")),
        (UpdateNode("x", 1, NodeSpec()), CallFailed("not found", "node x not found")),
        (RemoveService(""), CallFailed("invalid argument", "invalid argument")),
        (GetCluster(), CallFailed("not found", "cluster default not found")),
        (UpdateCluster("x", 1, ClusterSpec()), CallFailed("not found", "cluster x not found")),
        (
            UpdateCluster("x", 1, ClusterSpec(name="other")),
            CallFailed("invalid argument", "modification of cluster name is not allowed"),
        ),
        (
            UpdateCluster("x", 1, ClusterSpec(dispatcher_heartbeat=-1)),
            CallFailed("invalid argument", "heartbeat time period cannot be a negative duration"),
        ),
    ],
)
def test_missing_objects_and_invalid_requests_are_refused(harness, request_, answer):
    assert harness.request(request_) == answer


def test_api15_the_clusters_settings_change(harness):
    put(harness, Cluster("c", ClusterSpec()))
    put(harness, replace(Cluster("c", ClusterSpec()), meta=replace(NODE.meta, version=2)))
    answer = harness.request(UpdateCluster("c", 2, ClusterSpec(task_history_limit=1)))
    assert isinstance(answer, ClusterResult)
    assert harness.request(GetCluster()) == answer
    assert answer.cluster.spec.task_history_limit == 1


def test_services_are_listed_by_name_or_id_in_order_of_id(harness):
    services = [created(harness, name) for name in ("a", "b", "c")]
    every = harness.request(ListServices()).services
    assert [s.id for s in every] == sorted(s.id for s in services)
    chosen = harness.request(
        ListServices(names=("A", "nosuch"), ids=(services[2].id, services[0].id))
    )
    assert {s.spec.name for s in chosen.services} == {"a", "c"}
    assert harness.request(ListServices(names=("nosuch",))).services == ()


def test_tasks_are_listed_by_service_and_node(harness):
    spec = build_service_spec().task
    new, wish = TaskStatus(TaskState.NEW), TaskState.RUNNING
    for service in ("s1", "s2"):
        for node in ("n1", "n2"):
            put(harness, Task(f"{service}-{node}", spec, service, service, new, wish, 1, node))

    def ids(**filters):
        return [task.id for task in harness.request(ListTasks(**filters)).tasks]

    assert ids() == ["s1-n1", "s1-n2", "s2-n1", "s2-n2"]
    assert ids(service_ids=("s1",)) == ["s1-n1", "s1-n2"]
    assert ids(node_ids=("n2",)) == ["s1-n2", "s2-n2"]
    assert ids(service_ids=("s2", "s1"), node_ids=("n1",)) == ["s1-n1", "s2-n1"]
    assert ids(service_ids=("s3",)) == []


def test_nodes_are_found_by_host_name(harness):
    put(harness, NODE, replace(NODE, id="n2", description=NodeDescription("w2")))
    assert [node.id for node in harness.request(ListNodes(names=("W2",))).nodes] == ["n2"]
    assert [node.id for node in harness.request(ListNodes(ids=("n1", "n9"))).nodes] == ["n1"]


def test_waiting_writes_are_bounded(harness, monkeypatch):
    monkeypatch.setattr(api, "PENDING_WRITES_LIMIT", 2)
    monkeypatch.setattr(ControlApiHarness, "propose", lambda self, name, changes: None)
    for number in range(3):
        request = CreateService(build_service_spec(f"s{number}"))
        harness.api.handle(CallerRef(number), Identity("client"), request)
    (refused,) = harness.responses
    assert refused.code == "unavailable"


@pytest.mark.parametrize(
    "name",
    [
        "nginx", "nginx:1.25", "localhost/x", "localhost:5000/x/y:tag", "host.name/x:Tag_1",
        "a/b/c",
        "docker.io/library/nginx", "a--b", "a.b__c", "sha256:" + "a" * 64,
        "nginx:1@sha256:" + "a" * 64, "UPPER.example/x",
    ],
)  # fmt: skip
def test_valid_image_references_are_accepted(name):
    assert is_image_name(name)


@pytest.mark.parametrize(
    "name",
    [
        "", "a..b", "[::1]:5000/x", "nginx:", "UPPER", "nginx@sha256:abc", "http://x/y", "a" * 64,
        "-x", "{{", "ngi nx", "a___b", "nginx:" + "t" * 129, "nginx@sha512:" + "a" * 64,
        "nginx@sha256:" + "A" * 64, "x/" + "y" * 254, "nginx\n", "/x", "x/", "é",
    ],
)  # fmt: skip
def test_invalid_image_references_are_refused(name):
    assert not is_image_name(name)
