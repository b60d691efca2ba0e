"""A real single-manager swarm in its own namespaces, and its simulated counterpart.

The manager, m1, is drained. Both swarms run command lines and return their objects, without the
values that differ between any two swarms: ids, keys, timestamps and certificates.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import Queue
from typing import Any, NamedTuple
from unittest import mock

import docker
import requests

import simswarm
from simswarm.docker.addresses import FIRST_ADDRESS
from simswarm.docker.compose.client import ClientChoice
from simswarm.runner.events.client import Clients
from simswarm.swarm.base.errors import SimswarmError
from tests.docker.client.real_client import OTHER_DOCKER, version_of

DAEMON = f"{OTHER_DOCKER}/dockerd" if OTHER_DOCKER else "dockerd"
INSIDE = """
hostname m1
ip link set lo up || busybox ifconfig lo up
exec {daemon} -H unix://{folder}/docker.sock --data-root {folder}/data \
  --exec-root {folder}/exec --pidfile {folder}/dockerd.pid --bridge none --iptables=false \
  --ip-forward=false --ip-masq=false --storage-driver vfs --log-level fatal
"""
ADDRESSES = {"advertise_addr": "127.0.0.1", "listen_addr": "127.0.0.1:2377"}
KINDS = ("network", "secret", "config", "node", "service")
NETWORKS = ("n1", "n2")
"""Networks for services, beside the secret s1 and the config c1."""
FIRST = ("ingress", "bridge", "host", "none", "docker_gwbridge")
"""Networks that a swarm and its machine have from the start."""


class Outcome(NamedTuple):
    """The outcome of a command line: usage texts are left out of what it printed."""

    failed: bool
    output: str
    error: str


class Answer(NamedTuple):
    """The outcomes of a case's lines, and the objects in the end by kind and name."""

    outcomes: tuple[Outcome, ...]
    objects: dict[str, Any]


class RealSwarms:
    """Some real swarms that share the work on cases. `folder`: where the lines are typed."""

    def __init__(self, client: str, folder: Path, count: int) -> None:
        self.client, self.folder = client, folder
        self.versions = ClientChoice(version_of(client), version_of(DAEMON))
        self._free: Queue[RealSwarm] = Queue()
        self._count = count
        self._started = 0
        for _ in range(count):
            self._free.put(self._start())
        self.log_drivers: list[str] = self._free.queue[0].api.info()["Plugins"]["Log"]

    def _start(self) -> RealSwarm:
        self._started += 1
        place = self.folder / f"swarm{self._started}"
        place.mkdir()
        return RealSwarm(self.client, place)

    def answers(self, cases: Sequence[tuple[str, ...]]) -> Iterator[Answer]:
        """Carry out cases; yield their answers in the same order."""
        with ThreadPoolExecutor(self._count) as pool:
            yield from pool.map(self._answer, cases)

    def _answer(self, lines: tuple[str, ...]) -> Answer:
        swarm = self._free.get()
        try:
            return swarm.answer(lines, self.folder)
        except (requests.ConnectionError, docker.errors.APIError):
            # this engine can die when a service is removed right after it was scaled
            swarm.close()
            swarm = self._start()
            return swarm.answer(lines, self.folder)
        finally:
            self._free.put(swarm)

    def replace(self) -> None:
        """Replace all swarms with new ones, which have other ids."""
        self.close()
        for _ in range(self._count):
            self._free.put(self._start())

    def close(self) -> None:
        """End all engines."""
        for _ in range(self._count):
            self._free.get().close()


class RealSwarm:
    """A real manager and its client."""

    def __init__(self, client: str, folder: Path) -> None:
        self.client, self.folder = client, folder
        self.host = f"unix://{folder}/docker.sock"
        script = INSIDE.format(daemon=DAEMON, folder=folder)
        with (folder / "log").open("w") as log:
            self._daemon = subprocess.Popen(
                ["unshare", "-n", "-u", "-m", "sh", "-c", script],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self._wait()
        self.api = docker.APIClient(base_url=self.host, version="auto", timeout=60)
        self.api.init_swarm(**ADDRESSES)
        self._settings = self.api.inspect_swarm()["Spec"]
        self._node = {"Role": "manager", "Availability": "drain", "Labels": {}}
        self.reset()

    def _wait(self) -> None:
        for _ in range(300):
            if (self.folder / "docker.sock").exists():
                return
            if self._daemon.poll() is not None:
                break
            time.sleep(0.1)
        raise RuntimeError(f"no daemon: {(self.folder / 'log').read_text()[-500:]}")

    def answer(self, lines: Sequence[str], folder: Path) -> Answer:
        """Carry out lines on a swarm that has no objects, or those that services need."""
        self.reset(with_objects=are_for_services(lines))
        outcomes = tuple(self.run(tuple(shlex.split(line)), folder) for line in lines)
        return Answer(outcomes, self.objects())

    def run(self, line: tuple[str, ...], folder: Path) -> Outcome:
        """Carry out a command line in a folder."""
        if line[:2] == ("network", "ls"):  # networks of one machine aren't simulated
            line = (*line[:2], "--filter=scope=swarm", *line[2:])
        done = subprocess.run(
            [self.client, *line],
            cwd=folder,
            capture_output=True,
            text=True,
            timeout=60,
            stdin=subprocess.DEVNULL,
            env={"PATH": os.environ["PATH"], "HOME": str(self.folder), "DOCKER_HOST": self.host},
        )
        return Outcome(done.returncode != 0, done.stdout, done.stderr)

    def objects(self) -> dict[str, Any]:
        """Return what `inspect` shows of all objects, by kind and name."""
        if not self._is_in_a_swarm():
            return {}
        for _ in range(50):  # the manager allocates addresses by and by
            networks = [network for network in self.api.networks() if network["Name"] not in FIRST]
            if all(network["Driver"] for network in networks):
                break
            time.sleep(0.02)
        return _by_name(
            {
                "network": [self.api.inspect_network(network["Id"]) for network in networks],
                "secret": self.api.secrets(),
                "config": self.api.configs(),
                "node": self.api.nodes(),
                "service": [
                    self.api.inspect_service(service["ID"], insert_defaults=True)
                    for service in self.api.services()
                ],
            }
        )

    def reset(self, *, with_objects: bool = False) -> None:
        """Delete all objects and restore the first settings. `with_objects`: create some."""
        api = self.api
        if not self._is_in_a_swarm():
            api.init_swarm(**ADDRESSES)
        for one in api.services() or ():
            api.remove_service(one["ID"])
        for one in api.secrets() or ():
            api.remove_secret(one["ID"])
        for one in api.configs() or ():
            api.remove_config(one["ID"])
        for one in api.networks():
            if one["Name"] not in FIRST:
                self._remove_network(one["Id"])
        if not any(network["Name"] == "ingress" for network in api.networks()):
            api.create_network("ingress", "overlay", ingress=True)
        swarm, (node,) = api.inspect_swarm(), api.nodes()
        if swarm["Spec"] != self._settings:
            api._post_json(  # the library's own method knows only some settings
                api._url("/swarm/update"),
                data=self._settings,
                params={"version": swarm["Version"]["Index"]},
            ).raise_for_status()
        if node["Spec"] != self._node:
            api.update_node(node["ID"], node["Version"]["Index"], self._node)

        if with_objects:
            for name in NETWORKS:
                api.create_network(name, "overlay", attachable=True)
            api.create_secret("s1", b"x")
            api.create_config("c1", b"x")

    def _is_in_a_swarm(self) -> bool:
        return bool(self.api.info()["Swarm"]["LocalNodeState"] == "active")

    def _remove_network(self, id: str) -> None:
        """Remove a network once the tasks of removed services have let go of it."""
        for _ in range(100):
            try:
                return self.api.remove_network(id)
            except docker.errors.APIError:
                time.sleep(0.05)
        raise RuntimeError(f"network {id} is still in use")

    def close(self) -> None:
        """End the daemon."""
        os.killpg(self._daemon.pid, signal.SIGTERM)
        try:
            self._daemon.wait(10)
        except subprocess.TimeoutExpired:
            os.killpg(self._daemon.pid, signal.SIGKILL)
            self._daemon.wait()


class SimulatedSwarm:
    """The same swarm in the simulator."""

    def __init__(self, versions: ClientChoice, *, with_objects: bool = False) -> None:
        self._swarm = simswarm.Cluster(
            managers=1, workers=0, network="perfect", **versions._asdict()
        )
        self._swarm.docker("node update --availability drain m1")
        if with_objects:
            for name in NETWORKS:
                self._swarm.docker(f"network create --driver overlay --attachable {name}")
            self._swarm.docker("secret create s1 -", "x")
            self._swarm.docker("config create c1 -", "x")

    def run(self, line: str) -> Outcome:
        """Carry out a command line in the current folder."""
        with mock.patch.object(
            Clients, "_finish_attempt", autospec=True, side_effect=Clients._finish_attempt
        ) as end:
            try:
                outcome = Outcome(False, self._swarm.docker(f"--host m1 {line}"), "")
            except SimswarmError as error:
                outcome = Outcome(True, getattr(error, "output", ""), str(error))
        warnings = end.call_args.args[-1].warnings if end.called else ""  # `docker` drops them
        return outcome._replace(error=f"{warnings}\n{outcome.error}".strip())

    def objects(self) -> dict[str, Any]:
        """Return what `inspect` shows of all objects, by kind and name."""
        found: dict[str, Any] = {}
        for kind in KINDS if not self.run("node ls").failed else ():
            ids = self._swarm.docker(f"{kind} ls -q").split()
            if kind == "network":
                names = self._swarm.docker("network ls --format '{{.Name}}'").split()
                ids = [name for name in names if name not in FIRST]
            shown = self._swarm.docker(f"{kind} inspect {' '.join(ids)}") if ids else "[]"
            found[kind] = json.loads(shown)
        return _by_name(found)


def are_for_services(lines: Sequence[str]) -> bool:
    """Tell whether lines need networks, a secret and a config."""
    return lines[0].startswith("service ")


def _by_name(found: dict[str, Any]) -> dict[str, Any]:
    return {
        f"{kind} {one.get('Name') or one['Spec'].get('Name') or one['Description']['Hostname']}": (
            _without_chance(_comparable(kind, one))
        )
        for kind, several in found.items()
        for one in several or ()
    }


def _comparable(kind: str, shown: dict[str, Any]) -> dict[str, Any]:
    """Leave out the machine's size, and the state of a service that changes by itself."""
    if kind == "service":
        specs = {key: shown.get(key) for key in ("Spec", "PreviousSpec")}
        of_stack = "com.docker.stack.namespace" in shown["Spec"]["Labels"]
        return _filled(specs) if of_stack else specs  # stacks have objects that say nothing
    if kind == "node":
        described = {key: one for key, one in shown["Description"].items() if key != "Resources"}
        return {**shown, "Description": described}
    return shown


def _filled(value: Any) -> Any:
    """Drop nulls and empty objects."""
    if isinstance(value, dict):
        kept = {key: _filled(one) for key, one in value.items()}
        return {key: one for key, one in kept.items() if one not in (None, {})}
    return [_filled(one) for one in value] if isinstance(value, list) else value


PRIVATE = {"ID", "Id", "Version", "Created", "CreatedAt", "UpdatedAt", "TLSInfo"}
"""Fields that no two swarms share."""
UNORDERED = {"Env", "Ports", "Secrets", "Configs", "Networks", "GenericResources"}
"""Lists that docker's client keeps in no order."""


def _without_chance(value: Any) -> Any:
    if isinstance(value, dict):
        return {
            key: sorted(found, key=str) if key in UNORDERED and found else found
            for key, one in value.items()
            if key not in PRIVATE and "vxlanid" not in key
            for found in [_without_chance(one)]
        }
    if isinstance(value, list):
        return [_without_chance(one) for one in value]
    return plain(value) if isinstance(value, str) else value


def plain(text: str) -> str:
    """Remove usage texts, ids, keys, certificates and moments, and replace addresses."""
    text = re.split(r"(?m)^(?:See 'docker |Usage: )", text)[0]
    if text.startswith("Deleted Networks:"):  # in any order, and with one of the machine
        text = "\n".join(sorted({*text.split("\n")[1:]} - {"docker_gwbridge"}))
    text = re.sub(r"(?s)-----BEGIN CERTIFICATE.*?END CERTIFICATE-----", "CERTIFICATE", text)
    # The only node has the loopback address in the real swarm, and the first simulated address.
    text = text.replace("127.0.0.1", "m1").replace(str(FIRST_ADDRESS), "m1")
    text = re.sub(r"\b10\.\d\.\d+\.(\d+)", r"10.0.N.\1", text)
    text = re.sub(r'("NanoCPUs": |"MemoryBytes": |CPUs:\s+|Memory:\s+)[\w.]+', r"\1N", text)
    text = re.sub(r'("Index": )\d+', r"\1N", re.sub(r"\+dfsg\d", "", text))
    text = re.sub(r"SWMTKN-1-[\w-]+|SWMKEY-1-\S+|MFkw[\w+/=]+", "KEY", text)
    text = re.sub(r"\b[a-z0-9]{25}\b|\b[a-f0-9]{64}\b|(?m:^[a-z0-9]{12}\b)", "ID", text)
    text = re.sub(r"\d{4}-\d\d-\d\d.\d\d:\d\d:\d\d(\.\d+)?", "MOMENT", text)
    text = re.sub(
        r"(?i)(about a minute|less than a second|\d+ seconds?|\d+ minutes?) ago", "AGO", text
    )
    lines = [re.sub(r"\s{2,}", "  ", line.rstrip()) for line in text.split("\n")]
    return "\n".join(lines).strip()
