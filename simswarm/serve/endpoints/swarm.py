"""`/swarm`, and the swarm's part of `/info`.

Source: moby daemon/cluster/swarm.go and listen_addr.go, as recorded.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Network, ip_address

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.errors import ApiError, api_error
from simswarm.docker.api.object_json import (
    SWARM_PORT,
    Json,
    cluster_spec_json,
    omit_empty,
    trust_json,
)
from simswarm.docker.client import Conversation, Done, NodeChange, operations
from simswarm.docker.errors import Refusal, rpc_error
from simswarm.serve.endpoints.nodes import availability_of
from simswarm.serve.request import NEVER, ApiRequest, Routes
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.cluster import validate_cluster
from simswarm.swarm.model.defaults import ADDRESS_POOL
from simswarm.swarm.model.networks import parse_subnet
from simswarm.swarm.model.objects import Cluster, TLSInfo
from simswarm.swarm.model.specs import Availability, ClusterSpec, ExternalCA
from simswarm.swarm.node import refusals
from simswarm.swarm.node.events import WATCH_DELAY
from simswarm.swarm.node.refusals import Idle
from simswarm.swarm.node.swarm_lifecycle import JOIN_TIMEOUT
from simswarm.swarm.pki.certificates import key_id_of
from simswarm.swarm.wire import control

DATA_PATH_PORT = 4789
_ROTATIONS = {
    "rotateWorkerToken": control.Rotate.WORKER_TOKEN,
    "rotateManagerToken": control.Rotate.MANAGER_TOKEN,
    "rotateManagerUnlockKey": control.Rotate.UNLOCK_KEY,
}
_TWO_MANAGERS = (
    "WARNING: Running Swarm in a two-manager configuration. This configuration provides\n"
    "         no fault tolerance, and poses a high risk to lose control over the cluster.\n"
    "         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the\n"
    "         Swarm for fault-tolerance."
)
_UNKNOWN_CLUSTER = {
    "ID": "",
    "Version": {},
    "CreatedAt": NEVER,
    "UpdatedAt": NEVER,
    "Spec": decode({}, "swarm.Spec")
    | {"Labels": None, "Raft": {"ElectionTick": 0, "HeartbeatTick": 0}},
    "TLSInfo": {},
    "RootRotationInProgress": False,
    "DefaultAddrPool": None,
    "SubnetSize": 0,
    "DataPathPort": 0,
}


async def swarm_info(request: ApiRequest) -> Json:
    """Return the field `Swarm` of `/info`."""
    end = request.daemon.booted_at + JOIN_TIMEOUT  # a starting dockerd waits before it answers
    end = end if request.may_take_time else 0
    while (agent := request.node.agent) and not agent.was_registered and request.session.now < end:
        await request.session.spend(WATCH_DELAY)
    node, engines = request.node, request.engines
    own = node.lifecycle.info
    managers = [
        {"NodeID": engines.state.daemons[name].node_id, "Addr": engines.manager_address(name)}
        for name in node.lifecycle.config.managers
    ]
    info: Json = {
        "NodeID": own.node_id,
        "NodeAddr": request.daemon.address if own.bound else "",
        "LocalNodeState": own.state,
        "ControlAvailable": node.manager is not None,
        "Error": own.error,
        "RemoteManagers": managers if own.node_id else None,
    }
    if node.manager is None:
        return info
    try:
        cluster = await _cluster(request)
        found = await request.ask(control.ListNodes(), control.NodeList)
    except Refusal as refusal:
        return info | {"Error": api_error(refusal.error).message, "Cluster": _UNKNOWN_CLUSTER}
    return info | omit_empty(
        Nodes=len(found.nodes),
        Managers=len(found.managers),
        Cluster=_json(request, cluster),
        Warnings=[_TWO_MANAGERS] if len(found.managers) == 2 else None,
    )


async def _cluster(request: ApiRequest) -> Cluster:
    return (await request.ask(control.GetCluster(), control.ClusterResult)).cluster


def _json(request: ApiRequest, cluster: Cluster) -> Json:
    root, spec = cluster.root_ca, cluster_spec_json(cluster.spec)
    assert root is not None, "a swarm is created with its root"
    extras = request.engines.state.extras.get(cluster.id, {})
    raft = request.host.config.raft
    spec["Labels"] = extras.get("Labels", {})
    spec["Raft"]["ElectionTick"] = extras.get("ElectionTick", raft.election_ticks)
    spec["Raft"]["HeartbeatTick"] = extras.get("HeartbeatTick", raft.heartbeat_ticks)
    spec["CAConfig"]["ForceRotate"] = cluster.spec.force_rotation
    pool = cluster.spec.address_pool
    return request.metadata(cluster) | {
        "Spec": decode(spec, "swarm.Spec"),
        "TLSInfo": trust_json(TLSInfo(root.certificate, key_id_of(root.certificate))),
        "RootRotationInProgress": root.rotation is not None,
        "DefaultAddrPool": extras.get(
            "DefaultAddrPool", None if pool == ADDRESS_POOL else pool.split(",")
        ),
        "SubnetSize": cluster.spec.subnet_size,
        "DataPathPort": extras.get("DataPathPort", DATA_PATH_PORT),
    }


async def _inspect(request: ApiRequest) -> Json:
    cluster = await _cluster(request)
    assert cluster.root_ca is not None
    tokens = {"Worker": cluster.root_ca.worker_token, "Manager": cluster.root_ca.manager_token}
    return _json(request, cluster) | {"JoinTokens": tokens}


def _merged(base: ClusterSpec, body: Json) -> ClusterSpec:
    """Return a spec with the settings that a body gives."""
    if body.get("Name", base.name) != base.name:
        raise ApiError(400, f'swarm spec must be named "{base.name}"')
    raft, authority = body["Raft"], body["CAConfig"]
    for item in authority.get("ExternalCAs", ()):
        if item["Protocol"].lower() != "cfssl":
            raise ApiError(400, f'invalid protocol: "{item["Protocol"]}"')
    heartbeat = body["Dispatcher"].get("HeartbeatPeriod", base.dispatcher_heartbeat)
    history = body["Orchestration"].get("TaskHistoryRetentionLimit", base.task_history_limit)
    return replace(
        base,
        task_history_limit=history,
        dispatcher_heartbeat=heartbeat,
        snapshot_interval=raft.get("SnapshotInterval", base.snapshot_interval),
        snapshot_keep=raft.get("LogEntriesForSlowFollowers", base.snapshot_keep),
        old_snapshots=raft["KeepOldSnapshots"],
        certificate_lifetime=authority.get("NodeCertExpiry", base.certificate_lifetime),
        force_rotation=authority.get("ForceRotate", 0),
        signing_certificate=authority.get("SigningCACert", "").encode(),
        signing_key=authority.get("SigningCAKey", "").encode(),
        external_cas=tuple(
            ExternalCA(item["URL"], item["CACert"].encode())
            for item in authority.get("ExternalCAs", ())
        ),
        autolock=body["EncryptionConfig"]["AutoLockManagers"],
    )


def _extras(body: Json) -> Json:
    ticks = {key: body["Raft"][key] for key in ("ElectionTick", "HeartbeatTick")}
    return {"Labels": body["Labels"], **ticks}


async def _update(request: ApiRequest) -> None:
    body, version = request.body("swarm.Spec"), request.object_version("swarm")
    rotate = tuple(
        secret for key, secret in _ROTATIONS.items() if request.strict_flag(key, with_reason=False)
    )
    cluster = await _cluster(request)
    zeroed = replace(
        cluster.spec,
        task_history_limit=0,
        dispatcher_heartbeat=0,
        snapshot_interval=0,
        snapshot_keep=0,
    )
    update = control.UpdateCluster(cluster.id, version, _merged(zeroed, body), rotate)
    await request.ask(update, control.ClusterResult)
    request.engines.state.extras.setdefault(cluster.id, {}).update(_extras(body))


# ── creating, joining, leaving ───────────────────────────────────────────────────────────────


def _split(address: str, default_port: int = SWARM_PORT) -> tuple[str, int]:
    found = re.fullmatch(r"(?:tcp://)?(\[.*\]|[^:]*)(?::([0-9]{1,5}))?", address)
    if found is None:
        return address, default_port
    return found[1].strip("[]"), int(found[2] or default_port)


def _own_address(request: ApiRequest, body: Json) -> tuple[str, int]:
    """Return the address to advertise. A simulated machine has any address that it is given."""
    if not body["ListenAddr"]:
        raise ApiError(400, 'invalid ListenAddr "": invalid empty address')
    address, port = request.daemon.address, SWARM_PORT
    interfaces = ("", "eth0", "lo", request.name)
    if body["DataPathAddr"] not in interfaces and not _is_host_address(body["DataPathAddr"]):
        wanted = "a non-zero IP address or network interface (without a port number)"
        raise ApiError(400, f"data path address must be {wanted}")
    for key, error in (
        ("ListenAddr", "listen address must be an IP address"),
        ("AdvertiseAddr", "advertise address must be a non-zero IP address"),
    ):
        host, port = _split(body[key], port)
        if _is_host_address(host):
            address = host
        elif host not in interfaces and not (key == "ListenAddr" and host in ("0.0.0.0", "::")):
            raise ApiError(400, f"{error} or network interface (with optional port number)")
    return address, port


def _is_host_address(text: str) -> bool:
    try:
        return not ip_address(text).is_unspecified
    except ValueError:
        return False


def _refuse_member(request: ApiRequest) -> None:
    if request.node.agent is not None or request.node.lifecycle.info.bound:
        raise ApiError(503, refusals.IN_A_SWARM_TEXT)


def _first_spec(request: ApiRequest, body: Json) -> ClusterSpec:
    spec = _merged(request.host.config.cluster, body["Spec"])
    size = body.get("SubnetSize", spec.subnet_size)
    if size > 29:
        raise ApiError(500, f"subnet size is out of range: {size}")
    if not 1024 <= (port := body.get("DataPathPort", DATA_PATH_PORT)) <= 49151:
        raise ApiError(500, f"Datapath port number is not in valid range (1024-49151) : {port}")
    if not body.get("DefaultAddrPool"):
        size = spec.subnet_size  # a size counts only with a pool
    pools = []
    for text in body.get("DefaultAddrPool") or [spec.address_pool]:
        pool = parse_subnet(text)
        if not isinstance(pool, IPv4Network):
            raise ApiError(500, f"invalid base pool {text}: invalid CIDR address: {text}")
        if size < pool.prefixlen:
            raise ApiError(
                500, f'invalid CIDR: "{text}". Subnet size is too small for pool: {size}'
            )
        pools.append(str(pool))
    validate_cluster(spec)
    autolock = spec.autolock or "AutoLockManagers" in body
    return replace(spec, address_pool=",".join(pools), subnet_size=size, autolock=autolock)


async def _init(request: ApiRequest) -> str:
    body = request.body("swarm.InitRequest")
    if "ForceNewCluster" in body and (request.node.agent or request.node.lifecycle.idle):
        return await _force_new_cluster(request, body)
    _refuse_member(request)
    address, availability = _own_address(request, body), availability_of(body)
    spec = _first_spec(request, body)
    node_id = (await request.ask(control.InitSwarm(spec), control.Info)).node_id
    request.daemon.address, request.daemon.port = address
    extras = omit_empty(**_extras(body["Spec"]), DataPathPort=body.get("DataPathPort"))
    extras["DefaultAddrPool"] = body.get("DefaultAddrPool", [spec.address_pool]) or None
    request.engines.state.extras[(await _cluster(request)).id] = extras
    await request.session.spend(WATCH_DELAY)  # dockerd answers when it watches its manager
    if availability is not Availability.ACTIVE:
        await _run(
            request, operations.change_nodes([node_id], NodeChange(availability=availability))
        )
    return node_id


async def _force_new_cluster(request: ApiRequest, body: Json) -> str:
    """Continue alone, with the given settings merged into the swarm's.

    As in Docker, the pools of addresses, the data path's port and the node's availability stay.
    """
    address, given = _own_address(request, body), body["Spec"]
    availability_of(body)
    _first_spec(request, body)  # refuse invalid settings before the other managers are dropped
    info = await request.ask(control.ForceNewCluster(), control.Info)
    request.daemon.address, request.daemon.port = address
    await _await_restart(request)
    cluster = await _cluster(request)
    old, new = cluster.spec, _merged(cluster.spec, given)
    new = replace(
        new,
        old_snapshots=new.old_snapshots or old.old_snapshots,
        external_cas=old.external_cas + new.external_cas,
    )
    if new != old:
        update = control.UpdateCluster(cluster.id, cluster.meta.version, new, ())
        await request.ask(update, control.ClusterResult)
    request.engines.state.extras.setdefault(cluster.id, {}).update(omit_empty(**_extras(given)))
    return info.node_id


async def _join(request: ApiRequest) -> None:
    body = request.body("swarm.JoinRequest")
    _refuse_member(request)
    address, availability = _own_address(request, body), availability_of(body)
    if not body["RemoteAddrs"]:
        raise ApiError(400, "at least 1 RemoteAddr is required to join")
    host, port = _split(body["RemoteAddrs"][0])
    managers = tuple(
        name
        for name, daemon in request.engines.state.daemons.items()
        if host in (name, daemon.address) and port == daemon.port
        if (node := request.engines.node(name)) and node.manager is not None
    )
    if not managers:
        reason = f"Error while dialing dial tcp {host}:{port}: connect: connection refused"
        raise api_error(rpc_error("unavailable", f'connection error: desc = "transport: {reason}"'))
    request.daemon.address, request.daemon.port = address
    await request.ask(
        control.JoinSwarm(managers[:1], body["JoinToken"], availability), control.Info
    )


async def _leave(request: ApiRequest) -> None:
    await _run(request, operations.leave(force=request.flag("force")))


async def _run(request: ApiRequest, conversation: Conversation) -> None:
    step = conversation.start()
    while not isinstance(step, Done):
        assert step is not None, "no answer here comes in parts"
        step = conversation.on_result(await request.send(step))
    if step.error:
        raise api_error(step.error)


async def _unlock_key(request: ApiRequest) -> Json:
    return {"UnlockKey": (await request.ask(control.GetUnlockKey(), control.UnlockKey)).key}


async def _unlock(request: ApiRequest) -> None:
    key = request.body("swarm.UnlockRequest")["UnlockKey"]
    if request.node.lifecycle.idle is not Idle.LOCKED:
        request.require_manager()
        raise ApiError(409, "swarm is not locked")
    await request.ask(control.UnlockSwarm(key), control.Unlocked)
    await _await_restart(request)


async def _await_restart(request: ApiRequest) -> None:
    """Wait a limited time until the node is ready. A restarted one shows its default pool."""
    end = request.session.now + JOIN_TIMEOUT
    while (agent := request.node.agent) and not agent.is_registered and request.session.now < end:
        await request.session.spend(WATCH_DELAY)
    if (credentials := request.node.credentials) is not None:
        extras = request.engines.state.extras.get(credentials.cluster_id, {})
        extras["DefaultAddrPool"] = extras.get("DefaultAddrPool") or [ADDRESS_POOL]


ROUTES: Routes = {
    "GET /swarm": _inspect,
    "GET /swarm/unlockkey": _unlock_key,
    "POST /swarm/init": _init,
    "POST /swarm/join": _join,
    "POST /swarm/leave": _leave,
    "POST /swarm/update": _update,
    "POST /swarm/unlock": _unlock,
}
