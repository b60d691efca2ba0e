"""A node's load balancers follow the endpoint table."""

from __future__ import annotations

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
