"""The Raft layer in a real browser, compared with the simulation's state and with a full trace."""

from __future__ import annotations

import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from simswarm.serve.session import MANUAL, Session
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.raft import Role
from tests.browsers import serious_findings
from tests.play.web.page import button, card
from tests.play.web.served import SERVICE, SWARM, served_page

pytestmark = pytest.mark.slow

MANAGERS = f"{SWARM.replace('worker', 'manager')}\n{SERVICE}"
LABELS = {
    "RequestVote": r"vote for me in term {0}\?",
    "RequestVoteReply": "vote {last}, term {0}",
    "AppendEntries": r"(append [\d–]+|commit index {last})",
    "AppendEntriesReply": "has up to {last}",
    "LeaderHeartbeat": "heartbeat",
}
RECORD_MESSAGES = """() => {
  window.seen = new Set();
  const record = () => document.querySelectorAll(".message:not(.lost) text")
    .forEach((label) => seen.add(label.textContent));
  new MutationObserver(record).observe(document.querySelector(".messages"), { childList: true });
}"""


def read_members(server):
    hosts = server.playground.session.world.hosts.items()
    return {name: host.consensus.raw.raft for name, host in hosts if host.consensus}


def expect_logs(tab, members):
    names = {member.id: name for name, member in members.items()}
    for name, member in members.items():
        expect(card(tab, name).locator(".commit")).to_have_text(
            f"commit index {member.log.committed}"
        )
        expect(card(tab, name).locator(".entry small").last).to_have_text(
            str(member.log.last_index)
        )
    indexes = card(tab, "node1").locator(".log small").all_inner_texts()
    assert len(indexes) == 8
    for name, member in members.items():
        entries = [entry for entry in member.log.entries() if str(entry.index) in indexes]
        commit = member.log.committed
        shown = card(tab, name)
        expect(shown.locator(".log small")).to_have_text(indexes)
        expect(shown.locator(".entry small")).to_have_text([str(entry.index) for entry in entries])
        expect(shown.locator(".entry .task")).to_have_text([str(entry.term) for entry in entries])
        committed = sum(entry.index <= commit for entry in entries)
        expect(shown.locator(".committed")).to_have_count(committed)
        candidate = "itself" if member.vote == member.id else names.get(member.vote)
        vote = f"voted for {candidate}" if candidate else "no vote"
        expect(shown.locator(".vote")).to_have_text(f"{vote} in term {member.term}")


def expect_messages(tab, server, unreachable):
    """Replay the session with a full trace, and expect the newest message of each link."""
    session = server.playground.session
    scenario = session.recorder.build_scenario(session.now).model_copy(update={"x_trace": "full"})
    with closing(Session(scenario, MANUAL)) as replay:
        replay.runner.advance(session.now)
        records = [
            record for record in replay.world.trace if record.t_ns > session.now - 1.1 * SECOND
        ]
    sent = [r for r in records if r.kind == "net.sent" and r.get("message") in LABELS]
    delivered = {record.get("id") for record in records if record.kind == "net.delivered"}
    newest = {frozenset((record.get("source"), record.get("target"))): record for record in sent}
    assert newest
    for link, record in newest.items():
        words = record.get("summary").replace(",", "").split()
        label = LABELS[record.get("message")].format(words[1], last=words[-1])
        fate = (
            "lost" if unreachable in link else "" if record.get("id") in delivered else "travelling"
        )
        title = re.compile(f"^{record.get('source')} to {record.get('target')}: {label}")
        state = f".{fate}" if fate else ":not(.lost, .travelling)"
        expect(tab.locator(f".message{state} title", has_text=title)).to_have_count(1)
    expect(tab.locator(".message")).to_have_count(len(newest))


def step_until(server, condition):
    for _ in range(50):
        server.run("sim step")
        if condition(read_members(server).values()):
            return
    pytest.fail("the steps have passed over the state")


def test_the_page_agrees_with_the_simulation_in_an_election_a_partition_and_after_a_rewind(
    tab, server
):
    server.run(MANAGERS)
    tab.goto(server.url)
    button(tab, "Raft").click()
    server.run("sim partition node1")
    step_until(server, lambda members: sum(m.term == 2 and m.vote > 0 for m in members) == 2)
    election = server.playground.session.now
    for _ in range(4):
        expect_logs(tab, read_members(server))
        expect_messages(tab, server, unreachable="node1")
        server.run("sim step")

    server.run(f"sim rewind --to {election - 5 * SECOND}ns")
    assert {member.term for member in read_members(server).values()} == {1}
    expect_logs(tab, read_members(server))
    expect_messages(tab, server, unreachable="node1")

    server.run("docker service scale web=5; sleep 5")
    expect_logs(tab, read_members(server))
    expect_messages(tab, server, unreachable="node1")
    card(tab, "node1").locator(".entry").last.press("Enter")
    expect(tab.locator(".layer-caption")).to_contain_text("term 1, not committed: scale web to 5")
    assert serious_findings(tab) == []

    server.run("sim heal; sleep 30")
    expect(tab.locator(".layer-caption")).to_contain_text("term 1, overwritten: scale web to 5")
    expect_logs(tab, read_members(server))
    tab.locator(".story button", has_text="the network splits").click()
    expect(tab.locator(".layer .vote")).to_contain_text(["in term 1"] * 3)


def test_a_running_clock_shows_the_messages_of_an_election_one_after_another(tab, server):
    server.run(f"{MANAGERS}\nsim crash node1; sleep 4")
    tab.emulate_media(reduced_motion="reduce")
    tab.goto(server.url)
    button(tab, "Raft").click()
    tab.evaluate(RECORD_MESSAGES)
    step_until(server, lambda members: any(m.role is Role.CANDIDATE for m in members))
    button(tab, "0.1×").click()
    tab.wait_for_function("() => [...seen].some((label) => label.startsWith('has up to'))")
    votes = [label for label in tab.evaluate("[...seen]") if label.startswith("vote")]
    assert votes == ["vote for me in term 2?", "vote granted, term 2"]
    expect(tab.locator(".message .head").first).to_have_css("animation-name", "none")
    button(tab, "Step").click()
    expect(button(tab, "Resume")).to_be_visible()


def test_the_digest_is_the_same_with_any_layer_and_speed(tab):
    def play(watch):
        with served_page() as server:
            server.run(f"{MANAGERS}\nsim crash node1")
            end = server.playground.session.now + 200 * SECOND
            watch(server)
            server.run("sim speed 0")
            server.run(f"sleep {(end - server.playground.session.now) / SECOND:.9f}")
            assert server.playground.session.now == end
            return server.playground.session.world.digest

    def watch(server):
        tab.goto(server.url)
        for layer, speed in {
            "Raft": 0.1,
            "Gossip": 1,
            "Requests": 10,
            "Trust": 1,
            "Tasks": 0,
        }.items():
            button(tab, layer).click()
            server.run(f"sim speed {speed}; sleep 0.02; sim step")

    assert play(watch) == play(lambda server: None)
