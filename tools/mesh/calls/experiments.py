"""Runs the named cases on a real swarm of three engines, and prints each as a line of JSON.

`disk/init` starts this in the virtual machine.
"""

from __future__ import annotations

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tools.mesh.calls import cases
from tools.mesh.calls.cases import CASES, Case, Flow, Request, Run, Service, Step
from tools.mesh.calls.client import Client
from tools.mesh.client import use_exponential_syn_backoff
from tools.mesh.experiments import FOLDER, describe_software, print_run
from tools.mesh.observer import PATIENCE
from tools.servers.bed import TestBed, run
from tools.servers.namespaces import enter, look_up

OWN_NAMESPACE = Path("/proc/thread-self/ns/net")
CREATE_SERVICE = "service create --detach --no-resolve-image --network app"
HEALTH_CHECK = f'HEALTHCHECK --interval={cases.HEALTH_INTERVAL}s CMD ["/server", "check"]'
FIREWALL = """
table bridge faults {
    set isolated { type ifname; }
    chain forward {
        # This must run before br_netfilter, which skips other hooks of its priority, 0.
        type filter hook forward priority -200
        iifname @isolated drop
        oifname @isolated drop
    }
}
"""
"""The rules for partitions. They apply only between nodes, so external clients reach every node."""


class Experiment:
    """One run of a case."""

    def __init__(self, bed: TestBed, case: Case) -> None:
        self._case = case
        self._hosts = dict(zip(case.nodes, bed.hosts.values(), strict=True))
        self._caller = self._hosts[case.caller]

    def prepare(self) -> None:
        """Replace the services of the previous case, and wait until the new tasks run."""
        leader, *others = self._hosts.values()
        for existing in leader.ask("/services", PATIENCE):
            if existing["Spec"]["Name"] != "client":
                leader.must_run(f"service rm {existing['ID']}")
        clients = len(self._hosts)
        self._wait_for_running_tasks(clients)
        if self._case.managers > 1:
            leader.must_run(f"node promote {' '.join(host.name for host in others)}")
            time.sleep(cases.SETTLE)
        for service in self._case.services:
            leader.must_run(self._build_create_command(service))
        replicas = sum(service.replicas for service in self._case.services)
        self._wait_for_running_tasks(clients + replicas)
        time.sleep(cases.SETTLE)

    def record(self) -> Run:
        """Perform the steps while the flows send their requests."""
        containers = self._caller.ask("/containers/json", PATIENCE)
        (client,) = (found for found in containers if found["Names"][0].startswith("/client."))
        namespace = self._caller.network_of(client["Id"])
        origin = time.monotonic() + cases.LEAD_IN + 1  # The threads get a second to start.
        step_times = []
        # A thread is in one network namespace, so each route needs a thread of its own.
        with ThreadPoolExecutor() as threads:
            inside = threads.submit(asyncio.run, self._send("vip", namespace, origin))
            outside = threads.submit(asyncio.run, self._send("mesh", OWN_NAMESPACE, origin))
            for step in self._case.steps:
                time.sleep(origin + step.time - time.monotonic())
                self._perform(step)
                step_times.append(round(time.monotonic() - origin, 2))
        return Run(inside.result() | outside.result(), tuple(step_times))

    def _build_create_command(self, service: Service) -> str:
        words = [
            f"{CREATE_SERVICE} --name {service.name} --replicas {service.replicas}",
            f"--publish {cases.PUBLISHED_PORTS[service.name]}:{cases.SERVER_PORT}",
            f"--update-order {service.order}",
        ]
        if service.node is not None:
            words.append(f"--constraint node.hostname=={self._hosts[service.node].name}")
        elif self._case.managers == 1:
            words.append("--constraint node.role==worker")
        if not service.has_health_check:
            words.append("--no-healthcheck")
        return " ".join([*words, "server /server"])

    def _wait_for_running_tasks(self, expected: int) -> None:
        deadline = time.monotonic() + PATIENCE
        while True:
            statuses = [task["Status"] for task in self._hosts["m1"].ask("/tasks", PATIENCE)]
            if sum(status["State"] == "running" for status in statuses) == expected:
                return
            if time.monotonic() > deadline:
                raise RuntimeError(f"expected {expected} running tasks, but found {statuses}")
            time.sleep(2)

    async def _send(
        self, route: str, namespace: Path, origin: float
    ) -> dict[str, tuple[Request, ...]]:
        """Send the requests of a route's flows from a network namespace."""
        enter(namespace)
        use_exponential_syn_backoff()
        slots = self._case.slots
        senders = {
            flow.name: asyncio.create_task(self._create_client(flow, origin).send_all(slots))
            for flow in self._case.flows
            if flow.route == route
        }
        return {name: await sender for name, sender in senders.items()}

    def _create_client(self, flow: Flow, origin: float) -> Client:
        async def resolve() -> list[str]:
            if flow.route == "mesh":
                return [self._hosts[flow.node].address]
            return await look_up(OWN_NAMESPACE, flow.service, PATIENCE)

        port = cases.PUBLISHED_PORTS[flow.service] if flow.route == "mesh" else cases.SERVER_PORT
        return Client(flow, resolve, port, origin)

    def _perform(self, step: Step) -> None:
        if step.action == "update":
            self._caller.must_run(f"service update --detach --force {step.target}")
            return
        host = self._hosts[step.target]
        match step.action:
            case "crash":
                # The link goes first, because the kernel closes a killed process's connections.
                host.unplug()
                host.kill()
                host.unwire()
            case "boot":
                host.wire()
                host.boot()
            case "partition":
                run(f"nft add element bridge faults isolated {{ {host.bridge_port} }}")
            case "heal":
                run("nft flush set bridge faults isolated")


def _form_swarm() -> TestBed:
    """Start a swarm that has the server's image, an overlay network, and a client on each node."""
    bed, archive = TestBed(FOLDER, size=3), FOLDER / "image.tar"
    run(f"echo '{FIREWALL}' | nft --file -")
    run(f"tar -cf {archive} -C / server")
    bed.up()
    for host in bed.hosts.values():
        host.must_run(f"image import --change '{HEALTH_CHECK}' {archive} server")
    bed.form()
    leader = bed.hosts["node-1"]
    leader.must_run("network create --driver overlay app")
    # These tasks only provide the network namespaces from which virtual IPs are called.
    leader.must_run(f"{CREATE_SERVICE} --name client --mode global --no-healthcheck server /server")
    return bed


def main() -> None:
    """Form the swarm, and run the cases. Stopping the machine removes everything."""
    bed = _form_swarm()
    software = describe_software(bed)
    for name in sys.argv[1:]:
        print(f"starting {name}", file=sys.stderr)
        experiment = Experiment(bed, CASES[name])
        experiment.prepare()
        print_run(name, software, experiment.record())


if __name__ == "__main__":
    main()
