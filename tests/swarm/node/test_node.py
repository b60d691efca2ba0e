"""One node's interface: accepted inputs, refused inputs, and shutdown."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.agent.session import Phase
from simswarm.swarm.base.effects import (
    Call,
    CallCancelled,
    Deliver,
    EngineResult,
    Halt,
    Identity,
    Observe,
    PeerLost,
    Reply,
    Send,
    SetTimer,
    Shutdown,
    TimerFired,
    TimerKey,
    UseCredentials,
    Write,
    Written,
)
from simswarm.swarm.base.engine import Done
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import HOUR, SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.objects import Node as ModelNode
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.specs import ContainerSpec, NodeRole, NodeSpec, ServiceSpec, TaskSpec
from simswarm.swarm.node import Node
from simswarm.swarm.node.credentials import Credentials, create_swarm, encode_credentials
from simswarm.swarm.node.enrolment import ENROLMENT_OWNER
from simswarm.swarm.node.membership_client import MEMBERSHIP_OWNER
from simswarm.swarm.node.refusals import NO_SWARM_TEXT, NOT_A_MANAGER_TEXT
from simswarm.swarm.pki.certificates import Authority, Subject, create_csr, issue, new_serial
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.raft import LeaderHeartbeat
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import CertificateIssued, CertificateRefused, GetRoot, IssueCertificate
from simswarm.swarm.wire.control import (
    CallFailed,
    CreateService,
    ListNodes,
    ManagerStatus,
    NodeList,
)
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignTask,
    Heartbeat,
    HeartbeatReply,
    OpenSession,
    SessionMessage,
    SessionRefused,
)
from simswarm.swarm.wire.forward import ForwardCall, FromLeader, NotLeading, ToLeader
from simswarm.swarm.wire.raft_join import JoinRaft, JoinRaftRefused
from tests.swarm.agent.harness import build_task
from tests.swarm.node.swarm import WALL, Swarm

WORKER = NodeConfig("w1", "w1", NodeRole.WORKER, ("m1",))
CHANCE = Entropy(7)
FOUNDER = create_swarm("m1", CHANCE, WALL)
NEW_SWARM = FOUNDER.new_swarm
assert NEW_SWARM is not None
ROOT = Authority(NEW_SWARM.root_ca.certificate, NEW_SWARM.root_ca.key)
JOINER = replace(WORKER, join_token=NEW_SWARM.root_ca.worker_token)
M1 = Identity("m1", FOUNDER.node_id, "manager", NEW_SWARM.cluster_id)


def member(key: bytes = b"", now: int = WALL) -> Credentials:
    """Return the credentials of the worker w1 after it has joined."""
    key = key or new_private_key(CHANCE)
    subject = Subject("n1", "worker", NEW_SWARM.cluster_id)
    chain = issue(ROOT, create_csr(key), subject, now, new_serial(CHANCE))
    return Credentials("n1", NEW_SWARM.cluster_id, NodeRole.WORKER, chain, key, ROOT.certificate)


def disk_of(own: Credentials) -> dict[str, bytes]:
    return {"identity": frame_file((encode_credentials(own, b"", CHANCE),))}


IN = disk_of(member())


def boot(disk=None, config: NodeConfig = WORKER):
    return Node.boot(config, disk or {}, Entropy(1), Now(5, WALL))


def give(node: Node, given, at: int = 10):
    effects = node.step(given, Now(at, WALL + at))
    node.check_invariants()
    return effects


def deliver(node: Node, source: str, message, identity: Identity = M1):
    return give(node, Deliver(source, identity, codec.encode(message)))


def sent(effects):
    return [codec.decode(effect.frame) for effect in effects if isinstance(effect, Send)]


@pytest.fixture(scope="module")
def formed() -> Swarm:
    """A swarm of one manager and one worker; tests only look, or send what changes nothing."""
    swarm = Swarm(managers=1, workers=1)
    swarm.run(5 * SECOND)
    return swarm


# ── joining and booting ──────────────────────────────────────────────────────────────────────


def test_a_machine_without_anything_is_in_no_swarm():
    node, effects = boot()
    assert effects == []
    assert (node.agent, node.node_id, node.role) == (None, "", NodeRole.WORKER)
    (reply,) = give(node, Call(4, Identity("client"), codec.encode(ListNodes())))
    assert codec.decode(reply.frame) == CallFailed("unavailable", NO_SWARM_TEXT)


def test_machine_with_a_token_asks_for_the_root_first():
    _, effects = boot(config=JOINER)
    assert sent(effects) == [GetRoot()]


def test_machine_that_has_joined_opens_its_session_at_once():
    node, effects = boot(IN)
    assert [type(message) for message in sent(effects)] == [OpenSession]
    assert node.node_id == "n1"
    (used,) = [effect for effect in effects if isinstance(effect, UseCredentials)]
    assert used.trust == ROOT.certificate


def test_machine_whose_certificate_expired_while_it_was_off_takes_no_part():
    node, effects = boot(disk_of(member(now=WALL - 91 * 24 * HOUR)))
    assert [type(effect) for effect in effects] == [Observe]
    (reply,) = give(node, Call(4, Identity("client"), codec.encode(ListNodes())))
    assert codec.decode(reply.frame) == CallFailed("unavailable", NO_SWARM_TEXT)


@pytest.mark.parametrize(
    "damage",
    [
        {"identity": frame_file((b"\xc0",))},
        {**IN, "tasks": frame_file((b"\xc0",))},
        {"identity": b"\x07"},
    ],
)
def test_damaged_disk_keeps_the_node_from_doing_anything(damage):
    node, effects = boot(damage)
    (observed,) = effects
    assert observed.record.kind == "node.failed"
    assert observed.record.message.startswith(("identity:", "tasks:"))
    assert node.lifecycle.info.state == "error"
    stopping, halt = give(node, Shutdown())
    assert (stopping.record.kind, halt) == ("node.stopping", Halt("shutdown"))


def test_the_role_comes_from_the_certificate(formed):
    assert formed.node("w1").role == NodeRole.WORKER
    assert formed.node("m1").role == NodeRole.MANAGER


# ── what comes in ────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("frame", [b"", b"\x01", b"\x09\x01\x92\x50", b"\x01\x01\xc1", b"\x01\x01"])
def test_malformed_frame_is_dropped_and_observed(formed, frame):
    node = formed.node("m1")
    effects = node.step(Deliver("w1", Identity("w1"), frame), Now(formed.now, 0))
    (observed,) = effects
    assert isinstance(observed, Observe)
    assert observed.record.kind == "net.malformed"
    assert observed.record.source == "w1"


FRAMES = [
    codec.encode(message)
    for message in (
        OpenSession("n1", "", NodeDescription("w1")),
        Heartbeat("n1", "s1"),
        HeartbeatReply("s1", 5 * SECOND),
        GetRoot(),
        IssueCertificate(b"x", "y", "w9"),
        CertificateIssued("n1", b"x", b"y"),
        ToLeader("w1", Identity("w1"), b""),
        FromLeader("w1", b""),
        ForwardCall(1, Identity("client"), b""),
        LeaderHeartbeat(1, 1, 1, 0),
    )
]


@given(
    frame=st.sampled_from(FRAMES),
    place=st.integers(0, 60),
    byte=st.integers(0, 255),
    cut=st.integers(0, 60),
    source=st.sampled_from(["m1", "w1", "stranger", ""]),
    target=st.sampled_from(["m1", "w1"]),
)
def test_no_frame_raises(formed, frame, place, byte, cut, source, target):
    damaged = bytearray(frame)
    damaged[place % len(damaged)] = byte
    node = formed.node(target)
    given_frame = bytes(damaged[: len(damaged) - cut % len(damaged)])
    node.step(Deliver(source, Identity(source), given_frame), Now(formed.now, formed.now))
    node.check_invariants()


@pytest.mark.parametrize(
    "message",
    [
        LeaderHeartbeat(99, 1, 1, 0),
        ToLeader("w1", Identity("m1"), b""),
        FromLeader("w1", b""),
        ForwardCall(1, Identity("client"), codec.encode(ListNodes())),
        NotLeading("w1"),
        ListNodes(),
        NodeList((), (ManagerStatus("m1", 1, "m1", leader=True, reachable=True),)),
    ],
)
@pytest.mark.parametrize("target", ["m1", "w1"])
def test_manager_only_messages_are_refused_from_other_nodes(formed, target, message):
    node = formed.node(target)
    source = "w1" if target == "m1" else "m1"
    deliver = Deliver(source, Identity(source), codec.encode(message))
    (observed,) = node.step(deliver, Now(formed.now, formed.now))
    assert isinstance(observed, Observe)
    assert observed.record.kind == "net.refused"


def test_nameless_sender_is_refused(formed):
    deliver = Deliver("w1", Identity(""), codec.encode(Heartbeat("n1", "s1")))
    (observed,) = formed.node("m1").step(deliver, Now(formed.now, formed.now))
    assert observed.record.kind == "net.refused"


def test_worker_informs_agents_and_joiners_that_it_is_no_manager():
    node, _ = boot(IN)
    w2 = Identity("w2", "n2", "worker", NEW_SWARM.cluster_id)
    (send,) = deliver(node, "w2", OpenSession("n2", "s0", NodeDescription()), w2)
    refused = SessionRefused("s0", "unavailable", NOT_A_MANAGER_TEXT)
    assert (send.target, codec.decode(send.frame)) == ("w2", refused)
    (send,) = deliver(node, "w9", GetRoot(), Identity("w9"))
    assert codec.decode(send.frame) == CertificateRefused("unavailable", NOT_A_MANAGER_TEXT)
    assert deliver(node, "m1", CertificateRefused("unavailable", "")) == []


def test_agent_abandons_a_demoted_manager_at_once():
    node, _ = boot(IN)
    refusal = SessionRefused("", "unavailable", NOT_A_MANAGER_TEXT)
    for source, identity in (("m1", Identity("m1")), ("w2", replace(M1, role="worker"))):
        deliver(node, source, refusal, identity)
        assert node.agent.session.phase is Phase.OPENING
    deliver(node, "m1", refusal, replace(M1, role="worker"))
    assert node.agent.session.phase is Phase.WAITING


def test_renewal_abandons_a_demoted_manager_at_once():
    node, _ = boot(IN)
    request = give(node, TimerFired(TimerKey(ENROLMENT_OWNER, 0, "renew")))
    assert [type(message) for message in sent(request)] == [IssueCertificate]
    refusal = CertificateRefused("unavailable", NOT_A_MANAGER_TEXT)
    deliver(node, "m1", refusal, replace(M1, role="worker"))
    assert node.lifecycle.enrolment.last_error == "connection lost"


def test_raft_join_abandons_a_demoted_manager_at_once():
    node, _ = boot(IN)
    node.lifecycle.membership.join("n1")
    assert [type(message) for message in sent(give(node, CallCancelled(1)))] == [JoinRaft]
    refusal = JoinRaftRefused("unavailable", NOT_A_MANAGER_TEXT)
    effects = deliver(node, "m1", refusal, replace(M1, role="worker"))
    assert MEMBERSHIP_OWNER in [effect.key.owner for effect in effects if type(effect) is SetTimer]


def test_worker_cannot_end_an_open_session_in_the_name_of_its_manager(formed):
    node, other = formed.node("w1"), formed.node("m1").lifecycle.enrolment.credentials
    worker = Identity("m1", "n9", "worker", other.cluster_id)
    frame = codec.encode(SessionRefused("", "unavailable", NOT_A_MANAGER_TEXT))
    node.step(Deliver("m1", worker, frame), Now(formed.now, formed.now))
    assert node.agent.session.phase is Phase.OPEN


def test_call_on_a_worker_is_refused_as_docker_does():
    node, _ = boot(IN)
    (reply,) = give(node, Call(4, Identity("client"), codec.encode(ListNodes())))
    assert isinstance(reply, Reply)
    assert (reply.call, codec.decode(reply.frame)) == (
        4,
        CallFailed("unavailable", NOT_A_MANAGER_TEXT),
    )
    assert give(node, CallCancelled(4)) == []


def test_inputs_for_absent_components_are_ignored():
    node, _ = boot()
    for given_ in (
        TimerFired(TimerKey("agent", 0, "session")),
        TimerFired(TimerKey("raft", 0, "tick")),
        EngineResult(1, Done(), "task"),
        EngineResult(1, Done(), "dispatcher"),
        Written(1, None, "raft/log"),
        Written(1, None, "tasks"),
        PeerLost("m1", 0),
    ):
        assert give(node, given_) == []


def test_monotonic_clock_must_not_go_back():
    node, _ = boot()
    give(node, PeerLost("m1", 0), at=10)
    with pytest.raises(AssertionError, match="clock went back"):
        node.step(PeerLost("m1", 0), Now(9, 99))


def test_wall_clock_may_go_back():
    node, _ = boot()
    node.step(PeerLost("m1", 0), Now(10, 99))
    node.step(PeerLost("m1", 0), Now(10, 1))


# ── the end ──────────────────────────────────────────────────────────────────────────────────


def test_failed_write_stops_the_node():
    node, _ = boot(IN)
    give(node, EngineResult(1, Done(), "task"))
    deliver(node, "m1", SessionMessage("s1", ModelNode("n1", NodeSpec(name="w1")), ()))
    task = AssignTask(build_task("t1"))
    effects = deliver(node, "m1", Assignments("s1", AssignmentsKind.COMPLETE, "", "1", (task,)))
    (write,) = [effect for effect in effects if isinstance(effect, Write)]
    (halt,) = give(node, Written(write.token, "Input/output error", write.owner))
    assert halt == Halt("write or fsync failed: Input/output error")
    assert give(node, PeerLost("m1", 0)) == []


def test_failed_log_write_stops_a_manager():
    swarm = Swarm(managers=1, workers=0)
    swarm.run(5 * SECOND)
    swarm["m1"].broken_disk = True
    spec = ServiceSpec("web", TaskSpec(ContainerSpec("web:1")))
    swarm.inject("m1", Call(1, Identity("client"), codec.encode(CreateService(spec))))
    swarm.run(1 * SECOND)
    assert swarm["m1"].halted == "raft log: write or fsync failed: Input/output error"
    assert swarm.replies == {}


def test_shutdown_halts():
    swarm = Swarm(managers=1, workers=1)
    swarm.run(5 * SECOND)
    for name in ("w1", "m1"):
        swarm.inject(name, Shutdown())
        swarm.run(1 * SECOND)
        assert swarm[name].halted == "shutdown"


def test_shutdown_waits_for_pending_writes():
    node, _ = boot(IN)
    give(node, EngineResult(1, Done(), "task"))
    task = AssignTask(build_task("t1"))
    deliver(node, "m1", SessionMessage("s1", ModelNode("n1", NodeSpec(name="w1")), ()))
    effects = deliver(node, "m1", Assignments("s1", AssignmentsKind.COMPLETE, "", "1", (task,)))
    (first,) = [effect for effect in effects if isinstance(effect, Write)]
    (write,) = [effect for effect in give(node, Shutdown()) if isinstance(effect, Write)]
    assert give(node, Written(first.token, None, first.owner)) == []
    assert give(node, Written(write.token, None, write.owner)) == [Halt("shutdown")]
    assert give(node, Shutdown()) == []
