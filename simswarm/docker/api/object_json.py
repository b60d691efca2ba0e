"""Converts nodes, networks, volumes, secrets and configs to the JSON of Docker's Engine API.

This is the JSON that `docker inspect` prints. The order of the fields, and which empty fields are
omitted, match the engine.

Source: Docker Engine API 1.41 (volumes: 1.42), as recorded; moby api/types/swarm,
daemon/cluster/convert.
The node-local fields of a network (`Containers`, `Peers`) are not filled in by this module.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from enum import IntEnum
from functools import lru_cache
from typing import Any

from simswarm.docker.units import format_api_timestamp, format_go_time
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import Labels
from simswarm.swarm.model.defaults import ELECTION_TICKS, HEARTBEAT_TICKS
from simswarm.swarm.model.networks import Subnet
from simswarm.swarm.model.objects import (
    Config,
    Meta,
    Network,
    Node,
    NodeDescription,
    SecretOrConfig,
    TLSInfo,
    Volume,
)
from simswarm.swarm.model.specs import (
    Availability,
    ClusterSpec,
    GenericResource,
    Resources,
)
from simswarm.swarm.model.volumes import AccessMode, PublishState, Sharing, Topology, VolumeSpec
from simswarm.swarm.pki.certificates import find_issuer
from simswarm.swarm.wire.control import ManagerStatus

SWARM_PORT = 2377
SERIAL = "com.docker.network.ipam.serial"
"""The option that the manager adds to a network's IPAM driver options."""

TimeConversion = Callable[[int], int]


def metadata_to_json(id: str, meta: Meta, convert: TimeConversion = int) -> JsonObject:
    """Return the JSON fields for a swarm object's ID, version and timestamps.

    `convert` is applied to each timestamp.
    """
    return {
        "ID": id,
        "Version": {"Index": meta.version},
        "CreatedAt": format_api_timestamp(convert(meta.created_at)),
        "UpdatedAt": format_api_timestamp(convert(meta.updated_at)),
    }


def enum_name(state: IntEnum) -> str:
    """Return the API's name of an enum member: its name in lower case."""
    return state.name.lower()


def dashed_enum_name(state: IntEnum) -> str:
    """Return the name of an enum member in lower case, with dashes for underscores."""
    return enum_name(state).replace("_", "-")


def omit_empty(**fields: Any) -> JsonObject:
    """Return the keyword arguments as a dictionary without empty values, like Go's `omitempty`.

    `Init=False` is kept, because Docker distinguishes it from an unset `Init`.
    """
    return {
        key: value
        for key, value in fields.items()
        if value or (key == "Init" and value is not None)
    }


def network_to_json(network: Network) -> JsonObject:
    """Convert a network to API JSON. Its driver and addresses are empty until allocation."""
    spec = network.spec
    state = network.state
    ipam = network.addresses
    subnets = [_subnet_to_json(subnet) for subnet in network.subnets]
    ipam_driver = None if ipam is None else ipam.driver
    return {
        "Name": spec.name,
        "Id": network.id,
        "Created": format_api_timestamp(network.meta.created_at),
        "Scope": "swarm",
        "Driver": "" if state is None else state.name,
        "EnableIPv6": spec.ipv6,
        "IPAM": {
            "Driver": "" if ipam_driver is None else ipam_driver.name,
            "Options": {**dict(ipam_driver.options), SERIAL: "true"}
            if ipam_driver is not None and ipam_driver.options
            else None,
            "Config": None if ipam is None else subnets,
        },
        "Internal": spec.internal,
        "Attachable": spec.attachable,
        "Ingress": spec.ingress,
        "ConfigFrom": {"Network": spec.config_from},
        "ConfigOnly": False,
        "Containers": None,
        "Options": None if state is None else _driver_options_to_json(state.options),
        "Labels": None if spec.config_from else _driver_options_to_json(spec.labels),
    }


def _driver_options_to_json(pairs: Labels) -> JsonObject | None:
    return dict(pairs) or None


def _subnet_to_json(subnet: Subnet) -> JsonObject:
    return omit_empty(Subnet=subnet.subnet, IPRange=subnet.range, Gateway=subnet.gateway)


def with_default_port(address: str) -> str:
    """Add the default manager port (2377) to an address without a port."""
    return address if ":" in address else f"{address}:{SWARM_PORT}"


def node_to_json(
    node: Node, manager: ManagerStatus | None = None, convert: TimeConversion = int
) -> JsonObject:
    """Convert a node to API JSON. `manager` is its Raft status, if the node is a manager."""
    spec = node.spec
    result = metadata_to_json(node.id, node.meta, convert)
    result["Spec"] = {
        **omit_empty(Name=spec.name if node.name != spec.name else ""),
        "Labels": dict(spec.labels),
        "Role": enum_name(spec.role),
        "Availability": enum_name(spec.availability),
    }
    result["Description"] = _node_description_to_json(node.description or NodeDescription())
    result["Status"] = {
        "State": enum_name(node.status.state),
        **omit_empty(Message=node.status.message, Addr=node.status.address),
    }
    if manager is not None:
        result["ManagerStatus"] = {
            **omit_empty(Leader=manager.leader),
            "Reachability": "reachable" if manager.reachable else "unreachable",
            "Addr": with_default_port(manager.address),
        }
    return result


@lru_cache(maxsize=4096)
def _node_description_to_json(description: NodeDescription) -> JsonObject:
    """Convert a node's description. The result is shared, so callers must not change it."""
    return {
        **omit_empty(Hostname=description.hostname),
        "Platform": {"Architecture": description.architecture, "OS": description.os},
        "Resources": resources_to_json(description.resources),
        "Engine": omit_empty(
            EngineVersion=description.engine_version,
            Labels=dict(description.engine_labels),
            Plugins=[{"Type": kind, "Name": name} for kind, name in description.plugins],
        ),
        "TLSInfo": tls_info_to_json(description.tls),
    }


def cluster_spec_to_json(spec: ClusterSpec) -> JsonObject:
    """Convert a swarm's cluster spec to API JSON."""
    return {
        "Name": spec.name,
        "Labels": {},
        "Orchestration": {"TaskHistoryRetentionLimit": spec.task_history_limit},
        "Raft": {
            "SnapshotInterval": spec.snapshot_interval,
            "KeepOldSnapshots": spec.old_snapshots,
            "LogEntriesForSlowFollowers": spec.snapshot_keep,
            "ElectionTick": ELECTION_TICKS,
            "HeartbeatTick": HEARTBEAT_TICKS,
        },
        "Dispatcher": {"HeartbeatPeriod": spec.dispatcher_heartbeat},
        "CAConfig": {
            "NodeCertExpiry": spec.certificate_lifetime,
            **omit_empty(
                ExternalCAs=[
                    {"Protocol": "cfssl", "URL": ca.url, "CACert": ca.certificate.decode()}
                    for ca in spec.external_cas
                ]
            ),
        },
        "TaskDefaults": omit_empty(LogDriver={"Name": spec.log_driver} if spec.log_driver else {}),
        "EncryptionConfig": {"AutoLockManagers": spec.autolock},
    }


def tls_info_to_json(trust: TLSInfo) -> JsonObject:
    """Convert a node's root CA certificate and certificate issuer to the API's `TLSInfo`."""
    subject, key = find_issuer(trust.trust, trust.issuer_key)
    return omit_empty(
        TrustRoot=trust.trust.decode(),
        CertIssuerSubject=base64.b64encode(subject).decode(),
        CertIssuerPublicKey=base64.b64encode(key).decode(),
    )


def secret_or_config_to_json(item: SecretOrConfig) -> JsonObject:
    """Convert a secret or config to API JSON. The data is included only for configs."""
    spec = item.spec
    result = metadata_to_json(item.id, item.meta)
    result["Spec"] = {"Name": spec.name, "Labels": dict(spec.labels)}
    if isinstance(item, Config):
        result["Spec"]["Data"] = base64.b64encode(spec.data).decode()
    result["Spec"] |= omit_empty(Driver={"Name": spec.driver} if spec.driver else {})
    result["Spec"] |= omit_empty(Templating={"Name": spec.templating} if spec.templating else {})
    return result


def resources_to_json(amount: Resources) -> JsonObject:
    """Convert the resources of a node or a task to API JSON."""
    return omit_empty(
        NanoCPUs=amount.nano_cpus,
        MemoryBytes=amount.memory_bytes,
        GenericResources=[generic_resource_to_json(resource) for resource in amount.generic],
    )


def generic_resource_to_json(resource: GenericResource) -> JsonObject:
    """Convert a discrete or named generic resource to API JSON."""
    if resource.value:
        return {"NamedResourceSpec": {"Kind": resource.kind, "Value": resource.value}}
    return {"DiscreteResourceSpec": {"Kind": resource.kind, **omit_empty(Value=resource.count)}}


AVAILABILITY_BY_NAME = {enum_name(availability): availability for availability in Availability}
_SHARING = {
    Sharing.NONE: "none",
    Sharing.READ_ONLY: "readonly",
    Sharing.ONE_WRITER: "onewriter",
    Sharing.ALL: "all",
}
SHARING_BY_NAME = {name: sharing for sharing, name in _SHARING.items()}
_STATES = {
    PublishState.PENDING_PUBLISH: "pending-publish",
    PublishState.PUBLISHED: "published",
    PublishState.PENDING_NODE_UNPUBLISH: "pending-node-unpublish",
    PublishState.PENDING_UNPUBLISH: "pending-controller-unpublish",
}


def volume_to_json(volume: Volume) -> JsonObject:
    """Convert a cluster volume to API JSON. `Info` is omitted until the plugin has created it."""
    spec = volume.spec
    driver = volume.spec.driver
    assert driver is not None, "expected the cluster volume to have a driver"
    info = volume.info
    info_field = (
        {} if info is None else {"Info": _volume_info_to_json(info.volume_id, info.accessible)}
    )
    published = [
        {"NodeID": status.node_id, "State": _STATES[status.state]} for status in volume.publications
    ]
    return {
        "ClusterVolume": {
            **metadata_to_json(volume.id, volume.meta),
            "Spec": _volume_spec_to_json(spec),
            **omit_empty(PublishStatus=published),
            **info_field,
        },
        "CreatedAt": format_go_time(format_api_timestamp(volume.meta.created_at)),
        "Driver": driver.name,
        "Labels": dict(spec.labels) or None,
        "Mountpoint": "",
        "Name": spec.name,
        "Options": dict(driver.options) or None,
        "Scope": "global",
    }


def _volume_spec_to_json(spec: VolumeSpec) -> JsonObject:
    assert spec.access is not None, "expected the cluster volume to have an access mode"
    requirements = omit_empty(
        Requisite=_topologies_to_json(spec.required), Preferred=_topologies_to_json(spec.preferred)
    )
    return {
        **omit_empty(Group=spec.group),
        "AccessMode": _access_mode_to_json(spec.access),
        "AccessibilityRequirements": requirements,
        "CapacityRange": {"RequiredBytes": spec.required_bytes, "LimitBytes": spec.limit_bytes},
        **omit_empty(
            Secrets=[{"Key": secret.key, "Secret": secret.secret_id} for secret in spec.secrets]
        ),
        "Availability": enum_name(spec.availability),
    }


def _access_mode_to_json(access: AccessMode) -> JsonObject:
    kind = "MountVolume" if access.kind == "mount" else "BlockVolume"
    return {"Scope": enum_name(access.scope), "Sharing": _SHARING[access.sharing], kind: {}}


def _volume_info_to_json(id: str, accessible: Sequence[Topology]) -> JsonObject:
    return omit_empty(VolumeID=id, AccessibleTopology=_topologies_to_json(accessible))


def _topologies_to_json(topologies: Sequence[Topology]) -> list[JsonObject]:
    return [{"Segments": dict(topology)} for topology in topologies]
