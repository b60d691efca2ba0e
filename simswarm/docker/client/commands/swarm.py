"""Implements the `docker swarm` commands: membership, tokens, keys, root CA and cluster settings.

Tokens and keys appear only in the output of the command that requests them.

Source: docker/cli cli/command/swarm, as recorded on 20.10.24.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from ipaddress import IPv4Network
from itertools import chain
from typing import Any

from simswarm.docker import values
from simswarm.docker.addresses import AddressOptions, Endpoint
from simswarm.docker.api.object_json import AVAILABILITY_BY_NAME
from simswarm.docker.client import operations
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    ScriptedCommand,
    Syntax,
    make_script_factory,
)
from simswarm.docker.client.script import (
    Script,
    conversation,
    expect_result,
    run_all,
    run_with_error_prefix,
    send_request,
)
from simswarm.docker.client.spec_changes import NodeChange, without_none
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import (
    DETACH,
    FORCE,
    QUIET,
    BadRequest,
    BadValue,
    Flag,
    FlagSet,
    ParsedArguments,
    UsageError,
)
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.controlapi.api import NOT_LOCKED_TEXT
from simswarm.swarm.model.defaults import SUBNET_SIZE
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.model.specs import Availability, ClusterSpec, ExternalCA, NodeRole
from simswarm.swarm.node.refusals import IN_A_SWARM_TEXT, JOIN_TIMEOUT_TEXT, NO_SWARM_TEXT
from simswarm.swarm.pki.certificates import compute_root_digest
from simswarm.swarm.wire.control import (
    CallFailed,
    ClusterResult,
    ForceNewCluster,
    GetCluster,
    GetInfo,
    GetUnlockKey,
    Info,
    InitSwarm,
    ListNodes,
    NodeList,
    Rotate,
    Unlocked,
    UnlockKey,
    UnlockSwarm,
    UpdateCluster,
)

TOKEN_SUBSTITUTION = re.compile(r"\$\(docker swarm join-token (?:-q|--quiet) (worker|manager)\)")
"""Matches the shell substitution that fetches a join token.

The parser replaces it by `@worker` or `@manager`, which is resolved when the command runs.
"""
UNLOCK_INSTRUCTIONS = """To unlock a swarm manager after it restarts, run the `docker swarm unlock`
command and provide the following key:

    {}

{} to store this key in a password manager, since without it you
will not be able to restart the manager.
"""
Settings = Mapping[str, Any]
"""Fields of `ClusterSpec` by name, with their new values."""
SECOND_SWARM = (
    "simswarm simulates one swarm at a time, and a swarm already exists: join this machine to it "
    "instead (docker swarm join-token worker)"
)


def _get_cluster() -> Script[Cluster]:
    return (yield from send_request(GetCluster(), ClusterResult)).cluster


def _fetch_info() -> Script[Info]:
    return send_request(GetInfo(), Info)


def _update_cluster(cluster: Cluster, spec: ClusterSpec, *rotate: Rotate) -> Script[Cluster]:
    request = UpdateCluster(cluster.id, cluster.meta.version, spec, rotate)
    return (yield from send_request(request, ClusterResult)).cluster


def _run_join_token_command(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    role = parsed.args[0]
    quiet = parsed.is_set("quiet")
    notice = ""
    if parsed.is_set("rotate"):
        rotation = Rotate.MANAGER_TOKEN if role == "manager" else Rotate.WORKER_TOKEN
        cluster = yield from _get_cluster()
        yield from _update_cluster(cluster, cluster.spec, rotation)
        notice = "" if quiet else f"Successfully rotated {role} join token.\n"
    return (yield from run_all(notice, _show_join_token(role, context, quiet=quiet)))


def _show_join_token(role: str, context: CommandContext, *, quiet: bool = False) -> Script[str]:
    """Return the `docker swarm join` command for a role, or only the token if `quiet`."""
    root_ca = (yield from _get_cluster()).root_ca
    info = yield from _fetch_info()
    managers = (yield from send_request(ListNodes(), NodeList)).managers
    token = "" if root_ca is None else root_ca.token(NodeRole[role.upper()])
    if quiet or not token:
        return token
    address = next(
        (manager.address for manager in managers if manager.node_id == info.node_id), info.name
    )
    return (
        f"To add a {role} to this swarm, run the following command:\n\n"
        f"    docker swarm join --token {token} {context.addresses.get_endpoint(address)}\n"
    )


def _run_unlock_key_command(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    quiet = parsed.is_set("quiet")
    notice = ""
    if parsed.is_set("rotate"):
        cluster = yield from _get_cluster()
        cluster = yield from _update_cluster(cluster, cluster.spec, Rotate.UNLOCK_KEY)
        if not cluster.spec.autolock:
            raise Refusal("cannot rotate because autolock is not turned on")
        gap = "" if context.versions.is_at_least(28) else "\n"
        notice = "" if quiet else "Successfully rotated manager unlock key." + gap
    return (yield from run_all(notice, _show_unlock_key(context, quiet=quiet)))


def _show_unlock_key(context: CommandContext, *, quiet: bool = False) -> Script[str]:
    response = yield from run_with_error_prefix(
        "could not fetch unlock key: ", send_request(GetUnlockKey(), UnlockKey)
    )
    if not response.key:
        raise Refusal("no unlock key is set")
    remember = "Remember" if context.versions.is_at_least(27) else "Please remember"
    return response.key if quiet else UNLOCK_INSTRUCTIONS.format(response.key, remember)


class UnlockCommand(Value, frozen=True):
    """The `docker swarm unlock` command, which reads the key from stdin."""

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Send the unlock key to the manager that the client is connected to."""
        try:
            key = context.read_argument_file("-").decode(errors="replace").strip()
        except NotFound:
            key = ""
        result = yield UnlockSwarm(key)
        message = result.message if isinstance(result, CallFailed) else ""
        if message.startswith(operations.NOT_A_MANAGER) and not (yield from _fetch_info()).bound:
            raise Refusal("Error: This node is not part of a swarm")
        if message == NOT_LOCKED_TEXT or message.startswith(operations.NOT_A_MANAGER):
            raise Refusal("Error: swarm is not locked")
        expect_result(result, Unlocked)
        return ""


def _update_swarm(settings: Settings, context: CommandContext) -> Script[str]:
    """Update the cluster settings, and print the unlock key if autolock was just enabled."""
    if not settings:
        return "Usage:  docker swarm update [OPTIONS]\n\nUpdate the swarm"
    cluster = yield from _get_cluster()
    yield from _update_cluster(cluster, replace(cluster.spec, **settings))
    if settings.get("autolock") and not cluster.spec.autolock:
        return (yield from run_all("Swarm updated.", _show_unlock_key(context)))
    return "Swarm updated."


def _show_root_ca() -> Script[str]:
    root_ca = (yield from _get_cluster()).root_ca
    if root_ca is None:
        raise Refusal(_NO_CA)
    return root_ca.certificate.decode()


def _rotate_root_ca(
    parsed: ParsedArguments, context: CommandContext, lifetime: int, signers: tuple[ExternalCA, ...]
) -> Script[str]:
    """Start a root CA rotation, without waiting for it to complete."""
    files = (parsed.last("ca-cert"), parsed.last("ca-key"))
    try:
        certificate, key = (context.read_argument_file(file) if file else b"" for file in files)
    except NotFound as error:
        raise Refusal(error.message) from None
    cluster = yield from _get_cluster()
    spec = cluster.spec
    spec = replace(spec, certificate_lifetime=lifetime or spec.certificate_lifetime)
    if signers:
        external_cas = tuple(replace(signer, certificate=certificate) for signer in signers)
        spec = replace(spec, external_cas=external_cas)
    if certificate:
        spec = replace(spec, signing_certificate=certificate, signing_key=key)
    else:
        spec = replace(spec, force_rotation=spec.force_rotation + 1)
    root_ca = (yield from _update_cluster(cluster, spec)).root_ca
    if parsed.is_set("detach") or parsed.is_set("quiet"):
        return ""
    if root_ca is None:
        raise Refusal(_NO_CA)
    new = root_ca.certificate if root_ca.rotation is None else root_ca.rotation.certificate
    return f"desired root digest: {compute_root_digest(new)}"


_NO_CA = "No CA information available"


def _choose_endpoint(
    options: AddressOptions, context: CommandContext, *, joins: bool = False
) -> Script[tuple[str, Endpoint] | None]:
    """Return the connected machine and its new endpoint, or None if no address option is given."""
    if not any(options):
        return None
    name = (yield from _fetch_info()).name
    return name, context.addresses.choose_endpoint(name, options, joins=joins)


def _init_swarm(
    settings: Settings,
    availability: Availability,
    options: AddressOptions,
    context: CommandContext,
    *,
    force_new: bool,
) -> Script[str]:
    """Create the swarm, then print the join command and, with autolock, the unlock key.

    Without settings, the machine's own configuration applies. With `force_new`
    (`--force-new-cluster`), the swarm is recovered from this manager's state after a loss of
    quorum.
    """
    lock = (_show_unlock_key(context),) if settings.get("autolock") else ()

    def create() -> Script[str]:
        advertised = yield from _choose_endpoint(options, context)
        create_swarm = _force_new_cluster if force_new else _create_swarm
        message = yield from create_swarm(settings, availability, context)
        if advertised is not None:
            context.addresses.advertise(*advertised)
        return message

    return run_all(create(), _show_join_token("worker", context), _MORE_MANAGERS, *lock)


def _create_swarm(
    settings: Settings, availability: Availability, context: CommandContext
) -> Script[str]:
    if context.has_swarm and not (yield from _fetch_info()).bound:
        raise Refusal(SECOND_SWARM)
    # a machine that is already in the swarm refuses InitSwarm itself
    spec = replace(ClusterSpec(), **settings) if settings else None
    info = yield from send_request(InitSwarm(spec), Info)
    if availability is not Availability.ACTIVE:
        yield from operations.change_nodes([info.node_id], NodeChange(availability=availability))
    return _format_init_message(info)


def _force_new_cluster(
    settings: Settings, availability: Availability, context: CommandContext
) -> Script[str]:
    """Implement `docker swarm init --force-new-cluster`.

    The current node becomes the only manager of its swarm. If the node is not in a swarm, a new
    swarm is created.
    """
    result = yield ForceNewCluster()
    if isinstance(result, CallFailed) and NO_SWARM_TEXT in result.message:
        return (yield from _create_swarm(settings, availability, context))
    return (
        yield from run_all(
            _format_init_message(expect_result(result, Info)), _merge_cluster_settings(settings)
        )
    )


def _merge_cluster_settings(settings: Settings) -> Script[str]:
    """Merge settings into the cluster spec, as the engine does.

    The address pool is kept, and external CAs are appended. The forced-rotation counter is reset to
    0, which triggers another root rotation if it was not 0.
    """
    cluster = yield from _get_cluster()
    old = cluster.spec
    new = replace(
        replace(old, **settings),
        address_pool=old.address_pool,
        subnet_size=old.subnet_size,
        external_cas=(*old.external_cas, *settings.get("external_cas", ())),
        force_rotation=0,
    )
    if new != old:
        yield from _update_cluster(cluster, new)
    return ""


def _format_init_message(info: Info) -> str:
    return f"Swarm initialized: current node ({info.node_id}) is now a manager.\n"


_MORE_MANAGERS = (
    "To add a manager to this swarm, run 'docker swarm join-token manager' and follow the "
    "instructions.\n"
)


class JoinCommand(Value, frozen=True):
    """The `docker swarm join` command."""

    token: str
    manager: str
    """The manager's name or IP address, with an optional port."""
    availability: Availability = Availability.ACTIVE
    options: AddressOptions = AddressOptions()

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Start the requests that join the node to a swarm."""
        is_placeholder = self.token.startswith("@")
        token = context.get_join_token(self.token[1:]) if is_placeholder else self.token
        advertised = yield from _choose_endpoint(self.options, context, joins=True)
        try:
            managers = context.addresses.resolve_join_address(self.manager)
        except Refusal:
            if (yield from _fetch_info()).bound:  # dockerd checks this before it dials
                raise Refusal(FROM_DAEMON + IN_A_SWARM_TEXT) from None
            raise
        try:
            message = yield from operations.join_swarm(managers, token, self.availability)
        except Refusal as refusal:
            # After a timeout, the node continues to join in the background.
            if advertised is not None and JOIN_TIMEOUT_TEXT in refusal.error:
                context.addresses.advertise(*advertised)
            raise
        if advertised is not None:
            context.addresses.advertise(*advertised)
        return message


# ── parsing ──────────────────────────────────────────────────────────────────────────────────

_ROTATE = FlagSet(Flag("rotate", "switch"), QUIET)
_ADDRESSES = (Flag("advertise-addr"), Flag("listen-addr"), Flag("data-path-addr"))


def _parse_address_options(parsed: ParsedArguments) -> AddressOptions:
    return AddressOptions(
        listen=parsed.last("listen-addr") or "",
        advertise=parsed.last("advertise-addr") or "",
        data_path=parsed.last("data-path-addr") or "",
    )


def _parse_availability(text: str) -> Availability:
    """Parse `--availability` of `init` and `join`, which is validated on the client side."""
    if text.lower() not in AVAILABILITY_BY_NAME:
        known = "only active, pause and drain are supported"
        raise BadRequest(f'invalid availability "{text}", {known}')
    return AVAILABILITY_BY_NAME[text.lower()]


def _parse_address_pools(text: str) -> tuple[IPv4Network, ...]:
    """Parse `--default-addr-pool`: subnets, separated by commas."""
    pools = []
    for subnet in text.split(","):
        try:
            if "/" not in subnet:
                raise ValueError
            pools.append(IPv4Network(subnet.strip(), strict=False))
        except ValueError:
            raise BadValue(f"invalid string being converted to CIDR: {subnet}") from None
    return tuple(pools)


def _parse_cert_expiry(text: str) -> int:
    """Parse `--cert-expiry`; 0 means the default."""
    return values.parse_duration(text) or ClusterSpec().certificate_lifetime


_INIT = (
    Flag("availability"), Flag("force-new-cluster", "switch"),
    Flag("default-addr-pool", check=_parse_address_pools),
    Flag("default-addr-pool-mask-length", check=values.unsigned),
    Flag("data-path-port", check=values.unsigned),
)  # fmt: skip
_NUMBERS: Mapping[str, tuple[str, Callable[[str], int]]] = {
    "cert-expiry": ("certificate_lifetime", _parse_cert_expiry),
    "dispatcher-heartbeat": ("dispatcher_heartbeat", values.parse_duration),
    "max-snapshots": ("old_snapshots", values.unsigned),
    "snapshot-interval": ("snapshot_interval", values.unsigned),
    "task-history-limit": ("task_history_limit", values.parse_integer),
}
"""Maps each numeric flag to the `ClusterSpec` field that it sets and the parser for its value."""


def _parse_external_ca(text: str) -> ExternalCA:
    """Parse `--external-ca`.

    `cacert` is ignored, as in docker 20.10: the certificate comes from `--ca-cert`, or is the
    current root certificate.
    """
    fields = {}
    for part in text.split(","):
        key, equals, value = part.partition("=")
        if not equals:
            raise BadValue(f"invalid field '{part}' must be a key=value pair")
        if key == "protocol" and value.lower() != "cfssl":
            raise BadValue(f"unrecognized external CA protocol {value}")
        fields[key] = value
    for needed in ("protocol", "url"):
        if needed not in fields:
            raise BadValue(f"the external-ca option needs a {needed}= parameter")
    return ExternalCA(fields["url"])


_EXTERNAL_CA = Flag("external-ca", check=_parse_external_ca)
_SPEC = (
    Flag("autolock", "switch"), _EXTERNAL_CA,
    *(Flag(name, check=read) for name, (_, read) in _NUMBERS.items()),
)  # fmt: skip


def _make_join_token_command(parsed: ParsedArguments) -> Command:
    role = parsed.args[0]
    if role not in ("worker", "manager"):
        raise UsageError(f"unknown role {role}", role)
    return ScriptedCommand(_run_join_token_command, parsed)


def _parse_cluster_settings(parsed: ParsedArguments) -> Settings:
    settings = {
        "autolock": parsed.get_optional_bool("autolock"),
        **{field: parsed.convert_last(flag, read) for flag, (field, read) in _NUMBERS.items()},
        "external_cas": parsed.convert_all("external-ca", _parse_external_ca) or None,
    }
    return without_none(settings)


def _make_ca_command(parsed: ParsedArguments) -> Command:
    if not parsed.is_set("rotate"):
        for flag in ("ca-cert", "ca-key", "cert-expiry", "external-ca"):
            if flag in parsed.given:
                raise UsageError(f"`--{flag}` flag requires the `--rotate` flag to update the CA")
        return ScriptedCommand(lambda parsed, context: _show_root_ca(), parsed)
    signers = parsed.convert_all("external-ca", _parse_external_ca)
    certificate = parsed.last("ca-cert")
    if signers and not certificate:
        raise UsageError(_WITHOUT_ROOT)
    if certificate and not signers and parsed.last("ca-key") is None:
        raise UsageError(_WITHOUT_SIGNER)
    lifetime = parsed.convert_last("cert-expiry", values.parse_duration) or 0
    return ScriptedCommand(partial(_rotate_root_ca, lifetime=lifetime, signers=signers), parsed)


_WITHOUT_ROOT = (
    "rotating to an external CA requires the `--ca-cert` flag to specify the external CA's cert - "
    "to add an external CA with the current root CA certificate, use the `update` command instead"
)
_WITHOUT_SIGNER = (
    "the --ca-cert flag requires that a --ca-key flag and/or --external-ca flag be provided as well"
)


def _parse_address_pool_settings(parsed: ParsedArguments) -> Settings:
    """Return the address pool settings. As in Docker, the mask length is ignored without a pool."""
    size = parsed.convert_last("default-addr-pool-mask-length", values.unsigned) or SUBNET_SIZE
    pools = tuple(chain(*parsed.convert_all("default-addr-pool", _parse_address_pools)))
    if not pools:
        return {}
    if size > MAX_SUBNET_SIZE:
        raise UsageError(f"{FROM_DAEMON}subnet size is out of range: {size}")
    for pool in pools:
        if pool.prefixlen > size:
            reason = f"Subnet size is too small for pool: {size}"
            raise UsageError(f'{FROM_DAEMON}invalid CIDR: "{pool}". {reason}', str(pool))
    return {"address_pool": ",".join(map(str, pools)), "subnet_size": size}


MAX_SUBNET_SIZE = 29


def _make_update_command(parsed: ParsedArguments) -> Command:
    settings = _parse_cluster_settings(parsed)
    return ScriptedCommand(lambda parsed, context: _update_swarm(settings, context), parsed)


def _make_init_command(parsed: ParsedArguments) -> Command:
    settings = {**_parse_cluster_settings(parsed), **_parse_address_pool_settings(parsed)}
    for field in ("dispatcher_heartbeat", "snapshot_interval"):
        if settings.get(field) == 0:  # the engine treats 0 as unset
            del settings[field]
    availability = parsed.convert_last("availability", _parse_availability) or Availability.ACTIVE
    port = parsed.convert_last("data-path-port", values.unsigned)
    if port and not 1024 <= port <= 49151:
        reason = f"Datapath port number is not in valid range (1024-49151) : {port}"
        raise UsageError(FROM_DAEMON + reason, str(port))
    force_new = parsed.is_set("force-new-cluster")
    options = _parse_address_options(parsed)

    def run(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
        return _init_swarm(settings, availability, options, context, force_new=force_new)

    return ScriptedCommand(run, parsed)


def _make_join_command(parsed: ParsedArguments) -> Command:
    availability = parsed.convert_last("availability", _parse_availability) or Availability.ACTIVE
    token = parsed.last("token") or ""
    options = _parse_address_options(parsed)
    return JoinCommand(token, parsed.args[0], availability, options)


GROUP = Group(
    "swarm",
    {
        "ca": Syntax(
            _make_ca_command,
            FlagSet(
                Flag("rotate", "switch"), QUIET, DETACH,
                Flag("ca-cert"), Flag("ca-key"), _EXTERNAL_CA,
                Flag("cert-expiry", check=values.parse_duration),
            ),
        ),
        "init": Syntax(_make_init_command, FlagSet(*_SPEC, *_INIT, *_ADDRESSES)),
        "join": Syntax(
            _make_join_command, FlagSet(Flag("token"), Flag("availability"), *_ADDRESSES), 1, 1
        ),
        "join-token": Syntax(_make_join_token_command, _ROTATE, 1, 1),
        "leave": Syntax(
            make_script_factory(
                lambda parsed, context: operations.leave_swarm(force=parsed.is_set("force"))
            ),
            FlagSet(FORCE),
        ),
        "unlock": Syntax(lambda parsed: UnlockCommand()),
        "unlock-key": Syntax(make_script_factory(_run_unlock_key_command), _ROTATE),
        "update": Syntax(_make_update_command, FlagSet(*_SPEC)),
    },
)  # fmt: skip
