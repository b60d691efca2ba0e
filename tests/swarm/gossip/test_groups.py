"""Groups of gossiping nodes take as long as recorded groups of Docker's own code."""

from __future__ import annotations

import json
from math import sqrt

import pytest

from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.gossip.agent import Packet
from simswarm.swarm.gossip.memberlist import MemberState
from simswarm.swarm.gossip.networkdb import Change, TableEvent
from simswarm.swarm.gossip.timing import Tuning
from tests.paths import DATA
from tools.gossip_group import GossipGroup

FIGURES_FILE = DATA / "vectors" / "gossip-figures.json"
FIGURES = {
    (figure["what"], figure["nodes"]): figure
    for figure in json.loads(FIGURES_FILE.read_text())["figures"]
    if figure["clock"] == "simulated"
}
SIGMAS = 2.8
"""Samples of one distribution differ by more in fewer than one of 200 cases."""


def create(group: GossipGroup, node: str, key: str) -> list[float]:
    """Create an entry; return the seconds until each other node knew it."""
    began = group.now
    group.create(node, key)
    group.run(4 * SECOND)
    return [(news.at - began) / SECOND for news in group.entry_changes if news.key == key]


def lose(group: GossipGroup, node: str) -> list[float]:
    """Let a host vanish; return the seconds until each other node declared it dead."""
    began = group.now
    group.stop(node)
    group.run(40 * SECOND)
    deaths = [news for news in group.member_changes if news.state is MemberState.DEAD]
    return [(news.at - began) / SECOND for news in deaths if news.member == node]


def assert_alike(ours: list[float], recorded: dict[str, float]) -> None:
    """Each recorded quantile must be about the same quantile of our sample."""
    for name in ("p10", "p25", "p50", "p75", "p90"):
        share = int(name[1:]) / 100
        found = sum(one <= recorded[name] for one in ours) / len(ours)
        error = sqrt(share * (1 - share) * (1 / len(ours) + 1 / recorded["n"]))
        assert abs(found - share) <= SIGMAS * error, (name, found)


def test_a_new_entry_spreads_as_fast_as_in_docker():
    first, last = [], []
    for seed in range(3):
        group = GossipGroup(10, f"entries {seed}")
        group.run(35 * SECOND)
        for number in range(20):
            group.run(1037 * MILLISECOND)
            times = create(group, f"n{number % 10}", f"key{number}")
            assert len(times) == 9
            first.append(min(times))
            last.append(max(times))
    assert_alike(first, FIGURES["entry", 10]["first_member_s"])
    assert_alike(last, FIGURES["entry", 10]["all_members_s"])


@pytest.mark.slow
def test_a_lost_host_is_noticed_as_fast_as_in_docker():
    first, last = [], []
    for seed in range(25):
        group = GossipGroup(10, f"lost {seed}")
        group.run(20 * SECOND + seed * 93 * MILLISECOND)
        times = lose(group, "n4")
        assert len(times) == 9
        first.append(min(times))
        last.append(max(times))
    for what in ("lost", "killed"):  # A refused connection counts as no answer.
        assert_alike(first, FIGURES[what, 10]["first_member_s"])
        assert_alike(last, FIGURES[what, 10]["all_members_s"])


@pytest.mark.parametrize("size", [1, 2, 3])
def test_small_groups_agree_on_their_tables(size):
    group = GossipGroup(size, "small")
    group.run(10 * SECOND)
    assert len(create(group, "n0", "key")) == size - 1
    values = {node.db.entries["net", "table", "key"].value for node in group.nodes.values()}
    assert values == {"v" * 150}


class GroupWithCutLink(GossipGroup):
    """Drops all messages between n0 and n1, including the fallback pings over TCP."""

    def send(self, source, target, message, is_stream):
        if {source, target} != {"n0", "n1"}:
            super().send(source, target, message, is_stream)


@pytest.mark.parametrize(("relays", "suspected"), [(3, set()), (0, {"n0", "n1"})])
def test_indirect_pings_prevent_suspicions_across_a_single_cut_link(relays, suspected):
    group = GroupWithCutLink(4, "cut link", tuning=Tuning(indirect_checks=relays))
    group.run(30 * SECOND)
    accusations = [news for news in group.member_changes if news.state is not MemberState.ALIVE]
    assert {news.member for news in accusations} == suspected


def test_a_node_that_was_cut_off_learns_what_it_missed():
    group = GossipGroup(5, "away")
    group.run(10 * SECOND)
    assert len(lose(group, "n3")) == 4
    create(group, "n1", "missed")
    group.resume("n3")
    group.run(60 * SECOND)
    assert "missed" in {place.key for place in group.nodes["n3"].db.entries}
    assert all(len(node.db.peers["net"]) == 5 for node in group.nodes.values())


def test_the_digest_depends_on_the_seed_and_on_entries():
    def digest(seed: int, key: str) -> str:
        group = GossipGroup(5, seed, digest=True)
        create(group, "n0", key)
        return group.digest.value

    assert digest(1, "a") == digest(1, "a")
    assert len({digest(1, "a"), digest(2, "a"), digest(1, "b")}) == 3


def test_tcp_keeps_members_alive_and_tables_equal_if_all_datagrams_are_lost():
    group = GossipGroup(5, 1, loss=1.0)
    assert len(create(group, "n0", "key")) < 4
    group.run(120 * SECOND)
    assert len(group.entry_changes) == 4
    assert group.member_changes == []


def test_only_a_repeated_table_event_is_ignored():
    node = GossipGroup(3, 1).nodes["n0"]
    packet = Packet("n1", (TableEvent(Change.CREATE, "n1", "net", "table", "key", "value", 1),))
    assert [node.receive("n1", packet, 0) for _ in range(2)] == [True, False]


@pytest.mark.parametrize("in_rounds", [True, False])
def test_random_probes_repeat_a_member_before_all_had_their_turn(in_rounds):
    members = GossipGroup(20, 1, tuning=Tuning(probes_in_rounds=in_rounds)).nodes["n0"].members
    probed = {members.next_to_probe(0).name for _ in range(19)}
    assert "n0" not in probed
    assert (len(probed) == 19) == in_rounds


def test_a_probe_that_outlasts_a_pause_still_asks_relays_and_misses_their_nacks():
    group = GossipGroup(30, seed=1)
    prober = group.nodes["n0"]
    while prober._probe is None:
        group.env.step()
    group.stop("n0")
    group.run(2 * SECOND)
    sent = group.datagrams
    prober.continue_probe(group.now)
    assert group.datagrams - sent >= 3
    assert prober.members.health.score == 3
