"""Any manager relays agents' messages to the leader, and the leader's responses back."""

from __future__ import annotations

from simswarm.swarm.base.effects import Channel, Outbox
from simswarm.swarm.base.time import Now
from simswarm.swarm.manager.forwarding import (
    AGENT_LOST_TEXT,
    LEADER_LOST_TEXT,
    NO_LEADER_TEXT,
    SHUTDOWN_TEXT,
)
from simswarm.swarm.manager.routing import Route, send_to_agent
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import CertificateRefused, GetRoot, RootCertificate
from simswarm.swarm.wire.dispatcher import Heartbeat, HeartbeatReply, OpenSession, SessionRefused
from simswarm.swarm.wire.forward import FromLeader, NotLeading, ToLeader
from tests.swarm.manager.manager_group import ManagerGroup, identity

OPEN = OpenSession("id-w1", "", NodeDescription("w1"))
BEAT = Heartbeat("id-w1", "session-1")
ASK = GetRoot()


def to_agent(managers: ManagerGroup, agent: str = "w1") -> list:
    return [
        (name, codec.decode(send.frame), send.channel)
        for name, send in managers.sent
        if send.target == agent
    ]


def test_the_leader_takes_an_agents_message_directly():
    managers = ManagerGroup()
    managers.send_message("w1", "m1", OPEN)
    assert managers["m1"].loops[-1].received == [(Route("w1"), OPEN)]


def test_a_follower_forwards_a_message_with_its_origin():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", OPEN)
    managers.send_message("w1", "m2", BEAT)
    assert managers["m1"].loops[-1].received == [
        (Route("w1", "m2"), OPEN),
        (Route("w1", "m2"), BEAT),
    ]


def test_a_heartbeat_is_relayed_and_its_response_keeps_its_own_stream():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", BEAT)
    relayed = [
        send for name, send in managers.sent if isinstance(codec.decode(send.frame), ToLeader)
    ]
    assert [send.channel for send in relayed] == [Channel.RELAY]
    out = Outbox(codec.encode, Now(0, 0))
    send_to_agent(out, Route("w1", "m2"), HeartbeatReply("session-1", 5), Channel.HEARTBEAT)
    (reply,) = out.drain()
    assert reply.channel is Channel.HEARTBEAT
    managers.send_message("m1", "m2", codec.decode(reply.frame))
    assert to_agent(managers) == [("m2", HeartbeatReply("session-1", 5), Channel.HEARTBEAT)]


def test_a_response_is_relayed_unchanged():
    managers = ManagerGroup()
    frame = codec.encode(SessionRefused("s", "aborted", "dispatcher is stopped"))
    managers.send_message("m1", "m2", FromLeader("w1", frame))
    assert [(name, send.frame) for name, send in managers.sent if send.target == "w1"] == [
        ("m2", frame)
    ]


def test_a_session_without_a_leader_is_refused():
    managers = ManagerGroup(campaign=False)
    managers.send_message("w1", "m2", BEAT)
    managers.send_message("w2", "m2", ASK)
    assert to_agent(managers) == [
        ("m2", SessionRefused("session-1", "unavailable", NO_LEADER_TEXT), Channel.CONTROL)
    ]
    assert to_agent(managers, "w2") == [
        ("m2", CertificateRefused("unavailable", NO_LEADER_TEXT), Channel.CONTROL)
    ]


def test_when_the_leader_is_lost_its_agents_are_notified_once():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", OPEN)
    managers.send_message("w1", "m2", BEAT)
    managers.send_message("w2", "m2", ASK)
    managers.send_message("m1", "m2", FromLeader("w2", codec.encode(RootCertificate(b""))))
    managers.send_message("w3", "m3", Heartbeat("id-w3", "session-3"))
    managers.crash("m1")
    managers.settle()
    assert to_agent(managers) == [
        ("m2", SessionRefused("session-1", "unavailable", LEADER_LOST_TEXT), Channel.CONTROL)
    ]
    assert to_agent(managers, "w3") == [
        ("m3", SessionRefused("session-3", "unavailable", LEADER_LOST_TEXT), Channel.CONTROL)
    ]
    # w2 has its answer already
    assert [type(message) for _, message, _ in to_agent(managers, "w2")] == [RootCertificate]


def test_a_manager_that_stops_ends_the_sessions_that_pass_through_it():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", BEAT)
    managers.step("m2", lambda manager: manager.shutdown())
    assert to_agent(managers) == [
        ("m2", SessionRefused("session-1", "unavailable", SHUTDOWN_TEXT), Channel.CONTROL)
    ]


def test_a_joiner_is_notified_if_the_leader_is_lost_before_it_responds():
    managers = ManagerGroup()
    managers.send_message("w2", "m2", ASK)
    managers.crash("m1")
    assert [message for _, message, _ in to_agent(managers, "w2")] == [
        CertificateRefused("unavailable", LEADER_LOST_TEXT)
    ]


def test_an_agent_that_has_moved_on_is_not_disturbed_by_another_managers_loss():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", BEAT)
    managers.step("m2", lambda m: m.on_peer_lost("m3", Channel.CONTROL))
    assert to_agent(managers) == []


def test_a_non_leader_refuses_and_the_agent_is_notified():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", BEAT)
    managers.send_message("m1", "m2", NotLeading(origin="w1"))
    managers.send_message("m1", "m2", NotLeading(origin="w1"))
    assert [message for _, message, _ in to_agent(managers)] == [
        SessionRefused("session-1", "unavailable", NO_LEADER_TEXT)
    ]


def test_a_follower_refuses_forwarded_messages_as_not_leader():
    managers = ManagerGroup()
    beat = ToLeader("w1", identity("w1"), codec.encode(BEAT))
    managers.sent.clear()
    managers.send_message("m3", "m2", beat)
    assert [(s.target, codec.decode(s.frame)) for name, s in managers.sent if name == "m2"] == [
        ("m3", NotLeading(origin="w1"))
    ]


def test_relays_are_taken_from_managers_only():
    managers = ManagerGroup()
    managers.send_message("w9", "m1", ToLeader("w1", identity("w1"), codec.encode(BEAT)))
    assert managers["m1"].loops[-1].received == []
    managers.send_message("w9", "m2", FromLeader("w1", codec.encode(BEAT)))
    assert to_agent(managers) == []


def test_nonsense_inside_a_relay_is_dropped():
    managers = ManagerGroup()
    managers.send_message("m2", "m1", ToLeader("w1", identity("w1"), b"\x01\x01\xff"))
    managers.send_message("m2", "m1", ToLeader("w1", identity("w1"), codec.encode(NotLeading())))
    assert managers["m1"].loops[-1].received == []


def test_messages_for_the_agent_half_are_left_to_it():
    managers = ManagerGroup()
    message = HeartbeatReply("s", 5)
    frame = codec.encode(message)
    taken = []
    managers.step("m1", lambda m: taken.append(m.deliver("m2", identity("m2"), message, frame)))
    assert taken == [False]


def test_an_agent_to_whom_the_stream_broke_must_open_its_session_anew():
    managers = ManagerGroup()
    managers.send_message("w1", "m2", OPEN)
    managers.send_message("w1", "m2", BEAT)
    managers.step("m2", lambda m: m.on_peer_lost("w1", Channel.CONTROL))
    assert to_agent(managers) == []  # there is no way to tell it
    for _ in range(2):  # a refusal may be lost as well
        managers.send_message("w1", "m2", BEAT)
    refusal = SessionRefused("session-1", "unavailable", AGENT_LOST_TEXT)
    assert to_agent(managers) == [("m2", refusal, Channel.CONTROL)] * 2
    managers.send_message("w1", "m2", OPEN)
    managers.send_message("w1", "m2", BEAT)
    assert [message for _, message in managers["m1"].loops[-1].received] == [OPEN, BEAT, OPEN, BEAT]
