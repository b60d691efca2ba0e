"""The text that describes a run's settings, events and members."""

from __future__ import annotations

from collections.abc import Iterable
from textwrap import fill

from simswarm.swarm.raft import ConfChange, RaftID
from tests.swarm.raft.search.group import Group
from tests.swarm.raft.search.host import Host
from tests.swarm.raft.search.network import Filter


def describe_run(group: Group) -> str:
    """Describe a group's settings, its events, and the state in which its members ended."""
    lines = [
        fill(repr(group.settings), width=100, subsequent_indent="  "),
        "Events:",
        *(f"  {line}" for line in group.story),
        "Members in the end:",
        *(f"  {_describe_host(host)}" for host in group.hosts.values()),
    ]
    return "\n".join(lines)


def _describe_host(host: Host) -> str:
    raft = host.raft
    return (
        f"{host}: {raft.role.name.lower()} in term {raft.term}, applied {host.applied}, "
        f"commit {raft.commit}, last index {raft.last_index}, "
        f"voters {describe_members(raft.membership.voters)}"
    )


def describe_members(ids: Iterable[RaftID]) -> str:
    return " ".join(f"m{id}" for id in sorted(ids))


def describe_change(change: ConfChange) -> str:
    if not change.changes:
        return "leave the joint configuration"
    parts = ", ".join(f"{part.kind.name.lower()} m{part.id}" for part in change.changes)
    return f"{parts} ({change.transition.name.lower()})"


def describe_filter(rule: Filter) -> str:
    text = " and ".join(kind.__name__ for kind in rule.kinds) if rule.kinds else "all messages"
    if rule.source is not None:
        text += f" from m{rule.source}"
    if rule.target is not None:
        text += f" to m{rule.target}"
    return text
