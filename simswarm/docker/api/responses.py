"""Converts the JSON responses of a real Docker Engine to simswarm's objects.

This is the inverse of `object_json` and `service_json`. The API omits some fields of stored
objects, such as spec versions, certificates and keys; these fields keep their defaults.

Source: Docker Engine API 1.41 to 1.51.
"""

from __future__ import annotations

import base64
import re

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.object_json import SERIAL
from simswarm.docker.api.service_specs import convert_service_spec, read_endpoint, read_resources
from simswarm.docker.units import parse_rfc3339
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import labels
from simswarm.swarm.model import networks, objects, specs
from simswarm.swarm.model.defaults import ADDRESS_POOL, SUBNET_SIZE
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.wire.control import CallFailed, ManagerStatus

_RPC_ERROR = re.compile(r"rpc error: code = (\w+) desc = (.*)", re.DOTALL)


def read_error(message: str) -> CallFailed:
    """Convert an API error message to a `CallFailed`.

    The code is taken from the gRPC status in the message; it is empty if the message has none.
    """
    rpc_match = _RPC_ERROR.fullmatch(message)
    if rpc_match is None:
        return CallFailed("", message)
    return CallFailed(re.sub("(?<=.)(?=[A-Z])", " ", rpc_match[1]).lower(), rpc_match[2])


def _read_metadata(item: JsonObject) -> objects.Meta:
    times = parse_rfc3339(item["CreatedAt"]), parse_rfc3339(item["UpdatedAt"])
    return objects.Meta(item["Version"].get("Index", 0), *times)


def _read_timestamp(item: JsonObject, key: str) -> Instant | None:
    """Parse the timestamp under `key`. Return None if it is missing or is Go's zero time."""
    return max(0, parse_rfc3339(item.get(key) or "")) or None


# ── services and tasks ───────────────────────────────────────────────────────────────────────


def read_service_spec(body: JsonObject) -> specs.ServiceSpec:
    """Convert the JSON of a service spec to a `ServiceSpec`."""
    return convert_service_spec(decode(body, "swarm.ServiceSpec"))


def read_service(item: JsonObject) -> objects.Service:
    """Convert the JSON of a service to a `Service`. Plugin services are not supported."""
    previous, update, job = map(item.get, ("PreviousSpec", "UpdateStatus", "JobStatus"))
    return objects.Service(
        item["ID"],
        read_service_spec(item["Spec"]),
        _read_metadata(item),
        previous_spec=read_service_spec(previous) if previous else None,
        update_status=_read_update_status(update) if update else None,
        job=_read_job_status(job) if job else None,
        endpoint=_read_endpoint_state(item.get("Endpoint") or {}),
    )


def _read_update_status(status: JsonObject) -> objects.UpdateStatus:
    state = objects.UpdateState[(status.get("State") or "unknown").upper()]
    times = _read_timestamp(status, "StartedAt"), _read_timestamp(status, "CompletedAt")
    return objects.UpdateStatus(state, status.get("Message", ""), *times)


def _read_job_status(job: JsonObject) -> objects.JobStatus:
    iteration = (job.get("JobIteration") or {}).get("Index", 0)
    return objects.JobStatus(iteration, _read_timestamp(job, "LastExecution") or 0)


def _read_endpoint_state(endpoint: JsonObject) -> objects.Endpoint | None:
    spec = read_endpoint(endpoint.get("Spec") or None)
    allocated = read_endpoint({"Ports": endpoint.get("Ports") or ()})
    addresses = tuple(
        networks.VirtualAddress(virtual_ip.get("NetworkID", ""), virtual_ip.get("Addr", ""))
        for virtual_ip in endpoint.get("VirtualIPs") or ()
    )
    ports = () if allocated is None else allocated.ports
    return objects.Endpoint(spec, ports, addresses) if spec or ports or addresses else None


def read_task(item: JsonObject, service_name: str) -> objects.Task:
    """Convert the Engine API JSON of a task to a `Task`.

    The result has no endpoint, because the API does not return it.
    """
    spec = read_service_spec({"TaskTemplate": item["Spec"]}).task
    iteration = item.get("JobIteration")
    aliases = {network.target: network.aliases for network in spec.networks}
    attachments = tuple(
        networks.Attachment(
            attachment["Network"]["ID"],
            attachment["Network"]["Spec"]["Name"],
            (attachment["Network"].get("DriverState") or {}).get("Name", ""),
            tuple(attachment.get("Addresses") or ()),
            aliases.get(attachment["Network"]["ID"], ()),
            attachment["Network"]["Spec"].get("Ingress", False),
        )
        for attachment in item.get("NetworksAttachments") or ()
    )
    return objects.Task(
        item["ID"],
        spec,
        item["ServiceID"],
        service_name,
        _read_task_status(item["Status"]),
        objects.TaskState[item["DesiredState"].upper()],
        item.get("Slot", 0),
        item.get("NodeID", ""),
        _read_metadata(item),
        job_iteration=None if iteration is None else iteration.get("Index", 0),
        networks=attachments,
    )


def _read_task_status(status: JsonObject) -> objects.TaskStatus:
    state = objects.TaskState[status["State"].upper()]
    container = None
    if details := status.get("ContainerStatus"):
        # The API reports exit code 0 even while the container is still running.
        code = details.get("ExitCode", 0) if objects.is_terminal(state) else None
        container = objects.ContainerStatus(
            details.get("ContainerID", ""), details.get("PID", 0), code
        )
    texts = status.get("Message", ""), status.get("Err", "")
    return objects.TaskStatus(state, _read_timestamp(status, "Timestamp") or 0, *texts, container)


# ── nodes and the cluster ────────────────────────────────────────────────────────────────────


def read_node(item: JsonObject) -> objects.Node:
    """Convert the JSON of a node to a `Node`.

    A demoted node counts as a manager until it has left the Raft group.
    """
    spec_json = item["Spec"]
    status = item["Status"]
    spec = specs.NodeSpec(
        spec_json.get("Name", ""),
        labels(spec_json.get("Labels") or {}),
        specs.NodeRole[spec_json["Role"].upper()],
        availability=specs.Availability[spec_json["Availability"].upper()],
    )
    state = objects.NodeState[status.get("State", "unknown").upper()]
    return objects.Node(
        item["ID"],
        spec,
        _read_metadata(item),
        _read_node_description(item.get("Description") or {}),
        objects.NodeStatus(state, status.get("Message", ""), status.get("Addr", "")),
        specs.NodeRole.MANAGER if item.get("ManagerStatus") else spec.role,
    )


def _read_node_description(description: JsonObject) -> objects.NodeDescription | None:
    if not description.get("Hostname"):
        return None
    engine = description.get("Engine") or {}
    platform = description.get("Platform") or {}
    return objects.NodeDescription(
        description["Hostname"],
        platform.get("OS", ""),
        platform.get("Architecture", ""),
        read_resources(decode(description.get("Resources"), "swarm.Resources")),
        engine.get("EngineVersion", ""),
        labels(engine.get("Labels") or {}),
        tuple((plugin["Type"], plugin["Name"]) for plugin in engine.get("Plugins") or ()),
    )


def read_manager(item: JsonObject, name: str) -> ManagerStatus | None:
    """Extract the Raft status from a node's JSON, or return None if the node is not a manager.

    The status does not include the Raft ID.
    """
    status = item.get("ManagerStatus")
    if not status:
        return None
    is_leader = status.get("Leader", False)
    is_reachable = status.get("Reachability") == "reachable"
    return ManagerStatus(name, 0, status.get("Addr", ""), is_leader, is_reachable, item["ID"])


def read_cluster(item: JsonObject) -> objects.Cluster:
    """Convert the response to `GET /swarm` to a `Cluster`."""
    spec_json = item["Spec"]
    tokens = item["JoinTokens"]
    spec = specs.ClusterSpec(
        name=spec_json["Name"],
        task_history_limit=spec_json["Orchestration"].get("TaskHistoryRetentionLimit", 0),
        dispatcher_heartbeat=spec_json["Dispatcher"].get("HeartbeatPeriod", 0),
        snapshot_interval=spec_json["Raft"].get("SnapshotInterval", 0),
        snapshot_keep=spec_json["Raft"].get("LogEntriesForSlowFollowers", 0),
        address_pool=",".join(item.get("DefaultAddrPool") or (ADDRESS_POOL,)),
        subnet_size=item.get("SubnetSize") or SUBNET_SIZE,
        certificate_lifetime=spec_json["CAConfig"].get("NodeCertExpiry", 0),
        autolock=spec_json["EncryptionConfig"]["AutoLockManagers"],
        old_snapshots=spec_json["Raft"].get("KeepOldSnapshots", 0),
    )
    root = item["TLSInfo"].get("TrustRoot", "").encode()
    root_ca = objects.RootCA(root, b"", tokens["Worker"], tokens["Manager"])
    return objects.Cluster(item["ID"], spec, _read_metadata(item), root_ca)


# ── networks, secrets and configs ────────────────────────────────────────────────────────────


def read_network(item: JsonObject) -> objects.Network:
    """Convert the JSON of a swarm-scoped network to a `Network`.

    The API reports no version for networks, and merges the spec with the allocated state.
    """
    ipam = item.get("IPAM") or {}
    options = item.get("Options") or {}
    subnets = tuple(
        networks.Subnet(
            config.get("Subnet", ""), config.get("IPRange", ""), config.get("Gateway", "")
        )
        for config in ipam.get("Config") or ()
    )
    ipam_options = {
        key: value for key, value in (ipam.get("Options") or {}).items() if key != SERIAL
    }
    plan = networks.IpamConfig(
        networks.Driver(ipam.get("Driver", ""), labels(ipam_options)), subnets
    )
    requested_options = {key: value for key, value in options.items() if key != networks.VXLAN_IDS}
    spec = networks.NetworkSpec(
        item["Name"],
        networks.Driver(item["Driver"], labels(requested_options)),
        labels(item.get("Labels") or {}),
        attachable=item["Attachable"],
        ingress=item["Ingress"],
        internal=item["Internal"],
        ipv6=item["EnableIPv6"],
    )
    meta = objects.Meta(created_at=_read_timestamp(item, "Created") or 0)
    if not item["Driver"]:
        return objects.Network(item["Id"], spec, meta)
    state = networks.Driver(item["Driver"], labels(options))
    return objects.Network(item["Id"], spec, meta, state, plan)


def read_secret_or_config(kind: SecretOrConfigKind, item: JsonObject) -> objects.SecretOrConfig:
    """Convert the JSON of a secret or config. The API returns data only for configs."""
    spec_json = item["Spec"]
    driver, templating = (
        (spec_json.get(key) or {}).get("Name", "") for key in ("Driver", "Templating")
    )
    data = base64.b64decode(spec_json.get("Data") or "")
    spec = SecretOrConfigSpec(
        spec_json["Name"], data, labels(spec_json.get("Labels") or {}), driver, templating
    )
    return (objects.Secret if kind == "secret" else objects.Config)(
        item["ID"], spec, _read_metadata(item)
    )
