"""Start and remove host containers on a machine, through its Docker engine.

Invariant: only containers and volumes with the swarm's label are created and removed.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait
from typing import Any, Self, TypeVar

import requests
from docker import errors, types

from simswarm.live.hosts.choice import CONNECT_SECONDS
from simswarm.live.hosts.clock import MachineClock
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.hosts.threads import call_in_background
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.docker import (
    NODE,
    SWARM,
    build_label_filter,
    connect,
    translate_engine_errors,
)
from simswarm.worlds.live.guest.boot import STATE
from simswarm.worlds.live.guest.disk import LOOP_DEVICES
from simswarm.worlds.live.guest.lan import TUNNEL_PORT
from simswarm.worlds.live.interrupts import deferred_interrupts

T = TypeVar("T")
MEBIBYTE = 1 << 20
MAX_PIDS = 8192
"""The maximum number of processes and threads in one host."""
REMOVE_SECONDS = 120.0
"""The timeout for the removal of a swarm's hosts."""
HURRIED_SECONDS = 4.0
"""The time after which a silent engine is given up when the user is waiting, as after Ctrl-C."""
_CAPABILITIES = ("SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE")
"""The capabilities that a host needs; used if the engine can't grant `--privileged`."""
_PORT_IS_TAKEN = ("port is already allocated", "address already in use")


def compute_host_limits(info: Mapping[str, Any], hosts: int) -> dict[str, int]:
    """Return the resource limits per host container that the machine's kernel can enforce.

    Together they get four fifths of the memory. Each gets its share of the CPUs, but at least two:
    a host that is throttled on an idle machine would distort the times.
    """
    limits = {}
    if info.get("MemoryLimit"):
        limits["mem_limit"] = info["MemTotal"] * 4 // 5 // hosts
    if info.get("CpuCfsQuota"):
        limits["nano_cpus"] = min(info["NCPU"], max(2, info["NCPU"] // hosts)) * 10**9
    if info.get("PidsLimit"):
        limits["pids_limit"] = MAX_PIDS
    return limits


class Machine:
    """A connection to a machine's engine. Methods raise `Unavailable` if it doesn't respond."""

    def __init__(self, record: MachineRecord, *, is_hurried: bool = False) -> None:
        """Connect to the engine; with `is_hurried`, give it up after `HURRIED_SECONDS` of silence.

        Raises:
            Unavailable: it doesn't respond, or is another engine than that of the record.
        """
        self.record = record
        self._patience = HURRIED_SECONDS if is_hurried else CONNECT_SECONDS
        try:
            self.client = connect(dict(record.variables), self._patience)
        except Unavailable as error:
            raise Unavailable(f"{record.name}: {error.message}") from None
        self.clock = MachineClock()
        self._is_privileged = True
        with translate_engine_errors():
            self.info: Mapping[str, Any] = self.client.info()
        if self.info["ID"] != record.engine_id:
            self.close()
            raise Unavailable(
                f"the swarm was started on another engine than the one that is at {record.url} "
                f"now; delete the swarm's directory if that engine is gone"
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.client.close()

    def describe(self) -> str:
        """Return a human-readable summary of the engine's version, resources and OS."""
        return "Docker Engine {ServerVersion}, {NCPU} CPUs, {OperatingSystem}".format_map(self.info)

    def _wait_while_reachable(self, work: Future[T], seconds: float) -> T:
        """Return the result of a slow call, unless the engine ignores a ping for `seconds`."""
        try:
            while not wait([work], 0.5).done:
                self.client.get(f"{self.client.base_url}/_ping", timeout=seconds)
        except (Unavailable, requests.RequestException):
            if not work.done():
                raise Unavailable(f"{self.record.name} has stopped responding") from None
        with translate_engine_errors():
            return work.result()

    def _call_uninterrupted(self, call: Callable[[], T]) -> T:
        """Make a call that Ctrl-C interrupts only if the engine doesn't respond.

        An engine would still create an abandoned container, perhaps after the search for leftovers.
        """
        with deferred_interrupts() as interrupts:
            work = call_in_background(call)
            while not interrupts and not wait([work], 0.1).done:
                pass
            return self._wait_while_reachable(work, HURRIED_SECONDS)

    def run_script(self, swarm: str, image: str, script: str, network: str = "none") -> str:
        """Run a shell script in a temporary container, and return the script's output."""
        return self._run_container(
            swarm,
            image,
            ["sh", "-c", script],
            network_mode=network,
            cap_add=["NET_ADMIN"] if network == "none" else [],
            device_cgroup_rules=["c 10:237 r"],  # /dev/loop-control
        )

    def run_privileged(self, swarm: str, image: str, command: Sequence[str]) -> None:
        """Run a command in a temporary container with the machine's network and processes."""
        self._run_container(
            swarm, image, command, privileged=True, network_mode="host", pid_mode="host"
        )

    def _run_container(self, swarm: str, image: str, command: Sequence[str], **options: Any) -> str:
        log_config = types.LogConfig(type="json-file")
        settings = self.client.create_host_config(log_config=log_config, **options)

        def run() -> tuple[int, str]:
            container = self.client.create_container(
                image,
                command,
                labels={SWARM: swarm},
                use_config_proxy=False,
                host_config=settings,
            )
            try:
                self.client.start(container)
                code = self.client.wait(container, timeout=self.client.timeout)["StatusCode"]
                return code, self.client.logs(container, stderr=bool(code)).decode(errors="replace")
            finally:
                self.client.remove_container(container, force=True)

        code, output = self._call_uninterrupted(run)
        if code:
            raise Unavailable(f"{self.record.name} can't run {image}: {output.strip()}")
        return output

    def start_host(self, swarm: str, plan: HostPlan, name: str, image: str) -> None:
        """Create and start the host container of the node `name`."""

        def start() -> None:
            try:
                self.client.start(self._create_host_container(swarm, plan, name, image))
            except errors.APIError as error:
                if any(words in str(error) for words in _PORT_IS_TAKEN):
                    raise Unavailable(
                        f"{self.record.name} can't publish the port of {name}, perhaps because "
                        f"another live swarm spans this machine: {error.explanation}"
                    ) from None
                if not self._is_privileged or "unable to apply caps" not in str(error):
                    raise
                self._is_privileged = False
                self._remove_containers(build_label_filter(swarm, name))
                start()

        self._call_uninterrupted(start)

    def _create_host_container(self, swarm: str, plan: HostPlan, name: str, image: str) -> str:
        labels = {SWARM: swarm, NODE: name}
        published = plan.get_published_address(name)
        ports = {} if published is None else {f"{TUNNEL_PORT}/udp": published}
        settings = self.client.create_host_config(
            privileged=self._is_privileged,
            init=True,
            auto_remove=True,
            network_mode="bridge",
            tmpfs={"/run": "exec"},
            mounts=[types.Mount(str(STATE), None, labels=labels)],
            port_bindings=ports,
            **compute_host_limits(self.info, len(plan.list_hosts_on(self.record))),
        )
        if self.info.get("CgroupVersion") == "2":
            # The host moves all processes of its root cgroup, which must not be the machine's.
            settings["CgroupnsMode"] = "private"
        if not self._is_privileged:
            settings["CapAdd"] = list(_CAPABILITIES)
            settings["SecurityOpt"] = ["seccomp=unconfined", "apparmor=unconfined"]
            settings["MaskedPaths"] = settings["ReadonlyPaths"] = []
            settings["DeviceCgroupRules"] = list(LOOP_DEVICES)
        created = self.client.create_container(
            image,
            name=f"simswarm-{swarm}-{name}",
            hostname=name,
            ports=[(TUNNEL_PORT, "udp")] if ports else None,
            labels=labels,
            environment={"DOCKER_SERVICE_PREFER_OFFLINE_IMAGE": "1"},
            use_config_proxy=False,  # The user's proxy settings may contain a password.
            host_config=settings,
        )
        return str(created["Id"])

    def attach(self, container: str, command: Sequence[str]) -> Any:
        """Run a command in a container, and return the SDK's connection to its input and output."""
        with translate_engine_errors():
            created = self.client.exec_create(container, command, stdin=True)
            return self.client.exec_start(created, socket=True)

    def find_hosts(self, swarm: str) -> dict[str, Any]:
        """Return the running hosts of a swarm by name, as the engine lists them."""
        with translate_engine_errors():
            found = self.client.containers(filters=build_label_filter(swarm))
        return {entry["Labels"][NODE]: entry for entry in found if NODE in entry["Labels"]}

    def remove_hosts(self, swarm: str) -> int:
        """Remove a swarm's host containers and their volumes; return the number of containers."""
        work = call_in_background(lambda: self._remove_containers(build_label_filter(swarm)))
        return self._wait_while_reachable(work, self._patience)

    def _remove_containers(self, filters: dict[str, list[str]]) -> int:
        seen: set[str] = set()
        limit = time.monotonic() + REMOVE_SECONDS
        while True:
            containers = self.client.containers(all=True, filters=filters)
            volumes = self.client.volumes(filters=filters)["Volumes"] or []
            if not containers and not volumes:
                return len(seen)
            if time.monotonic() > limit:
                raise Unavailable(
                    f"timed out waiting for the engine to remove {len(containers)} hosts"
                )
            for entry in containers:
                seen.add(entry["Id"])
                # The engine may be removing it already.
                with contextlib.suppress(errors.APIError, requests.Timeout):
                    self.client.remove_container(entry["Id"], v=True, force=True)
            for volume in () if containers else volumes:
                with contextlib.suppress(errors.APIError):
                    self.client.remove_volume(volume["Name"])
            time.sleep(0.1)
