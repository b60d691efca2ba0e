"""A node's load balancers follow the endpoint table."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.discovery import Endpoint, IngressPort, ServiceDiscovery


def task_of(service, address, virtual_ip):
    return Endpoint(
        id=f"{service}.1",
        network="ingress",
        name=f"{service}.1",
        address=address,
        service=service,
        service_id=service,
        virtual_ip=virtual_ip,
        ports=(IngressPort(8080, 80),),
    )


def test_the_later_of_two_services_with_one_port_gets_its_requests():
    old, new = task_of("old", "10.0.0.5", "10.0.0.2"), task_of("new", "10.0.0.6", "10.0.0.3")
    discovery = ServiceDiscovery()
    discovery.add(old)
    discovery.add(new)
    assert discovery.balancer_of_port(8080).servers == [new.address]
    discovery.remove(new)
    assert discovery.balancer_of_port(8080).servers == [old.address]


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_changed_port_opens_only_if_load_balancers_may_share_their_virtual_ip(is_shared):
    old = task_of("web", "10.0.0.5", "10.0.0.2")
    new = replace(old, id="web.2", address="10.0.0.6", ports=(IngressPort(9090, 80),))
    discovery = ServiceDiscovery(shares_virtual_ips=is_shared)
    discovery.add(old)
    discovery.add(new)
    discovery.remove(old)
    assert discovery.open_ports == ([*new.ports] if is_shared else [])
    assert (discovery.balancer_of_port(9090) is not None) == is_shared


@given(
    aliases=st.lists(st.frozensets(st.sampled_from("abc")), min_size=3, max_size=3),
    steps=st.lists(st.tuples(st.sampled_from(["add", "disable", "remove"]), st.integers(0, 2))),
)
def test_a_counted_alias_resolves_exactly_while_a_task_has_it(aliases, steps):
    discovery = ServiceDiscovery(counts_aliases=True)
    present = set()
    for action, number in steps:
        task = replace(
            task_of("web", f"10.0.1.{number + 5}", "10.0.1.2"),
            id=f"web.{number}",
            network="front",
            ports=(),
            aliases=tuple(sorted(aliases[number])),
        )
        getattr(discovery, action)(task)
        if action == "add":
            present.add(number)
        elif action == "remove":
            present.discard(number)
        resolved = {alias for alias in "abc" if discovery.resolve("front", alias) == ["10.0.1.2"]}
        assert resolved == {alias for other in present for alias in aliases[other]}


@given(
    st.lists(
        st.tuples(
            st.sampled_from(["add", "disable", "remove"]),
            st.sampled_from(["web", "api"]),
            st.sampled_from(["10.0.0.5", "10.0.0.6"]),
            st.sampled_from([8080, 9090]),
        )
    )
)
def test_the_endpoints_at_an_address_are_those_of_the_load_balancers(steps):
    discovery = ServiceDiscovery()
    for action, service, address, port in steps:
        endpoint = replace(task_of(service, address, "10.0.0.2"), ports=(IngressPort(port, 80),))
        getattr(discovery, action)(endpoint)
        balancers = [binding.balancers["ingress"] for binding in discovery.services.values()]
        entries = [entry for balancer in balancers for entry in balancer.endpoints.items()]
        expected = sorted(id for id, known in entries if known == address)
        assert sorted(discovery.endpoints_at("ingress", address)) == expected
