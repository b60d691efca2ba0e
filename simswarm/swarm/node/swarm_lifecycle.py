"""Lets a machine create, join and leave a swarm, and runs its manager and agent.

    init ──root, tokens, certificate──> leads alone
    join ──managers, token──> enrolment ──certificate──> agent, on managers also the manager
    leave ──tasks removed──> all files deleted ──durable──> in no swarm
    force new cluster ──others ignored, tasks removed──> the only member ──leads──> answered
                      └─ its disk is locked ──> refused, tasks removed ──> UNREADABLE

A node that is promoted joins the Raft group and starts its manager; one that is demoted, or was
removed from the group, stops it and deletes its files. Containers keep running.

Source: swarmkit node/node.go; moby daemon/cluster/swarm.go (Init, Join, Leave); recorded from
docker 20.10.24.
Not here: certificates (`enrolment.py`), the routing of inputs (`node.py`), the commands that a
machine refuses while it takes no part (`refusals.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

import msgspec

from simswarm.swarm.agent import Agent
from simswarm.swarm.base.effects import Address, Call, Outbox, TimerKey, Token, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, SimswarmError, StorageCorrupt, Unavailable
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.gossip.timing import DOCKER, WITHOUT_LIFEGUARD
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.config import NodeConfig, RaftMemberConfig, RaftSettings
from simswarm.swarm.model.objects import Cluster, Issuance, NodeDescription, TLSInfo
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node import refusals
from simswarm.swarm.node.contacts import CONTACTS_FILE, Contacts, load_contacts, with_managers
from simswarm.swarm.node.credentials import (
    IDENTITY_FILE,
    Credentials,
    create_swarm,
    load_credentials,
    renew_if_invalid,
)
from simswarm.swarm.node.enrolment import ENROLMENT_OWNER, ROLE_CHANGE_DELAY, Enrolment, Phase
from simswarm.swarm.node.events import EngineEvents
from simswarm.swarm.node.membership_client import MEMBERSHIP_OWNER, RaftMembershipClient
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.refusals import Idle
from simswarm.swarm.pki.datakeys import WrongKey, human_key, parse_key
from simswarm.swarm.pki.verify import Untrusted, issuer_of, verify
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import (
    CallFailed,
    ForceNewCluster,
    GetInfo,
    Info,
    InitSwarm,
    JoinSwarm,
    LeaveSwarm,
    Left,
    Unlocked,
    UnlockSwarm,
)
from simswarm.swarm.wire.dispatcher import SessionMessage

JOIN_TIMEOUT: Duration = 20 * SECOND
"""Source: moby daemon/cluster/swarm.go (swarmConnectTimeout)."""
LIFECYCLE_OWNER = "node"
_JOINING = TimerKey(LIFECYCLE_OWNER, 0, "joining")
_ALONE = TimerKey(LIFECYCLE_OWNER, 0, "alone")
_REINSTATE = TimerKey(MEMBERSHIP_OWNER, 0, "reinstate")
CLEAR_TIMEOUT: Duration = 15 * SECOND
"""Time that `--force-new-cluster` waits for this node's containers to stop. Source: moby
daemon/cluster/noderunner.go (Stop)."""
ROLE_CHANGE_TIMEOUT: Duration = 32 * SECOND
"""Time that a manager removed from the Raft group waits for another role: 16 s, then it
renews its certificate, and another 16 s. Source: swarmkit node/node.go (roleChangeTimeout)."""
OWN_CALLS = codec.tags(GetInfo, LeaveSwarm, JoinSwarm, ForceNewCluster, InitSwarm)
"""Tags of the calls that are answered here in any state."""


@dataclass(slots=True, eq=False, repr=False)
class SwarmLifecycle:
    """A machine's membership in a swarm, with its manager and agent."""

    config: NodeConfig
    _out: Outbox
    _entropy: Entropy
    _events: EngineEvents
    _raft: RaftSettings = field(init=False)
    """The configured settings; `init` may replace some for one swarm."""
    enrolment: Enrolment = field(init=False)
    membership: RaftMembershipClient = field(init=False)
    manager: Manager | None = None
    agent: Agent | None = None
    """Present once this machine has joined."""
    networks: NodeNetworks | None = None
    """Present while there is an agent, if the configuration asks for gossip."""
    idle: Idle | None = None
    error: str = ""
    """The reason for `Idle.FAILED`, as `docker info` shows it."""
    _config_changes: int = 0
    """Number of changes of the configuration in this boot."""
    _boots: int = 0
    """Number of managers started in this boot."""
    _removed: bool = False
    """The manager was removed from the Raft group in this step."""
    _disk: Mapping[str, bytes] = field(default_factory=dict)
    """Files to recover from, until the agent has started."""
    _config_replaced: bool = False
    """The configured join token and Raft members are no longer used."""
    # ids of the calls to answer once init or join, --force-new-cluster, or leave is done; 0: none
    _join_call: int = 0
    _force_new_call: int = 0
    _leave_call: int = 0
    _last_write: Token = 0
    """The write that ends the departure; 0 as long as there are tasks."""
    _removes_tasks_first: bool = False
    """Tasks are being removed before this manager continues alone."""

    def __post_init__(self) -> None:
        self._raft = self.config.raft
        self._use_config(self.config, "enrolment")

    # ── boot ─────────────────────────────────────────────────────────────────────────────────

    def boot(self, disk: Mapping[str, bytes]) -> None:
        """Continue from the disk; a machine with an empty one creates a swarm or joins one.

        Raises:
            StorageCorrupt: the disk is damaged in a way that no crash explains.
        """
        self._disk = disk
        self._out.files = dict.fromkeys(disk)
        contacts = load_contacts(disk)
        if contacts is not None:
            self._config_replaced = contacts.config_replaced
            self._change_config(contacts.apply_to(self.config))
        unlock = self.config.unlock_key
        try:
            self._recover(parse_key(unlock) if unlock else b"")
        except WrongKey as locked:
            self.idle = Idle.LOCKED
            self._out.observe("node.locked", message=locked.message)

    def fail(self, damage: StorageCorrupt) -> None:
        """Take no part in the swarm until this machine leaves it; use it in place of `boot`."""
        self.idle, self.error = Idle.FAILED, refusals.damage_error(damage.message)
        self._out.observe("node.failed", message=damage.message)

    def _recover(self, unlock: bytes) -> None:
        """Like `boot`; raises `WrongKey` if the disk is locked, and this is not its key."""
        known = load_credentials(self._disk, unlock)
        if known is not None:
            own, self.enrolment.unlock = known
            self._resume(own)
            return
        self._delete_files()  # a departure that was interrupted may have left files
        if self.config.join_token:
            self.idle = Idle.JOINING
            self.enrolment.join()
            self._check_joining()
        elif self.config.campaign:
            self._create_swarm()

    def _resume(self, own: Credentials) -> None:
        try:
            verify(own.chain, own.trust, self._out.now.wall)
        except Untrusted as error:
            self.idle, self.error = Idle.FAILED, refusals.untrusted_error(error.message)
            self._out.observe("node.certificate", action="expired", message=error.message)
            return
        self.enrolment.resume(own)
        self._on_certified(None, own)

    def _on_certified(self, before: Credentials | None, after: Credentials) -> None:
        """Use new credentials: start or stop the manager if the role has changed."""
        self._out.use_credentials(after.chain, after.key, after.trust)
        manages = after.role is NodeRole.MANAGER
        if before is None:
            member = self.membership.load(self._disk, after) if manages else None
            if member is not None:
                self._start_manager(member, self._disk, after)
            self._start_agent(after)
        elif (after.chain, after.trust) != (before.chain, before.trust) and self.agent is not None:
            if self.agent.is_registered and (node := self.agent.node) and node.role != after.role:
                self.enrolment.renew(ROLE_CHANGE_DELAY)  # it has changed again in the meantime
            self.agent.describe(self._description(after))
        if manages:
            self.membership.join(after.node_id)
        elif before is None or before.role is NodeRole.MANAGER:
            self._stop_manager()
            self.membership.leave()

    # ── manager and agent ────────────────────────────────────────────────────────────────────

    def _start_manager(
        self, member: RaftMemberConfig, disk: Mapping[str, bytes], own: Credentials
    ) -> None:
        self._boots += 1
        name = "manager" if self._boots == 1 else f"manager/{self._boots}"
        self.manager = Manager(
            self.config,
            disk,
            self._out,
            self._entropy.fork(name),
            node_id=own.node_id,
            new_swarm=own.new_swarm,
            owner=self,
            raft_member=member,
        )
        self.manager.boot()
        self._events.follow(self.manager.watches)
        if self.agent is not None:
            self.agent.use_manager(self.config.address)
        if not disk:
            others = tuple(peer.name for peer in member.members if peer.raft_id != member.raft_id)
            id = member.raft_id
            self._out.observe("node.manager", action="start", raft_id=id, members=others)

    def _stop_manager(self) -> None:
        if self.manager is not None:
            raft_id = self.manager.replica.consensus.raw.raft.id
            self._out.observe("node.manager", action="stop", raft_id=raft_id)
            self.manager.shutdown()
            self.manager = None
            if self.agent is not None:
                self.agent.use_manager(None)

    def _on_member(self, member: RaftMemberConfig) -> None:
        """Start the manager, unless it runs already because it founded the group."""
        own = self.enrolment.credentials
        if self.manager is None and own is not None:
            self._start_manager(member, {}, own)

    def _select_manager(self) -> Address | None:
        return None if self.agent is None else self.agent.select_manager()

    def _start_agent(self, own: Credentials) -> None:
        config = replace(self.config, description=self._description(own))
        self.agent = Agent(
            config,
            own.node_id,
            self._disk,
            self._out,
            self._entropy.fork("agent"),
            managers=config.managers,
            local=config.address if self.manager is not None else None,
        )
        if self.config.gossip:
            entropy = self._entropy.fork("networks")
            tuning = DOCKER if self.config.lifeguard else WITHOUT_LIFEGUARD
            self.networks = NodeNetworks(self.config.address, self._out, entropy, tuning)
        self.idle = None
        self._disk = {}
        self.agent.boot()

    def _description(self, own: Credentials) -> NodeDescription:
        known = self.config.description
        tls = TLSInfo(own.trust, issuer_of(own.chain))
        return replace(known, hostname=known.hostname or self.config.name, tls=tls)

    # ── callbacks of the manager and the agent's session ─────────────────────────────────────

    def on_cluster(self, cluster: Cluster) -> None:
        if cluster.root_ca is not None:
            self.enrolment.drop_new_swarm()
        if cluster.unlock_version:
            if cluster.unlock_key and not self.enrolment.unlock:
                self.enrolment.renew()  # the present key was on the disk in clear
            self.enrolment.set_unlock_key(cluster.unlock_key)

    def on_removed(self) -> None:
        """Stop the manager at the end of this step: it is no longer a member of the Raft group."""
        self._removed = True

    def on_loops_started(self) -> None:
        """Renew this manager's certificate if it leads alone: nobody else can."""
        own = self.enrolment.credentials
        if self._force_new_call and own is not None and self.manager is not None:
            (cluster,) = self.manager.store.find(Cluster)
            fresh = renew_if_invalid(own, cluster, self._entropy.fork("alone"), self._out.now.wall)
            if fresh is not None:
                self.enrolment.adopt(fresh)

    def on_session(self, message: SessionMessage) -> None:
        """Follow the managers' messages, which may require another certificate."""
        assert self.agent is not None
        if message.session_id != self.agent.session.id:
            return
        managers = tuple(address for address, _ in message.managers)
        if set(managers) != set(self.config.managers):
            self.config = replace(self.config, managers=managers)
            self._save_contacts()
        self.enrolment.managers = managers
        self.enrolment.set_trust(message.trust)
        own, node = self.enrolment.credentials, message.node
        if self.networks is not None:
            self.networks.on_keys(message.network_keys)
            self.networks.on_session(node, managers)
        if own is None:
            return
        if node.certificate is not None and node.certificate.state is Issuance.ROTATE:
            self.enrolment.renew()
        elif node.role is not own.role:
            self.enrolment.renew(ROLE_CHANGE_DELAY)

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def on_timer(self, key: TimerKey) -> None:
        own = self.enrolment.credentials
        if key == _JOINING:
            self._check_joining(too_long=True)
        elif key == _ALONE:
            self._create_new_cluster()
        elif key != _REINSTATE:
            self.membership.ask()
        elif own is not None and own.role is NodeRole.MANAGER:
            self.membership.join(own.node_id)

    def on_written(self, owner: str, token: Token) -> None:
        """Handle a durable write.

        Raises:
            StorageCorrupt: a manager or agent that starts now finds a damaged disk.
        """
        if owner == MEMBERSHIP_OWNER:
            self.membership.written(token)
        elif owner == ENROLMENT_OWNER:
            self.enrolment.written(token)
        elif self._leave_call and token == self._last_write:
            self._out.reply(self._leave_call, Left())
            self._leave_call = self._last_write = 0

    def on_step_end(self) -> None:
        """Continue waiting commands, and publish the running tasks by gossip."""
        calls = self._join_call or self._force_new_call or self._leave_call
        if calls or self._removed or self._removes_tasks_first or self.idle is not None:
            self._continue_commands()
        if self.networks is not None and self.agent is not None:
            self.networks.follow(self.agent.running_tasks())
            if self.networks.announces_starting:
                self.networks.follow_starting(self.agent.starting_tasks())
            self.networks.schedule()

    def _continue_commands(self) -> None:
        """Continue commands whose condition now holds: a session is open, or all tasks are gone."""
        if self._removed:
            self._removed = False  # it probably becomes a worker; if not, it joins Raft again
            self._stop_manager()
            self.membership.leave()
            self._out.set_timer(_REINSTATE, ROLE_CHANGE_TIMEOUT)
        if self._join_call or self.idle is Idle.JOINING:
            self._check_joining()
        if self._force_new_call and self._is_registered:
            self._out.reply(self._force_new_call, self.info)
            self._force_new_call = 0
        leaves, agent = self._leave_call and not self._last_write, self.agent
        if (leaves or self.idle is Idle.UNREADABLE) and agent is not None and agent.is_idle:
            agent.shutdown()
            self.agent = None
            self.stop_gossip()
            if leaves:
                self._last_write = self._delete_membership()
            else:
                self._change_config(with_managers(self.config))
        if self._removes_tasks_first and (self.agent is None or self.agent.is_idle):
            self._removes_tasks_first = False
            self._out.set_timer(_ALONE, 0)

    def shut_down(self) -> None:
        """Stop the manager and gossip, and begin to remove all containers without a report.

        The managers learn of that when the node is back: its tasks fail with "No such container".
        Source: swarmkit agent/agent.go (Leave); moby daemon/daemon.go (Shutdown).
        """
        running = [] if self.agent is None else list(self.agent.running_tasks())
        self._out.observe("node.stopping", containers=len(running))
        if self.agent is not None:
            self.agent.leave()
        if self.manager is not None:
            self.manager.shutdown()
            self.manager = None
        self.stop_gossip()

    def stop_gossip(self) -> None:
        """Leave the gossip group, if this node is in it."""
        if self.networks is not None:
            self.networks.leave()
            self.networks = None

    @property
    def refusal(self) -> str:
        """The error for requests that only managers answer."""
        return refusals.refusal(self.idle, has_agent=self.agent is not None)

    @property
    def _is_bound(self) -> bool:
        return self.agent is not None or self.idle is not None

    @property
    def info(self) -> Info:
        """The machine's own view of its membership, as in `docker info`."""
        name, agent, idle = self.config.name, self.agent, self.idle
        if idle is not None or agent is None:
            error = refusals.LOCKED_TEXT if idle is Idle.LOCKED else self.error
            return Info("", name, False, refusals.state_of(idle) if idle else "inactive", error)
        is_ready = agent.was_registered
        return Info(agent.node_id, name, bool(self.manager), "active" if is_ready else "pending")

    def call(self, call: Call) -> None:
        """Carry out a client's request to this machine.

        Raises:
            StorageCorrupt: the disk that was unlocked is damaged.
        """
        try:
            match codec.decode(call.frame):
                case GetInfo():
                    self._out.reply(call.id, self.info)
                case InitSwarm(spec):
                    config = with_managers(self.config, (self.config.address,))
                    config = config if spec is None else config.with_cluster(spec)
                    self._begin_joining(call.id, replace(config, campaign=True))
                    self._create_swarm()
                case JoinSwarm(managers, token, availability):
                    self._begin_joining(call.id, with_managers(self.config, managers, token))
                    self.enrolment.join(availability)
                case LeaveSwarm(force):
                    self._leave(call.id, force=force)
                case ForceNewCluster():
                    self._begin_new_cluster(call.id)
                case UnlockSwarm(key):
                    self._unlock(key)
                    self._out.reply(call.id, Unlocked())
                case _:
                    raise Unavailable(refusals.LOCKED_TEXT)
        except StorageCorrupt:
            raise
        except SimswarmError as refusal:
            self._out.reply(call.id, CallFailed(refusal.code, refusal.message))

    def _unlock(self, key: str) -> None:
        self.idle = None
        self.config = replace(self.config, unlock_key=key)
        try:
            self._recover(parse_key(key))
        except WrongKey:
            self.idle = Idle.LOCKED
            raise InvalidSpec(refusals.INVALID_KEY_TEXT) from None
        except SimswarmError:
            self.idle = Idle.LOCKED
            raise

    # ── into a swarm, and out of it ──────────────────────────────────────────────────────────

    def _begin_joining(self, call: int, config: NodeConfig) -> None:
        """Use a new configuration to create or join a swarm.

        Raises:
            Unavailable: this machine is in a swarm, is joining one, or has locked files of one.
        """
        if self.idle is Idle.UNREADABLE:
            if self.agent is None:
                self._delete_membership()
            raise Unavailable(refusals.LOCKED_TEXT)
        if self._is_bound or self.enrolment.credentials is not None:
            raise Unavailable(refusals.IN_A_SWARM_TEXT)
        self._change_config(config)
        self._config_replaced = True
        self._save_contacts()
        self._join_call = call
        self.idle = Idle.JOINING
        self._out.set_timer(_JOINING, JOIN_TIMEOUT)

    def _create_swarm(self) -> None:
        """Create a swarm, which begins as soon as its root is durable here."""
        config = self.config
        entropy = self._entropy.fork(
            f"found/{self._config_changes}" if self._config_changes else "found"
        )
        founder = create_swarm(config.name, entropy, self._out.now.wall)
        if config.cluster.autolock and founder.new_swarm is not None:
            # nothing is ever on this disk in clear
            self.enrolment.unlock = founder.new_swarm.unlock_key
            self.config = replace(config, unlock_key=human_key(self.enrolment.unlock))
        self.enrolment.adopt(founder)

    def _check_joining(self, *, too_long: bool = False) -> None:
        """Answer the client that made this machine join, if the outcome is known."""
        enrolment = self.enrolment
        has_failed = enrolment.phase is Phase.FAILED
        if has_failed:
            self.idle = None
        if not self._join_call:
            return
        if has_failed:
            answer: Value = CallFailed("invalid argument", enrolment.why)
            self._change_config(with_managers(self.config))
        elif self._is_registered and self._knows_cluster:
            answer = self.info
        elif too_long:
            answer = CallFailed("unavailable", refusals.JOIN_TIMEOUT_TEXT)
        else:
            return
        self._out.cancel_timer(_JOINING)
        self._out.reply(self._join_call, answer)
        self._join_call = 0

    @property
    def _is_registered(self) -> bool:
        """True if the managers know this machine as it is (swarmkit node/node.go: Ready)."""
        return self.agent is not None and self.agent.is_registered

    @property
    def _knows_cluster(self) -> bool:
        """True unless this is a manager that doesn't have the cluster object yet."""
        own = self.enrolment.credentials
        if own is not None and own.role is NodeRole.WORKER:
            return True
        return self.manager is not None and bool(self.manager.store.find(Cluster))

    def _leave(self, call: int, *, force: bool) -> None:
        if self.idle is Idle.LOCKED and not force:
            raise Unavailable(refusals.LOCKED_LEAVES_TEXT)
        if self.idle in (Idle.JOINING, Idle.LOCKED, Idle.FAILED) and not self._join_call:
            self._leave_call, self._last_write = call, self._delete_membership()
            return
        if self.agent is None or self.idle is not None or self._leave_call:
            raise Unavailable(refusals.NOT_IN_A_SWARM_TEXT)
        if self.manager is not None and not force:
            raise Unavailable(refusals.MANAGER_LEAVES_TEXT)
        self._stop_manager()
        self.agent.leave()
        self._leave_call = call

    def _delete_membership(self) -> Token:
        """Delete the files of the swarm, and return the last write."""
        self._change_config(replace(with_managers(self.config), unlock_key="", raft=self._raft))
        self.idle, self.error = None, ""
        self._delete_files()
        self._config_replaced = True
        self._out.observe("node.left")
        return self._save_contacts()

    def _delete_files(self) -> None:
        """Delete all files of a swarm, this machine's identity first."""
        for file in sorted(self._out.files, key=lambda file: (file != IDENTITY_FILE, file)):
            if file != CONTACTS_FILE:
                self._out.write(file, WriteMode.REMOVE, ())
        self._disk = {}

    def _save_contacts(self) -> Token:
        record = msgspec.msgpack.encode(Contacts(self.config.managers, self._config_replaced))
        return self._out.write(CONTACTS_FILE, WriteMode.REPLACE, (record,), LIFECYCLE_OWNER)

    def _change_config(self, config: NodeConfig) -> None:
        self._config_changes += 1
        self._use_config(config, f"enrolment/{self._config_changes}")

    def _use_config(self, config: NodeConfig, stream: str) -> None:
        self.config = config
        out, entropy = self._out, self._entropy.fork(stream)
        self.enrolment = Enrolment(self._on_certified, config, out, entropy, config.managers)
        self.membership = RaftMembershipClient(config, out, self._on_member, self._select_manager)

    # ── when the majority of managers is lost ────────────────────────────────────────────────

    def _begin_new_cluster(self, call: int) -> None:
        """Ignore the other managers and remove this machine's tasks (`--force-new-cluster`).

        The other members are removed in a later step. Swarm restarts its node for this, without the
        unlock key; so it fails if the disk is locked.
        """
        if self.idle is Idle.UNREADABLE:
            raise Unavailable(refusals.LOCKED_TEXT)
        if self.manager is None:
            raise Unavailable(
                refusals.NOT_A_MANAGER_TEXT if self._is_bound else refusals.NO_SWARM_TEXT
            )
        assert self.agent is not None, "it is in the swarm"
        if self.enrolment.unlock:
            self._stop_manager()
            self.agent.leave()
            self.idle = Idle.UNREADABLE
            raise Unavailable(refusals.LOCKED_TEXT)
        self.manager.prepare_new_cluster()
        self._force_new_call = call
        self.agent.leave()
        self._removes_tasks_first = True
        self._out.set_timer(_ALONE, CLEAR_TIMEOUT)

    def _create_new_cluster(self) -> None:
        self._removes_tasks_first = False
        own = self.enrolment.credentials
        if self.manager is not None and self.agent is not None and own is not None:
            self.agent.shutdown()
            self._start_agent(own)
            self.manager.force_new_cluster()
