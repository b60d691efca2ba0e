"""The operations that change a node's durable state, and an operator who completes them.

`crash_points.py` interrupts these operations.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import simswarm
from simswarm.runner.cluster import CommandFailed
from simswarm.swarm.base.effects import TimerFired, TimerKey
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Cluster, Config, NodeState
from simswarm.swarm.model.objects import Node as NodeObject
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.enrolment import ENROLMENT_OWNER
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.datakeys import format_unlock_key
from simswarm.swarm.raftmember.keys import MEMBER_FILES

RAFT = {"tick": "500ms", "election_tick": 4, "log_entries_for_slow_followers": 1}
RECOVERY_SECONDS = 120
LOST_FORCE = "n crashed before its forced new cluster was durable"
"""The reason with which the invariants stop if a crash loses the write of a forced new cluster."""
RENEW = "(the renewal timer fires)"


@dataclass(frozen=True)
class Operation:
    """A command, and the state that it must lead to. Its subject is the machine `n`."""

    name: str
    command: str
    before: str | None = "manager"
    """The role of `n` before the command, or None if it is in no swarm."""
    after: str | None = "manager"
    has_effect: Callable[[Swarm], bool] = lambda swarm: True
    """Returns True once the effects other than the role are complete."""


@dataclass(frozen=True)
class Case:
    """An operation in a particular swarm, and the node that crashes."""

    operation: Operation
    managers: tuple[str, ...]
    """The managers before the operation. The first one is the leader."""
    victim: str
    has_autolock: bool

    def __str__(self) -> str:
        autolock = "-locked" if self.has_autolock else ""
        managers = "+".join(self.managers) or "none"
        return f"{self.operation.name}{autolock}-{managers}-crash-{self.victim}"


class Swarm:
    """A swarm that is ready for an operation, with an operator's actions and knowledge."""

    def __init__(self, case: Case) -> None:
        self.case = case
        self.operation = case.operation
        self.machines = list(dict.fromkeys((*case.managers, "n")))
        self.cluster = simswarm.Cluster(names=self.machines, formed=False, raft=RAFT)
        self.world = self.cluster._runner.world
        self.keys = [""]
        """The unlock keys since the operation began, oldest first; "" stands for no autolock.

        Exemption: the operator has even a key that no command has printed. In Docker, too, a
        manager may apply a new key before the client requests it. Source: swarmkit
        manager/manager.go (updateKEK), ca/server.go (GetUnlockKey).
        """
        self.configs: list[str] = []
        """The names of the configs whose creation was acknowledged."""
        self.tokens: dict[str, str] = {}
        self.stopped: list[str] = []
        """The machines that the operator keeps switched off."""
        self._key_version = -1
        self._poll: Callable[[], str | None] = lambda: ""
        if case.managers:
            self._form()
        self.world.add_observer(self)

    def _form(self) -> None:
        docker = self.cluster.docker
        leader, *others = self.case.managers
        docker(f"--host {leader} swarm init" + (" --autolock" if self.case.has_autolock else ""))
        if self.case.has_autolock:  # A replay of the log then yields an outdated key.
            docker(f"--host {leader} swarm unlock-key --rotate")
        for role in ("manager", "worker"):
            self.tokens[role] = docker(f"--host {leader} swarm join-token -q {role}").strip()
        roles = dict.fromkeys(others, "manager")
        if self.operation.before == "worker":
            roles["n"] = "worker"
        for name, role in roles.items():
            docker(f"--host {name} swarm join --token {self.tokens[role]} {leader}:2377")
        docker(f"--host {leader} service create -d --name web --mode global nginx")
        if self.operation in (SNAPSHOT, JOIN_SNAPSHOT):
            docker(f"--host {leader} swarm update --snapshot-interval 6")
        assert self.wait_for(lambda: all(map(self._runs_task, (leader, *roles))), 60)
        assert self.write()
        # The second write stores the commit index of the first, which a forced new cluster needs.
        docker(f"--host {leader} node update --label-add ready=true {leader}")
        self.wait(0.5)
        self.keys = [self._read_unlock_key()]
        self._key_version = self.settings.unlock_version
        self.initial_root = self.settings.root_ca.certificate
        self.initial_credentials = self.node("n").credentials
        self.initial_snapshots = self.list_snapshots("n")
        if self.operation is FORCE:
            self.stopped = [name for name in self.machines if name != "n"]
            for name in self.stopped:
                self.cluster.crash(name)

    def on_step(self, host, *_) -> None:
        manager = host.node.manager
        for settings in manager.store.find(Cluster) if manager else ():
            if settings.unlock_version > self._key_version:
                self._key_version = settings.unlock_version
                self._add_key(settings.unlock_key)
        enrolment = host.node.lifecycle.enrolment
        if self.operation is INIT_LOCKED and enrolment.credentials is None and enrolment.unlock:
            self._add_key(enrolment.unlock)  # The key locks the disk before there is a store.

    def on_boot(self, *_) -> None:
        pass

    on_record = on_crash = on_boot

    def _add_key(self, key: bytes) -> None:
        text = format_unlock_key(key) if key else ""
        if text != self.keys[-1]:
            self.keys.append(text)

    # ── the state ────────────────────────────────────────────────────────────────────────────

    def node(self, name: str) -> Node | None:
        return self.world.host(name).node

    def state(self, name: str) -> str:
        node = self.node(name)
        return "down" if node is None else node.lifecycle.info.state

    def describe(self) -> str:
        return ", ".join(
            f"{name} is {self.state(name)} with {len(self.world.host(name).list_raft_members())} "
            "Raft members"
            for name in self.machines
        )

    @property
    def leader(self) -> str | None:
        for name in self.machines:
            node = self.node(name)
            if node and node.manager and node.manager.replica.is_leading:
                return name
        return None

    def find(self, kind: type) -> list:
        """Return the leader's objects of one kind."""
        return list(self.node(self.leader).manager.store.find(kind))

    @property
    def settings(self) -> Cluster:
        return self.find(Cluster)[0]

    def _read_unlock_key(self) -> str:
        key = self.settings.unlock_key
        return format_unlock_key(key) if key else ""

    def list_snapshots(self, name: str) -> list[str]:
        return [file for file in self.world.host(name).disk.peek() if file.startswith("snap/")]

    def has_manager_certificate(self, name: str) -> bool:
        credentials = self.node(name).credentials
        return credentials is not None and credentials.role is NodeRole.MANAGER

    def _runs_task(self, name: str) -> bool:
        agent = self.node(name).agent
        return agent is not None and agent.is_registered and bool(list(agent.running_tasks()))

    def _is_opened_by(self, name: str, key: str) -> bool:
        """Return True if a copy of a machine's disk boots with this key."""
        host = self.world.host(name)
        config = replace(host.config, unlock_key=key)
        now = host.clock.now(self.world.env.now)
        node, _ = Node.boot(config, host.disk.peek(), Entropy(0), now)
        return node.lifecycle.idle is None

    def is_complete(self) -> bool:
        """Return True if the operation has had its effect, and all nodes work in their roles."""
        roles = {name: "manager" for name in self.machines if name not in self.stopped}
        roles["n"] = self.operation.after
        if roles["n"] is None:
            if self.state("n") != "inactive":
                return False
            del roles["n"]
        if not roles:
            return True
        if self.leader is None or not self.find(Cluster):
            return False
        members = {member.name for member in self.world.host(self.leader).list_raft_members()}
        if self.operation.after is None:
            members.discard("n")  # A manager that leaves by force stays a Raft member.
        return (
            members == {name for name, role in roles.items() if role == "manager"}
            and all(self._is_working(name, role) for name, role in roles.items())
            and self.operation.has_effect(self)
        )

    def _is_working(self, name: str, role: str) -> bool:
        if self.state(name) != "active":
            return False
        node = self.node(name)
        listed = {item.id: item for item in self.find(NodeObject)}.get(node.node_id)
        return (
            listed is not None
            and listed.status.state is NodeState.READY
            and listed.role is listed.spec.role is node.role is NodeRole[role.upper()]
            and (node.manager is not None) == (role == "manager")
            and (not self.case.managers or self._runs_task(name))
        )

    # ── the operator ─────────────────────────────────────────────────────────────────────────

    def wait(self, seconds: float) -> None:
        self.cluster.advance(seconds)
        for invariant in self.cluster._runner.simulation.invariants:
            assert not invariant.violations, f"{invariant.name}: {invariant.violations[0]}"
            is_expected = self.operation is FORCE and invariant.stopped == LOST_FORCE
            assert is_expected or not invariant.stopped, f"{invariant.name}: {invariant.stopped}"

    def wait_for(self, condition: Callable[[], bool], seconds: float) -> bool:
        deadline = self.cluster.now + seconds
        while not condition():
            if self.cluster.now >= deadline:
                return False
            self.wait(0.25)
        return True

    def write(self) -> bool:
        """Create a config, and return True if that is acknowledged."""
        if self.leader is None:
            return False
        name = f"c{round(self.cluster.now * 1000)}"
        try:
            self.cluster.docker(f"--host {self.leader} config create {name} -", "data")
        except CommandFailed:
            return False
        self.configs.append(name)
        return True

    def restart(self, name: str) -> str:
        """Start and unlock a machine, and return the key that opens its disk."""
        assert self.world.boot(name)
        self.wait(0.05)
        key = ""
        for candidate in filter(None, self.keys):
            if self.state(name) == "locked":
                key = candidate
                self.cluster._send_command_line(f"--host {name} swarm unlock", key)
                self.wait(0.05)
        assert self.state(name) != "locked", f"no key of the swarm unlocks {name}"
        assert self.state(name) != "error", f"{name}: {self.node(name).lifecycle.error}"
        return key

    def begin_operation(self) -> None:
        """Send the command, without waiting for its response."""
        if self.operation.command == RENEW:
            self.world.host("n").deliver_input(TimerFired(TimerKey(ENROLMENT_OWNER, 0, "renew")))
            return
        line = self.operation.command.format(leader=self.leader, **self.tokens)
        self._poll = self.cluster._send_command_line(line, "")

    def _get_outcome(self) -> str:
        try:
            return "running" if self._poll() is None else "acknowledged"
        except CommandFailed:
            return "failed"

    @property
    def is_acknowledged(self) -> bool:
        return self._get_outcome() == "acknowledged"

    def complete_operation(self) -> bool:
        """Repeat the command until it is acknowledged. Return False if the effect never comes."""
        deadline = self.cluster.now + RECOVERY_SECONDS
        if self.stopped and len(self.world.host("n").list_raft_members()) > 1:
            assert not self.is_acknowledged, "the forced new cluster is lost"
            self._return_to_old_cluster()
        while not self.wait_for(self.is_complete, 5):
            if self.cluster.now >= deadline:
                return False
            can_send = self.leader is not None or "{leader}" not in self.operation.command
            if can_send and (self._get_outcome() == "failed" or self.operation.command == RENEW):
                self.begin_operation()
        return True

    def _return_to_old_cluster(self) -> None:
        """Check that the old group goes on after a force that wasn't written, and stop it again."""
        for name in self.stopped:
            self.restart(name)
        assert self.wait_for(self.write, 60)
        self.wait(1)
        self.cluster.crash(self.stopped)

    def check_data(self) -> None:
        """Check that a write commits, and that each manager has all data and the current key."""
        if self.machines != ["n"] or self.operation.after is not None:  # A swarm remains.
            assert self.wait_for(self.write, 30), "no write commits"
        self.wait(1)
        for name in self.machines:
            node = self.node(name)
            if node is None:
                continue
            if node.manager is None:
                files = self.world.host(name).disk.peek()
                leftovers = [file for file in files if file.startswith(MEMBER_FILES)]
                assert not leftovers, f"{name} keeps the data of a manager"
                assert self._is_opened_by(name, ""), f"{name} is locked, but not a manager"
                continue
            self.check_configs(name)
            current = self._read_unlock_key()
            assert self._is_opened_by(name, current), f"the current key doesn't open {name}"
            for key in ("", *self.keys):
                if current and key != current:
                    assert not self._is_opened_by(name, key), f"an old key still opens {name}"

    def check_configs(self, name: str) -> None:
        stored = {config.spec.name for config in self.node(name).manager.store.find(Config)}
        assert stored >= set(self.configs), f"{name} has lost an acknowledged write"


def has_new_key(swarm: Swarm) -> bool:
    return len(swarm.keys) > 1


def keeps_option(swarm: Swarm) -> bool:
    """Return True if `init --autolock` has enabled autolock, or was never acknowledged.

    Exemption: Docker doesn't store the options of an `init` before the cluster object exists.
    Source: moby daemon/cluster/noderunner.go (nodeStartConfig).
    """
    return bool(swarm.settings.unlock_key) or not swarm.is_acknowledged


def has_new_root(swarm: Swarm) -> bool:
    root = swarm.settings.root_ca
    return root.certificate != swarm.initial_root and all(
        swarm.node(name).credentials.trust == root.certificate for name in swarm.machines
    )


def has_new_certificate(swarm: Swarm) -> bool:
    return swarm.node("n").credentials.chain != swarm.initial_credentials.chain


def has_new_snapshot(swarm: Swarm) -> bool:
    return swarm.list_snapshots("n") not in ([], swarm.initial_snapshots)


_JOIN = "--host n swarm join {leader}:2377 --token"
_UPDATE = "--host {leader} swarm update"
INIT = Operation("init", "--host n swarm init", before=None)
INIT_LOCKED = Operation(
    "init-autolock", f"{INIT.command} --autolock", None, "manager", keeps_option
)
JOIN_WORKER = Operation("join-worker", _JOIN + " {worker}", None, "worker")
JOIN_MANAGER = Operation("join-manager", _JOIN + " {manager}", None)
JOIN_SNAPSHOT = Operation(
    "join-from-snapshot", JOIN_MANAGER.command, None, "manager", has_new_snapshot
)
LEAVE_WORKER = Operation("leave-worker", "--host n swarm leave", "worker", None)
LEAVE_MANAGER = Operation("leave-manager", "--host n swarm leave --force", after=None)
PROMOTE = Operation("promote", "--host {leader} node promote n", before="worker")
DEMOTE = Operation("demote", "--host {leader} node demote n", after="worker")
LOCK = Operation("autolock-on", f"{_UPDATE} --autolock", has_effect=has_new_key)
UNLOCK = Operation("autolock-off", f"{_UPDATE} --autolock=false", has_effect=has_new_key)
ROTATE_KEY = Operation(
    "rotate-key", "--host {leader} swarm unlock-key --rotate", has_effect=has_new_key
)
ROTATE_CA = Operation("rotate-ca", "--host {leader} swarm ca --rotate -d", has_effect=has_new_root)
ROTATE_CA_WORKER = Operation(
    "rotate-ca-worker", ROTATE_CA.command, "worker", "worker", has_new_root
)
RENEW_MANAGER = Operation("renew-manager", RENEW, has_effect=has_new_certificate)
RENEW_WORKER = Operation("renew-worker", RENEW, "worker", "worker", has_new_certificate)
SNAPSHOT = Operation("snapshot", f"{_UPDATE} --snapshot-interval 1", has_effect=has_new_snapshot)
FORCE = Operation("force-new-cluster", "--host n swarm init --force-new-cluster")

_OTHERS = (("m1",), ("m1", "m2", "m3"))
"""The groups of managers that `n` doesn't belong to."""
_WITH_N = (("n",), ("n", "m1", "m2"), ("m1", "m2", "n"))
"""The groups in which `n` is the only manager, the leader, or a follower."""


def _list_cases() -> list[Case]:
    cases = [Case(operation, (), "n", has_autolock=False) for operation in (INIT, INIT_LOCKED)]

    def add(operations, groups, victims=("n",), autolock=(False,)) -> None:
        cases.extend(
            Case(operation, managers, victim, has_autolock)
            for operation in operations
            for managers in groups
            for victim in victims
            for has_autolock in autolock
        )

    both = (False, True)
    add((JOIN_WORKER, LEAVE_WORKER, RENEW_WORKER, ROTATE_CA_WORKER, JOIN_SNAPSHOT), _OTHERS)
    add((JOIN_MANAGER, PROMOTE), _OTHERS, autolock=both)
    add((JOIN_WORKER, JOIN_MANAGER, PROMOTE), _OTHERS, victims=("m1",))
    add((DEMOTE,), (("m1", "n"), ("n", "m1"), *_WITH_N[1:]), autolock=both)
    add((DEMOTE,), (("m1", "n"), ("m1", "m2", "n")), victims=("m1",))
    add((LEAVE_MANAGER,), _WITH_N, autolock=both)
    add((LOCK, SNAPSHOT, FORCE), _WITH_N)
    add((UNLOCK, ROTATE_KEY, ROTATE_CA, RENEW_MANAGER), _WITH_N, autolock=(True,))
    return cases


CASES = _list_cases()
