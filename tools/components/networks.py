"""Runs recorded test cases for the allocator, and reports addresses, ports and ids per step."""

from __future__ import annotations

from functools import partial
from operator import methodcaller
from typing import Any

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.allocator import Allocator
from simswarm.swarm.manager.orchestrator.tasks import new_task
from simswarm.swarm.model.networks import Driver, IpamConfig, NetworkReference, NetworkSpec, Subnet
from simswarm.swarm.model.objects import STATE_NAMES, Network, Service, Task
from simswarm.swarm.model.specs import Port
from simswarm.swarm.store import Tx
from tools.components import objects
from tools.components.bench import Bench, Case

_QUIET = 0.08
"""Simulated seconds in which the allocator finishes each step."""


def allocator(case: JsonMapping) -> JsonMapping:
    """Run the allocator: create the networks one by one, then carry out the steps."""
    bench = Bench()
    networks = [_network(item) for item in case.get("networks") or ()]
    bench.load(*(network for network in networks if network.spec.ingress))
    bench.start(Allocator(bench.lead()))
    for network in networks:
        if not network.spec.ingress:
            bench.change(methodcaller("create", network))
    bench.run(_QUIET)
    after = [_snapshot(bench)]
    for step in case.get("steps") or ():
        bench.change(partial(_operate, bench, step))
        bench.run(_QUIET)
        after.append(_snapshot(bench))
    return {"after_each_step": after}


def _network(item: JsonMapping) -> Network:
    plan = None
    if item.get("subnet"):
        plan = IpamConfig(subnets=(Subnet(item["subnet"], gateway=item.get("gateway") or ""),))
    driver = Driver(item["driver"]) if item.get("driver") else None
    ingress = bool(item.get("ingress"))
    return Network(item["id"], NetworkSpec(item["id"], driver, addresses=plan, ingress=ingress))


def _operate(bench: Bench, step: JsonMapping, tx: Tx) -> None:
    match step["op"]:
        case "create_service":
            tx.create(_service(step))
        case "update_service":
            wanted = _service(step)
            old = tx.get(Service, wanted.id)
            if old is not None:
                tx.update(replace(wanted, meta=old.meta, endpoint=old.endpoint))
        case "delete_service":
            tx.delete(Service, step["id"])
        case "create_task":
            service = tx.get(Service, step["service"]["id"])
            if service is None:
                raise InvalidSpec(f"no service {step['service']['id']!r}")
            new = new_task(tx, service, bench.entropy, slot=1)
            tx.create(replace(new, id=step["id"]))
        case "task_state" | "delete_task":
            Case(bench).operate(tx, step)


def _service(step: JsonMapping) -> Service:
    service = objects.service(step["service"])
    networks = tuple(NetworkReference(id) for id in step.get("networks") or ())
    task = replace(service.spec.task, networks=networks)
    return replace(service, spec=replace(service.spec, task=task))


def _snapshot(bench: Bench) -> JsonMapping:
    store = bench.store
    return {
        "networks": {network.id: _network_facts(network) for network in store.find(Network)},
        "services": {service.id: _service_facts(service) for service in store.find(Service)},
        "tasks": {task.id: _task_facts(task) for task in store.find(Task)},
    }


def _network_facts(network: Network) -> dict[str, Any]:
    if network.state is None:
        return {"allocated": False}
    pools = [f"{subnet.subnet} gateway {subnet.gateway}" for subnet in network.subnets]
    return {
        "allocated": True,
        "driver": network.state.name,
        "vxlan_ids": network.vxlan_ids,
        "pools": pools,
    }


def _service_facts(service: Service) -> dict[str, Any]:
    endpoint = service.endpoint
    if endpoint is None:
        return {"ports": [], "virtual_ips": []}
    addresses = sorted(f"{vip.network_id} {vip.address}" for vip in endpoint.virtual_ips)
    return {"ports": _ports(endpoint.ports), "virtual_ips": addresses}


def _task_facts(task: Task) -> dict[str, Any]:
    return {
        "state": STATE_NAMES[task.status.state],
        "message": task.status.message,
        "addresses": sorted(
            f"{attachment.network_id} {address}"
            for attachment in task.networks
            for address in attachment.addresses
        ),
        "ports": [] if task.endpoint is None else _ports(task.endpoint.ports),
    }


def _ports(ports: tuple[Port, ...]) -> list[str]:
    return sorted(f"{port.protocol} {port.published}->{port.target} {port.mode}" for port in ports)
