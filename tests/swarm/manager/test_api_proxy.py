"""API calls are forwarded to the leader, wait for one, or fail as in swarmkit."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Call, Channel, Identity
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.manager import forwarding
from simswarm.swarm.manager.forwarding import NO_LEADER_TEXT
from simswarm.swarm.model.objects import Service
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed, ListServices, Result, ServiceList, ServiceResult
from simswarm.swarm.wire.dispatcher import Heartbeat
from simswarm.swarm.wire.forward import ForgetCall, ForwardCall, ForwardedResult
from tests.swarm.manager.manager_group import ManagerGroup, create

DEADLINE = CallFailed("deadline exceeded", "context deadline exceeded")


PASSED_ON = ForwardCall(7, Identity("client"), codec.encode(create()))


def answers_of(managers: ManagerGroup, name: str) -> list[tuple[str, Result]]:
    """Return a manager's answers to calls that other managers forwarded, with their targets."""
    sent = [(send.target, codec.decode(send.frame)) for by, send in managers.sent if by == name]
    return [(to, codec.decode(one.frame)) for to, one in sent if isinstance(one, ForwardedResult)]


def leaderless() -> ManagerGroup:
    """Three managers that can't reach each other, and have not elected anybody."""
    managers = ManagerGroup(campaign=False)
    names = list(managers.hosts)
    managers.cut.update({(a, b) for a in names for b in names if a != b})
    return managers


@pytest.mark.parametrize("name", ["m1", "m2", "m3"])
def test_any_manager_takes_a_call_and_it_commits_everywhere(name):
    managers = ManagerGroup()
    answer = managers.request(name, create())
    assert isinstance(answer, ServiceResult)
    managers.advance(2 * SECOND)
    for manager in managers.hosts:
        assert managers.manager(manager).store.find(Service) == [answer.service]


def test_reads_are_answered_by_the_leader():
    managers = ManagerGroup()
    managers.request("m1", create())
    answer = managers.request("m3", ListServices())
    assert isinstance(answer, ServiceList)
    assert [service.spec.name for service in answer.services] == ["web"]


def test_a_call_made_as_the_leader_crashes_is_carried_out_by_the_next_one():
    managers = ManagerGroup()
    managers.advance(5 * SECOND)
    managers.crash("m1")
    write = managers.call("m2", create())
    read = managers.call("m3", ListServices())
    managers.advance(7 * SECOND)
    assert not managers["m2"].replies
    managers.advance(12 * SECOND)
    assert isinstance(managers["m2"].replies[write], ServiceResult)
    assert isinstance(managers["m3"].replies[read], ServiceList)


def test_a_call_in_flight_to_a_leader_that_crashes_is_asked_again():
    managers = ManagerGroup()
    number = managers.call("m2", create())
    managers.crash("m1")
    managers.advance(19 * SECOND)
    assert isinstance(managers["m2"].replies[number], ServiceResult)


def test_a_call_in_flight_to_a_leader_that_falls_silent_ends_at_its_deadline():
    managers = ManagerGroup()
    managers.advance(5 * SECOND)
    others = ("m2", "m3")
    managers.cut.update({("m1", other) for other in others} | {(other, "m1") for other in others})
    number = managers.call("m2", create())
    for channel in (Channel.CONTROL, Channel.HEARTBEAT):  # as simulated links do after 5 s
        managers.step("m2", lambda m, c=channel: m.on_peer_lost("m1", c))
    managers.advance(19_999_999_999)
    assert not managers["m2"].replies
    assert any(managers.manager(other).is_leader for other in others)
    managers.advance(1)
    assert managers["m2"].replies == {number: DEADLINE}
    assert not managers.manager("m2").store.find(Service)


def test_a_waiting_call_times_out_after_20_seconds_without_a_no_leader_error():
    managers = leaderless()
    number = managers.call("m1", create())
    managers.advance(19_999_999_999)
    assert number not in managers["m1"].replies, "although nobody has led for more than 10 ticks"
    managers.advance(1)
    assert managers["m1"].replies[number] == DEADLINE


def test_mgr04_a_call_after_a_long_leaderless_period_is_refused_at_once():
    managers = leaderless()
    managers.advance(12 * SECOND)
    assert managers.request("m1", create()) == CallFailed("unknown", NO_LEADER_TEXT)


def test_a_call_that_comes_in_the_first_ten_ticks_waits():
    managers = leaderless()
    managers.advance(9 * SECOND)
    number = managers.call("m1", create())
    managers.advance(5 * SECOND)
    assert number not in managers["m1"].replies


def test_a_call_that_lost_its_leader_long_ago_is_refused_when_it_looks_again():
    managers = leaderless()
    managers.advance(30 * SECOND)
    managers.cut.clear()
    managers.advance(40 * SECOND)
    follower, leader = managers.followers[0], managers.leader
    managers.cut.update({(follower, leader), (leader, follower)})
    number = managers.call(follower, create())
    managers.cut.update({(follower, name) for name in managers.hosts})
    managers.cut.update({(name, follower) for name in managers.hosts})
    managers.advance(19 * SECOND)
    assert number not in managers[follower].replies, "sent, and the link swallows it in silence"
    managers.advance(1 * SECOND)
    assert managers[follower].replies[number] == DEADLINE


def test_a_write_that_cannot_commit_ends_at_the_deadline_on_the_leader_too():
    managers = ManagerGroup()
    managers.crash("m2")
    managers.crash("m3")
    managers.cut.add(("m1", "m1"))
    number = managers.call("m1", create())
    managers.advance(20 * SECOND)
    assert isinstance(managers["m1"].replies[number], CallFailed)


def test_a_cancelled_call_gets_no_response_and_breaks_no_timer():
    managers = leaderless()
    first, second = managers.call("m1", create("a")), managers.call("m1", create("b"))
    managers.step("m1", lambda m: m.on_call_cancelled(first))
    managers.advance(25 * SECOND)
    assert managers["m1"].replies == {second: DEADLINE}


def test_a_cancelled_call_of_a_follower_is_executed_without_a_response():
    managers = ManagerGroup()
    number = managers.call("m2", create())
    managers.step("m2", lambda m: m.on_call_cancelled(number))
    managers.settle()
    assert managers["m2"].replies == {}
    assert len(managers.manager("m1").store.find(Service)) == 1


def test_a_forwarded_call_is_not_forwarded_again():
    managers = ManagerGroup()
    managers.sent.clear()
    managers.send_message("m3", "m2", PASSED_ON)
    text = "more than one redirect to leader from: [m3]"
    assert answers_of(managers, "m2") == [("m3", CallFailed("resource exhausted", text))]


def test_a_manager_holds_a_call_until_it_becomes_leader():
    managers = leaderless()
    managers.send_message("m3", "m1", PASSED_ON)
    managers.cut.clear()
    managers.step(
        "m1", lambda m: (m.replica.consensus.raw.campaign(), m.replica.consensus.process_ready())
    )
    managers.advance(1 * SECOND)
    assert managers.leader == "m1"
    ((target, answer),) = answers_of(managers, "m1")
    assert (target, type(answer)) == ("m3", ServiceResult)


@pytest.mark.parametrize(
    "gone",
    [
        lambda managers: managers.send_message("m3", "m1", ForgetCall(7)),
        lambda managers: managers.step("m1", lambda m: m.on_peer_lost("m3", Channel.CALLS)),
    ],
)
def test_a_call_that_its_manager_abandoned_is_not_executed_later(gone):
    managers = leaderless()
    managers.send_message("m3", "m1", PASSED_ON)
    gone(managers)
    managers.cut.clear()
    managers.advance(40 * SECOND)
    assert managers.manager(managers.leader).store.find(Service) == []
    assert answers_of(managers, "m1") == []


def test_only_the_manager_that_was_asked_can_answer():
    managers = ManagerGroup()
    number = managers.call("m2", create())
    managers.wire.clear()
    lie = codec.encode(CallFailed("unknown", "no"))
    managers.send_message("m3", "m2", ForwardedResult(number, lie))
    managers.send_message("m1", "m2", ForwardedResult(number + 1, lie))
    assert managers["m2"].replies == {}
    managers.send_message("m1", "m2", ForwardedResult(number, lie))
    assert managers["m2"].replies == {number: CallFailed("unknown", "no")}


def test_only_managers_forward_calls():
    managers = ManagerGroup()
    managers.sent.clear()
    managers.send_message("w1", "m1", ForwardCall(7, Identity("client"), codec.encode(create())))
    assert managers.manager("m1").store.find(Service) == []


@pytest.mark.parametrize("frame", [b"", b"\x01\x01\x99", codec.encode(Heartbeat("n", "s"))])
def test_an_invalid_request_is_refused(frame):
    managers = ManagerGroup()
    managers.step("m2", lambda m: m.on_client_call(Call(1, Identity("client"), frame)))
    managers.settle()
    answer = managers["m2"].replies[1]
    assert isinstance(answer, CallFailed)
    assert answer.code == "invalid argument"


def test_open_calls_are_bounded(monkeypatch):
    monkeypatch.setattr(forwarding, "OPEN_CALLS_LIMIT", 3)
    managers = leaderless()
    numbers = [managers.call("m1", create(f"s{n}")) for n in range(5)]
    refused = {n: managers["m1"].replies[n].code for n in numbers if n in managers["m1"].replies}
    assert refused == {numbers[3]: "unavailable", numbers[4]: "unavailable"}
    managers.advance(20 * SECOND)
    assert len(managers["m1"].replies) == 5


def test_deadlines_cost_one_timer_however_many_calls():
    managers = leaderless()
    for number in range(100):
        managers.call("m1", create(f"s{number}"))
    keys = [key for key in managers["m1"].timers if key.owner == "calls"]
    assert len(keys) == 2


def test_each_call_has_its_own_deadline():
    managers = leaderless()
    first = managers.call("m1", create("a"))
    managers.advance(7 * SECOND)
    second = managers.call("m1", create("b"))
    managers.advance(13 * SECOND)
    assert list(managers["m1"].replies) == [first]
    managers.advance(7 * SECOND)
    assert list(managers["m1"].replies) == [first, second]


def test_a_broken_stream_of_another_kind_leaves_calls_alone():
    managers = ManagerGroup()
    managers.call("m2", create())
    sent = len([s for _, s in managers.sent if isinstance(codec.decode(s.frame), ForwardCall)])
    managers.step("m2", lambda m: m.on_peer_lost("m1", Channel.BULK))
    managers.step("m2", lambda m: m.on_peer_lost("m3", Channel.CALLS))
    managers.wire.clear()
    managers.advance(1 * SECOND)
    again = len([s for _, s in managers.sent if isinstance(codec.decode(s.frame), ForwardCall)])
    assert again == sent


def test_a_stopping_manager_notifies_its_clients():
    managers = leaderless()
    number = managers.call("m1", create())
    managers.step("m1", lambda m: m.shutdown())
    assert managers["m1"].replies[number] == CallFailed(
        "unavailable", "the manager is shutting down"
    )


def test_mgr03_two_of_three_managers_elect_a_leader_and_keep_writing():
    for lost in ("m1", "m2"):
        managers = ManagerGroup()
        managers.advance(5 * SECOND)
        managers.crash(lost)
        managers.advance(40 * SECOND)
        assert isinstance(managers.request("m3", create()), ServiceResult)


def test_mgr06_nothing_is_committed_without_a_quorum_and_all_of_it_when_it_is_back():
    managers = ManagerGroup()
    managers.advance(5 * SECOND)
    index = managers.manager("m1").store.index
    managers.crash("m2")
    managers.crash("m3")
    number = managers.call("m1", create())
    managers.advance(5 * SECOND)
    assert number not in managers["m1"].replies
    assert managers.manager("m1").store.index == index
    managers.boot("m2")
    managers.advance(14 * SECOND)
    assert isinstance(managers["m1"].replies[number], ServiceResult)
