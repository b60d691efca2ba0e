"""Converts the answers of a real engine to the model: the reverse of `object_json` and
`service_json`.

The API leaves out some fields of stored objects, such as the versions of specs, certificates and
keys. They keep their defaults.

Source: Docker Engine API 1.41 to 1.51.
"""

from __future__ import annotations

import base64
import re

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.object_json import SERIAL, Json
from simswarm.docker.api.service_specs import read_endpoint, read_resources, service_spec
from simswarm.docker.units import parse_rfc3339
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import labels
from simswarm.swarm.model import networks, objects, specs
from simswarm.swarm.model.defaults import ADDRESS_POOL, SUBNET_SIZE
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.wire.control import CallFailed, ManagerStatus

_RPC_ERROR = re.compile(r"rpc error: code = (\w+) desc = (.*)", re.DOTALL)


def read_error(message: str) -> CallFailed:
    """Convert the message of a refused request. One of the engine itself has no code."""
    found = _RPC_ERROR.fullmatch(message)
    if found is None:
        return CallFailed("", message)
    return CallFailed(re.sub("(?<=.)(?=[A-Z])", " ", found[1]).lower(), found[2])


def _meta(item: Json) -> objects.Meta:
    times = parse_rfc3339(item["CreatedAt"]), parse_rfc3339(item["UpdatedAt"])
    return objects.Meta(item["Version"].get("Index", 0), *times)


def _time(item: Json, key: str) -> Instant | None:
    """Return a time; None if it is missing, or Go's zero time."""
    return max(0, parse_rfc3339(item.get(key) or "")) or None


# ── services and tasks ───────────────────────────────────────────────────────────────────────


def read_service_spec(body: Json) -> specs.ServiceSpec:
    """Convert a service's spec."""
    return service_spec(decode(body, "swarm.ServiceSpec"))


def read_service(item: Json) -> objects.Service:
    """Convert a service that runs containers."""
    previous, update, job = map(item.get, ("PreviousSpec", "UpdateStatus", "JobStatus"))
    return objects.Service(
        item["ID"],
        read_service_spec(item["Spec"]),
        _meta(item),
        previous_spec=read_service_spec(previous) if previous else None,
        update_status=_update_status(update) if update else None,
        job=_job_status(job) if job else None,
        endpoint=_endpoint(item.get("Endpoint") or {}),
    )


def _update_status(status: Json) -> objects.UpdateStatus:
    state = objects.UpdateState[(status.get("State") or "unknown").upper()]
    times = _time(status, "StartedAt"), _time(status, "CompletedAt")
    return objects.UpdateStatus(state, status.get("Message", ""), *times)


def _job_status(job: Json) -> objects.JobStatus:
    iteration = (job.get("JobIteration") or {}).get("Index", 0)
    return objects.JobStatus(iteration, _time(job, "LastExecution") or 0)


def _endpoint(endpoint: Json) -> objects.Endpoint | None:
    spec = read_endpoint(endpoint.get("Spec") or None)
    allocated = read_endpoint({"Ports": endpoint.get("Ports") or ()})
    addresses = tuple(
        networks.VirtualAddress(one.get("NetworkID", ""), one.get("Addr", ""))
        for one in endpoint.get("VirtualIPs") or ()
    )
    ports = () if allocated is None else allocated.ports
    return objects.Endpoint(spec, ports, addresses) if spec or ports or addresses else None


def read_task(item: Json, service_name: str) -> objects.Task:
    """Convert a task of a service. It has no endpoint, because the API leaves that out."""
    spec, iteration = (
        read_service_spec({"TaskTemplate": item["Spec"]}).task,
        item.get("JobIteration"),
    )
    aliases = {network.target: network.aliases for network in spec.networks}
    attachments = tuple(
        networks.Attachment(
            one["Network"]["ID"],
            one["Network"]["Spec"]["Name"],
            (one["Network"].get("DriverState") or {}).get("Name", ""),
            tuple(one.get("Addresses") or ()),
            aliases.get(one["Network"]["ID"], ()),
        )
        for one in item.get("NetworksAttachments") or ()
    )
    return objects.Task(
        item["ID"],
        spec,
        item["ServiceID"],
        service_name,
        _task_status(item["Status"]),
        objects.TaskState[item["DesiredState"].upper()],
        item.get("Slot", 0),
        item.get("NodeID", ""),
        _meta(item),
        job_iteration=None if iteration is None else iteration.get("Index", 0),
        networks=attachments,
    )


def _task_status(status: Json) -> objects.TaskStatus:
    state, container = objects.TaskState[status["State"].upper()], None
    if given := status.get("ContainerStatus"):
        # The API shows the code 0 also while a container runs.
        code = given.get("ExitCode", 0) if objects.is_terminal(state) else None
        container = objects.ContainerStatus(given.get("ContainerID", ""), given.get("PID", 0), code)
    texts = status.get("Message", ""), status.get("Err", "")
    return objects.TaskStatus(state, _time(status, "Timestamp") or 0, *texts, container)


# ── nodes and the cluster ────────────────────────────────────────────────────────────────────


def read_node(item: Json) -> objects.Node:
    """Convert a node. A demoted one counts as a manager until it has left the Raft group."""
    given, status = item["Spec"], item["Status"]
    spec = specs.NodeSpec(
        given.get("Name", ""),
        labels(given.get("Labels") or {}),
        specs.NodeRole[given["Role"].upper()],
        availability=specs.Availability[given["Availability"].upper()],
    )
    state = objects.NodeState[status.get("State", "unknown").upper()]
    return objects.Node(
        item["ID"],
        spec,
        _meta(item),
        _description(item.get("Description") or {}),
        objects.NodeStatus(state, status.get("Message", ""), status.get("Addr", "")),
        specs.NodeRole.MANAGER if item.get("ManagerStatus") else spec.role,
    )


def _description(given: Json) -> objects.NodeDescription | None:
    if not given.get("Hostname"):
        return None
    engine, platform = given.get("Engine") or {}, given.get("Platform") or {}
    return objects.NodeDescription(
        given["Hostname"],
        platform.get("OS", ""),
        platform.get("Architecture", ""),
        read_resources(decode(given.get("Resources"), "swarm.Resources")),
        engine.get("EngineVersion", ""),
        labels(engine.get("Labels") or {}),
        tuple((one["Type"], one["Name"]) for one in engine.get("Plugins") or ()),
    )


def read_manager(item: Json, name: str) -> ManagerStatus | None:
    """Return a node's state as a Raft member, without its Raft id; None if it isn't one."""
    status = item.get("ManagerStatus")
    if not status:
        return None
    is_leader, is_reachable = status.get("Leader", False), status.get("Reachability") == "reachable"
    return ManagerStatus(name, 0, status.get("Addr", ""), is_leader, is_reachable, item["ID"])


def read_cluster(item: Json) -> objects.Cluster:
    """Convert the answer of `/swarm`."""
    given, tokens = item["Spec"], item["JoinTokens"]
    spec = specs.ClusterSpec(
        name=given["Name"],
        task_history_limit=given["Orchestration"].get("TaskHistoryRetentionLimit", 0),
        dispatcher_heartbeat=given["Dispatcher"].get("HeartbeatPeriod", 0),
        snapshot_interval=given["Raft"].get("SnapshotInterval", 0),
        snapshot_keep=given["Raft"].get("LogEntriesForSlowFollowers", 0),
        address_pool=",".join(item.get("DefaultAddrPool") or (ADDRESS_POOL,)),
        subnet_size=item.get("SubnetSize") or SUBNET_SIZE,
        certificate_lifetime=given["CAConfig"].get("NodeCertExpiry", 0),
        autolock=given["EncryptionConfig"]["AutoLockManagers"],
        old_snapshots=given["Raft"].get("KeepOldSnapshots", 0),
    )
    root = item["TLSInfo"].get("TrustRoot", "").encode()
    root_ca = objects.RootCA(root, b"", tokens["Worker"], tokens["Manager"])
    return objects.Cluster(item["ID"], spec, _meta(item), root_ca)


# ── networks, secrets and configs ────────────────────────────────────────────────────────────


def read_network(item: Json) -> objects.Network:
    """Convert a network of the swarm. The API shows no version, and mixes the spec with what was
    allocated."""
    ipam, options = item.get("IPAM") or {}, item.get("Options") or {}
    subnets = tuple(
        networks.Subnet(one.get("Subnet", ""), one.get("IPRange", ""), one.get("Gateway", ""))
        for one in ipam.get("Config") or ()
    )
    ipam_options = {key: one for key, one in (ipam.get("Options") or {}).items() if key != SERIAL}
    plan = networks.AddressPlan(
        networks.Driver(ipam.get("Driver", ""), labels(ipam_options)), subnets
    )
    asked = {key: value for key, value in options.items() if key != networks.VXLAN_IDS}
    spec = networks.NetworkSpec(
        item["Name"],
        networks.Driver(item["Driver"], labels(asked)),
        labels(item.get("Labels") or {}),
        attachable=item["Attachable"],
        ingress=item["Ingress"],
        internal=item["Internal"],
        ipv6=item["EnableIPv6"],
    )
    meta = objects.Meta(created_at=_time(item, "Created") or 0)
    if not item["Driver"]:
        return objects.Network(item["Id"], spec, meta)
    state = networks.Driver(item["Driver"], labels(options))
    return objects.Network(item["Id"], spec, meta, state, plan)


def read_secret_or_config(kind: SecretOrConfigKind, item: Json) -> objects.SecretOrConfig:
    """Convert a secret or config; only a config has its content."""
    given = item["Spec"]
    driver, templating = (
        (given.get(key) or {}).get("Name", "") for key in ("Driver", "Templating")
    )
    data = base64.b64decode(given.get("Data") or "")
    spec = SecretOrConfigSpec(
        given["Name"], data, labels(given.get("Labels") or {}), driver, templating
    )
    return (objects.Secret if kind == "secret" else objects.Config)(item["ID"], spec, _meta(item))
