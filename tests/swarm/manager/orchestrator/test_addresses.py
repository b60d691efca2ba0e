"""The allocator assigns subnets, ports and addresses, also after a change of the leader."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.check.swarm.addresses import AddressesAreReleased, AddressesAreUnique
from simswarm.scenario.model import Cluster
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.allocator import Allocator
from simswarm.swarm.model.networks import (
    VXLAN_IDS,
    Driver,
    IpamConfig,
    NetworkReference,
    NetworkSpec,
    Subnet,
)
from simswarm.swarm.model.objects import Network, Node, Service, Task, TaskState
from simswarm.swarm.model.specs import ClusterSpec, EndpointMode, EndpointSpec, Port
from tests.check.watch import Watch
from tests.swarm.manager.orchestrator.harness import (
    ControlLoopHarness,
    cluster,
    node,
    service,
    spec,
    task,
)

NEW, PENDING, RUNNING = TaskState.NEW, TaskState.PENDING, TaskState.RUNNING
INGRESS = Network("ingress", NetworkSpec("ingress", ingress=True))
SMALL = IpamConfig(subnets=(Subnet("10.9.0.0/29"),))
"""Addresses .1 to .6, of which the gateway has the first."""


def network(id: str, plan: IpamConfig | None = None, driver: str = "overlay") -> Network:
    return Network(id, NetworkSpec(id, Driver(driver), addresses=plan))


def on(id: str, *networks: str, ports: tuple[Port, ...] = (), **fields: Any) -> Service:
    references = tuple(NetworkReference(one) for one in networks)
    if ports or "mode" in fields:
        fields["endpoint"] = EndpointSpec(fields.pop("mode", EndpointMode.VIP), ports)
    return service(id, task=spec(networks=references), **fields)


def allocator(bench: ControlLoopHarness) -> Allocator:
    loop = bench.loops["allocator"]
    assert isinstance(loop, Allocator)
    return loop


def lead(bench: ControlLoopHarness) -> None:
    """Another manager takes over."""
    bench.stop()
    bench.start(Allocator(bench.lead()))


def started(*items: object) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(cluster(), *items)
    bench.start(Allocator(bench.lead()))
    return bench


def virtual(bench: ControlLoopHarness, id: str) -> dict[str, str]:
    found = bench.store.get(Service, id)
    assert found is not None
    return {} if found.endpoint is None else dict(map(tuple, _pairs(found)))


def _pairs(of: Service) -> list[tuple[str, str]]:
    assert of.endpoint is not None
    return [(one.network_id, one.address) for one in of.endpoint.virtual_ips]


def ports(bench: ControlLoopHarness, id: str) -> list[int]:
    found = bench.store.get(Service, id)
    assert found is not None
    return [] if found.endpoint is None else [port.published for port in found.endpoint.ports]


def addresses(bench: ControlLoopHarness, id: str) -> dict[str, tuple[str, ...]]:
    return {one.network_id: one.addresses for one in bench.task(id).networks}


def end(bench: ControlLoopHarness, id: str) -> None:
    old = bench.task(id)
    bench.put(replace(old, status=replace(old.status, state=TaskState.SHUTDOWN)))


def test_alc01_networks_services_and_tasks_get_their_allocations():
    web = on("web", "front", ports=(Port(80),))
    bench = started(INGRESS, network("front"), web, task("t1", web))
    front = bench.store.get(Network, "front")
    assert front is not None
    assert front.subnets == (Subnet("10.0.1.0/24", gateway="10.0.1.1"),)
    assert front.vxlan_ids == "4097"
    assert virtual(bench, "web") == {"ingress": "10.0.0.2/24", "front": "10.0.1.2/24"}
    assert ports(bench, "web") == [30_000]
    assert addresses(bench, "t1") == {"ingress": ("10.0.0.3/24",), "front": ("10.0.1.3/24",)}
    assert bench.task("t1").status.state == PENDING
    bench.put(task("t2", web, 2))
    assert addresses(bench, "t2")["front"] == ("10.0.1.4/24",)


def test_alc01_a_task_waits_for_its_service_and_deleted_objects_release_addresses():
    web = on("web", "front")
    bench = started(INGRESS, web, task("t1", web))
    assert bench.task("t1").status.state == NEW
    bench.put(network("front"), on("other"))
    bench.delete(Service, "other")
    assert bench.task("t1").status.state == PENDING
    for kind, id in ((Task, "t1"), (Service, "web"), (Network, "front")):
        bench.delete(kind, id)
    assert allocator(bench).allocated_count == 0


def test_a_network_that_overlaps_another_waits_until_that_is_gone():
    bench = started(INGRESS, network("a", SMALL), network("b", SMALL))
    waiting = bench.store.get(Network, "b")
    assert waiting is not None
    assert waiting.state is None
    bench.delete(Network, "a")
    allocated = bench.store.get(Network, "b")
    assert allocated is not None
    assert allocated.subnets[0].gateway == "10.9.0.1"


@pytest.mark.parametrize("asked", ["x", "4097,", "4294967296", "9" * 5_000])
def test_a_network_that_requests_an_invalid_vxlan_id_waits(asked):
    spec = NetworkSpec("odd", Driver("overlay", ((VXLAN_IDS, asked),)))
    bench = started(INGRESS, Network("odd", spec), network("front"))
    odd, front = (bench.store.get(Network, id) for id in ("odd", "front"))
    assert odd.state is None
    assert front.state is not None


def test_subnets_are_sized_as_configured():
    bench = ControlLoopHarness()
    told = ClusterSpec(address_pool="192.168.0.0/16", subnet_size=28)
    bench.load(replace(cluster(), spec=told), INGRESS, network("front"))
    bench.start(Allocator(bench.lead()))
    front = bench.store.get(Network, "front")
    assert front is not None
    assert front.subnets == (Subnet("192.168.0.16/28", gateway="192.168.0.17"),)


def test_a_large_swarm_begins_with_subnets_large_enough_for_its_nodes():
    assert (Cluster(workers=3).prefix, Cluster(workers=300).prefix) == (24, 16)
    assert Cluster(workers=300, subnet_size=20).prefix == 20


@pytest.mark.parametrize("driver", ["bridge", "host", "macvlan", "ipvlan"])
def test_node_local_networks_need_no_addresses(driver):
    web = on("web", "local")
    bench = started(INGRESS, network("local", driver=driver), web, task("t1", web))
    assert addresses(bench, "t1") == {"local": ()}
    assert bench.task("t1").status.state == PENDING


def test_alc02_alc03_no_address_is_allocated_twice_across_leader_changes():
    web = on("web", "front")
    bench = started(INGRESS, network("front"), web, *(task(f"t{n}", web, n) for n in range(9)))
    before = {id: addresses(bench, id) for id in ("t0", "t8")}
    lead(bench)
    bench.put(*(task(f"n{n}", web, n) for n in range(9)))
    given = [addresses(bench, one.id)["front"] for one in bench.tasks()]
    assert len(dict.fromkeys(given)) == 18
    assert {id: addresses(bench, id) for id in ("t0", "t8")} == before


def test_alc04_a_service_without_an_endpoint_spec_keeps_its_address():
    bench = started(INGRESS, network("front"), on("web", "front"))
    before = virtual(bench, "web")
    lead(bench)
    bench.put(on("api", "front"))
    assert virtual(bench, "web") == before == {"front": "10.0.1.2/24"}
    assert virtual(bench, "api") == {"front": "10.0.1.3/24"}


def test_alc05_networks_with_a_subnet_are_restored_before_those_without():
    late = network("a-late")
    bench = started(INGRESS, network("front"))
    bench.stop()
    bench.load(late)
    bench.start(Allocator(bench.lead()))
    subnets = {one.id: one.subnets[0].subnet for one in bench.store.find(Network)}
    expected = {"ingress": "10.0.0.0/24", "front": "10.0.1.0/24", "a-late": "10.0.2.0/24"}
    assert subnets == expected


def attached(bench: ControlLoopHarness, id: str) -> dict[str, tuple[str, ...]]:
    found = bench.store.get(Node, id)
    assert found is not None
    return {attachment.network_id: attachment.addresses for attachment in found.attachments}


def test_alc06_a_node_is_attached_while_a_task_there_uses_the_network():
    web = on("web", "front")
    bench = started(INGRESS, network("front"), node("n1"), web, task("t1", web))
    assert attached(bench, "n1") == {"ingress": ("10.0.0.2/24",)}
    old = bench.task("t1")
    status = replace(old.status, state=TaskState.ASSIGNED)
    bench.put(replace(old, node_id="n1", status=status))
    assert attached(bench, "n1")["front"] == ("10.0.1.4/24",)
    end(bench, "t1")
    assert attached(bench, "n1") == {"ingress": ("10.0.0.2/24",)}


def test_alc07_nodes_keep_their_addresses_when_the_leader_changes():
    bench = started(INGRESS, node("n2"))
    lead(bench)
    bench.put(node("n1"))
    assert attached(bench, "n2") == {"ingress": ("10.0.0.2/24",)}
    assert attached(bench, "n1") == {"ingress": ("10.0.0.3/24",)}


def test_alc08_alc09_a_service_whose_port_is_taken_waits_until_it_is_free():
    first, second = (on(id, ports=(Port(80, 8080),)) for id in ("a", "b"))
    bench = started(INGRESS, first, second, task("t1", second))
    assert (ports(bench, "a"), ports(bench, "b")) == ([8080], [])
    assert bench.task("t1").status.state == NEW
    bench.delete(Service, "a")
    assert ports(bench, "b") == [8080]
    assert bench.task("t1").status.state == PENDING


def changed(bench: ControlLoopHarness, id: str, *wanted: Port) -> None:
    old = bench.store.get(Service, id)
    assert old is not None
    bench.put(replace(old, spec=replace(old.spec, endpoint=EndpointSpec(ports=wanted))))


def test_alc10_without_ports_the_ingress_address_is_released_and_the_next_one_is_new():
    bench = started(INGRESS, on("web", ports=(Port(80),)))
    assert virtual(bench, "web") == {"ingress": "10.0.0.2/24"}
    changed(bench, "web")
    assert virtual(bench, "web") == {}
    changed(bench, "web", Port(80))
    assert virtual(bench, "web") == {"ingress": "10.0.0.3/24"}


def test_alc11_alc13_changed_ports_are_exchanged_and_chosen_ones_stay():
    bench = started(INGRESS, on("web", ports=(Port(80), Port(443))))
    assert ports(bench, "web") == [30_000, 30_001]
    changed(bench, "web", Port(80), Port(443, 8443))
    assert sorted(ports(bench, "web")) == [8443, 30_000]
    bench.put(on("api", ports=(Port(1, 30_001),)))
    assert ports(bench, "api") == [30_001]


def test_alc12_alc15_existing_allocations_are_left_alone():
    bench = started(INGRESS, network("front"), on("web", "front", ports=(Port(80),)))
    writes = len(bench.proposer.committed)
    lead(bench)
    assert len(bench.proposer.committed) == writes


def test_alc14_protocols_do_not_conflict_and_dynamic_ports_start_at_30000():
    bench = started(INGRESS, on("a", ports=(Port(53), Port(53, protocol="udp"))))
    assert ports(bench, "a") == [30_000, 30_000]
    bench.delete(Service, "a")
    bench.put(on("b", ports=(Port(53),)))
    assert ports(bench, "b") == [30_001], "a number that came back waits for its turn"


def test_alc16_changed_host_ports_are_copied():
    bench = started(INGRESS, on("web", ports=(Port(80, 8080, mode="host"),)))
    changed(bench, "web", Port(80, 9090, mode="host"))
    assert ports(bench, "web") == [9090]
    assert virtual(bench, "web") == {}


def test_dns_round_robin_services_get_no_virtual_ip():
    web = on("web", "front", mode=EndpointMode.DNSRR)
    bench = started(INGRESS, network("front"), web, task("t1", web))
    assert virtual(bench, "web") == {}
    assert addresses(bench, "t1") == {"front": ("10.0.1.2/24",)}


def test_tasks_that_find_no_address_wait_for_one_to_come_back():
    web = on("web", "small")
    tasks = [task(f"t{n}", web, n) for n in range(6)]
    bench = started(INGRESS, network("small", SMALL), web, *tasks)
    waiting = [one.id for one in bench.tasks() if one.status.state == NEW]
    assert waiting == ["t4", "t5"]
    end(bench, "t0")
    assert addresses(bench, "t4") == {"small": ("10.9.0.3/29",)}
    assert bench.task("t5").status.state == NEW


OPERATIONS = st.lists(
    st.one_of(
        st.tuples(st.just("service"), st.sampled_from("ab"), st.integers(0, 15)),
        st.tuples(st.just("task"), st.integers(0, 9), st.sampled_from("ab")),
        st.tuples(st.just("end"), st.integers(0, 9)),
        st.tuples(st.just("assign"), st.integers(0, 9), st.sampled_from(["n1", "n2"])),
        st.tuples(st.just("remove"), st.sampled_from("ab")),
        st.just(("lead",)),
    ),
    max_size=25,
)


def _operate(bench: ControlLoopHarness, operation: Any) -> None:
    match operation:
        case ("service", id, shape):
            networks = [one for bit, one in ((1, "front"), (2, "small")) if shape & bit]
            wanted = [Port(80)] if shape & 4 else []
            wanted += [Port(81, 8080 + ord(id))] if shape & 8 else []
            new, old = on(id, *networks, ports=tuple(wanted)), bench.store.get(Service, id)
            bench.put(new if old is None else replace(old, spec=new.spec))
        case ("task", number, id):
            of = bench.store.get(Service, id)
            if of is not None and bench.store.get(Task, f"t{number}") is None:
                bench.put(task(f"t{number}", of, number))
        case ("end" | "assign" as what, number, *rest):
            old_task = bench.store.get(Task, f"t{number}")
            if old_task is None:
                return
            if what == "end":
                bench.delete(Task, old_task.id)
            elif old_task.status.state == PENDING:
                status = replace(old_task.status, state=TaskState.ASSIGNED)
                bench.put(replace(old_task, node_id=rest[0], status=status))
        case ("remove", id):
            if bench.store.get(Service, id) is not None:
                bench.delete(Service, id)
        case ("lead",):
            lead(bench)


@settings(max_examples=150)
@given(OPERATIONS)
@pytest.mark.slow
def test_nothing_is_allocated_twice_and_everything_is_released(operations):
    bench = started()
    once = Watch(AddressesAreUnique).invariant
    back = AddressesAreReleased(once)
    bench.store.watch(_Told(once))
    bench.put(INGRESS, network("front"), network("small", SMALL), node("n1"), node("n2"))
    for operation in operations:
        _operate(bench, operation)
        held = allocator(bench).allocated_count
        assert held is not None
        back.check_for_leaks("m1", held)
    assert once.violations == back.violations == []
    for kind in (Task, Service, Node, Network):
        for item in bench.store.find(kind):
            bench.delete(kind, item.id)
    assert allocator(bench).allocated_count == 0


class _Told:
    """Tells an invariant of what is committed."""

    def __init__(self, invariant: AddressesAreUnique) -> None:
        self.invariant = invariant

    def on_changes(self, changes, index) -> None:
        self.invariant.on_committed(changes, index)
