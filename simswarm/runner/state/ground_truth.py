"""The real state, whatever the managers believe: containers, processes, leaders.

Built from trace records alone (`engine.container`, `process.*`, `secret.*`, `raft.role`, `call` …),
so the same code follows a simulated and a live swarm.

Invariants:
    I1. A container counts from its `start` to its `die`, or to the crash of its node.
    I2. A node knows a secret from its delivery to its removal, or to its own crash: agents and
        containers keep secrets in memory.
    I3. With a health check, a container counts as healthy only from the check's first success on.

Not here: what is committed (`committed.py`).
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.docker.units import plain_image
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.image_names import is_same_image
from simswarm.worlds.sim.machine.registry import first_image


class Container:
    """One container that runs."""

    __slots__ = (
        "digest",
        "healthy",
        "image",
        "is_bound",
        "listening",
        "node",
        "service",
        "slot",
        "task",
    )

    def __init__(self, record: TraceRecord) -> None:
        self.task: str = record.get("task", "")
        self.service: str = record.get("service", "")
        self.slot: int | None = record.get("slot")
        self.image: str = record.get("image", "")
        self.digest: str = record.get("digest", "")
        """Empty if it runs the image that its name pins, or the first image of its tag."""
        self.node = record.node
        self.healthy = record.get("healthy") is not False
        self.listening = record.get("listening") is not False
        """True while it accepts connections."""
        self.is_bound = True
        """False if its start was interrupted, so that it never gets its service's requests."""


def runs_image(actual: str, wanted: str) -> bool:
    """Return True if a task's image is the wanted one, which may leave out the digest."""
    return is_same_image(actual, wanted) or is_same_image(plain_image(actual), wanted)


class LeaderChange(NamedTuple):
    """A manager won an election."""

    at: Instant
    leader: str
    term: int


@dataclass(slots=True, eq=False)
class GroundTruth:
    """The containers, processes and leaders of a run."""

    revision: int = 0
    """Increases with every record that may have changed the state."""
    containers: dict[tuple[str, str], Container] = field(default_factory=dict)
    """(Node, task) → container."""
    healthy: dict[str, int] = field(default_factory=dict)
    """Service → containers that run and are healthy."""
    answering: Counter[str] = field(default_factory=Counter)
    """Service → containers that run, are healthy, listen and can get the service's requests."""
    _healthy_on: dict[tuple[str, str], int] = field(default_factory=dict)
    down: dict[str, None] = field(default_factory=dict)
    """Nodes whose process has crashed."""
    booting: dict[str, Instant] = field(default_factory=dict)
    """Nodes among them whose machine boots, and since when."""
    halted: dict[str, str] = field(default_factory=dict)
    """Nodes among them that stopped by themselves, and why."""
    failed: dict[str, None] = field(default_factory=dict)
    """Nodes whose engine runs, but has refused the swarm's damaged files."""
    left: dict[str, None] = field(default_factory=dict)
    """Nodes that have left the swarm and haven't joined again."""
    group: dict[int, str] = field(default_factory=dict)
    """The members of the Raft group, by Raft id."""
    lost_disks: dict[str, None] = field(default_factory=dict)
    """Nodes whose disk was lost."""
    damaged_disks: dict[str, None] = field(default_factory=dict)
    """Nodes whose disk was lost or damaged."""
    disk_lost_at: dict[str, Instant] = field(default_factory=dict)
    """Node → the time at which it last lost its disk, and all volumes on it."""
    existing_volumes: dict[str, list[str]] = field(default_factory=dict)
    """Volume → the nodes that had data of it before the scenario began."""
    paused: dict[str, None] = field(default_factory=dict)
    stopping: dict[str, None] = field(default_factory=dict)
    """The nodes that only wait for their containers to end before they shut down."""
    roles: dict[str, tuple[str, int]] = field(default_factory=dict)
    """Manager → (role, term), as it last reported them."""
    term: int = 0
    leader_changes: list[LeaderChange] = field(default_factory=list)
    snapshots: int = 0
    """The number of snapshots that managers have made or installed since the swarm is up."""
    _leaders: dict[int, dict[str, None]] = field(default_factory=dict)
    max_leaders_per_term: int = 0
    """More than 1 violates Raft's election safety."""
    secret_holders: dict[tuple[str, str], dict[str, None]] = field(default_factory=dict)
    """("secret" or "config", name) → nodes whose agents hold it."""
    network_copies: dict[str, dict[str, None]] = field(default_factory=dict)
    """Node → the ids of the swarm's networks that its engine has for tasks."""
    last_commands: dict[str, dict[str, str]] = field(default_factory=dict)
    """Node → the newest command that a client sent there, its output and its error."""
    event_commands: dict[str, dict[str, str]] = field(default_factory=dict)
    """The same by the id of the event that sent it."""
    request_errors: dict[str, Counter[str]] = field(default_factory=dict)
    """Flow → error → the number of requests that failed with it."""
    last_request_errors: dict[str, str] = field(default_factory=dict)
    """Flow → the error of the request that failed last."""
    gossip_members: dict[str, dict[str, bool]] = field(default_factory=dict)
    """Node → other node → True if it is in the first one's gossip group."""
    gossip_deaths: Counter[str] = field(default_factory=Counter)
    """Node → the number of times that some node took it for dead."""
    image_actions: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """An action of engines (`start`, `stop`, …, and `check` of health) → the images it was for."""
    started_last: dict[str, Instant] = field(default_factory=dict)
    """Image → the time at which its newest container was started."""

    def is_up(self, node: str) -> bool:
        """True if a node's process runs, and is neither paused nor about to end."""
        return node not in self.down and node not in self.paused and node not in self.stopping

    def is_away(self, node: str) -> bool:
        """True if a node can't run tasks, because it is down or has failed."""
        return node in self.down or node in self.failed

    def count(self, service: str, image: str | None) -> int:
        """Count the healthy containers of a service; with `image`, only those that run it."""
        if image is None:
            return self.healthy.get(service, 0)
        return sum(
            container.healthy and runs_image(container.image, image)
            for container in self.containers.values()
            if container.service == service
        )

    def count_versions(self, service: str) -> int:
        """Count the different images that the containers of a service run."""
        own = (one for one in self.containers.values() if one.service == service)
        return len({one.digest or first_image(one.image).digest for one in own})

    def healthy_on(self, service: str, node: str) -> int:
        """Healthy containers of a service on one node."""
        return self._healthy_on.get((service, node), 0)

    def serves(self, manager: str) -> bool:
        """True if a member of the Raft group is up and hasn't lost its Raft state."""
        return self.is_up(manager) and manager not in self.lost_disks and manager not in self.failed

    @property
    def leader(self) -> str:
        """The leader with the highest term among the managers that are up, or ""."""
        found, highest = "", -1
        for name, (role, term) in self.roles.items():
            if role == "leader" and term > highest and name not in self.down:
                found, highest = name, term
        return found

    @property
    def changes_since_up(self) -> int:
        """The number of elections won after the swarm has formed (t = 0)."""
        return sum(change.at > 0 for change in self.leader_changes)

    def move_origin(self, delay: Duration) -> None:
        """Count the times so far from a later t = 0."""
        self.leader_changes = [one._replace(at=one.at - delay) for one in self.leader_changes]
        self.started_last = {image: at - delay for image, at in self.started_last.items()}

    def leader_since(self, instant: Instant) -> LeaderChange | None:
        """Return the first election won at or after this time."""
        return next((change for change in self.leader_changes if change.at >= instant), None)

    def on_record(self, record: TraceRecord) -> None:
        """Apply a trace record; ignore irrelevant kinds."""
        match record.kind:
            case "engine.container":
                self._on_container(record)
            case "engine.health":
                self._on_health(record)
            case "engine.listen":
                self._on_listen(record)
            case "task.unbound":
                self._on_unbound(record)
            case "engine.network":
                self._on_network(record)
            case "raft.role":
                self._on_role(record)
            case "raft.snapshot" if record.t > 0:
                self.snapshots += 1
            case "node.manager" if record.get("action") == "stop":
                self.roles.pop(record.node, None)
            case "node.manager" if record.get("members") == ():
                self.lost_disks.pop(record.node, None)  # it has created a swarm
                self.damaged_disks.pop(record.node, None)
            case "node.failed":
                self.failed[record.node] = None
            case "node.stopping":
                self.stopping[record.node] = None
                self.roles.pop(record.node, None)
            case "node.left":
                self._on_left(record.node)
            case "node.state" if record.get("from") is None:  # a new node object
                self.left.pop(record.get("subject", ""), None)
            case "raft.member":
                self._on_member(record)
            case "process.crash":
                self._on_crash(record)
                self._forget_gossip(record.node)
            case "gossip.member":
                self._gossip(record)
            case "overlay.record":
                pass  # A node's tables have changed, and conditions read them directly.
            case "secret.delivered" | "config.delivered":
                self.secret_holders.setdefault(_secret_or_config(record), {})[record.node] = None
            case "secret.removed" | "config.removed":
                self.secret_holders.get(_secret_or_config(record), {}).pop(record.node, None)
            case "process.power" if record.get("on"):
                # A live record is later than the moment that expectations know the boot by.
                self.booting[record.node] = int(record.get("due", 0))
            case "process.power":
                self.booting.pop(record.node, None)
            case "process.restart":
                self.booting.pop(record.node, None)
                self.down.pop(record.node, None)
                self.halted.pop(record.node, None)
                self._forget_secrets(record.node)
            case "disk.fault" if record.get("corrupt"):
                self.damaged_disks[record.node] = None
            case "process.pause":
                self.paused[record.node] = None
            case "process.resume":
                self.paused.pop(record.node, None)
            case "call":
                self._on_call(record)
            case "request.failed":
                self._on_failed_request(record.get("flow", ""), record.get("error", ""))
            case "volume.existing":
                self.existing_volumes.setdefault(record.get("volume", ""), []).append(record.node)
            case _:
                return
        self.revision += 1

    def _on_left(self, node: str) -> None:
        self.failed.pop(node, None)
        self.left[node] = None
        self._forget_gossip(node)
        self.lost_disks[node] = None  # a manager that left still counts for the Raft group

    def _on_call(self, record: TraceRecord) -> None:
        fields = {"command": "method", "output": "result", "error": "error"}
        command = {name: record.get(field) or "" for name, field in fields.items()}
        self.last_commands[record.get("target") or record.node] = command
        if event := record.get("event"):
            self.event_commands[event] = command

    def _on_failed_request(self, flow: str, error: str) -> None:
        self.request_errors.setdefault(flow, Counter())[error] += 1
        self.last_request_errors[flow] = error

    def _forget_gossip(self, node: str) -> None:
        self.gossip_members.pop(node, None)

    def _gossip(self, record: TraceRecord) -> None:
        subject, state = record.get("subject", ""), record.get("to")
        self.gossip_members.setdefault(record.node, {})[subject] = state in ("alive", "suspect")
        self.gossip_deaths[subject] += state == "dead"

    def gossip_group_size(self, node: str) -> int:
        """Count the members of a node's gossip group, with itself; 0 if it is down."""
        return (node not in self.down) + sum(self.gossip_members.get(node, {}).values())

    def _on_container(self, record: TraceRecord) -> None:
        key = (record.node, record.get("task", ""))
        self.image_actions[record.get("action", "")].add(record.get("image", ""))
        match record.get("action"):
            case "start":
                container = Container(record)
                self.started_last[container.image] = record.t
                if not container.healthy:
                    self.image_actions["check"].add(container.image)
                self.containers[key] = container
                self._adjust_healthy(container, 1)
            case "die":
                gone = self.containers.pop(key, None)
                if gone is not None:
                    self._adjust_healthy(gone, -1)

    def _on_network(self, record: TraceRecord) -> None:
        copies = self.network_copies.setdefault(record.node, {})
        if record.get("action") == "create":
            copies[record.get("id", "")] = None
        else:
            copies.pop(record.get("id", ""), None)

    def _on_health(self, record: TraceRecord) -> None:
        container = self.containers.get((record.node, record.get("task", "")))
        healthy = bool(record.get("healthy"))
        if container is not None and container.healthy != healthy:
            self._adjust_healthy(container, -1)
            container.healthy = healthy
            self._adjust_healthy(container, 1)

    def _on_listen(self, record: TraceRecord) -> None:
        container = self.containers.get((record.node, record.get("task", "")))
        if container is not None:
            self._adjust_healthy(container, -1)
            container.listening = bool(record.get("listening"))
            self._adjust_healthy(container, 1)

    def _on_unbound(self, record: TraceRecord) -> None:
        container = self.containers.get((record.node, record.get("task", "")))
        if container is not None:
            self._adjust_healthy(container, -1)
            container.is_bound = False
            self._adjust_healthy(container, 1)

    def _adjust_healthy(self, container: Container, sign: int) -> None:
        if container.healthy:
            service, place = container.service, (container.service, container.node)
            self.healthy[service] = self.healthy.get(service, 0) + sign
            self._healthy_on[place] = self._healthy_on.get(place, 0) + sign
            self.answering[service] += sign * (container.listening and container.is_bound)

    def _on_role(self, record: TraceRecord) -> None:
        role, term = str(record.get("role", "")), int(record.get("term", 0))
        self.roles[record.node] = (role, term)
        self.term = max(self.term, term)
        if role != "leader":
            return
        self.leader_changes.append(LeaderChange(record.t, record.node, term))
        leaders = self._leaders.setdefault(term, {})
        leaders[record.node] = None
        self.max_leaders_per_term = max(self.max_leaders_per_term, len(leaders))

    def _on_member(self, record: TraceRecord) -> None:
        """Add a member to the Raft group, or remove one."""
        raft_id, name = int(record.get("raft_id", 0)), str(record.get("subject", ""))
        if record.get("action") == "remove":
            self.group.pop(raft_id, None)
        elif raft_id not in self.group:
            for old, known in self.group.items():
                if known == name:  # the node has lost this Raft id, and joined with a new one
                    lost = f"{name} (raft {old})"
                    self.group[old] = lost
                    self.down[lost] = None
            self.group[raft_id] = name
            self.lost_disks.pop(name, None)
            self.damaged_disks.pop(name, None)

    def _on_crash(self, record: TraceRecord) -> None:
        self.down[record.node] = None
        self.failed.pop(record.node, None)
        self.network_copies.pop(record.node, None)
        if record.get("reason"):
            self.halted[record.node] = str(record.get("reason"))
        if record.get("lose") == "disk":
            self.damaged_disks[record.node] = self.lost_disks[record.node] = None
            self.disk_lost_at[record.node] = record.t
        self.paused.pop(record.node, None)
        self.stopping.pop(record.node, None)
        if record.node in self.roles:
            self.roles[record.node] = ("", self.roles[record.node][1])
        if record.get("containers") is not None:
            return  # only dockerd died: later records report what happens to its containers
        self._forget_secrets(record.node)
        for key in [key for key in self.containers if key[0] == record.node]:
            self._adjust_healthy(self.containers.pop(key), -1)

    def _forget_secrets(self, node: str) -> None:
        """Forget the secrets and configs of a node whose agent has stopped: a new agent gets them
        again."""
        for nodes in self.secret_holders.values():
            nodes.pop(node, None)


def _secret_or_config(record: TraceRecord) -> tuple[str, str]:
    """Kind and name of the secret or config that a record is about."""
    kind = record.kind.partition(".")[0]
    return kind, str(record.get(kind, ""))
