"""Keep track of the certificates, keys and secrets that each node holds, for the Trust layer.

This observer never modifies the simulation. It records only names and public identifiers, and never
a key, a token or the value of a secret.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal

from simswarm.play.raft_history import HISTORY_LIMIT, list_newer
from simswarm.swarm.agent import Agent
from simswarm.swarm.base.effects import Effect, Input, Observe, Write, Written
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.manager.replica import Replica
from simswarm.swarm.model.objects import Cluster, Secret, is_terminal
from simswarm.swarm.node import Node
from simswarm.swarm.node.credentials import IDENTITY_FILE, Credentials
from simswarm.swarm.node.refusals import InactiveReason
from simswarm.swarm.pki.certificates import key_id
from simswarm.swarm.pki.verify import get_issuer_key_id, get_validity_period
from simswarm.swarm.raftmember.keys import KEYS_FILE
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import SimulatedWorld

_ID_BYTES = 2
"""The length to which the key identifier of a CA is shortened."""


@dataclass(frozen=True, slots=True)
class Certificate:
    """A node's certificate."""

    role: str
    issuer: str
    """The beginning of the CA's key identifier, which is public."""
    expires: int
    """The Unix time in seconds."""


@dataclass(frozen=True, slots=True)
class EncryptedLog:
    """The confidential content of the entries that a manager has applied, besides the tokens."""

    ca_keys: tuple[str, ...]
    """The CAs whose private keys it has: two during a rotation, and none with an external CA."""
    secrets: tuple[str, ...]
    removed_secrets: tuple[str, ...]
    """The secrets that only earlier entries contain, until the log is compacted."""
    has_autolock: bool


@dataclass(frozen=True, slots=True, order=True)
class SecretInMemory:
    """A secret that a node has received, and one of its tasks that use the secret, if any."""

    name: str
    task: str = ""
    task_id: str = ""


@dataclass(frozen=True, slots=True)
class Holdings:
    """The credentials and secrets on a node's disk and in its memory."""

    certificate: Certificate | None = None
    log: EncryptedLog | None = None
    access: Literal["open", "closed", "locked"] = "closed"
    """`open` while a manager runs on the log, and `locked` while it needs the unlock key."""
    memory: tuple[SecretInMemory, ...] = ()


@dataclass(frozen=True)
class TrustMoment:
    """The holdings by node name, and the Unix time in seconds."""

    nodes: dict[str, Holdings]
    now: int


class TrustHistory:
    """An observer of what the nodes of a world hold."""

    def __init__(self) -> None:
        self._changes: deque[tuple[Instant, tuple[str, Holdings, Holdings]]] = deque(
            maxlen=HISTORY_LIMIT
        )
        """The nodes whose holdings have changed, with the old and the new holdings."""
        self._holdings: dict[str, deque[tuple[Instant, Holdings]]] = defaultdict(
            lambda: deque(maxlen=HISTORY_LIMIT)
        )
        self._applied: dict[str, int | None] = {}
        self._last_stored: dict[str, dict[str, tuple[int, int]]] = defaultdict(dict)
        """By cluster id and name: the term and index up to which a secret was in the store."""

    def attach(self, world: SimulatedWorld) -> None:
        """Begin to observe a world whose nodes have not booted yet."""
        self._world = world
        world.add_observer(self)

    def read(self, at: Instant) -> TrustMoment:
        """Return the state at a session time, without what is too old to have been kept."""
        until = at + self._world.origin
        nodes = {
            name: holdings
            for name, history in self._holdings.items()
            if (holdings := next((held for t, held in reversed(history) if t <= until), None))
        }
        return TrustMoment(nodes, (self._world.wall_clock_epoch + at) // SECOND)

    def describe_events(self, after: Instant) -> list[str]:
        """Describe what the nodes have gained or lost after a session time."""
        events = []
        for name, old, new in list_newer(self._changes, after + self._world.origin):
            before = list(_name_holdings(old))
            now = list(_name_holdings(new))
            events += [f"{name} now has {item}" for item in now if item not in before]
            events += [f"{name} no longer has {item}" for item in before if item not in now]
            if old.certificate and new.certificate and old.certificate != new.certificate:
                events.append(f"{name} has renewed its certificate")
        return events

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        self._record_holdings(host)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        manager = host.node.manager if isinstance(host.node, Node) else None
        applied = None if manager is None else manager.store.index
        # Most steps are heartbeats and pings, which neither apply, write nor trace anything.
        has_output = any(type(effect) in (Write, Observe) for effect in effects)
        if has_output or type(input) is Written or applied != self._applied.get(host.name):
            self._applied[host.name] = applied
            self._record_holdings(host)

    def on_crash(self, host: Host) -> None:
        self._record_holdings(host)

    def on_record(self, record: TraceRecord) -> None:
        if isinstance(record, ContainerChanged):  # A container can exit while dockerd is down.
            self._record_holdings(self._world.hosts[record.node])

    def _record_holdings(self, host: Host) -> None:
        history = self._holdings[host.name]
        previous = history[-1][1] if history else Holdings()
        holdings = self._read_holdings(host, previous)
        if holdings != previous:
            self._changes.append((self._world.env.now, (host.name, previous, holdings)))
        if holdings != previous or not history:
            history.append((self._world.env.now, holdings))

    def _read_holdings(self, host: Host, previous: Holdings) -> Holdings:
        """Read a node's process, and add what its files and containers have kept from before."""
        certificate = previous.certificate if host.disk.has_file(IDENTITY_FILE) else None
        log = previous.log if host.disk.has_file(KEYS_FILE) else None
        access: Literal["open", "closed", "locked"] = "closed"
        containers = host.engine.containers.values()
        running = {container.config.task for container in containers if container.running}
        memory = {secret for secret in previous.memory if secret.task_id in running}
        if isinstance(node := host.node, Node):
            if node.credentials is not None:
                certificate = _read_certificate(node.credentials)
            if node.agent is not None:
                memory.update(_list_secrets_in_memory(node.agent, host.name))
            if node.manager is not None:
                has_autolock = bool(node.lifecycle.enrolment.unlock)
                log = self._read_log(node.manager.replica, has_autolock=has_autolock) or log
                access = "open"
            elif node.lifecycle.idle in (InactiveReason.LOCKED, InactiveReason.UNREADABLE):
                access = "locked"
        return Holdings(certificate, log, access, tuple(sorted(memory)))

    def _read_log(self, replica: Replica, *, has_autolock: bool) -> EncryptedLog | None:
        """Read a manager's store, or return None if the swarm's CA hasn't reached it yet."""
        store = replica.store
        cluster = next(iter(store.find(Cluster)), None)
        if cluster is None or cluster.root_ca is None:
            return None
        log = replica.consensus.raw.raft.log
        secrets = sorted(secret.spec.name for secret in store.find(Secret))
        # All managers share this, because a new one applies a creation and a removal in one step.
        last_stored = self._last_stored[cluster.id]
        position = (log.term_at(store.index) or 0, store.index)
        for name in secrets:
            last_stored[name] = max(position, last_stored.get(name, position))
        removed = sorted(
            name
            for name, (term, index) in last_stored.items()
            if name not in secrets and index < store.index and log.term_at(index) == term
        )
        roots = (cluster.root_ca, cluster.root_ca.rotation)
        ca_keys = [
            key_id(root.certificate)[:_ID_BYTES].hex() for root in roots if root and root.key
        ]
        return EncryptedLog(tuple(ca_keys), tuple(secrets), tuple(removed), has_autolock)


def _name_holdings(holdings: Holdings) -> Iterator[str]:
    if holdings.certificate is not None:
        yield f"a {holdings.certificate.role} certificate"
    if (log := holdings.log) is not None:
        yield f"{'an' if holdings.access == 'open' else 'a'} {holdings.access} log"
        yield from (f"the key of CA {key}" for key in log.ca_keys)
        yield from (f"{name} in the encrypted log" for name in log.secrets)
        if log.has_autolock:
            yield "autolock"
    yield from (f"{secret.name} in memory" for secret in holdings.memory)


def _read_certificate(credentials: Credentials) -> Certificate:
    issuer = get_issuer_key_id(credentials.chain)[:_ID_BYTES].hex()
    _, end = get_validity_period(credentials.chain)
    return Certificate(credentials.role.name.lower(), issuer, end // SECOND)


def _list_secrets_in_memory(agent: Agent, node: str) -> list[SecretInMemory]:
    secrets = []
    for item in agent.secrets_and_configs.values():
        if isinstance(item, Secret):
            name = item.spec.name
            uses = [
                SecretInMemory(name, f"{task.service_name}.{task.slot or node}", task.id)
                for task in agent.tasks
                if not is_terminal(task.status.state)
                and any(reference.name == name for reference in task.spec.container.secrets)
            ]
            secrets += uses or [SecretInMemory(name)]
    return secrets
