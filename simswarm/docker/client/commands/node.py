"""Implements `docker node …`. The name `self` means the node that the client talks to.

Source: docker/cli cli/command/node.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.object_json import node_json
from simswarm.docker.client import operations
from simswarm.docker.client.command import Command, CommandContext, Group, Syntax, scripted
from simswarm.docker.client.commands.service import task_list_syntax, task_table
from simswarm.docker.client.filters import NODES, select
from simswarm.docker.client.formatters.nodes import described, node_list
from simswarm.docker.client.objects import (
    format_inspect,
    inspect_syntax,
    list_syntax,
    remove_syntax,
)
from simswarm.docker.client.operations import pick
from simswarm.docker.client.script import Conversation, Script, ask, finish
from simswarm.docker.client.spec_changes import ListChange, NodeChange
from simswarm.docker.errors import NO_SUCH, NameNotResolved
from simswarm.docker.flags import FORCE, PRETTY, Flag, FlagSet, Parsed, one_of
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import Availability, NodeRole
from simswarm.swarm.wire.control import (
    ClusterResult,
    GetCluster,
    GetInfo,
    Info,
    ListNodes,
    NodeList,
)


class NodeUpdateCommand(Value, frozen=True):
    """`docker node update`."""

    node: str
    change: NodeChange

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        return operations.change_nodes([self.node], self.change)


def _list(parsed: Parsed, context: CommandContext) -> Script[str]:
    nodes = yield from ask(ListNodes(), NodeList)
    kept = select(_shown(nodes), parsed.filters, NODES)
    if parsed.is_set("quiet"):  # docker then skips the info request, even if a template needs it
        return node_list(kept, "", parsed.list_format)
    info = yield from ask(GetInfo(), Info)
    root_ca = (yield from ask(GetCluster(), ClusterResult)).cluster.root_ca
    root = "" if root_ca is None else root_ca.trust.decode()
    return node_list(kept, info.node_id, parsed.list_format, root=root)


SELF = "self"


def _tasks(parsed: Parsed, context: CommandContext) -> Script[str]:
    """Print the tasks of the named nodes, by default those of `self`."""
    nodes = yield from operations.nodes()
    own = (yield from ask(GetInfo(), Info)).node_id
    services = yield from operations.services()
    tasks = yield from operations.tasks()
    failed, wanted = [], []
    for name in parsed.args or (SELF,):
        try:
            wanted.append(_find(nodes, name, own).id)
        except NameNotResolved as error:
            failed.append(error.error if error.ambiguous else f"{NO_SUCH}node: {name}")
    on_nodes = [one for one in tasks if one.node_id in wanted]
    shown = task_table(parsed, context, on_nodes, services, nodes) if on_nodes or not failed else ""
    return finish(shown, "\n".join(failed))


def _inspect(parsed: Parsed, context: CommandContext) -> Script[str]:
    nodes = yield from ask(ListNodes(), NodeList)
    own = (yield from ask(GetInfo(), Info)).node_id
    shown = {one["ID"]: one for one in _shown(nodes)}
    return format_inspect(
        "node",
        parsed,
        context.versions,
        lambda name: shown[_find(nodes.nodes, name, own).id],
        described,
    )


def _find(known: Sequence[Node], name: str, own: str) -> Node:
    return pick("node", known, own if name == SELF else name)


def _shown(listed: NodeList) -> list[Any]:
    managers = {one.node_id or one.name: one for one in listed.managers}
    return [node_json(one, managers.get(one.id, managers.get(one.name))) for one in listed.nodes]


_ROLE = one_of({role.name.lower(): role for role in NodeRole}, 'invalid Role: "{}"', any_case=True)
_AVAILABILITY = one_of(
    {state.name.lower(): state for state in Availability},
    'invalid Availability: "{}"',
    any_case=True,
)


def _update(parsed: Parsed) -> Command:
    availability = parsed.one("availability", _AVAILABILITY)
    role = parsed.one("role", _ROLE)
    labels = ListChange(parsed.each("label-add", values.key_value), parsed.all("label-rm"))
    return NodeUpdateCommand(parsed.args[0], NodeChange(labels, availability, role))


def _role_syntax(role: NodeRole) -> Syntax:
    change = scripted(lambda parsed, context: operations.change_role(parsed.args, role))
    return Syntax(change, min_args=1, max_args=None)


GROUP = Group(
    "node",
    {
        "demote": _role_syntax(NodeRole.WORKER),
        "promote": _role_syntax(NodeRole.MANAGER),
        "rm": remove_syntax("node", FORCE),
        "update": Syntax(
            _update, FlagSet(*map(Flag, ("availability", "label-add", "label-rm", "role"))), 1, 1
        ),
        "ls": list_syntax(_list),
        "ps": task_list_syntax(_tasks, 0, None),
        "inspect": inspect_syntax("node", _inspect, PRETTY),
    },
    aliases={"list": "ls", "remove": "rm"},
)
