"""Implements the `docker network` commands.

The networks that every node has (`bridge`, `host`, `none`) are not listed. The ingress network is
removed without Docker's confirmation prompt.

Source: docker/cli cli/command/network; moby daemon/network.go for refusals, as recorded.
"""

from __future__ import annotations

import ipaddress
import itertools
from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.object_json import network_to_json
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    ScriptedCommand,
    Syntax,
    make_script_factory,
)
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.filters import NETWORKS, FilterPredicate, apply_filters
from simswarm.docker.client.formatters.table import LABELS, Columns, format_list
from simswarm.docker.client.local_networks import (
    LOCAL_DRIVERS,
    NULL_DRIVER,
    create_local_network,
    local_network_to_json,
    refuse_single_instance_driver,
    refuse_taken_name,
    refuse_taken_subnets,
)
from simswarm.docker.client.new_networks import check_ipam_ranges, check_network, create_network
from simswarm.docker.client.objects import build_inspect_syntax, build_list_syntax, format_inspect
from simswarm.docker.client.operations import find_by_name_or_id, list_networks
from simswarm.docker.client.script import Script, conversation, expect_result, run_all, send_request
from simswarm.docker.errors import EXIT_STATUS, FROM_DAEMON, NameNotResolved, Refusal
from simswarm.docker.flags import (
    FORCE,
    BadValue,
    Flag,
    FlagSet,
    ListFormat,
    ParsedArguments,
    UsageError,
)
from simswarm.docker.units import SHORT_ID, format_go_time, natural_sort_key, parse_rfc3339
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, labels, replace
from simswarm.swarm.model.networks import (
    CONFIG_FROM_LABEL,
    Driver,
    IpamConfig,
    NetworkSpec,
    Subnet,
    parse_subnet,
)
from simswarm.swarm.model.objects import Network
from simswarm.swarm.model.versions import is_at_least
from simswarm.swarm.node.refusals import NOT_A_MANAGER_TEXT
from simswarm.swarm.wire.control import (
    CallFailed,
    ListNetworks,
    ListTasks,
    NetworkList,
    Removed,
    RemoveNetwork,
    TaskList,
)


class CreateNetworkCommand(Value, frozen=True):
    """The `docker network create` command."""

    spec: NetworkSpec
    is_local: bool = False
    ipv4: bool = True

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Create the network, unless its name is already in use."""
        local = context.local_networks
        copies = context.network_copies
        engine = context.versions.engine_name
        if self.is_local:
            others = yield from list_networks(copies)
            self._check_allowed_by_engine((*others, *local.values()), engine)
            present = (*copies(), *local.values())
            refuse_taken_subnets(self.spec, present, engine)
            return create_local_network(self.spec, local, others, context.now)
        result = yield ListNetworks(names=(self.spec.name,))
        if isinstance(result, CallFailed) and NOT_A_MANAGER_TEXT in result.message:
            self._check_allowed_by_engine((*copies(), *local.values()), engine)
            raise Refusal(FROM_DAEMON + ON_A_WORKER)
        known = (*expect_result(result, NetworkList).networks, *copies(), *local.values())
        self._check_allowed_by_engine(known, engine)
        return (yield from create_network(self.spec, known))

    def _check_allowed_by_engine(self, known: Sequence[Network], engine: str) -> None:
        if self.spec.name in ("default", "none"):
            reason = f"operation is not permitted on predefined {self.spec.name} network"
            raise Refusal(FROM_DAEMON + reason)
        refuse_taken_name(self.spec.name, known)
        check_ipam_ranges(self.spec, engine)
        if not self.ipv4 and is_at_least(engine, (28,)):
            if not self.is_local:
                raise Refusal(f"{FROM_DAEMON}IPv4 cannot be disabled in a Swarm scoped network")
            raise Refusal(f"{FROM_DAEMON}IPv4 or IPv6 must be enabled")
        check_network(self.spec)


class RemoveNetworksCommand(Value, frozen=True):
    """The `docker network rm` command. With `force`, unknown names are ignored."""

    names: tuple[str, ...]
    force: bool = False

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Remove local or swarm networks, continuing with the next network after a failure."""
        scripts = (self._remove_network(name, context) for name in self.names)
        try:
            return (yield from run_all(*scripts, keep_going=True))
        except Refusal as refusal:
            status = f"\n{EXIT_STATUS}" if context.versions.is_at_least(28) else ""
            raise Refusal(refusal.error + status, refusal.output) from None

    def _remove_network(self, name: str, context: CommandContext) -> Script[str]:
        local = context.local_networks
        copies = context.network_copies
        if name in ("bridge", "host", "none"):
            raise Refusal(f"{FROM_DAEMON}{name} is a pre-defined network and cannot be removed")
        try:
            network = find_by_name_or_id(
                "network", (*(yield from list_networks(copies)), *local.values()), name
            )
        except NameNotResolved as error:
            if self.force and not error.ambiguous:
                return ""
            raise
        if network in local.values():
            del local[network.spec.name]
        else:
            yield from send_request(RemoveNetwork(network.id), Removed)
        return name


def _list_networks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    swarm_networks = yield from list_networks(context.network_copies)
    items = [
        network_to_json(network) for network in swarm_networks if not network.spec.is_predefined
    ]
    items += map(local_network_to_json, context.local_networks.values())
    matching = apply_filters(items, parsed.filters, NETWORKS)
    return format_network_list(matching, parsed.list_format, full_ids=parsed.is_set("no-trunc"))


def _inspect_networks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    local = context.local_networks.values()
    known = (*(yield from list_networks(context.network_copies)), *local)

    def find(name: str) -> Mapping[str, Any]:
        network = find_by_name_or_id("network", known, name)
        details = local_network_to_json(network) if network in local else network_to_json(network)
        if not is_at_least(context.versions.engine_name, (28,)):
            return details
        fields = list(details.items())
        fields.insert(list(details).index("EnableIPv6"), ("EnableIPv4", True))
        return dict(fields)

    return format_inspect("network", parsed, context.versions, find)


def _refuse_connect_or_disconnect(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    """Refuse `network connect` or `network disconnect` with the appropriate error.

    Neither can succeed, because the only containers on simulated nodes belong to tasks.
    """
    network, container = parsed.args
    if any("=" not in option for text in parsed.all("driver-opt") for option in text.split(",")):
        raise Refusal("invalid key/value pair format in driver options")
    result = yield ListTasks()
    tasks = result.tasks if isinstance(result, TaskList) else ()
    for task in tasks:
        status = task.status.container
        if status is not None and container in (task.name, status.id, status.id[:SHORT_ID]):
            raise Refusal(
                "changing the networks of a task's container is not simulated: use docker service "
                f"update --network-add or --network-rm {network} {task.service_name}"
            )
    if not parsed.is_set("force"):
        raise Refusal(f"{FROM_DAEMON}No such container: {container}")
    missing = f"endpoint {container}" if network in context.local_networks else f"network {network}"
    raise Refusal(f"{FROM_DAEMON}{missing} not found")


def _prune_networks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    """Try to remove every network that matches the filters. Networks in use are kept.

    Source: moby daemon/prune.go (clusterNetworksPrune).
    """
    predicates = _build_prune_filters(parsed, context.now)
    lines = ["Deleted Networks:"]
    for name, network in sorted(context.local_networks.items()):
        details = local_network_to_json(network)
        if not details["ConfigOnly"] and apply_filters([details], parsed.filters, predicates):
            del context.local_networks[name]
            lines.append(name)
    listing = yield ListNetworks()
    networks = listing.networks if isinstance(listing, NetworkList) else ()
    for network in networks:
        if network.spec.ingress or network.spec.is_predefined:
            continue
        if apply_filters([network_to_json(network)], parsed.filters, predicates):
            result = yield RemoveNetwork(network.id)
            if isinstance(result, Removed):
                lines.append(network.spec.name)
    return "\n".join([*lines, ""]) if len(lines) > 1 else ""


def _build_prune_filters(parsed: ParsedArguments, now: Instant) -> Mapping[str, FilterPredicate]:
    """Validate the filters of `network prune`, and return the predicate for each filter key."""
    timestamps = [value for key, value in parsed.filters if key == "until"]
    if len(timestamps) > 1:
        raise Refusal(f"{FROM_DAEMON}more than one until filter specified")
    try:
        until = parse_timestamp(timestamps[0], now) if timestamps else now
    except BadValue as error:
        raise Refusal(f"{FROM_DAEMON}{error}") from None
    predicates: Mapping[str, FilterPredicate] = {
        "label": NETWORKS["label"],
        "label!": lambda item, value: not NETWORKS["label"](item, value),
        "until": lambda item, value: parse_rfc3339(item["Created"]) <= until,
    }
    apply_filters([], parsed.filters, predicates)  # raises for an unknown filter key
    return predicates


ON_A_WORKER = (
    "Cannot create a multi-host network from a worker node. "
    "Please create the network from a manager node."
)
COLUMNS = Columns(
    "ID Name Driver Scope",
    "IPv6 Internal Labels CreatedAt",
    {"ID": "NETWORK ID"},
    type="*network.networkContext",
)


def format_network_list(
    networks: Sequence[Mapping[str, Any]], list_format: ListFormat, *, full_ids: bool
) -> str:
    """Format the output of `network ls`, in natural sort order by name."""
    rows = [
        {
            "ID": network["Id"] if full_ids else network["Id"][:SHORT_ID],
            "Name": network["Name"],
            "Driver": network["Driver"],
            "Scope": network["Scope"],
            "IPv6": str(network["EnableIPv6"]).lower(),
            "Internal": str(network["Internal"]).lower(),
            "Labels": ",".join(f"{key}={text}" for key, text in (network["Labels"] or {}).items()),
            "CreatedAt": format_go_time(network["Created"]),
            LABELS: network["Labels"],
        }
        for network in sorted(networks, key=lambda network: natural_sort_key(network["Name"]))
    ]
    return format_list(COLUMNS, rows, list_format)


_SWITCHES = ("attachable", "internal", "ingress", "ipv6")
_CREATE = FlagSet(
    Flag("driver", shorthand="d"),
    Flag("opt", shorthand="o"),
    *map(Flag, ("subnet", "ip-range", "gateway", "aux-address", "scope")),
    Flag("ipam-driver"), Flag("ipam-opt"), Flag("label", check=values.parse_label),
    *(Flag(name, "switch") for name in _SWITCHES),
    Flag("config-from"), Flag("config-only", "switch"), Flag("ipv4", "switch"),
)  # fmt: skip


def _make_create_command(parsed: ParsedArguments) -> Command:
    driver = parsed.last("driver") or "bridge"
    scope = parsed.last("scope")
    if driver == "overlay" and scope == "local":
        raise UsageError(
            "Error response from daemon: cannot downgrade network scope for overlay networks"
        )
    subnets = _build_subnet_configs(
        parsed.all("subnet"), parsed.all("ip-range"), parsed.all("gateway")
    )
    for _, address in parsed.convert_all("aux-address", values.parse_key_value):
        # docker checks these addresses, too, but doesn't send them to the swarm
        _find_subnet(address, parsed.all("subnet"), "aux-address")
    options = labels(dict(parsed.convert_all("ipam-opt", values.parse_key_value)))
    source = Driver(parsed.last("ipam-driver") or "default", options)
    spec = NetworkSpec(
        parsed.args[0],
        Driver(driver, labels(dict(parsed.convert_all("opt", values.parse_key_value)))),
        labels(dict(parsed.convert_all("label", values.parse_label))),
        IpamConfig(source, subnets) if subnets or source != Driver("default") else None,
        **{name: parsed.is_set(name) for name in _SWITCHES},
    )
    ipv4 = parsed.get_optional_bool("ipv4") is not False
    is_local = driver in LOCAL_DRIVERS and scope != "swarm"
    if not ipv4 and (parsed.is_set("config-only") or (is_local and spec.ipv6)):
        raise Unsupported("--ipv4=false is not supported for a node-local network")
    try:
        if parsed.is_set("config-only"):
            return CreateNetworkCommand(_make_config_only_spec(spec, parsed), is_local=True)
        if config := parsed.last("config-from"):
            spec = _apply_config_from(spec, config)
        if is_local:
            refuse_single_instance_driver(driver)
    except Refusal as refusal:
        raise UsageError(refusal.error) from None
    return CreateNetworkCommand(spec, is_local, ipv4)


def _make_config_only_spec(spec: NetworkSpec, parsed: ParsedArguments) -> NetworkSpec:
    if spec.ingress or spec.internal or spec.attachable or parsed.last("scope"):
        raise Refusal(
            f"{FROM_DAEMON}configuration network can only contain network specific fields. Network "
            "operator fields like [ ingress | internal | attachable | scope ] are not supported."
        )
    if parsed.last("config-from"):
        raise Refusal(
            f"{FROM_DAEMON}a configuration network cannot depend on another configuration network"
        )
    return replace(spec, driver=replace(spec.driver or Driver(), name=NULL_DRIVER))


def _apply_config_from(spec: NetworkSpec, config: str) -> NetworkSpec:
    reason = "are not supported if the network depends on a configuration network"
    if spec.addresses or spec.labels or spec.ipv6:
        raise Refusal(f"{FROM_DAEMON}user specified configurations {reason}")
    if spec.driver is not None and spec.driver.options:
        raise Refusal(f"{FROM_DAEMON}network driver options {reason}")
    return replace(spec, labels=((CONFIG_FROM_LABEL, config),))


def _build_subnet_configs(
    subnets: Sequence[str], ranges: Sequence[str], gateways: Sequence[str]
) -> tuple[Subnet, ...]:
    """Assign ranges and gateways to the subnets that contain them."""
    if len(subnets) < len(ranges) or len(subnets) < len(gateways):
        raise UsageError("every ip-range or gateway must have a corresponding subnet")
    for first, second in itertools.combinations(subnets, 2):
        if _subnet_contains(second, first) or _subnet_contains(first, second):
            raise UsageError("multiple overlapping subnet configuration is not supported")
    configs = [Subnet(text) for text in subnets]
    for text in ranges:
        index = _find_subnet(text, subnets, "range")
        if configs[index].range:
            details = f"({text}, {configs[index].range}) on the same subnet ({subnets[index]})"
            raise UsageError(f"cannot configure multiple ranges {details}", text)
        configs[index] = replace(configs[index], range=text)
    for text in gateways:
        index = _find_subnet(text, subnets, "gateway")
        if configs[index].gateway:
            details = f"({text}, {configs[index].gateway}) for the same subnet ({subnets[index]})"
            raise UsageError(f"cannot configure multiple gateways {details}", text)
        configs[index] = replace(configs[index], gateway=text)
    return tuple(configs)


def _find_subnet(text: str, subnets: Sequence[str], kind: str) -> int:
    """Return the index of the subnet that contains an IP range or address."""
    for index, subnet in enumerate(subnets):
        if _subnet_contains(subnet, text):
            return index
    raise UsageError(f"no matching subnet for {kind} {text}".rstrip(), text)


def _subnet_contains(subnet: str, text: str) -> bool:
    """Return True if `subnet` contains the address `text`, ignoring any prefix length."""
    network = parse_subnet(subnet)
    if network is None:
        raise UsageError(f"invalid subnet: invalid CIDR address: {subnet}", subnet)
    if "/" in text and parse_subnet(text) is None:
        raise UsageError(f"invalid CIDR address: {text}", text)
    try:
        return ipaddress.ip_address(text.partition("/")[0]) in network
    except ValueError:
        return False


def _make_prune_command(parsed: ParsedArguments) -> Command:
    if not parsed.is_set("force"):
        raise UsageError("docker network prune cannot prompt for confirmation here: add --force")
    return ScriptedCommand(_prune_networks, parsed)


def _check_link_flag(text: str) -> None:
    if not text:
        raise BadValue("empty string specified for links")
    if text.count(":") > 1:
        raise BadValue(f"bad format for links: {text}")


def _make_remove_command(parsed: ParsedArguments) -> Command:
    return RemoveNetworksCommand(parsed.args, parsed.is_set("force"))


_CONNECT = FlagSet(
    *map(Flag, ("alias", "driver-opt", "ip", "ip6", "link-local-ip")),
    Flag("link", check=_check_link_flag),
)
GROUP = Group(
    "network",
    {
        "connect": Syntax(make_script_factory(_refuse_connect_or_disconnect), _CONNECT, 2, 2),
        "create": Syntax(_make_create_command, _CREATE, 1, 1),
        "disconnect": Syntax(
            make_script_factory(_refuse_connect_or_disconnect), FlagSet(FORCE), 2, 2
        ),
        "inspect": build_inspect_syntax(
            "network", _inspect_networks, Flag("verbose", "switch", "v")
        ),
        "ls": build_list_syntax(_list_networks, Flag("no-trunc", "switch")),
        "prune": Syntax(_make_prune_command, FlagSet(Flag("filter", "filter"), FORCE)),
        "rm": Syntax(_make_remove_command, FlagSet(FORCE), 1, None),
    },
    aliases={"list": "ls", "remove": "rm"},
)
