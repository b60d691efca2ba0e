"""The commands `docker network …`.

The networks that every node has (`bridge`, `host`, `none`) are not listed. The ingress network is
removed without the question that docker asks.

Source: docker/cli cli/command/network; moby daemon/network.go for refusals, as recorded.
"""

from __future__ import annotations

import ipaddress
import itertools
from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.object_json import network_json
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    Scripted,
    Syntax,
    scripted,
)
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.filters import NETWORKS, Test, select
from simswarm.docker.client.formatters.table import LABELS, Columns, format_list
from simswarm.docker.client.local_networks import (
    LOCAL_DRIVERS,
    NULL_DRIVER,
    create_local_network,
    local_network_json,
    refuse_second_instance,
    refuse_taken_name,
)
from simswarm.docker.client.new_networks import check_network, check_ranges, create_network
from simswarm.docker.client.objects import format_inspect, inspect_syntax, list_syntax
from simswarm.docker.client.operations import networks, pick
from simswarm.docker.client.script import Script, ask, conversation, expect_result, run_all
from simswarm.docker.errors import EXIT_STATUS, FROM_DAEMON, NameNotResolved, Refusal
from simswarm.docker.flags import FORCE, BadValue, Flag, FlagSet, ListFormat, Parsed, UsageError
from simswarm.docker.units import SHORT_ID, go_time, natural_sort_key, parse_rfc3339
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, labels, replace
from simswarm.swarm.model.networks import (
    CONFIG_FROM_LABEL,
    AddressPlan,
    Driver,
    NetworkSpec,
    Subnet,
    parse_subnet,
)
from simswarm.swarm.model.objects import Network
from simswarm.swarm.model.versions import is_at_least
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
    """`docker network create`."""

    spec: NetworkSpec
    is_local: bool = False
    ipv4: bool = True

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Create it, unless its name is taken."""
        local, copies = context.local_networks, context.network_copies
        if self.is_local:
            others = yield from networks(copies)
            self._check((*others, *local.values()), context.versions.engine_name)
            return create_local_network(self.spec, local, others, context.now)
        result = yield ListNetworks(names=(self.spec.name,))
        if isinstance(result, CallFailed) and "Worker nodes can't be used" in result.message:
            self._check((*copies(), *local.values()), context.versions.engine_name)
            raise Refusal(FROM_DAEMON + ON_A_WORKER)
        known = (*expect_result(result, NetworkList).networks, *copies(), *local.values())
        self._check(known, context.versions.engine_name)
        return (yield from create_network(self.spec, known))

    def _check(self, known: Sequence[Network], engine: str) -> None:
        if self.spec.name in ("default", "none"):
            reason = f"operation is not permitted on predefined {self.spec.name} network"
            raise Refusal(FROM_DAEMON + reason)
        refuse_taken_name(self.spec.name, known)
        check_ranges(self.spec, engine)
        if not self.ipv4 and is_at_least(engine, (28,)):
            if not self.is_local:
                raise Refusal(f"{FROM_DAEMON}IPv4 cannot be disabled in a Swarm scoped network")
            raise Refusal(f"{FROM_DAEMON}IPv4 or IPv6 must be enabled")
        check_network(self.spec)


class RemoveNetworksCommand(Value, frozen=True):
    """`docker network rm`. With `force`, an unknown name is no error."""

    names: tuple[str, ...]
    force: bool = False

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Remove networks of the node or of the swarm; go on after one that fails."""
        scripts = (self._remove(name, context) for name in self.names)
        try:
            return (yield from run_all(*scripts, keep_going=True))
        except Refusal as refusal:
            status = f"\n{EXIT_STATUS}" if context.versions.is_at_least(28) else ""
            raise Refusal(refusal.error + status, refusal.output) from None

    def _remove(self, name: str, context: CommandContext) -> Script[str]:
        local, copies = context.local_networks, context.network_copies
        if name in ("bridge", "host", "none"):
            raise Refusal(f"{FROM_DAEMON}{name} is a pre-defined network and cannot be removed")
        try:
            network = pick("network", (*(yield from networks(copies)), *local.values()), name)
        except NameNotResolved as error:
            if self.force and not error.ambiguous:
                return ""
            raise
        if network in local.values():
            del local[network.spec.name]
        else:
            yield from ask(RemoveNetwork(network.id), Removed)
        return name


def _list(parsed: Parsed, context: CommandContext) -> Script[str]:
    found = yield from networks(context.network_copies)
    shown = [network_json(one) for one in found if not one.spec.is_predefined]
    shown += map(local_network_json, context.local_networks.values())
    kept = select(shown, parsed.filters, NETWORKS)
    return network_list(kept, parsed.list_format, whole_ids=parsed.is_set("no-trunc"))


def _inspect(parsed: Parsed, context: CommandContext) -> Script[str]:
    local = context.local_networks.values()
    known = (*(yield from networks(context.network_copies)), *local)

    def find(name: str) -> Mapping[str, Any]:
        network = pick("network", known, name)
        shown = local_network_json(network) if network in local else network_json(network)
        if not is_at_least(context.versions.engine_name, (28,)):
            return shown
        fields = list(shown.items())
        fields.insert(list(shown).index("EnableIPv6"), ("EnableIPv4", True))
        return dict(fields)

    return format_inspect("network", parsed, context.versions, find)


def _change_container(parsed: Parsed, context: CommandContext) -> Script[str]:
    """Answer `connect` and `disconnect`. Simulated nodes have no containers but those of tasks."""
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


def _prune(parsed: Parsed, context: CommandContext) -> Script[str]:
    """Try to remove every network; the swarm refuses for those that are used.

    Source: moby daemon/prune.go (clusterNetworksPrune).
    """
    known = _prune_filters(parsed, context.now)
    said = ["Deleted Networks:"]
    for name, network in sorted(context.local_networks.items()):
        shown = local_network_json(network)
        if not shown["ConfigOnly"] and select([shown], parsed.filters, known):
            del context.local_networks[name]
            said.append(name)
    found = yield ListNetworks()
    networks = found.networks if isinstance(found, NetworkList) else ()
    for network in networks:
        if network.spec.ingress or network.spec.is_predefined:
            continue
        if select([network_json(network)], parsed.filters, known):
            result = yield RemoveNetwork(network.id)
            said += [network.spec.name] if isinstance(result, Removed) else []
    return "\n".join([*said, ""]) if len(said) > 1 else ""


def _prune_filters(parsed: Parsed, now: Instant) -> Mapping[str, Test]:
    """Check the filters of `prune`, and return what they test."""
    moments = [value for key, value in parsed.filters if key == "until"]
    if len(moments) > 1:
        raise Refusal(f"{FROM_DAEMON}more than one until filter specified")
    try:
        until = parse_timestamp(moments[0], now) if moments else now
    except BadValue as error:
        raise Refusal(f"{FROM_DAEMON}{error}") from None
    known: Mapping[str, Test] = {
        "label": NETWORKS["label"],
        "label!": lambda item, value: not NETWORKS["label"](item, value),
        "until": lambda item, value: parse_rfc3339(item["Created"]) <= until,
    }
    select([], parsed.filters, known)
    return known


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


def network_list(
    networks: Sequence[Mapping[str, Any]], list_format: ListFormat, *, whole_ids: bool
) -> str:
    """Print networks in natural order of their names."""
    rows = [
        {
            "ID": one["Id"] if whole_ids else one["Id"][:SHORT_ID],
            "Name": one["Name"],
            "Driver": one["Driver"],
            "Scope": one["Scope"],
            "IPv6": str(one["EnableIPv6"]).lower(),
            "Internal": str(one["Internal"]).lower(),
            "Labels": ",".join(f"{key}={text}" for key, text in (one["Labels"] or {}).items()),
            "CreatedAt": go_time(one["Created"]),
            LABELS: one["Labels"],
        }
        for one in sorted(networks, key=lambda one: natural_sort_key(one["Name"]))
    ]
    return format_list(COLUMNS, rows, list_format)


_SWITCHES = ("attachable", "internal", "ingress", "ipv6")
_CREATE = FlagSet(
    Flag("driver", shorthand="d"),
    Flag("opt", shorthand="o"),
    *map(Flag, ("subnet", "ip-range", "gateway", "aux-address", "scope")),
    *(Flag("ipam-driver"), Flag("ipam-opt"), Flag("label", check=values.label)),
    *(Flag(name, "switch") for name in _SWITCHES),
    *(Flag("config-from"), Flag("config-only", "switch"), Flag("ipv4", "switch")),
)


def _create(parsed: Parsed) -> Command:
    driver, scope = parsed.last("driver") or "bridge", parsed.last("scope")
    if driver == "overlay" and scope == "local":
        raise UsageError(
            "Error response from daemon: cannot downgrade network scope for overlay networks"
        )
    subnets = _subnets(parsed.all("subnet"), parsed.all("ip-range"), parsed.all("gateway"))
    for _, address in parsed.each("aux-address", values.key_value):
        # docker checks these addresses, too, but doesn't tell the swarm
        _find(address, parsed.all("subnet"), "aux-address")
    options = labels(dict(parsed.each("ipam-opt", values.key_value)))
    source = Driver(parsed.last("ipam-driver") or "default", options)
    spec = NetworkSpec(
        parsed.args[0],
        Driver(driver, labels(dict(parsed.each("opt", values.key_value)))),
        labels(dict(parsed.each("label", values.label))),
        AddressPlan(source, subnets) if subnets or source != Driver("default") else None,
        **{name: parsed.is_set(name) for name in _SWITCHES},
    )
    ipv4 = parsed.switch("ipv4") is not False
    is_local = driver in LOCAL_DRIVERS and scope != "swarm"
    if not ipv4 and (parsed.is_set("config-only") or (is_local and spec.ipv6)):
        raise Unsupported("--ipv4=false is not supported for a network of one node")
    try:
        if parsed.is_set("config-only"):
            return CreateNetworkCommand(_config_only(spec, parsed), is_local=True)
        if config := parsed.last("config-from"):
            spec = _config_from(spec, config)
        if is_local:
            refuse_second_instance(driver)
    except Refusal as refusal:
        raise UsageError(refusal.error) from None
    return CreateNetworkCommand(spec, is_local, ipv4)


def _config_only(spec: NetworkSpec, parsed: Parsed) -> NetworkSpec:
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


def _config_from(spec: NetworkSpec, config: str) -> NetworkSpec:
    reason = "are not supported if the network depends on a configuration network"
    if spec.addresses or spec.labels or spec.ipv6:
        raise Refusal(f"{FROM_DAEMON}user specified configurations {reason}")
    if spec.driver is not None and spec.driver.options:
        raise Refusal(f"{FROM_DAEMON}network driver options {reason}")
    return replace(spec, labels=((CONFIG_FROM_LABEL, config),))


def _subnets(
    subnets: Sequence[str], ranges: Sequence[str], gateways: Sequence[str]
) -> tuple[Subnet, ...]:
    """Assign ranges and gateways to the subnets that contain them."""
    if len(subnets) < len(ranges) or len(subnets) < len(gateways):
        raise UsageError("every ip-range or gateway must have a corresponding subnet")
    for first, second in itertools.combinations(subnets, 2):
        if _contains(second, first) or _contains(first, second):
            raise UsageError("multiple overlapping subnet configuration is not supported")
    found = [Subnet(text) for text in subnets]
    for text in ranges:
        at = _find(text, subnets, "range")
        if found[at].range:
            both = f"({text}, {found[at].range}) on the same subnet ({subnets[at]})"
            raise UsageError(f"cannot configure multiple ranges {both}", text)
        found[at] = replace(found[at], range=text)
    for text in gateways:
        at = _find(text, subnets, "gateway")
        if found[at].gateway:
            both = f"({text}, {found[at].gateway}) for the same subnet ({subnets[at]})"
            raise UsageError(f"cannot configure multiple gateways {both}", text)
        found[at] = replace(found[at], gateway=text)
    return tuple(found)


def _find(text: str, subnets: Sequence[str], what: str) -> int:
    """Return the number of the subnet that contains a range or gateway."""
    for number, subnet in enumerate(subnets):
        if _contains(subnet, text):
            return number
    raise UsageError(f"no matching subnet for {what} {text}".rstrip(), text)


def _contains(subnet: str, text: str) -> bool:
    """Tell whether a subnet contains the address of another subnet, or an address."""
    whole = parse_subnet(subnet)
    if whole is None:
        raise UsageError(f"invalid subnet: invalid CIDR address: {subnet}", subnet)
    if "/" in text and parse_subnet(text) is None:
        raise UsageError(f"invalid CIDR address: {text}", text)
    try:
        return ipaddress.ip_address(text.partition("/")[0]) in whole
    except ValueError:
        return False


def _checked_prune(parsed: Parsed) -> Command:
    if not parsed.is_set("force"):
        raise UsageError("docker network prune asks before it removes anything: say --force")
    return Scripted(_prune, parsed)


def _link(text: str) -> None:
    if not text:
        raise BadValue("empty string specified for links")
    if text.count(":") > 1:
        raise BadValue(f"bad format for links: {text}")


def _remove(parsed: Parsed) -> Command:
    return RemoveNetworksCommand(parsed.args, parsed.is_set("force"))


_CONNECT = FlagSet(
    *map(Flag, ("alias", "driver-opt", "ip", "ip6", "link-local-ip")),
    Flag("link", check=_link),
)
GROUP = Group(
    "network",
    {
        "connect": Syntax(scripted(_change_container), _CONNECT, 2, 2),
        "create": Syntax(_create, _CREATE, 1, 1),
        "disconnect": Syntax(scripted(_change_container), FlagSet(FORCE), 2, 2),
        "inspect": inspect_syntax("network", _inspect, Flag("verbose", "switch", "v")),
        "ls": list_syntax(_list, Flag("no-trunc", "switch")),
        "prune": Syntax(_checked_prune, FlagSet(Flag("filter", "filter"), FORCE)),
        "rm": Syntax(_remove, FlagSet(FORCE), 1, None),
    },
    aliases={"list": "ls", "remove": "rm"},
)
