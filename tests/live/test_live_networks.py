"""Containers of simswarm's nodes reach each other across hosts, and keep their volumes there."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from simswarm.live.options import LiveOptions
from simswarm.live.runner import LiveRunner
from simswarm.live.session import start_swarm
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import take_down
from simswarm.scenario.loading.load import read_scenario
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.wire.control import RemoveService

pytestmark = [pytest.mark.slow, pytest.mark.live]

SERVE = (
    "echo $$HOSTNAME >>/data/index.html; busybox yes | busybox head -c 300000 >/data/large; "
    "trap exit TERM; busybox httpd -p 80 -h /data; busybox sleep 1000 & wait"
)
SCENARIO = """
simswarm: 1
cluster: {managers: 1, workers: 1, raft: {tick: 200ms}, dispatcher_heartbeat: 60s, node: {boot: 0s}}
stack:
  services:
    web:
      image: IMAGE
      command: [/bin/sh, -c, "SERVE"]
      hostname: "{{.Node.Hostname}}"
      networks: [front]
      volumes: ["data:/data"]
      ports: ["8080:80", "7000:7/udp", {target: 80, published: 8081, mode: host}]
      deploy: {mode: global}
    near:
      image: IMAGE
      networks: [front, back]
      sysctls: {net.core.somaxconn: 77}
      volumes: ["/srv/near:/srv"]
      deploy: {placement: {constraints: [node.role == worker]}}
  networks: {front: {}, back: {}}
  volumes: {data: {}}
"""
BOTH = ["m1", "w1"]


class Swarm:
    """A running swarm, and commands in its hosts."""

    def __init__(self, runner: LiveRunner, engine: Any) -> None:
        self.runner, self._engine = runner, engine
        self.world = runner._live

    def in_host(self, node: str, script: str) -> list[str]:
        """Return the words that a script prints in the network namespace of a node."""
        command = ["ip", "netns", "exec", "boot", "sh", "-c", script]
        created = self._engine.exec_create(self.world.fleet.hosts[node].container, command)
        return sorted(self._engine.exec_start(created).decode().split())

    def in_task(self, node: str, service: str, script: str) -> list[str]:
        container = f"$(docker ps -qf label=simswarm.service={service})"
        return self.in_host(node, f"docker exec {container} sh -c {shlex.quote(script)}")

    def wait_for(self, read: Callable[[], Any], wanted: Any) -> None:
        limit = self.runner.end + 180 * SECOND
        while (found := read()) != wanted:
            assert self.runner.end < limit, found
            self.runner.advance(self.runner.end + 500 * MILLISECOND)

    def wait_for_both_tasks(self) -> None:
        for node in BOTH:
            self.wait_for(lambda node=node: self.in_host(node, twice("198.19.0.2:8080")), BOTH)
        self.wait_for(lambda: self.in_task("w1", "near", twice("web")), BOTH)


def get(url: str) -> str:
    return f"busybox timeout 10 busybox wget -qO- {url} 2>/dev/null"


def twice(url: str) -> str:
    return f"{get(url)}; {get(url)}"


@pytest.fixture
def swarm(machine, engine, images, tmp_path) -> Iterator[Swarm]:
    text = SCENARIO.replace("IMAGE", f'"{images["web"]}"').replace("SERVE", SERVE)
    reading, _ = read_scenario(text, {}, keep_secrets=True)  # as `live run` does
    scenario, folder = reading.scenario, StateFolder("overlay", tmp_path)
    try:
        world = start_swarm(folder, scenario, LiveOptions())
        try:
            started = Swarm(LiveRunner(scenario, world, allow_privileges=True), engine)
            started.runner.form()
            started.wait_for_both_tasks()
            yield started
        finally:
            world.close()
    finally:
        take_down(folder, gently=False)


def test_containers_are_reached_by_name_and_by_port_but_only_on_their_networks(swarm):
    assert swarm.in_task("w1", "web", twice("web")) == BOTH, "a task reaches itself, too"
    assert swarm.in_host("m1", twice("198.19.0.2:8081")) == ["w1", "w1"]
    assert swarm.in_task("w1", "near", f"({twice('web/large')}) | busybox wc -c") == ["600000"]

    # Only the task on w1 answers; every second datagram goes there.
    process = "$(docker inspect -f {{.State.Pid}} $(docker ps -qf label=simswarm.service=web))"
    boot = "nsenter --target $(pgrep -x dockerd) --pid --mount"
    echo = f"{boot} nsenter --target {process} --net socat UDP-RECVFROM:7 PIPE"
    swarm.in_host("w1", f"{echo} >/dev/null 2>&1 &")
    datagram = "echo echo | socat - UDP:198.19.0.1:7000 2>/dev/null"
    swarm.wait_for(lambda: swarm.in_host("m1", datagram), ["echo"])

    address = "$(docker network inspect back -f '{{range .Containers}}{{.IPv4Address}}{{end}}')"
    (back,) = swarm.in_host("w1", f"echo {address} | cut -d/ -f1")
    ping = f"busybox ping -c1 -W1 {back} >/dev/null; echo $?"
    assert (swarm.in_host("w1", ping), swarm.in_task("w1", "web", ping)) == (["0"], ["1"])

    settings = "busybox cp /proc/sys/net/core/somaxconn /srv"
    assert swarm.in_task("w1", "near", settings) == []
    assert swarm.in_host("w1", "cat /srv/near/somaxconn") == ["77"]


@pytest.mark.soak
def test_networks_follow_a_node_through_a_pause_a_restart_and_a_removal(swarm):
    swarm.world.pause("w1")
    assert swarm.in_host("w1", twice("198.19.0.2:8080")) == BOTH
    swarm.world.resume("w1")

    swarm.in_host("w1", "nft add chain ip simswarm left_over")
    swarm.world.crash("w1", lose="nothing", containers="run")
    assert swarm.in_host("w1", twice("198.19.0.2:8080")) == BOTH
    swarm.world.restart("w1")
    swarm.wait_for(lambda: "left_over" in swarm.in_host("w1", "nft list ruleset"), False)
    swarm.wait_for_both_tasks()

    # Each new container adds a line to the page in its host's volume.
    swarm.world.crash("w1", lose="nothing")
    swarm.world.restart("w1")
    swarm.wait_for(lambda: swarm.in_host("m1", get("198.19.0.2:8081")), ["w1", "w1"])
    swarm.wait_for(lambda: swarm.in_task("w1", "near", twice("web")), ["m1", "w1", "w1"])

    for service in swarm.runner.simulation.view.committed.services_by_name.values():
        swarm.world.call("m1", RemoveService(service.service.id), lambda *_: None, 60 * SECOND)
    left = "docker network ls -f type=custom --format {{.Name}}; ip -br link | grep -c ^vx"
    for node in BOTH:
        swarm.wait_for(lambda node=node: swarm.in_host(node, left), ["1", "ingress"])
        assert "numgen" not in swarm.in_host(node, "nft list ruleset")
