"""Finds the nodes that a scenario's events may add to the managers or take away from them.

The results are upper bounds: a node that can't be identified before the run may be any node.
`budget.py` uses them to keep the quorum of every membership that a run can reach.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from simswarm.scenario.grammar.targets import Group, Named, Target
from simswarm.scenario.model import Scenario, actions

_ANY_NODE: tuple[Target, ...] = (Group.ALL,)


class RoleChange(NamedTuple):
    """The nodes that one action may turn into managers, and those that may cease to be managers."""

    promoted: Sequence[Target] = ()
    demoted: Sequence[Target] = ()


def list_possible_managers(scenario: Scenario) -> tuple[str, ...]:
    """Return the initial managers, followed by the nodes that may become managers."""
    names = list(scenario.cluster.manager_names)
    for event in scenario.events:
        for target in find_role_change(scenario, event.action).promoted:
            names += [target.name] if isinstance(target, Named) else _list_nodes(scenario)
    return tuple(dict.fromkeys(names))


def find_role_change(scenario: Scenario, action: actions.Action) -> RoleChange:
    """Return the changes of roles that an action may cause."""
    match action:
        case actions.Promote(target=targets):
            return RoleChange(promoted=targets)
        case actions.Demote(target=targets):
            return RoleChange(demoted=targets)
        case actions.Join(node=node, role="manager"):
            return RoleChange(promoted=(Named(node),))
        case actions.Docker():
            return _find_role_change_of_command(scenario, action)
        case _:
            return RoleChange()


def _find_role_change_of_command(scenario: Scenario, action: actions.Docker) -> RoleChange:
    if (parsed := action.parsed) is None:
        return RoleChange()
    words = action.command.replace("=", " ").split()
    pairs = set(pairwise(words))
    if ("node", "promote") in pairs:
        return RoleChange(promoted=_identify(scenario, words[words.index("promote") + 1 :]))
    if ("node", "demote") in pairs:
        return RoleChange(demoted=_identify(scenario, words[words.index("demote") + 1 :]))
    if ("node", "update") in pairs and "--role" in words:
        nodes = _identify(scenario, words[-1:])
        return RoleChange(promoted=nodes) if "manager" in words else RoleChange(demoted=nodes)
    if ("swarm", "join") in pairs and "worker" not in action.command:
        return RoleChange(promoted=_identify(scenario, [parsed.host or ""]))
    # A manager that leaves by force stays in the Raft group, so no further failure is safe.
    is_forced_leave = ("swarm", "leave") in pairs and not {"--force", "-f"}.isdisjoint(words)
    is_worker = parsed.host in scenario.cluster.worker_names
    if "--force-new-cluster" in words or (is_forced_leave and not is_worker):
        return RoleChange(demoted=_ANY_NODE)
    return RoleChange()


def _identify(scenario: Scenario, words: Sequence[str]) -> Sequence[Target]:
    """Return the nodes that the words name, or all nodes if a word is no name, such as an id."""
    if set(words) <= set(_list_nodes(scenario)):
        return [Named(word) for word in words]
    return _ANY_NODE


def _list_nodes(scenario: Scenario) -> list[str]:
    joining = [event.join.node for event in scenario.events if event.join]
    return [*(machine.name for machine in scenario.cluster.machines), *joining]
