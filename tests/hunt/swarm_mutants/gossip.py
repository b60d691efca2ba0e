"""Planted bugs of gossip: the member list, NetworkDB and their queues (group Q).

Docker 20.10 has Q01, Q02, Q08 and Q10 as they were reported, and so has the correct code. What is
planted under these ids is the same mistake, taken one step further
(`docs/contributing/gossip-validation.md`).
"""

from __future__ import annotations

from typing import Any

from simswarm.check import gossip as rules
from simswarm.hunt.mutants.patch import bug
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.agent import GossipAgent
from simswarm.swarm.gossip.memberlist import Alive, Dead, MemberList, Suspect
from simswarm.swarm.gossip.networkdb import (
    TOMBSTONE_LIFE,
    Entry,
    GossipNode,
    NetworkDB,
    NetworkEvent,
    TableEvent,
)

MEMBERS, DB = "swarm.gossip.memberlist.MemberList", "swarm.gossip.networkdb.NetworkDB"
GITHUB = "https://github.com"


@bug(
    "Q01",
    "an accusation doesn't raise the stored incarnation, so an old alive message refutes it",
    caught_by=(rules.PRECEDENCE,),
    changes=f"{MEMBERS}.on_suspect, {MEMBERS}.on_dead",
    rule="SWIM 4.2",
    report=f"{GITHUB}/al8n/memberlist/pull/197",
)
def _keep_incarnation(original: Any, members: MemberList, news: Suspect | Dead, now: int) -> None:
    known = members.members.get(news.member)
    if known is not None:
        original(members, replace(news, incarnation=min(news.incarnation, known.incarnation)), now)


@bug(
    "Q02",
    "all gossip about an unknown member is dropped, even that it is alive",
    caught_by=(rules.PRECEDENCE,),
    changes="swarm.gossip.agent.GossipAgent._on_packet_messages",
    rule="SWIM 3.2",
    report=f"{GITHUB}/hashicorp/memberlist/issues/311",
)
def _drop_unknown(original: Any, agent: GossipAgent, source: str, parts: Any, now: int) -> Any:
    known = agent.members.members
    kept = [part for part in parts if not isinstance(part, Alive) or part.member in known]
    return original(agent, source, kept, now)


@bug(
    "Q04",
    "news of a death needs a higher incarnation, not an equal one",
    caught_by=(rules.PRECEDENCE,),
    changes=f"{MEMBERS}.on_dead",
    rule="SWIM 4.2",
    report=f"{GITHUB}/uber-node/ringpop-node/pull/15",
)
def _ignore_equal(original: Any, members: MemberList, news: Dead, now: int) -> None:
    known = members.members.get(news.member)
    is_higher = known is not None and news.incarnation > known.incarnation
    if is_higher or members.name in (news.accuser, news.member):
        original(members, news, now)


bug(
    "Q05",
    "a member doesn't notice that an accusation is about itself",
    caught_by=(rules.REFUTATION,),
    changes=f"{MEMBERS}._refute_accusation",
    rule="SWIM 4.2",
    report=f"{GITHUB}/localghost/membership/issues/36",
)(lambda *_: None)


bug(
    "Q06",
    "a suspicion needs no confirmation, so a slow member declares healthy ones dead",
    caught_by=(rules.SUSPICION,),
    changes="swarm.gossip.timing.compute_suspicion_timeouts",
    rule="Lifeguard IV.B",
    report=f"{GITHUB}/hashicorp/serf/issues/336",
)(lambda original, *group: original(*group)[-1:])


@bug(
    "Q08",
    "peers forge tombstones with a later time for a node that leaves a network",
    caught_by=(rules.NEWEST,),
    changes=f"{DB}._withdraw_peer_entries",
    rule="only its owner gives an entry a new time",
    report=f"{GITHUB}/moby/moby/issues/47728",
)
def _forge_tombstones(original: Any, db: NetworkDB, network: str, owner: str) -> None:
    before = dict(db.entries)
    original(db, network, owner)
    for place, entry in before.items():
        if db.entries.get(place) is not entry and not entry.is_deleted:
            db.entries[place] = Entry(
                owner, db.table_clock.tick(), entry.value, True, TOMBSTONE_LIFE
            )


@bug(
    "Q09",
    "NetworkDB ignores the return of a member that it knows",
    caught_by=(rules.PEERS,),
    changes=f"{DB}.on_member_up",
    rule="a member that is alive hasn't failed",
    report=f"{GITHUB}/moby/libnetwork/issues/2256",
)
def _ignore_return(original: Any, db: NetworkDB, name: str, address: str) -> None:
    if name not in db.nodes:
        original(db, name, address)


@bug(
    "Q10",
    "the networks of a node that failed and came back aren't learned again",
    caught_by=(rules.PEERS,),
    changes=f"{DB}._on_network_event",
    rule="an exchange of state restores a node's networks",
    report=f"{GITHUB}/moby/moby/pull/53142",
)
def _forget_networks(original: Any, db: NetworkDB, event: NetworkEvent) -> Any:
    once_attached = vars(db).setdefault("once_attached", set())
    once_attached.update(db.attachments)
    was_dropped = event.node in once_attached and event.node not in db.attachments
    return not was_dropped and original(db, event)


@bug(
    "Q12",
    "tombstones are removed at the next sweep, so a sync can bring their entries back",
    caught_by=(rules.TOMBSTONES,),
    changes=f"{DB}.sweep",
    rule="a tombstone outlives the slowest sync",
    report=f"{GITHUB}/moby/libnetwork/issues/1727",
)
def _reap_early(original: Any, db: NetworkDB) -> None:
    db.entries = {place: entry for place, entry in db.entries.items() if not entry.is_deleted}
    original(db)


@bug(
    "Q13",
    "a relayed tombstone gets its full time again, so it circulates for ever",
    caught_by=(rules.TOMBSTONES,),
    changes=f"{DB}._store_table_event",
    rule="a tombstone carries its remaining time",
    report=f"{GITHUB}/moby/libnetwork/pull/1944",
)
def _renew_tombstone(
    original: Any, db: NetworkDB, event: TableEvent, known: Entry | None, **how: bool
) -> Any:
    return original(db, replace(event, residual=0), known, **how)


@bug(
    "Q14",
    "a node that joins a network again soon after leaving it doesn't become a peer",
    caught_by=(rules.PEERS,),
    changes=f"{DB}._add_peer",
    rule="every node on a network is one of its peers",
    report=f"{GITHUB}/moby/libnetwork/pull/1406",
)
def _skip_peer(original: Any, db: NetworkDB, network: str, node: str) -> None:
    if not db.attachments[node][network].remaining:
        original(db, network, node)


bug(
    "Q16",
    "messages are repeated a hundred times, whatever the size of the group",
    caught_by=(rules.RETRANSMITS,),
    changes="swarm.gossip.broadcasts.compute_retransmit_limit",
    rule="SWIM 4.1",
)(lambda *_: 100)


bug(
    "Q17",
    "the tasks of a failed node stay in use",
    caught_by=(rules.HIDDEN,),
    changes=f"{DB}._hide_entries",
    rule="names and routes go away when their node fails",
    report=f"{GITHUB}/moby/moby/pull/53142",
)(lambda *_: None)


@bug(
    "Q18",
    "the entries of a failed node are erased, as before Engine 29.8",
    caught_by=(rules.HIDDEN,),
    changes=f"{DB}._hide_entries",
    rule="a failed node's entries are kept",
    report=f"{GITHUB}/moby/moby/pull/53142",
)
def _erase_entries(original: Any, db: NetworkDB, owner: str) -> None:
    db._forget_attachments_and_entries(owner)


@bug(
    "Q19",
    "the hidden entries of a node that returns don't take effect",
    caught_by=(rules.HIDDEN,),
    changes=f"{DB}._reactivate_node",
    rule="a node's entries take effect as soon as it is back",
    report=f"{GITHUB}/moby/moby/pull/53142",
)
def _restore_no_entries(original: Any, db: NetworkDB, node: GossipNode) -> None:
    entries, db.entries = db.entries, {}
    original(db, node)
    db.entries = entries
