"""Collects what happens to the tasks of a real swarm, from its engines and its IPVS tables."""

from __future__ import annotations

import asyncio
import json
import re
import time
from collections.abc import Iterator, Mapping
from datetime import datetime
from ipaddress import IPv4Address, ip_interface
from pathlib import Path
from typing import Any

from tools.mesh.cases import CRASHED, ENTRIES, Change, Event
from tools.servers.bed import Host
from tools.servers.namespaces import enter

PATIENCE = 120
"""The timeout of a question to an engine."""
POLL_INTERVAL = 0.1
_BACKEND = re.compile(r"-> ([0-9A-F]{8}):\w+ +Masq +(\d+)")
_CHANGES: Mapping[str, Change] = {
    "start": "start",
    "health_status: healthy": "healthy",
    "kill 15": "sigterm",
    "die": "exit",
}


class Observer:
    """The observations of one run."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts = hosts
        self._tables: list[tuple[float, str, Change, str]] = []
        """The time, backend address, change and node of each change of an IPVS table."""
        self._containers: list[Event] = []
        self._listeners: list[Event] = []
        self._crash: list[tuple[float, Change]] = []

    async def watch(self) -> None:
        """Observe until cancelled."""
        async with asyncio.TaskGroup() as group:
            for node in self._hosts:
                group.create_task(self._follow_engine(node))
            for node in ENTRIES:
                group.create_task(self._follow_table(node))

    def note_crash(self) -> None:
        """Note that the worker has just crashed."""
        self._crash.append((time.time(), "crash"))

    def count(self, change: Change) -> int:
        """Return the number of containers that have gone through a change."""
        return sum(event.change == change for event in self._containers)

    def read_logs(self, node: str) -> None:
        """Note when a node's containers began to listen, which is when they log their only line."""
        for container in self._hosts[node].ask("/containers/json?all=1", PATIENCE):
            task = container["Labels"]["com.docker.swarm.task.id"]
            if line := self._hosts[node].must_run(f"logs --timestamps {container['Id']}"):
                moment = datetime.fromisoformat(line.split()[0]).timestamp()
                self._listeners.append(Event(moment, task, "listen", node))

    def events(self, tasks: list[Any]) -> Iterator[Event]:
        """Yield the events of the tasks that the manager lists, in no particular order."""
        for task in tasks:
            own = [e for e in (*self._containers, *self._listeners) if e.task == task["ID"]]
            yield from own
            if any(event.node == CRASHED for event in own):
                yield from (Event(at, task["ID"], change, CRASHED) for at, change in self._crash)
            address = str(ip_interface(task["NetworksAttachments"][0]["Addresses"][0]).ip)
            for at, backend, change, node in self._tables:
                if backend == address:
                    yield Event(at, task["ID"], change, node)

    async def _follow_engine(self, node: str) -> None:
        command = ["--host", self._hosts[node].url, "events", "--format", "{{json .}}"]
        command += ["--since", str(time.time())]
        client = await asyncio.create_subprocess_exec(
            "docker", *command, stdout=asyncio.subprocess.PIPE
        )
        assert client.stdout is not None, "the output is piped"
        try:
            async for line in client.stdout:
                self._note_engine_event(node, json.loads(line))
        finally:
            if client.returncode is None:
                client.kill()
            await client.wait()

    def _note_engine_event(self, node: str, event: Any) -> None:
        at, attributes = event["timeNano"] / 1e9, event["Actor"]["Attributes"]
        action = f"{event['Action']} {attributes.get('signal', '')}".strip()
        if event["Type"] == "container" and action in _CHANGES:
            task = attributes["com.docker.swarm.task.id"]
            self._containers.append(Event(at, task, _CHANGES[action], node))
        elif event["Type"] == "node" and attributes.get("state.new") == "down":
            if not self._crash or attributes["name"] != self._hosts[CRASHED].name:
                raise RuntimeError(f"{attributes['name']} is down: the machine is too slow")
            self._crash.append((at, "node down"))

    async def _follow_table(self, node: str) -> None:
        ingress = self._hosts[node].path_of("/run/docker/netns/ingress_sbox")
        # dockerd creates an empty file first, and then mounts the namespace on it.
        while not ingress.exists() or ingress.stat().st_dev == ingress.parent.stat().st_dev:
            await asyncio.sleep(POLL_INTERVAL)
        with Path("/proc/thread-self/ns/net").open("rb") as home:
            enter(ingress)
            table = Path("/proc/thread-self/net/ip_vs").open()  # noqa: SIM115
            enter(Path(f"/proc/self/fd/{home.fileno()}"))
        before: dict[str, Change] = {}
        with table:
            while True:
                table.seek(0)
                now: dict[str, Change] = {
                    str(IPv4Address(int(address, 16))): "added" if int(weight) else "disabled"
                    for address, weight in _BACKEND.findall(table.read())
                }
                for address in before | now:
                    if now.get(address) != before.get(address):
                        change = now.get(address, "removed")
                        self._tables.append((time.time(), address, change, node))
                before = now
                await asyncio.sleep(POLL_INTERVAL)
