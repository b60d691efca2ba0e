"""Implements `docker node …`. The name `self` means the node that the client talks to.

Source: docker/cli cli/command/node.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.addresses import NodeAddresses
from simswarm.docker.api.object_json import AVAILABILITY_BY_NAME, node_to_json
from simswarm.docker.client import operations
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    Syntax,
    make_script_factory,
)
from simswarm.docker.client.commands.service import build_task_list_syntax, format_task_table
from simswarm.docker.client.filters import NODES, apply_filters
from simswarm.docker.client.formatters.nodes import describe_node, format_node_list
from simswarm.docker.client.objects import (
    build_inspect_syntax,
    build_list_syntax,
    build_remove_syntax,
    format_inspect,
)
from simswarm.docker.client.operations import find_by_name_or_id
from simswarm.docker.client.script import Conversation, Script, return_output_or_raise, send_request
from simswarm.docker.client.spec_changes import ListChange, NodeChange
from simswarm.docker.errors import NO_SUCH, NameNotResolved
from simswarm.docker.flags import FORCE, PRETTY, Flag, FlagSet, ParsedArguments, make_choice_parser
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.wire.control import (
    ClusterResult,
    GetCluster,
    GetInfo,
    Info,
    ListNodes,
    NodeList,
)


class NodeUpdateCommand(Value, frozen=True):
    """The `docker node update` command."""

    node: str
    change: NodeChange

    def start(self, context: CommandContext) -> Conversation:
        """Start the requests that update the node's spec."""
        return operations.change_nodes([self.node], self.change)


def _list_nodes(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    nodes = yield from send_request(ListNodes(), NodeList)
    matching = apply_filters(_nodes_to_json(nodes, context.addresses), parsed.filters, NODES)
    if parsed.is_set("quiet"):  # docker then skips the info request, even if a template needs it
        return format_node_list(matching, "", parsed.list_format)
    info = yield from send_request(GetInfo(), Info)
    root_ca = (yield from send_request(GetCluster(), ClusterResult)).cluster.root_ca
    root = "" if root_ca is None else root_ca.trust.decode()
    return format_node_list(matching, info.node_id, parsed.list_format, root=root)


SELF = "self"


def _list_node_tasks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    """Implement `docker node ps`: list the tasks of the given nodes, or of the current node."""
    nodes = yield from operations.list_nodes()
    own_id = (yield from send_request(GetInfo(), Info)).node_id
    services = yield from operations.list_services()
    tasks = yield from operations.list_tasks()
    errors = []
    node_ids = []
    for name in parsed.args or (SELF,):
        try:
            node_ids.append(_find_node(nodes, name, own_id).id)
        except NameNotResolved as error:
            errors.append(error.error if error.ambiguous else f"{NO_SUCH}node: {name}")
    on_nodes = [task for task in tasks if task.node_id in node_ids]
    output = (
        format_task_table(parsed, context, on_nodes, services, nodes)
        if on_nodes or not errors
        else ""
    )
    return return_output_or_raise(output, "\n".join(errors))


def _inspect_nodes(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    nodes = yield from send_request(ListNodes(), NodeList)
    own_id = (yield from send_request(GetInfo(), Info)).node_id
    json_by_id = {node["ID"]: node for node in _nodes_to_json(nodes, context.addresses)}
    return format_inspect(
        "node",
        parsed,
        context.versions,
        lambda name: json_by_id[_find_node(nodes.nodes, name, own_id).id],
        describe_node,
    )


def _find_node(nodes: Sequence[Node], name: str, own_id: str) -> Node:
    return find_by_name_or_id("node", nodes, own_id if name == SELF else name)


def _nodes_to_json(listed: NodeList, addresses: NodeAddresses) -> list[Any]:
    managers = {manager.node_id or manager.name: manager for manager in listed.managers}
    result = []
    for node in listed.nodes:
        manager = managers.get(node.id, managers.get(node.name))
        data = node_to_json(node, manager)
        if node.status.address:
            data["Status"]["Addr"] = addresses.get_ip(node.status.address)
        if manager is not None:
            data["ManagerStatus"]["Addr"] = str(addresses.get_endpoint(manager.address))
        result.append(data)
    return result


_ROLE = make_choice_parser(
    {role.name.lower(): role for role in NodeRole}, 'invalid Role: "{}"', any_case=True
)
_AVAILABILITY = make_choice_parser(
    AVAILABILITY_BY_NAME, 'invalid Availability: "{}"', any_case=True
)


def _make_update_command(parsed: ParsedArguments) -> Command:
    role = parsed.convert_last("role", _ROLE)  # dockerd checks the role first
    availability = parsed.convert_last("availability", _AVAILABILITY)
    labels = ListChange(
        parsed.convert_all("label-add", values.parse_key_value), parsed.all("label-rm")
    )
    return NodeUpdateCommand(parsed.args[0], NodeChange(labels, availability, role))


def _build_role_change_syntax(role: NodeRole) -> Syntax:
    change = make_script_factory(lambda parsed, context: operations.change_role(parsed.args, role))
    return Syntax(change, min_args=1, max_args=None)


GROUP = Group(
    "node",
    {
        "demote": _build_role_change_syntax(NodeRole.WORKER),
        "promote": _build_role_change_syntax(NodeRole.MANAGER),
        "rm": build_remove_syntax("node", FORCE),
        "update": Syntax(
            _make_update_command,
            FlagSet(*map(Flag, ("availability", "label-add", "label-rm", "role"))),
            1,
            1,
        ),
        "ls": build_list_syntax(_list_nodes),
        "ps": build_task_list_syntax(_list_node_tasks, 0, None),
        "inspect": build_inspect_syntax("node", _inspect_nodes, PRETTY),
    },
    aliases={"list": "ls", "remove": "rm"},
)
