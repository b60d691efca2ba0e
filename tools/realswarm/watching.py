"""Records the events of a real swarm in the format that `simswarm compare` reads.

Five times a second it asks a manager for all nodes, services and tasks. It records every change,
and also the commands and faults. Times are seconds since the beginning. Task states have the
swarm's own times (`ts`, `created`).

Tasks are called `service.slot#n`, the n-th in their slot; those of a global service
`service.node#n`. A host that joins again is a new node: `node-6~2`.
"""

from __future__ import annotations

import datetime
import http.client
import time
from collections import Counter
from collections.abc import Callable, Iterable
from threading import Thread
from typing import Any

from tools.realswarm.bed import MANAGERS, Host, TestBed

Record = dict[str, Any]
PERIOD = 0.2
"""Seconds between two polls."""
NOT_NOW = (OSError, RuntimeError, http.client.HTTPException)


def moment(text: str | None) -> float | None:
    """Convert a time in Docker's format to seconds since 1970; None for no time."""
    if not text or text.startswith("0001"):
        return None
    whole, _, rest = text.rstrip("Z").partition(".")
    seconds = datetime.datetime.fromisoformat(f"{whole}+00:00").timestamp()
    return seconds + float(f"0.{rest or 0}")


class Watcher:
    """Records one run. `nodes`, `services` and `tasks` contain the last known state, by name."""

    def __init__(self, bed: TestBed, run: int) -> None:
        self.bed = bed
        self.records: list[Record] = []
        self.nodes: dict[str, Record] = {}
        self.services: dict[str, Record] = {}
        self.tasks: dict[str, Record] = {}
        self.is_polling = True
        """False to stop polling: requests that wait for a leader can delay others."""
        self._run = run
        self._began = time.time()
        self._on = True
        self._asked: Host | None = None
        self._names: dict[str, str] = {}
        """Id → name of nodes, services and tasks."""
        self._owners: dict[str, str] = {}
        """Address → name of its task. Swarm uses all others before it gives one out again."""
        self._counts: Counter[str] = Counter()
        self._thread = Thread(target=self._watch, daemon=True)
        self._thread.start()
        self.until(lambda: bool(self.nodes))

    def end(self) -> list[Record]:
        """Stop recording; return the records in order of time."""
        self._on = False
        self._thread.join()
        for record in self.records:
            if record["kind"] == "lookup":  # A client may see an address before the polls do.
                record["answer"] = [[self._owners[one], one] for one in record["answer"]]
        return sorted(self.records, key=lambda record: float(record["t"]))

    def put(self, kind: str, t: float, **fields: Any) -> None:
        """Add a record."""
        self.records.append({"run": self._run, "t": round(t, 3), "kind": kind, **fields})

    def now(self) -> float:
        """Return the seconds since the run began."""
        return time.time() - self._began

    def until(self, holds: Callable[[], bool], patience: float = 90) -> None:
        """Wait until a condition holds.

        Raises:
            RuntimeError: it takes too long.
        """
        end = time.monotonic() + patience
        while not holds():
            if time.monotonic() > end:
                raise RuntimeError(f"at {self.now():.0f} s: the condition still does not hold")
            time.sleep(PERIOD / 2)

    # ── polling ──────────────────────────────────────────────────────────────────────────────

    def _watch(self) -> None:
        while self._on:
            began = time.monotonic()
            if self.is_polling:
                self._poll()
            time.sleep(max(0.0, PERIOD - (time.monotonic() - began)))

    def _poll(self) -> None:
        for host in self._managers_to_ask():
            try:
                found = [host.ask(path) for path in ("/nodes", "/services", "/tasks")]
            except NOT_NOW:
                continue
            self._asked = host
            if not all(node["Description"].get("Hostname") for node in found[0]):
                return  # a node that has just joined reports its name at once
            t, (nodes, services, tasks) = self.now(), found
            self.nodes = self._compare(t, "node", self.nodes, map(self._node, nodes))
            self.services = self._compare(t, "service", self.services, map(self._service, services))
            tasks.sort(key=lambda task: (task["CreatedAt"], task["ID"]))
            self.tasks = self._compare(t, "task", self.tasks, map(self._task, tasks))
            return

    def _managers_to_ask(self) -> list[Host]:
        """Return the managers to ask: first the one that answered last, and last the first leader,
        which is the busiest."""
        managers = list(self.bed.hosts.values())[MANAGERS - 1 :: -1]
        others = [host for host in managers if host is not self._asked]
        return others if self._asked is None else [self._asked, *others]

    def _compare(
        self, t: float, kind: str, before: dict[str, Record], seen: Iterable[Record]
    ) -> dict[str, Record]:
        now = {record[kind]: record for record in seen}
        for name, record in now.items():
            if before.get(name) != record:
                self.put(kind, t, **record)
        for name in before:
            if name not in now:
                self.put(f"{kind}_gone", t, **{kind: name})
        return now

    def _named(self, id: str, name: str, divider: str = "") -> str:
        """Return the name for an id; a second object with the same name gets a suffix."""
        if id not in self._names:
            self._counts[name] += 1
            count = self._counts[name]
            self._names[id] = f"{name}{divider}{count}" if divider else name
            if not divider and count > 1:
                self._names[id] += f"~{count}"
        return self._names[id]

    def _node(self, node: Record) -> Record:
        manages = node.get("ManagerStatus") or {}
        return {
            "node": self._named(node["ID"], node["Description"]["Hostname"]),
            "role": node["Spec"]["Role"],
            "availability": node["Spec"]["Availability"],
            "status": node["Status"]["State"],
            "msg": node["Status"].get("Message", ""),
            "leader": manages.get("Leader", False),
        }

    def _service(self, service: Record) -> Record:
        update = service.get("UpdateStatus") or {}
        started = moment(update.get("StartedAt"))
        return {
            "service": self._named(service["ID"], service["Spec"]["Name"]),
            "image": service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"],
            "update_state": update.get("State", ""),
            "update_msg": update.get("Message", ""),
            "update_started": None if started is None else round(started - self._began, 3),
        }

    def _task(self, task: Record) -> Record:
        service = self._names.get(task["ServiceID"], task["ServiceID"])
        node, status = self._names.get(task.get("NodeID", ""), ""), task["Status"]
        created, since = moment(task["CreatedAt"]), moment(status["Timestamp"])
        assert created is not None
        assert since is not None
        seen = {
            "task": self._named(task["ID"], f"{service}.{task.get('Slot') or node}", "#"),
            "service": service,
            "slot": task.get("Slot", 0),
            "node": node,
            "state": status["State"],
            "desired": task["DesiredState"],
            "err": status.get("Err", ""),
            "image": task["Spec"]["ContainerSpec"]["Image"],
            "created": round(created - self._began, 3),
            "ts": round(since - self._began, 3),
        }
        for attachment in task.get("NetworksAttachments", ()):
            for address in attachment.get("Addresses", ()):
                self._owners[address.partition("/")[0]] = seen["task"]
        code = (status.get("ContainerStatus") or {}).get("ExitCode")
        return {**seen, "exit": code} if code else seen
