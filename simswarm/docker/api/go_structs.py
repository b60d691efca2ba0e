"""The Go structs of the Engine API, for decoding requests and for the client's `--format`.

A field is written as `NAME[/KEY IN JSON][:TYPE][@FIRST CLIENT][MARK]`. The default type is
`string`, a field without a name is embedded, and a named type that isn't listed is a string.
The marks concern only the decoding of requests (`bodies.py`):

    !   the field is always written, even with its zero value; if embedded, all of its fields are
    ?   the field isn't simulated, and is ignored like an unknown key

Source: moby api/types, as vendored by docker/cli at the tags from v20.10.24 to v28.2.2; Docker
Engine API 1.41 to 1.52.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

MAP = "map[string]"
STRUCTS: Mapping[str, str] = {
    "swarm.Meta": "Version:Version CreatedAt:time.Time UpdatedAt:time.Time",
    "swarm.Version": "Index:uint64",
    "swarm.Annotations": "Name Labels:map[string]string!",
    "swarm.Driver": "Name Options:map[string]string",
    "swarm.Service": """ID :Meta Spec:ServiceSpec PreviousSpec:*ServiceSpec Endpoint:Endpoint
        UpdateStatus:*UpdateStatus ServiceStatus:*ServiceStatus JobStatus:*JobStatus""",
    "swarm.ServiceSpec": """:Annotations TaskTemplate:TaskSpec! Mode:ServiceMode!
        UpdateConfig:*UpdateConfig RollbackConfig:*UpdateConfig Networks:[]NetworkAttachmentConfig
        EndpointSpec:*EndpointSpec""",
    "swarm.TaskSpec": """ContainerSpec:*ContainerSpec PluginSpec:*runtime.PluginSpec?
        NetworkAttachmentSpec:*NetworkAttachmentSpec? Resources:*ResourceRequirements
        RestartPolicy:*RestartPolicy Placement:*Placement Networks:[]NetworkAttachmentConfig
        LogDriver:*Driver ForceUpdate:uint64! Runtime:RuntimeType""",
    "swarm.ContainerSpec": """Image Labels:map[string]string Command:[]string Args:[]string Hostname
        Env:[]string Dir User Groups:[]string Privileges:*Privileges Init:*bool StopSignal TTY:bool
        OpenStdin:bool ReadOnly:bool Mounts:[]mount.Mount StopGracePeriod:*time.Duration
        Healthcheck:*container.HealthConfig Hosts:[]string DNSConfig:*DNSConfig
        Secrets:[]*SecretReference Configs:[]*ConfigReference Isolation:container.Isolation
        Sysctls:map[string]string CapabilityAdd:[]string CapabilityDrop:[]string
        Ulimits:[]*units.Ulimit OomScoreAdj:int64@27""",
    "swarm.Privileges": """CredentialSpec:*CredentialSpec! SELinuxContext:*SELinuxContext!
        Seccomp:*SeccompOpts@25 AppArmor:*AppArmorOpts@25 NoNewPrivileges:bool@25""",
    "swarm.CredentialSpec": "Config! File! Registry!",
    "swarm.SELinuxContext": "Disable:bool! User! Role! Type! Level!",
    "swarm.SeccompOpts": "Mode:SeccompMode Profile:[]uint8",
    "swarm.AppArmorOpts": "Mode:AppArmorMode",
    "swarm.DNSConfig": "Nameservers:[]string Search:[]string Options:[]string",
    "swarm.SecretReference": "File:*SecretReferenceFileTarget! SecretID! SecretName!",
    "swarm.SecretReferenceFileTarget": "Name! UID! GID! Mode:fs.FileMode!",
    "swarm.ConfigReference": """File:*ConfigReferenceFileTarget
        Runtime:*ConfigReferenceRuntimeTarget ConfigID! ConfigName!""",
    "swarm.ConfigReferenceFileTarget": "Name! UID! GID! Mode:fs.FileMode!",
    "swarm.ConfigReferenceRuntimeTarget": "",
    "swarm.NetworkAttachmentSpec": "ContainerID",
    "swarm.ResourceRequirements": """Limits:*Limit Reservations:*Resources SwapBytes:*int64@29
        MemorySwappiness:*int64@29""",
    "swarm.Limit": "NanoCPUs:int64 MemoryBytes:int64 Pids:int64",
    "swarm.Resources": "NanoCPUs:int64 MemoryBytes:int64 GenericResources:[]GenericResource",
    "swarm.GenericResource": """NamedResourceSpec:*NamedGenericResource
        DiscreteResourceSpec:*DiscreteGenericResource""",
    "swarm.NamedGenericResource": "Kind Value",
    "swarm.DiscreteGenericResource": "Kind Value:int64",
    "swarm.RestartPolicy": """Condition:RestartPolicyCondition Delay:*time.Duration
        MaxAttempts:*uint64! Window:*time.Duration""",
    "swarm.Placement": """Constraints:[]string Preferences:[]PlacementPreference MaxReplicas:uint64
        Platforms:[]Platform""",
    "swarm.PlacementPreference": "Spread:*SpreadOver",
    "swarm.SpreadOver": "SpreadDescriptor!",
    "swarm.Platform": "Architecture OS",
    "swarm.NetworkAttachmentConfig": "Target! Aliases:[]string DriverOpts:map[string]string",
    "swarm.ServiceMode": """Replicated:*ReplicatedService Global:*GlobalService
        ReplicatedJob:*ReplicatedJob GlobalJob:*GlobalJob""",
    "swarm.ReplicatedService": "Replicas:*uint64",
    "swarm.GlobalService": "",
    "swarm.ReplicatedJob": "MaxConcurrent:*uint64 TotalCompletions:*uint64",
    "swarm.GlobalJob": "",
    "swarm.UpdateConfig": """Parallelism:uint64! Delay:time.Duration FailureAction
        Monitor:time.Duration MaxFailureRatio:float32! Order""",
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
    "units.Ulimit": "Name! Hard:int64! Soft:int64!",
    "runtime.PluginSpec": """Name/name Remote/remote Privileges/privileges:[]*PluginPrivilege
        Disabled/disabled:bool Env/env:[]string""",
    "runtime.PluginPrivilege": "Name/name Description/description Value/value:[]string",
    "mount.Mount": """Type:Type Source Target ReadOnly:bool Consistency:Consistency?
        BindOptions:*BindOptions VolumeOptions:*VolumeOptions ImageOptions:*ImageOptions@28?
        TmpfsOptions:*TmpfsOptions ClusterOptions:*ClusterOptions@23?""",
    "mount.BindOptions": """Propagation:Propagation NonRecursive:bool CreateMountpoint:bool@23?
        ReadOnlyNonRecursive:bool@25? ReadOnlyForceRecursive:bool@25?""",
    "mount.VolumeOptions": "NoCopy:bool Labels:map[string]string Subpath@26 DriverConfig:*Driver",
    "mount.Driver": "Name Options:map[string]string",
    "mount.ImageOptions": "Subpath",
    "mount.TmpfsOptions": "SizeBytes:int64 Mode:fs.FileMode Options:[][]string@27",
    "mount.ClusterOptions": "",
    "swarm.Node": """ID :Meta Spec:NodeSpec Description:NodeDescription Status:NodeStatus
        ManagerStatus:*ManagerStatus""",
    "swarm.NodeSpec": ":Annotations! Role:NodeRole! Availability:NodeAvailability!",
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
    "swarm.SecretSpec": ":Annotations! Data:[]uint8! Driver:*Driver Templating:*Driver",
    "swarm.Config": "ID :Meta Spec:ConfigSpec",
    "swarm.ConfigSpec": ":Annotations! Data:[]uint8! Templating:*Driver",
    "network.Inspect": """Name ID/Id Created:time.Time Scope Driver EnableIPv4:bool@28
        EnableIPv6:bool IPAM:IPAM Internal:bool Attachable:bool Ingress:bool
        ConfigFrom:ConfigReference ConfigOnly:bool Containers:map[string]EndpointResource
        Options:map[string]string Labels:map[string]string Peers:[]PeerInfo
        Services:map[string]ServiceInfo""",
    "network.IPAM": "Driver Options:map[string]string Config:[]IPAMConfig",
    "network.IPAMConfig": "Subnet! IPRange Gateway AuxAddress/AuxiliaryAddresses:map[string]string",
    "network.ConfigReference": "Network!",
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
        AccessibilityRequirements:*TopologyRequirement CapacityRange:*CapacityRange Secrets:[]Secret
        Availability:Availability""",
    "volume.AccessMode": """Scope:Scope! Sharing:SharingMode! MountVolume:*TypeMount
        BlockVolume:*TypeBlock""",
    "volume.TypeMount": "FsType MountFlags:[]string",
    "volume.TypeBlock": "",
    "volume.TopologyRequirement": "Requisite:[]Topology Preferred:[]Topology",
    "volume.Topology": "Segments:map[string]string!",
    "volume.CapacityRange": "RequiredBytes:int64! LimitBytes:int64!",
    "volume.Secret": "Key! Secret!",
    "volume.PublishStatus": "NodeID State:PublishState PublishContext:map[string]string",
    "volume.Info": """CapacityBytes:int64 VolumeContext:map[string]string VolumeID
        AccessibleTopology:[]Topology""",
    "volume.UsageData": "RefCount:int64 Size:int64",
    "swarm.Spec": """Name Labels:map[string]string! Orchestration:OrchestrationConfig!
        Raft:RaftConfig! Dispatcher:DispatcherConfig! CAConfig:CAConfig! TaskDefaults:TaskDefaults!
        EncryptionConfig:EncryptionConfig!""",
    "swarm.OrchestrationConfig": "TaskHistoryRetentionLimit:*int64",
    "swarm.RaftConfig": """SnapshotInterval:uint64 KeepOldSnapshots:uint64!
        LogEntriesForSlowFollowers:uint64 ElectionTick:int! HeartbeatTick:int!""",
    "swarm.DispatcherConfig": "HeartbeatPeriod:time.Duration",
    "swarm.CAConfig": """NodeCertExpiry:time.Duration ExternalCAs:[]ExternalCA SigningCACert
        SigningCAKey ForceRotate:uint64""",
    "swarm.ExternalCA": "Protocol! URL! Options:map[string]string CACert!",
    "swarm.TaskDefaults": "LogDriver:*Driver",
    "swarm.EncryptionConfig": "AutoLockManagers:bool!",
    "swarm.InitRequest": """ListenAddr! AdvertiseAddr! DataPathAddr! DataPathPort:uint32 Spec:Spec!
        ForceNewCluster:bool AutoLockManagers:bool Availability DefaultAddrPool:*[]string
        SubnetSize:uint32""",
    "swarm.JoinRequest": """ListenAddr! AdvertiseAddr! DataPathAddr! RemoteAddrs:[]string!
        JoinToken! Availability""",
    "swarm.UnlockRequest": "UnlockKey!",
    # `request` is no package of Docker's: these bodies have only the fields that simswarm reads.
    "request.NetworkCreateRequest": """Name! CheckDuplicate:bool Driver! Scope! EnableIPv6:bool!
        IPAM:*network.IPAM Internal:bool! Attachable:bool! Ingress:bool! ConfigOnly:bool!
        ConfigFrom:network.ConfigReference! Options:map[string]string! Labels:map[string]string!
        EnableIPv4:*bool""",
    "request.NetworkConnect": "Container! EndpointConfig:EndpointSettings!",
    "request.EndpointSettings": """IPAMConfig:*EndpointIPAMConfig Links:[]string Aliases:[]string
        MacAddress DriverOpts:map[string]string GwPriority:int""",
    "request.EndpointIPAMConfig": "IPv4Address IPv6Address LinkLocalIPs:[]string",
    "request.ContainerConfig": """Image! Hostname! Entrypoint:[]string! Cmd:[]string! Env:[]string!
        Labels:map[string]string! Tty:bool! OpenStdin:bool! StdinOnce:bool! HostConfig:HostConfig!
        NetworkingConfig:NetworkingConfig! User! WorkingDir!""",
    "request.HostConfig": """NetworkMode AutoRemove:bool! RestartPolicy:ContainerRestart! Isolation!
        Dns:*[]string DnsOptions:*[]string DnsSearch:*[]string Devices:*[]Device
        BlkioWeightDevice:*[]WeightDevice BlkioDeviceReadBps:*[]ThrottleDevice
        BlkioDeviceWriteBps:*[]ThrottleDevice BlkioDeviceReadIOps:*[]ThrottleDevice
        BlkioDeviceWriteIOps:*[]ThrottleDevice Binds:*[]string Mounts:[]mount.Mount
        PortBindings:map[string][]PortBinding""",
    "request.PortBinding": "HostIp! HostPort!",
    "request.ContainerRestart": "Name! MaximumRetryCount:int!",
    "request.Device": "PathOnHost! PathInContainer! CgroupPermissions!",
    "request.WeightDevice": "Path! Weight:uint32!",
    "request.ThrottleDevice": "Path! Rate:uint64!",
    "request.NetworkingConfig": "EndpointsConfig:map[string]EndpointSettings!",
    "request.ExecConfig": """Cmd:[]string! Env:[]string! Tty:bool! AttachStdin:bool!
        AttachStdout:bool! AttachStderr:bool! User:string! WorkingDir:string!""",
    "request.ExecStartCheck": "Detach:bool!",
    "request.VolumeCreateBody": """Name Driver DriverOpts:map[string]string!
        Labels:map[string]string! ClusterVolumeSpec:*ClusterVolumeSpec""",
    "request.VolumeUpdateBody": "Spec:ClusterVolumeSpec!",
    # Unlike in `volume.ClusterVolumeSpec`, the availability is decoded before the requirements.
    "request.ClusterVolumeSpec": """Group! AccessMode:*volume.AccessMode Availability!
        AccessibilityRequirements:*volume.TopologyRequirement CapacityRange:*volume.CapacityRange
        Secrets:[]volume.Secret!""",
}
_FIELD = re.compile(r"(\w*)(?:/(\w+))?(?::([^@!?]+))?(?:@(\d+))?([!?]?)")


class Field(NamedTuple):
    """A field of a Go struct in the Engine API."""

    name: str
    key: str
    """The key in JSON; empty for an embedded struct."""
    type: str
    is_always_written: bool
    is_ignored: bool


def iter_struct_fields(struct: str, client: int | None = None) -> Iterator[Field]:
    """Yield the fields of a struct, in order.

    Args:
        struct: A key of `STRUCTS`.
        client: The major version of the client; None for the fields of all versions.
    """
    package = struct.partition(".")[0]
    for text in STRUCTS[struct].split():
        name, key, type, since, mark = _FIELD.findall(text)[0]
        if client is None or client >= int(since or 0):
            qualified = re.sub(r"(?<![\w.])(?=[A-Z])", f"{package}.", type or "string")
            yield Field(
                name=name or qualified.partition(".")[2],
                key=key or name,
                type=qualified,
                is_always_written=mark == "!",
                is_ignored=mark == "?",
            )
