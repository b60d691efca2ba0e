"""A machine, as far as its Docker engine shows it: start hosts there, and remove them.

Invariant: only containers and volumes with the swarm's label are created and removed.
"""

from __future__ import annotations

import contextlib
import os
import time
from typing import Any, Self

import requests
from docker import errors, types

from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.docker import NODE, SWARM, connect, engine_errors, selection
from simswarm.worlds.live.guest.boot import STATE
from simswarm.worlds.live.hosts.clock import MachineClock
from simswarm.worlds.live.hosts.plan import MachineRecord

LOCAL_SOCKET = "unix:///var/run/docker.sock"
REMOVE_SECONDS = 120.0
"""The time limit for the removal of a swarm's hosts."""
_CAPABILITIES = ("SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE")
"""Enough for a host, where the engine itself lacks a capability and so can't give all."""


def local_machine() -> MachineRecord:
    """Describe the engine of this machine.

    Raises:
        Unavailable: there is none.
    """
    url = os.environ.get("DOCKER_HOST") or LOCAL_SOCKET
    with contextlib.closing(connect({"DOCKER_HOST": url})) as client, engine_errors():
        return MachineRecord("", url, client.info()["ID"])


class Machine:
    """A connection to a machine's engine. Methods raise `Unavailable` if it doesn't answer."""

    def __init__(self, record: MachineRecord) -> None:
        """Connect to the engine.

        Raises:
            Unavailable: it doesn't answer, or is another engine than that of the record.
        """
        self.record = record
        self.client = connect({"DOCKER_HOST": record.url})
        self.clock = MachineClock()
        self._is_privileged = True
        with engine_errors():
            found = self.client.info()["ID"]
        if found != record.engine_id:
            self.close()
            raise Unavailable(
                f"the swarm was started on another engine than the one that is at {record.url} "
                f"now; delete the swarm's folder if that engine is gone"
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.client.close()

    def start_host(self, swarm: str, name: str, image: str) -> str:
        """Start a host and return the id of its container."""
        with engine_errors():
            container = self._create(swarm, name, image)
            try:
                self.client.start(container)
            except errors.APIError as error:
                if not self._is_privileged or "unable to apply caps" not in str(error):
                    raise
                self._is_privileged = False
                self._remove(selection(swarm, name))
                return self.start_host(swarm, name, image)
        return container

    def _create(self, swarm: str, name: str, image: str) -> str:
        labels = {SWARM: swarm, NODE: name}
        settings = self.client.create_host_config(
            privileged=self._is_privileged,
            init=True,
            auto_remove=True,
            network_mode="bridge",
            tmpfs={"/run": "exec"},
            mounts=[types.Mount(str(STATE), None, labels=labels)],
        )
        if not self._is_privileged:
            settings["CapAdd"] = list(_CAPABILITIES)
            settings["SecurityOpt"] = ["seccomp=unconfined", "apparmor=unconfined"]
            settings["MaskedPaths"] = settings["ReadonlyPaths"] = []
        created = self.client.create_container(
            image,
            name=f"simswarm-{swarm}-{name}",
            hostname=name,
            labels=labels,
            environment={"DOCKER_SERVICE_PREFER_OFFLINE_IMAGE": "1"},
            use_config_proxy=False,  # The user's proxy settings may contain a password.
            host_config=settings,
        )
        return str(created["Id"])

    def find_hosts(self, swarm: str) -> dict[str, Any]:
        """Return the running hosts of a swarm by name, as the engine lists them."""
        with engine_errors():
            found = self.client.containers(filters=selection(swarm))
        return {entry["Labels"][NODE]: entry for entry in found}

    def remove_hosts(self, swarm: str) -> int:
        """Remove all hosts of a swarm with their volumes, and return their number."""
        with engine_errors():
            return self._remove(selection(swarm))

    def _remove(self, filters: dict[str, list[str]]) -> int:
        seen: set[str] = set()
        limit = time.monotonic() + REMOVE_SECONDS
        while True:
            containers = self.client.containers(all=True, filters=filters)
            volumes = self.client.volumes(filters=filters)["Volumes"] or []
            if not containers and not volumes:
                return len(seen)
            if time.monotonic() > limit:
                raise Unavailable(f"the engine doesn't remove {len(containers)} hosts")
            for entry in containers:
                seen.add(entry["Id"])
                # The engine may be removing it already.
                with contextlib.suppress(errors.APIError, requests.Timeout):
                    self.client.remove_container(entry["Id"], v=True, force=True)
            for volume in () if containers else volumes:
                with contextlib.suppress(errors.APIError):
                    self.client.remove_volume(volume["Name"])
            time.sleep(0.1)
