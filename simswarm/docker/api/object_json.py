"""Converts nodes, networks, volumes, secrets and configs to the JSON of Docker's Engine API.

`inspect` prints them. Empty fields are left out where the engine leaves them out; the order is the
engine's.

Source: Docker Engine API 1.41 (volumes: 1.42), as recorded; moby api/types/swarm,
daemon/cluster/convert.
Not here: a node's own view of its containers on a network (`Containers`, `Peers`).
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from enum import IntEnum
from functools import lru_cache
from typing import Any

from simswarm.docker.units import moment, pretty_time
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
    ClusterSpec,
    GenericResource,
)
from simswarm.swarm.model.volumes import AccessMode, PublishState, Sharing, Topology, VolumeSpec
from simswarm.swarm.pki.certificates import issuer_in
from simswarm.swarm.wire.control import ManagerStatus

SWARM_PORT = 2377
SERIAL = "com.docker.network.ipam.serial"
"""An option that the manager adds to those of a network's IPAM driver."""

Json = dict[str, Any]
TimeConversion = Callable[[int], int]


def metadata_json(id: str, meta: Meta, convert: TimeConversion = int) -> Json:
    """Return the fields with which every object begins. `convert` is applied to its times."""
    return {
        "ID": id,
        "Version": {"Index": meta.version},
        "CreatedAt": moment(convert(meta.created_at)),
        "UpdatedAt": moment(convert(meta.updated_at)),
    }


def enum_name(state: IntEnum) -> str:
    """Return the API's name of an enum member: its name in lower case."""
    return state.name.lower()


def dashed(state: IntEnum) -> str:
    """Return the name of an enum member in lower case, with dashes for underscores."""
    return enum_name(state).replace("_", "-")


def omit_empty(**fields: Any) -> Json:
    """Drop empty fields, like Go's `omitempty`. Keep `Init` if false: that differs from unset."""
    return {
        key: value
        for key, value in fields.items()
        if value or (key == "Init" and value is not None)
    }


def mapping(labels: Labels) -> dict[str, str]:
    """Convert labels to a mapping."""
    return dict(labels)


def network_json(network: Network) -> Json:
    """Convert a network; it has no driver and addresses before they are allocated."""
    spec, state, ipam = network.spec, network.state, network.addresses
    subnets = [_subnet_json(subnet) for subnet in network.subnets]
    ipam_driver = None if ipam is None else ipam.driver
    return {
        "Name": spec.name,
        "Id": network.id,
        "Created": moment(network.meta.created_at),
        "Scope": "swarm",
        "Driver": "" if state is None else state.name,
        "EnableIPv6": spec.ipv6,
        "IPAM": {
            "Driver": "" if ipam_driver is None else ipam_driver.name,
            "Options": {**mapping(ipam_driver.options), SERIAL: "true"}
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
        "Options": None if state is None else _options(state.options),
        "Labels": None if spec.config_from else _options(spec.labels),
    }


def _options(pairs: Labels) -> Json | None:
    return mapping(pairs) or None


def _subnet_json(subnet: Subnet) -> Json:
    return omit_empty(Subnet=subnet.subnet, IPRange=subnet.range, Gateway=subnet.gateway)


def with_port(address: str) -> str:
    """Add the default manager port (2377) to an address without a port."""
    return address if ":" in address else f"{address}:{SWARM_PORT}"


def node_json(
    node: Node, manager: ManagerStatus | None = None, convert: TimeConversion = int
) -> Json:
    """Convert a node. `manager`: its state as a Raft member, if it is one."""
    spec = node.spec
    shown = metadata_json(node.id, node.meta, convert)
    shown["Spec"] = {
        **omit_empty(Name=spec.name if node.name != spec.name else ""),
        "Labels": mapping(spec.labels),
        "Role": enum_name(spec.role),
        "Availability": enum_name(spec.availability),
    }
    shown["Description"] = _description(node.description or NodeDescription())
    shown["Status"] = {
        "State": enum_name(node.status.state),
        **omit_empty(Message=node.status.message, Addr=node.status.address),
    }
    if manager is not None:
        shown["ManagerStatus"] = {
            **omit_empty(Leader=manager.leader),
            "Reachability": "reachable" if manager.reachable else "unreachable",
            "Addr": with_port(manager.address),
        }
    return shown


@lru_cache(maxsize=4096)
def _description(description: NodeDescription) -> Json:
    """Convert a node's description. The result is shared, so callers must not change it."""
    resources = description.resources
    return {
        **omit_empty(Hostname=description.hostname),
        "Platform": {"Architecture": description.architecture, "OS": description.os},
        "Resources": omit_empty(
            NanoCPUs=resources.nano_cpus,
            MemoryBytes=resources.memory_bytes,
            GenericResources=[generic_json(resource) for resource in resources.generic],
        ),
        "Engine": omit_empty(
            EngineVersion=description.engine_version,
            Labels=mapping(description.engine_labels),
            Plugins=[{"Type": kind, "Name": name} for kind, name in description.plugins],
        ),
        "TLSInfo": trust_json(description.tls),
    }


def cluster_spec_json(spec: ClusterSpec) -> Json:
    """Convert the settings of a swarm."""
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


def trust_json(trust: TLSInfo) -> Json:
    """Convert a node's trusted root and the issuer of its certificate."""
    subject, key = issuer_in(trust.trust, trust.issuer_key)
    return omit_empty(
        TrustRoot=trust.trust.decode(),
        CertIssuerSubject=base64.b64encode(subject).decode(),
        CertIssuerPublicKey=base64.b64encode(key).decode(),
    )


def secret_or_config_json(item: SecretOrConfig) -> Json:
    """Convert a secret or config; only a config shows its content."""
    spec = item.spec
    shown = metadata_json(item.id, item.meta)
    shown["Spec"] = {"Name": spec.name, "Labels": mapping(spec.labels)}
    if isinstance(item, Config):
        shown["Spec"]["Data"] = base64.b64encode(spec.data).decode()
    shown["Spec"] |= omit_empty(Driver={"Name": spec.driver} if spec.driver else {})
    shown["Spec"] |= omit_empty(Templating={"Name": spec.templating} if spec.templating else {})
    return shown


def generic_json(resource: GenericResource) -> Json:
    """Convert a generic resource, counted or named."""
    if resource.value:
        return {"NamedResourceSpec": {"Kind": resource.kind, "Value": resource.value}}
    return {"DiscreteResourceSpec": {"Kind": resource.kind, **omit_empty(Value=resource.count)}}


SHARING = {
    Sharing.NONE: "none",
    Sharing.READ_ONLY: "readonly",
    Sharing.ONE_WRITER: "onewriter",
    Sharing.ALL: "all",
}
_STATES = {
    PublishState.PENDING_PUBLISH: "pending-publish",
    PublishState.PUBLISHED: "published",
    PublishState.PENDING_NODE_UNPUBLISH: "pending-node-unpublish",
    PublishState.PENDING_UNPUBLISH: "pending-controller-unpublish",
}


def volume_json(volume: Volume) -> Json:
    """Convert a cluster volume; `Info` is missing until the plugin has created it."""
    spec, driver = volume.spec, volume.spec.driver
    assert driver is not None, "every cluster volume has one"
    info = volume.info
    info_field = {} if info is None else {"Info": _info_json(info.volume_id, info.accessible)}
    published = [
        {"NodeID": status.node_id, "State": _STATES[status.state]} for status in volume.publications
    ]
    created = pretty_time(moment(volume.meta.created_at)).removesuffix("utc") + "UTC"
    return {
        "ClusterVolume": {
            **metadata_json(volume.id, volume.meta),
            "Spec": _spec_json(spec),
            **omit_empty(PublishStatus=published),
            **info_field,
        },
        "CreatedAt": created,
        "Driver": driver.name,
        "Labels": mapping(spec.labels) or None,
        "Mountpoint": "",
        "Name": spec.name,
        "Options": mapping(driver.options) or None,
        "Scope": "global",
    }


def _spec_json(spec: VolumeSpec) -> Json:
    assert spec.access is not None, "every cluster volume has one"
    needs = omit_empty(
        Requisite=_topologies_json(spec.required), Preferred=_topologies_json(spec.preferred)
    )
    return {
        **omit_empty(Group=spec.group),
        "AccessMode": _access_json(spec.access),
        "AccessibilityRequirements": needs,
        "CapacityRange": {"RequiredBytes": spec.required_bytes, "LimitBytes": spec.limit_bytes},
        **omit_empty(
            Secrets=[{"Key": secret.key, "Secret": secret.secret_id} for secret in spec.secrets]
        ),
        "Availability": enum_name(spec.availability),
    }


def _access_json(access: AccessMode) -> Json:
    kind = "MountVolume" if access.kind == "mount" else "BlockVolume"
    return {"Scope": enum_name(access.scope), "Sharing": SHARING[access.sharing], kind: {}}


def _info_json(id: str, accessible: Sequence[Topology]) -> Json:
    return omit_empty(VolumeID=id, AccessibleTopology=_topologies_json(accessible))


def _topologies_json(topologies: Sequence[Topology]) -> list[Json]:
    return [{"Segments": mapping(topology)} for topology in topologies]
