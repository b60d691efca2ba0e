"""Give the JSON of an object the Go types that docker's client decodes it into, for `--format`.

    {{.Spec.TaskTemplate.ContainerSpec.ReadOnly}}   false    the API omits it: the zero value
    {{.Spec.UpdateConfig.Monitor}}                  5s       a number in JSON
    {{.UpdateStatus}}                               <nil>    and {{.UpdateStatus.State}} fails

Source: moby api/types, as vendored by docker/cli at the tags from v20.10.24 to v28.2.2; Go's fmt.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from simswarm.docker.units import go_duration, go_time
from simswarm.swarm.base.gotemplate import NilPointer, Struct, Typed, shown

_FILE_TARGET = "Name UID GID Mode:fs.FileMode"
_DRIVER = "Name Options:map[string]string"
STRUCTS: Mapping[str, str] = {
    "swarm.Meta": "Version:Version CreatedAt:time.Time UpdatedAt:time.Time",
    "swarm.Version": "Index:uint64",
    "swarm.Annotations": "Name Labels:map[string]string",
    "swarm.Driver": _DRIVER,
    "swarm.Service": """ID :Meta Spec:ServiceSpec PreviousSpec:*ServiceSpec Endpoint:Endpoint
        UpdateStatus:*UpdateStatus ServiceStatus:*ServiceStatus JobStatus:*JobStatus""",
    "swarm.ServiceSpec": """:Annotations TaskTemplate:TaskSpec Mode:ServiceMode
        UpdateConfig:*UpdateConfig RollbackConfig:*UpdateConfig Networks:[]NetworkAttachmentConfig
        EndpointSpec:*EndpointSpec""",
    "swarm.TaskSpec": """ContainerSpec:*ContainerSpec PluginSpec:*runtime.PluginSpec
        NetworkAttachmentSpec:*NetworkAttachmentSpec Resources:*ResourceRequirements
        RestartPolicy:*RestartPolicy Placement:*Placement Networks:[]NetworkAttachmentConfig
        LogDriver:*Driver ForceUpdate:uint64 Runtime:RuntimeType""",
    "swarm.ContainerSpec": """Image Labels:map[string]string Command:[]string Args:[]string Hostname
        Env:[]string Dir User Groups:[]string Privileges:*Privileges Init:*bool StopSignal TTY:bool
        OpenStdin:bool ReadOnly:bool Mounts:[]mount.Mount StopGracePeriod:*time.Duration
        Healthcheck:*container.HealthConfig Hosts:[]string DNSConfig:*DNSConfig
        Secrets:[]*SecretReference Configs:[]*ConfigReference Isolation:container.Isolation
        Sysctls:map[string]string CapabilityAdd:[]string CapabilityDrop:[]string
        Ulimits:[]*units.Ulimit OomScoreAdj:int64@27""",
    "swarm.Privileges": """CredentialSpec:*CredentialSpec SELinuxContext:*SELinuxContext
        Seccomp:*SeccompOpts@25 AppArmor:*AppArmorOpts@25 NoNewPrivileges:bool@25""",
    "swarm.CredentialSpec": "Config File Registry",
    "swarm.SELinuxContext": "Disable:bool User Role Type Level",
    "swarm.SeccompOpts": "Mode:SeccompMode Profile:[]uint8",
    "swarm.AppArmorOpts": "Mode:AppArmorMode",
    "swarm.DNSConfig": "Nameservers:[]string Search:[]string Options:[]string",
    "swarm.SecretReference": "File:*SecretReferenceFileTarget SecretID SecretName",
    "swarm.SecretReferenceFileTarget": _FILE_TARGET,
    "swarm.ConfigReference": """File:*ConfigReferenceFileTarget
        Runtime:*ConfigReferenceRuntimeTarget ConfigID ConfigName""",
    "swarm.ConfigReferenceFileTarget": _FILE_TARGET,
    "swarm.ConfigReferenceRuntimeTarget": "",
    "swarm.NetworkAttachmentSpec": "ContainerID",
    "swarm.ResourceRequirements": "Limits:*Limit Reservations:*Resources",
    "swarm.Limit": "NanoCPUs:int64 MemoryBytes:int64 Pids:int64",
    "swarm.Resources": "NanoCPUs:int64 MemoryBytes:int64 GenericResources:[]GenericResource",
    "swarm.GenericResource": """NamedResourceSpec:*NamedGenericResource
        DiscreteResourceSpec:*DiscreteGenericResource""",
    "swarm.NamedGenericResource": "Kind Value",
    "swarm.DiscreteGenericResource": "Kind Value:int64",
    "swarm.RestartPolicy": """Condition:RestartPolicyCondition Delay:*time.Duration
        MaxAttempts:*uint64 Window:*time.Duration""",
    "swarm.Placement": """Constraints:[]string Preferences:[]PlacementPreference MaxReplicas:uint64
        Platforms:[]Platform""",
    "swarm.PlacementPreference": "Spread:*SpreadOver",
    "swarm.SpreadOver": "SpreadDescriptor",
    "swarm.Platform": "Architecture OS",
    "swarm.NetworkAttachmentConfig": "Target Aliases:[]string DriverOpts:map[string]string",
    "swarm.ServiceMode": """Replicated:*ReplicatedService Global:*GlobalService
        ReplicatedJob:*ReplicatedJob GlobalJob:*GlobalJob""",
    "swarm.ReplicatedService": "Replicas:*uint64",
    "swarm.GlobalService": "",
    "swarm.ReplicatedJob": "MaxConcurrent:*uint64 TotalCompletions:*uint64",
    "swarm.GlobalJob": "",
    "swarm.UpdateConfig": """Parallelism:uint64 Delay:time.Duration FailureAction
        Monitor:time.Duration MaxFailureRatio:float32 Order""",
    "swarm.EndpointSpec": "Mode:ResolutionMode Ports:[]PortConfig",
    "swarm.PortConfig": """Name Protocol:PortConfigProtocol TargetPort:uint32 PublishedPort:uint32
        PublishMode:PortConfigPublishMode""",
    "swarm.Endpoint": "Spec:EndpointSpec Ports:[]PortConfig VirtualIPs:[]EndpointVirtualIP",
    "swarm.EndpointVirtualIP": "NetworkID Addr",
    "swarm.UpdateStatus": "State:UpdateState StartedAt:*time.Time CompletedAt:*time.Time Message",
    "swarm.ServiceStatus": "RunningTasks:uint64 DesiredTasks:uint64 CompletedTasks:uint64",
    "swarm.JobStatus": "JobIteration:Version LastExecution:time.Time",
    "container.HealthConfig": """Test:[]string Interval:time.Duration Timeout:time.Duration
        StartPeriod:time.Duration StartInterval:time.Duration@25 Retries:int""",
    "units.Ulimit": "Name Hard:int64 Soft:int64",
    "runtime.PluginSpec": """Name/name Remote/remote Privileges/privileges:[]*PluginPrivilege
        Disabled/disabled:bool Env/env:[]string""",
    "runtime.PluginPrivilege": "Name/name Description/description Value/value:[]string",
    "mount.Mount": """Type:Type Source Target ReadOnly:bool Consistency:Consistency
        BindOptions:*BindOptions VolumeOptions:*VolumeOptions ImageOptions:*ImageOptions@28
        TmpfsOptions:*TmpfsOptions ClusterOptions:*ClusterOptions@23""",
    "mount.BindOptions": """Propagation:Propagation NonRecursive:bool CreateMountpoint:bool@23
        ReadOnlyNonRecursive:bool@25 ReadOnlyForceRecursive:bool@25""",
    "mount.VolumeOptions": "NoCopy:bool Labels:map[string]string Subpath@26 DriverConfig:*Driver",
    "mount.Driver": _DRIVER,
    "mount.ImageOptions": "Subpath",
    "mount.TmpfsOptions": "SizeBytes:int64 Mode:fs.FileMode Options:[][]string@27",
    "mount.ClusterOptions": "",
    "swarm.Node": """ID :Meta Spec:NodeSpec Description:NodeDescription Status:NodeStatus
        ManagerStatus:*ManagerStatus""",
    "swarm.NodeSpec": ":Annotations Role:NodeRole Availability:NodeAvailability",
    "swarm.NodeDescription": """Hostname Platform:Platform Resources:Resources
        Engine:EngineDescription TLSInfo:TLSInfo CSIInfo:[]NodeCSIInfo@23""",
    "swarm.EngineDescription": "EngineVersion Labels:map[string]string Plugins:[]PluginDescription",
    "swarm.PluginDescription": "Type Name",
    "swarm.TLSInfo": "TrustRoot CertIssuerSubject:[]uint8 CertIssuerPublicKey:[]uint8",
    "swarm.NodeCSIInfo": "PluginName NodeID MaxVolumesPerNode:int64 AccessibleTopology:*Topology",
    "swarm.Topology": "Segments:map[string]string",
    "swarm.NodeStatus": "State:NodeState Message Addr",
    "swarm.ManagerStatus": "Leader:bool Reachability:Reachability Addr",
    "swarm.Secret": "ID :Meta Spec:SecretSpec",
    "swarm.SecretSpec": ":Annotations Data:[]uint8 Driver:*Driver Templating:*Driver",
    "swarm.Config": "ID :Meta Spec:ConfigSpec",
    "swarm.ConfigSpec": ":Annotations Data:[]uint8 Templating:*Driver",
    "network.Inspect": """Name ID/Id Created:time.Time Scope Driver EnableIPv4:bool@28
        EnableIPv6:bool IPAM:IPAM Internal:bool Attachable:bool Ingress:bool
        ConfigFrom:ConfigReference ConfigOnly:bool Containers:map[string]EndpointResource
        Options:map[string]string Labels:map[string]string Peers:[]PeerInfo
        Services:map[string]ServiceInfo""",
    "network.IPAM": "Driver Options:map[string]string Config:[]IPAMConfig",
    "network.IPAMConfig": "Subnet IPRange Gateway AuxAddress/AuxiliaryAddresses:map[string]string",
    "network.ConfigReference": "Network",
    "network.EndpointResource": "Name EndpointID MacAddress IPv4Address IPv6Address",
    "network.PeerInfo": "Name IP",
    "network.ServiceInfo": "VIP Ports:[]string LocalLBIndex:int Tasks:[]Task",
    "network.Task": "Name EndpointID EndpointIP Info:map[string]string",
    "volume.Volume": """ClusterVolume:*ClusterVolume CreatedAt Driver Labels:map[string]string
        Mountpoint Name Options:map[string]string Scope Status:map[string]string
        UsageData:*UsageData""",
    "volume.ClusterVolume": """ID :swarm.Meta Spec:ClusterVolumeSpec PublishStatus:[]*PublishStatus
        Info:*Info""",
    "volume.ClusterVolumeSpec": """Group AccessMode:*AccessMode
        AccessibilityRequirements:*TopologyRequirement CapacityRange:*CapacityRange
        Secrets:[]Secret Availability:Availability""",
    "volume.AccessMode": """Scope:Scope Sharing:SharingMode MountVolume:*TypeMount
        BlockVolume:*TypeBlock""",
    "volume.TypeMount": "FsType MountFlags:[]string",
    "volume.TypeBlock": "",
    "volume.TopologyRequirement": "Requisite:[]Topology Preferred:[]Topology",
    "volume.Topology": "Segments:map[string]string",
    "volume.CapacityRange": "RequiredBytes:int64 LimitBytes:int64",
    "volume.Secret": "Key Secret",
    "volume.PublishStatus": "NodeID State:PublishState PublishContext:map[string]string",
    "volume.Info": """CapacityBytes:int64 VolumeContext:map[string]string VolumeID
        AccessibleTopology:[]Topology""",
    "volume.UsageData": "RefCount:int64 Size:int64",
}
"""The fields of each struct, as `NAME[/KEY IN JSON][:TYPE][@FIRST CLIENT]`. The default type is
`string`, a field without a name is embedded, and a named type that isn't listed is a string."""

_FIELD = re.compile(r"(\w*)(?:/(\w+))?(?::([^@]+))?(?:@(\d+))?")
_MAP = "map[string]"
_NUMBERS = ("int", "int64", "uint32", "uint64", "float32", "time.Duration", "fs.FileMode")
_ZEROS: Mapping[str, object] = {
    **dict.fromkeys(_NUMBERS, 0),
    "bool": False,
    "time.Time": "0001-01-01T00:00:00Z",
}
_ADDRESS = "0xc000000000"
"""Go prints a pointer inside a struct or a list as its address."""
_VERSION_IS_A_NUMBER = 23
"""The first client that prints a `swarm.Version` without braces."""


class Field(NamedTuple):
    """A field of a struct."""

    name: str
    key: str
    """The key in JSON; empty for an embedded struct."""
    type: str


def fields_of(struct: str, client: int) -> Iterator[Field]:
    """Yield the fields that a struct has in the client of a major version."""
    package = struct.partition(".")[0]
    for name, key, type, since in (_FIELD.findall(one)[0] for one in STRUCTS[struct].split()):
        if client >= int(since or 0):
            full = re.sub(r"(?<![\w.])(?=[A-Z])", f"{package}.", type or "string")
            yield Field(name or full.partition(".")[2], key or name, full)


def typed(type: str, data: Any, client: int) -> Typed:
    """Decode JSON as a value of a Go type; None gives its zero value.

    Args:
        type: Such as `swarm.Service` or `[]string`.
        data: The JSON.
        client: The major version of the client.
    """
    if type.startswith("*"):
        return _pointer(type, data, client)
    if type == "[]uint8":
        content = base64.b64decode(data or "")
        return Typed(type, content, shown(list(content)), data, bool(content))
    if type.startswith("[]"):
        items = [typed(type[2:], one, client) for one in data or ()]
        return Typed(type, items, f"[{' '.join(map(_nested, items))}]", data, bool(items))
    if type.startswith(_MAP):
        inner = type.removeprefix(_MAP)
        entries = {key: typed(inner, one, client) for key, one in sorted((data or {}).items())}
        text = " ".join(f"{key}:{_nested(one)}" for key, one in entries.items())
        return Typed(type, entries, f"map[{text}]", data and dict(sorted(data.items())), bool(data))
    if type in STRUCTS:
        return _struct(type, data or {}, client)
    value = _ZEROS.get(type, "") if data is None else data
    return Typed(type, value, _scalar_text(type, value), value, bool(value))


def _pointer(type: str, data: Any, client: int) -> Typed:
    target = type[1:]
    if data is None:
        fields = fields_of(target, client) if target in STRUCTS else ()
        return Typed(type, NilPointer(_names(fields, client)), "<nil>", None, is_true=False)
    found = typed(target, data, client)
    return Typed(type, found.value, found.text, found.json, is_true=True)


def _names(fields: Iterator[Field] | tuple[()], client: int) -> frozenset[str]:
    """Return the names of fields, and of those in embedded structs."""
    names: set[str] = set()
    for field in fields:
        names |= {field.name, *(() if field.key else _names(fields_of(field.type, client), client))}
    return frozenset(names)


def _struct(type: str, data: Mapping[str, Any], client: int) -> Typed:
    fields: dict[str, Typed] = {}
    texts, json = [], dict[str, Any]()
    for name, key, inner in fields_of(type, client):
        field = fields[name] = typed(inner, data.get(key) if key else data, client)
        texts.append(_nested(field))
        if not key:
            fields |= field.value
            json |= field.json
        elif key in data:
            json[key] = field.json
    text = f"{{{' '.join(texts)}}}"
    if type == "swarm.Version" and client >= _VERSION_IS_A_NUMBER:
        text = texts[0]
    elif type == "units.Ulimit":
        text = "{0}={2}:{1}".format(*texts)
    return Typed(type, Struct(type, fields), text, json, is_true=True)


def _nested(value: Typed) -> str:
    """Return the text of a value inside a struct, a list or a map."""
    prints_itself = value.type in ("*time.Duration", "*time.Time", "*units.Ulimit")
    is_address = value.type.startswith("*") and value.is_true and not prints_itself
    return _ADDRESS if is_address else value.text


def _scalar_text(type: str, value: Any) -> str:
    match type:
        case "time.Duration":
            return f"-{go_duration(-value)}" if value < 0 else go_duration(value)
        case "time.Time":
            return go_time(value)
        case "fs.FileMode":
            return "-" + "".join(
                letter if value & (0o400 >> at) else "-" for at, letter in enumerate("rwx" * 3)
            )
        case "float32":
            return repr(float(value)).removesuffix(".0")
    return shown(value)
