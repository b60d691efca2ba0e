"""The gossip and request layers show the simulation's state in a real browser."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from simswarm.play.playground import load_start_scenario
from simswarm.swarm.gossip.memberlist import MemberState
from tests.browsers import assert_accessible
from tests.play.web.page import card, open_layer
from tests.play.web.served import SERVICE, SWARM

pytestmark = pytest.mark.slow

SYMBOLS = {MemberState.DEAD: "✕", MemberState.SUSPECT: "?", MemberState.ALIVE: "✓"}


def expect_member_lists(tab, server):
    """Compare each card with the node's member list, and return the states that occur."""
    states = set()
    for node in server.playground.nodes:
        tables = server.playground.session.runner.state.gossip_tables(node)
        members = [] if tables is None else tables.gossip.members.members.values()
        others = sorted((peer.address, peer.state) for peer in members if peer.address != node)
        lines = [
            f"{symbol} {state.name.lower()}: {', '.join(names)}"
            for state, symbol in SYMBOLS.items()
            if (names := [name for name, believed in others if believed is state])
        ]
        expect(card(tab, node).locator(".beliefs li")).to_have_text(lines)
        states |= {state for _, state in others}
    return states


def test_the_cards_show_each_nodes_member_list_also_after_a_rewind(tab, server):
    server.run(f"{SWARM}\nsleep 5; sim partition node3; sleep 4")
    open_layer(tab, server, "Gossip")
    assert expect_member_lists(tab, server) == {MemberState.ALIVE, MemberState.SUSPECT}
    expect(tab.locator(".layer-caption")).to_contain_text("node3 is suspected by")
    server.run("sleep 6; sim crash node2")
    assert MemberState.DEAD in expect_member_lists(tab, server)
    expect(card(tab, "node2")).to_contain_text("doesn't gossip")
    assert_accessible(tab)
    server.run("sim rewind --to 3s")
    assert expect_member_lists(tab, server) == {MemberState.ALIVE}


def test_an_indirect_ping_is_drawn_around_a_broken_link(tab, server):
    server.run(f"{SWARM}\nsleep 5; sim event '{{link: {{from: node2, to: node3, loss: 100%}}}}'")
    for _ in range(20):
        server.run("sleep 0.5")
        if len((probe := server.call("poll")["probe"])["messages"]) > 2:
            break
    prober = probe["prober"]
    (target,) = {"node2", "node3"} - {prober}
    open_layer(tab, server, "Gossip")
    arrows = {
        ".ping.lost": [f"{prober} to {target}: 1. ping (lost)"],
        ".ping-request": [f"{prober} to node1: 2. ping {target} for me"],
        ".relay": [f"node1 to {target}: 3. ping for {prober}"],
        ".ack": [f"{target} to node1: 4. ack", f"node1 to {prober}: 5. ack from {target}"],
    }
    for kind, titles in arrows.items():
        expect(tab.locator(f".message{kind} title")).to_have_text(titles)
    expect(tab.locator(".layer-caption")).to_contain_text("An ack arrives through node1")
    assert_accessible(tab)


def test_the_gossip_layer_says_that_gossip_is_off(tab, monkeypatch, request):
    scenario = load_start_scenario(settings={"cluster.gossip": False, "cluster.requests": False})
    monkeypatch.setattr("tests.play.web.served.load_start_scenario", lambda **_: scenario)
    open_layer(tab, request.getfixturevalue("server"), "Gossip")
    expect(tab.locator(".layer-caption")).to_contain_text("Gossip is off")


def test_a_request_is_drawn_to_its_task_or_to_where_it_stopped(tab, server):
    service = SERVICE.replace("--replicas 3", "--constraint node.hostname==node3")
    output = server.run(f"{SWARM}\n{service}\ncurl node2:8080; sleep 1")
    assert "Hello from web.1 on node3" in output
    responded = server.call("poll")["now"]
    open_layer(tab, server, "Requests")

    def expect_way(stops, arrows, lost):
        expect(tab.locator(".stop")).to_have_count(len(stops))
        for node, text in zip(server.playground.nodes, stops, strict=False):
            expect(card(tab, node).locator(".stop")).to_have_text(re.compile(text))
        expect(tab.locator(".message")).to_have_count(arrows)
        expect(tab.locator(".message.lost")).to_have_count(lost)

    start, mesh = "1. curl sends to node2:8080", r"2. routes port 8080 to 10\."
    expect_way([start, mesh, "3. ✓ web.1 responds"], arrows=2, lost=0)
    server.run("curl node2:81")
    expect_way(["1. curl", "2. ✕ port 81: connection refused"], arrows=1, lost=0)
    server.run("sim crash node3; curl -m 1 node2:8080")
    expect_way([start, mesh, "3. ✕ no reply"], arrows=2, lost=1)
    expect(tab.locator(".layer-caption")).to_contain_text("timed out (node3 is down)")
    assert_accessible(tab)
    server.run("sim partition node2; curl -m 1 node2:8080")
    expect_way([start, "2. ✕ no reply from port 8080"], arrows=1, lost=1)
    server.run(f"sim rewind --to {responded - 500}ms")
    expect_way([start, mesh, "3. ✓ web.1 responds"], arrows=2, lost=0)


def test_a_call_is_drawn_from_its_container(tab, server):
    create = "docker service create --network back --constraint node.hostname=="
    send = "sim event '{{request: {{from: client.1, to: {}}}}}'; sleep 1"
    server.run(
        f"{SWARM}\ndocker network create -d overlay back\n{create}node3 --name web nginx\n"
        f"{create}node2 --name client alpine sleep 1d\n{send.format('web')}"
    )
    open_layer(tab, server, "Requests")
    *_, record = (r for r in server.playground.session.world.trace if r.kind == "traffic.response")
    stops = card(tab, "node2").locator(".stop")
    route = f"2. routes web to {record.get('address')}"
    expect(stops).to_have_text(["1. client.1 sends to web:80", route])
    expect(card(tab, "node3").locator(".stop")).to_have_text("3. ✓ web.1 responds")
    expect(tab.locator(".message title")).to_have_text(re.compile("^node2 to node3"))
    server.run(send.format("db"))
    expect(stops).to_have_text(["1. client.1 sends to db:80", "2. ✕ db: unknown host"])
    expect(tab.locator(".message")).to_have_count(0)


def test_addresses_labels_ports_and_networks_are_shown_as_text(tab, server):
    server.run(
        f"{SWARM}\ndocker node update --label-add 'disk=<b>ssd' node2\n"
        "docker network create -d overlay back\n"
        "docker service create -d --name dns --network back -p 53:5353/udp dns; sleep 1"
    )
    tab.goto(server.url)
    address = server.playground.session.addresses.get_ip("node2")
    expect(card(tab, "node2").locator(".details")).to_have_text(f"{address} · disk=<b>ssd")
    expect(tab.locator(".services .details")).to_have_text("· port 53→5353/udp · network back")
