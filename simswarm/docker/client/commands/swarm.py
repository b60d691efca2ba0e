"""The commands `docker swarm …`: tokens, keys, the root, settings of the whole swarm.

Tokens and keys are shown to the user who asks for them, and nowhere else.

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
from simswarm.docker.api.object_json import with_port
from simswarm.docker.client import operations
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    Scripted,
    Syntax,
    scripted,
)
from simswarm.docker.client.script import (
    Conversation,
    Script,
    ask,
    conversation,
    expect_result,
    prefixed,
    run_all,
)
from simswarm.docker.client.spec_changes import NodeChange
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import (
    DETACH,
    FORCE,
    QUIET,
    BadRequest,
    BadValue,
    Flag,
    FlagSet,
    Parsed,
    UsageError,
)
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.defaults import SUBNET_SIZE
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.model.specs import Availability, ClusterSpec, ExternalCA, NodeRole
from simswarm.swarm.pki.certificates import digest_of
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

TOKEN_ASKED_FOR = re.compile(r"\$\(docker swarm join-token (?:-q|--quiet) (worker|manager)\)")
"""Is replaced by the token when the command runs; until then it is `@worker` or `@manager`."""
UNLOCK_WORDS = """To unlock a swarm manager after it restarts, run the `docker swarm unlock`
command and provide the following key:

    {}

{} to store this key in a password manager, since without it you
will not be able to restart the manager.
"""
Settings = Mapping[str, Any]
"""Fields of `ClusterSpec` by name, with their new values."""
SECOND_SWARM = (
    "simswarm plays one swarm at a time, and there is one already: let this machine join it "
    "(docker swarm join-token worker)"
)


def _get_cluster() -> Script[Cluster]:
    return (yield from ask(GetCluster(), ClusterResult)).cluster


def _info() -> Script[Info]:
    return ask(GetInfo(), Info)


def _update_cluster(cluster: Cluster, spec: ClusterSpec, *rotate: Rotate) -> Script[Cluster]:
    request = UpdateCluster(cluster.id, cluster.meta.version, spec, rotate)
    return (yield from ask(request, ClusterResult)).cluster


def _join_token(parsed: Parsed, context: CommandContext) -> Script[str]:
    role, quiet = parsed.args[0], parsed.is_set("quiet")
    said = ""
    if parsed.is_set("rotate"):
        which = Rotate.MANAGER_TOKEN if role == "manager" else Rotate.WORKER_TOKEN
        cluster = yield from _get_cluster()
        yield from _update_cluster(cluster, cluster.spec, which)
        said = "" if quiet else f"Successfully rotated {role} join token.\n"
    return (yield from run_all(said, _show_join_token(role, quiet=quiet)))


def _show_join_token(role: str, *, quiet: bool = False) -> Script[str]:
    """Show a token, and the command with which a machine joins."""
    root_ca = (yield from _get_cluster()).root_ca
    info = yield from _info()
    managers = (yield from ask(ListNodes(), NodeList)).managers
    token = "" if root_ca is None else root_ca.token(NodeRole[role.upper()])
    if quiet or not token:
        return token
    address = next((one.address for one in managers if one.node_id == info.node_id), info.name)
    return (
        f"To add a {role} to this swarm, run the following command:\n\n"
        f"    docker swarm join --token {token} {with_port(address)}\n"
    )


def _unlock_key(parsed: Parsed, context: CommandContext) -> Script[str]:
    quiet, said = parsed.is_set("quiet"), ""
    if parsed.is_set("rotate"):
        cluster = yield from _get_cluster()
        cluster = yield from _update_cluster(cluster, cluster.spec, Rotate.UNLOCK_KEY)
        if not cluster.spec.autolock:
            raise Refusal("cannot rotate because autolock is not turned on")
        gap = "" if context.versions.is_at_least(28) else "\n"
        said = "" if quiet else "Successfully rotated manager unlock key." + gap
    return (yield from run_all(said, _show_unlock_key(context, quiet=quiet)))


def _show_unlock_key(context: CommandContext, *, quiet: bool = False) -> Script[str]:
    answered = yield from prefixed("could not fetch unlock key: ", ask(GetUnlockKey(), UnlockKey))
    if not answered.key:
        raise Refusal("no unlock key is set")
    remember = "Remember" if context.versions.is_at_least(27) else "Please remember"
    return answered.key if quiet else UNLOCK_WORDS.format(answered.key, remember)


class UnlockCommand(Value, frozen=True):
    """`docker swarm unlock`: the key comes from stdin."""

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Send the key to the manager that is asked."""
        try:
            key = context.read("-").decode(errors="replace").strip()
        except NotFound:
            key = ""
        result = yield UnlockSwarm(key)
        message = result.message if isinstance(result, CallFailed) else ""
        if message.startswith(operations.NOT_A_MANAGER) and not (yield from _info()).bound:
            raise Refusal("Error: This node is not part of a swarm")
        if message == "swarm is not locked" or message.startswith(operations.NOT_A_MANAGER):
            raise Refusal("Error: swarm is not locked")
        expect_result(result, Unlocked)
        return ""


def _update_swarm(settings: Settings, context: CommandContext) -> Script[str]:
    """Change the settings; show the unlock key if autolock was turned on."""
    if not settings:
        return "Usage:  docker swarm update [OPTIONS]\n\nUpdate the swarm"
    cluster = yield from _get_cluster()
    yield from _update_cluster(cluster, replace(cluster.spec, **settings))
    if settings.get("autolock") and not cluster.spec.autolock:
        return (yield from run_all("Swarm updated.", _show_unlock_key(context)))
    return "Swarm updated."


def _show_root() -> Script[str]:
    root_ca = (yield from _get_cluster()).root_ca
    if root_ca is None or root_ca.rotation is not None:
        raise Refusal(_NO_CA)
    return root_ca.certificate.decode()


def _rotate_root(
    parsed: Parsed, context: CommandContext, lifetime: int, signers: tuple[ExternalCA, ...]
) -> Script[str]:
    """Start the root's rotation without waiting for the nodes."""
    files = (parsed.last("ca-cert"), parsed.last("ca-key"))
    try:
        certificate, key = (context.read(file) if file else b"" for file in files)
    except NotFound as error:
        raise Refusal(error.message) from None
    cluster = yield from _get_cluster()
    spec = cluster.spec
    spec = replace(spec, certificate_lifetime=lifetime or spec.certificate_lifetime)
    if signers:
        own = tuple(replace(one, certificate=certificate) for one in signers)
        spec = replace(spec, external_cas=own)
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
    return f"desired root digest: {digest_of(new)}"


_NO_CA = "No CA information available"


def _init(
    settings: Settings, availability: Availability, context: CommandContext, *, anew: bool
) -> Script[str]:
    """Create the swarm, then print how others join, and how to unlock it.

    Without settings the machine's own configuration applies. `anew`: start again from this
    manager's state, because the majority is lost.
    """
    lock = (_show_unlock_key(context),) if settings.get("autolock") else ()
    return run_all(
        (_begin_anew if anew else _begin)(settings, availability, context),
        _show_join_token("worker"),
        _MORE_MANAGERS,
        *lock,
    )


def _begin(settings: Settings, availability: Availability, context: CommandContext) -> Script[str]:
    if context.has_swarm and not (yield from _info()).bound:
        raise Refusal(SECOND_SWARM)
    # a machine that is in the swarm refuses by itself
    spec = replace(ClusterSpec(), **settings) if settings else None
    info = yield from ask(InitSwarm(spec), Info)
    if availability is not Availability.ACTIVE:
        yield from operations.change_nodes([info.node_id], NodeChange(availability=availability))
    return _initialized(info)


def _begin_anew(
    settings: Settings, availability: Availability, context: CommandContext
) -> Script[str]:
    """Continue alone. A machine that is in no swarm creates one, as without the flag."""
    result = yield ForceNewCluster()
    if isinstance(result, CallFailed) and "docker swarm init" in result.message:
        return (yield from _begin(settings, availability, context))
    return (yield from run_all(_initialized(expect_result(result, Info)), _merge(settings)))


def _merge(settings: Settings) -> Script[str]:
    """Merge settings into the swarm's, as the engine does: the pool of addresses stays, external
    CAs are added, and the count of forced rotations starts again, which is one more rotation."""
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


def _initialized(info: Info) -> str:
    return f"Swarm initialized: current node ({info.node_id}) is now a manager.\n"


_MORE_MANAGERS = (
    "To add a manager to this swarm, run 'docker swarm join-token manager' and follow the "
    "instructions.\n"
)


class JoinCommand(Value, frozen=True):
    """`docker swarm join`."""

    token: str
    manager: str
    availability: Availability = Availability.ACTIVE

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        asked = self.token.startswith("@")
        token = context.token(self.token[1:]) if asked else self.token
        return operations.join((self.manager,), token, self.availability)


# ── parsing ──────────────────────────────────────────────────────────────────────────────────

_ROTATE = FlagSet(Flag("rotate", "switch"), QUIET)
_ADDRESSES = (Flag("advertise-addr"), Flag("listen-addr"), Flag("data-path-addr"))
_AVAILABILITY = {state.name.lower(): state for state in Availability}


def _availability(text: str) -> Availability:
    """Parse `--availability` of `init` and `join`, which the client checks by itself."""
    if text.lower() not in _AVAILABILITY:
        known = "only active, pause and drain are supported"
        raise BadRequest(f'invalid availability "{text}", {known}')
    return _AVAILABILITY[text.lower()]


def _pools(text: str) -> tuple[IPv4Network, ...]:
    """Parse `--default-addr-pool`: subnets, separated by commas."""
    found = []
    for one in text.split(","):
        try:
            if "/" not in one:
                raise ValueError
            found.append(IPv4Network(one.strip(), strict=False))
        except ValueError:
            raise BadValue(f"invalid string being converted to CIDR: {one}") from None
    return tuple(found)


def _lifetime(text: str) -> int:
    """Parse `--cert-expiry`; 0 means the default."""
    return values.duration(text) or ClusterSpec().certificate_lifetime


_INIT = (
    *(Flag("availability"), Flag("force-new-cluster", "switch")),
    Flag("default-addr-pool", check=_pools),
    Flag("default-addr-pool-mask-length", check=values.unsigned),
    Flag("data-path-port", check=values.unsigned),
)
_NUMBERS: Mapping[str, tuple[str, Callable[[str], int]]] = {
    "cert-expiry": ("certificate_lifetime", _lifetime),
    "dispatcher-heartbeat": ("dispatcher_heartbeat", values.duration),
    "max-snapshots": ("old_snapshots", values.unsigned),
    "snapshot-interval": ("snapshot_interval", values.unsigned),
    "task-history-limit": ("task_history_limit", values.integer),
}
"""Flag → field of `ClusterSpec`, and how to parse it."""


def _signer(text: str) -> ExternalCA:
    """Parse `--external-ca`. `cacert` is ignored, as in docker 20.10: the certificate is that of
    `--ca-cert`, or the present root."""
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


_EXTERNAL_CA = Flag("external-ca", check=_signer)
_SPEC = (
    *(Flag("autolock", "switch"), _EXTERNAL_CA),
    *(Flag(name, check=read) for name, (_, read) in _NUMBERS.items()),
)


def _checked_join_token(parsed: Parsed) -> Command:
    role = parsed.args[0]
    if role not in ("worker", "manager"):
        raise UsageError(f"unknown role {role}", role)
    return Scripted(_join_token, parsed)


def _settings(parsed: Parsed) -> Settings:
    given = {
        "autolock": parsed.switch("autolock"),
        **{field: parsed.one(flag, read) for flag, (field, read) in _NUMBERS.items()},
        "external_cas": parsed.each("external-ca", _signer) or None,
    }
    return {field: value for field, value in given.items() if value is not None}


def _ca(parsed: Parsed) -> Command:
    if not parsed.is_set("rotate"):
        for flag in ("ca-cert", "ca-key", "cert-expiry", "external-ca"):
            if flag in parsed.given:
                raise UsageError(f"`--{flag}` flag requires the `--rotate` flag to update the CA")
        return Scripted(lambda parsed, context: _show_root(), parsed)
    signers, certificate = parsed.each("external-ca", _signer), parsed.last("ca-cert")
    if signers and not certificate:
        raise UsageError(_WITHOUT_ROOT)
    if certificate and not signers and parsed.last("ca-key") is None:
        raise UsageError(_WITHOUT_SIGNER)
    lifetime = parsed.one("cert-expiry", values.duration) or 0
    return Scripted(partial(_rotate_root, lifetime=lifetime, signers=signers), parsed)


_WITHOUT_ROOT = (
    "rotating to an external CA requires the `--ca-cert` flag to specify the external CA's cert - "
    "to add an external CA with the current root CA certificate, use the `update` command instead"
)
_WITHOUT_SIGNER = (
    "the --ca-cert flag requires that a --ca-key flag and/or --external-ca flag be provided as well"
)


def _address_pool(parsed: Parsed) -> Settings:
    """Return the pool of the networks' subnets; without one their size is ignored, as in Docker."""
    size = parsed.one("default-addr-pool-mask-length", values.unsigned) or SUBNET_SIZE
    pools = tuple(chain(*parsed.each("default-addr-pool", _pools)))
    if not pools:
        return {}
    if size > MOST_SUBNET_SIZE:
        raise UsageError(f"{FROM_DAEMON}subnet size is out of range: {size}")
    for pool in pools:
        if pool.prefixlen > size:
            why = f"Subnet size is too small for pool: {size}"
            raise UsageError(f'{FROM_DAEMON}invalid CIDR: "{pool}". {why}', str(pool))
    return {"address_pool": ",".join(map(str, pools)), "subnet_size": size}


MOST_SUBNET_SIZE = 29


def _checked_update(parsed: Parsed) -> Command:
    settings = _settings(parsed)
    return Scripted(lambda parsed, context: _update_swarm(settings, context), parsed)


def _checked_init(parsed: Parsed) -> Command:
    settings = {**_settings(parsed), **_address_pool(parsed)}
    for field in ("dispatcher_heartbeat", "snapshot_interval"):
        if settings.get(field) == 0:  # the engine takes it for "not given"
            del settings[field]
    availability = parsed.one("availability", _availability) or Availability.ACTIVE
    port = parsed.one("data-path-port", values.unsigned)
    if port and not 1024 <= port <= 49151:
        reason = f"Datapath port number is not in valid range (1024-49151) : {port}"
        raise UsageError(FROM_DAEMON + reason, str(port))
    anew = parsed.is_set("force-new-cluster")

    def play(parsed: Parsed, context: CommandContext) -> Script[str]:
        return _init(settings, availability, context, anew=anew)

    return Scripted(play, parsed)


def _join(parsed: Parsed) -> Command:
    availability = parsed.one("availability", _availability) or Availability.ACTIVE
    manager = parsed.args[0].partition(":")[0]  # addresses are names here, without ports
    return JoinCommand(parsed.last("token") or "", manager, availability)


GROUP = Group(
    "swarm",
    {
        "ca": Syntax(
            _ca,
            FlagSet(
                *(Flag("rotate", "switch"), QUIET, DETACH),
                *(Flag("ca-cert"), Flag("ca-key"), _EXTERNAL_CA),
                Flag("cert-expiry", check=values.duration),
            ),
        ),
        "init": Syntax(_checked_init, FlagSet(*_SPEC, *_INIT, *_ADDRESSES)),
        "join": Syntax(_join, FlagSet(Flag("token"), Flag("availability"), *_ADDRESSES), 1, 1),
        "join-token": Syntax(_checked_join_token, _ROTATE, 1, 1),
        "leave": Syntax(
            scripted(lambda parsed, context: operations.leave(force=parsed.is_set("force"))),
            FlagSet(FORCE),
        ),
        "unlock": Syntax(lambda parsed: UnlockCommand()),
        "unlock-key": Syntax(scripted(_unlock_key), _ROTATE),
        "update": Syntax(_checked_update, FlagSet(*_SPEC)),
    },
)
