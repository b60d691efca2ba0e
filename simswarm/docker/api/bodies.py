"""Reads JSON bodies as dockerd does, with the rules and error messages of Go's decoder.

Unknown keys are ignored, keys match in any case, and null is the zero value. The result has the
form in which dockerd writes the value back: zero values are left out, except for pointers (`*`)
that were given and fields that are always written (`!`).

Source: Docker Engine API 1.41 to 1.52; `versions.py` drops the fields that are too new.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Mapping
from functools import cache
from typing import Any, NoReturn

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json

_TYPES = {
    "ServiceSpec": "Name Labels:map! TaskTemplate:TaskSpec! Mode:ServiceMode! "
    "UpdateConfig:*UpdateConfig RollbackConfig:*UpdateConfig Networks:[]NetworkAttachmentConfig "
    "EndpointSpec:*EndpointSpec",
    "TaskSpec": "ContainerSpec:*ContainerSpec Resources:*ResourceRequirements "
    "RestartPolicy:*RestartPolicy Placement:*Placement Networks:[]NetworkAttachmentConfig "
    "LogDriver:*Driver ForceUpdate:uint64! Runtime",
    "ContainerSpec": "Image Labels:map Command:[]string Args:[]string Hostname Env:[]string Dir "
    "User Groups:[]string Privileges:*Privileges Init:*bool StopSignal TTY:bool OpenStdin:bool "
    "ReadOnly:bool Mounts:[]Mount StopGracePeriod:*int64 Healthcheck:*HealthConfig Hosts:[]string "
    "DNSConfig:*DNSConfig Secrets:[]SecretReference Configs:[]ConfigReference Isolation "
    "Sysctls:map CapabilityAdd:[]string CapabilityDrop:[]string Ulimits:[]Ulimit "
    "OomScoreAdj:int64",
    "Privileges": "CredentialSpec:*CredentialSpec! SELinuxContext:*SELinuxContext! "
    "Seccomp:*SeccompOpts AppArmor:*AppArmorOpts NoNewPrivileges:*bool",
    "SeccompOpts": "Mode Profile:bytes",
    "AppArmorOpts": "Mode",
    "CredentialSpec": "Config! File! Registry!",
    "SELinuxContext": "Disable:bool! User! Role! Type! Level!",
    "Mount": "Type Source Target ReadOnly:bool BindOptions:*BindOptions "
    "VolumeOptions:*VolumeOptions TmpfsOptions:*TmpfsOptions",
    "BindOptions": "Propagation NonRecursive:bool",
    "VolumeOptions": "NoCopy:bool Labels:map Subpath DriverConfig:*Driver",
    "TmpfsOptions": "SizeBytes:int64 Mode:uint32 Options:[][]string",
    "Driver": "Name Options:map",
    "HealthConfig": "Test:[]string Interval:int64 Timeout:int64 StartPeriod:int64 "
    "StartInterval:int64 Retries:int",
    "DNSConfig": "Nameservers:[]string Search:[]string Options:[]string",
    "SecretReference": "File:*FileTarget! SecretID! SecretName!",
    "ConfigReference": "File:*FileTarget Runtime:*Empty ConfigID! ConfigName!",
    "FileTarget": "Name! UID! GID! Mode:uint32!",
    "Ulimit": "Name! Hard:int64! Soft:int64!",
    "ResourceRequirements": "Limits:*Limit Reservations:*Resources SwapBytes:*int64 "
    "MemorySwappiness:*int64",
    "Limit": "NanoCPUs:int64 MemoryBytes:int64 Pids:int64",
    "Resources": "NanoCPUs:int64 MemoryBytes:int64 GenericResources:[]GenericResource",
    "GenericResource": "NamedResourceSpec:*NamedResource DiscreteResourceSpec:*DiscreteResource",
    "NamedResource": "Kind Value",
    "DiscreteResource": "Kind Value:int64",
    "RestartPolicy": "Condition Delay:*int64 MaxAttempts:uint64! Window:*int64",
    "Placement": "Constraints:[]string Preferences:[]PlacementPreference MaxReplicas:uint64 "
    "Platforms:[]Platform",
    "PlacementPreference": "Spread:*SpreadOver",
    "SpreadOver": "SpreadDescriptor!",
    "Platform": "Architecture OS",
    "NetworkAttachmentConfig": "Target! Aliases:[]string DriverOpts:map",
    "ServiceMode": "Replicated:*ReplicatedService Global:*Empty ReplicatedJob:*ReplicatedJob "
    "GlobalJob:*Empty",
    "ReplicatedService": "Replicas:*uint64",
    "ReplicatedJob": "MaxConcurrent:*uint64 TotalCompletions:*uint64",
    "Empty": "",
    "UpdateConfig": "Parallelism:uint64! Delay:int64 FailureAction Monitor:int64 "
    "MaxFailureRatio:float32! Order",
    "EndpointSpec": "Mode Ports:[]PortConfig",
    "PortConfig": "Name Protocol TargetPort:uint32 PublishedPort:uint32 PublishMode",
    "NodeSpec": "Name! Labels:map! Role! Availability!",
    "SecretSpec": "Name! Labels:map! Data:bytes! Driver:*Driver Templating:*Driver",
    "ConfigSpec": "Name! Labels:map! Data:bytes! Templating:*Driver",
    "Spec": "Name Labels:map! Orchestration:OrchestrationConfig! Raft:RaftConfig! "
    "Dispatcher:DispatcherConfig! CAConfig:CAConfig! TaskDefaults:TaskDefaults! "
    "EncryptionConfig:EncryptionConfig!",
    "OrchestrationConfig": "TaskHistoryRetentionLimit:*int64",
    "RaftConfig": "SnapshotInterval:uint64 KeepOldSnapshots:uint64! "
    "LogEntriesForSlowFollowers:uint64 ElectionTick:int! HeartbeatTick:int!",
    "DispatcherConfig": "HeartbeatPeriod:int64",
    "CAConfig": "NodeCertExpiry:int64 ExternalCAs:[]ExternalCA SigningCACert SigningCAKey "
    "ForceRotate:uint64",
    "ExternalCA": "Protocol! URL! Options:map CACert!",
    "TaskDefaults": "LogDriver:*Driver",
    "EncryptionConfig": "AutoLockManagers:bool!",
    "InitRequest": "ListenAddr! AdvertiseAddr! DataPathAddr! DataPathPort:uint32 Spec:Spec! "
    "ForceNewCluster:bool AutoLockManagers:bool Availability DefaultAddrPool:*[]string "
    "SubnetSize:uint32",
    "JoinRequest": "ListenAddr! AdvertiseAddr! DataPathAddr! RemoteAddrs:[]string! JoinToken! "
    "Availability",
    "UnlockRequest": "UnlockKey!",
    "NetworkCreateRequest": "Name! CheckDuplicate:bool Driver! Scope! EnableIPv6:bool! IPAM:*IPAM "
    "Internal:bool! Attachable:bool! Ingress:bool! ConfigOnly:bool! ConfigFrom:ConfigSource! "
    "Options:map! Labels:map! EnableIPv4:*bool",
    "IPAM": "Driver Options:*map Config:[]IPAMConfig",
    "IPAMConfig": "Subnet! IPRange Gateway AuxiliaryAddresses:map",
    "ConfigSource": "Network!",
    "NetworkConnect": "Container! EndpointConfig:EndpointSettings!",
    "EndpointSettings": "IPAMConfig:*EndpointIPAMConfig Links:[]string Aliases:[]string "
    "MacAddress DriverOpts:map GwPriority:int",
    "EndpointIPAMConfig": "IPv4Address IPv6Address LinkLocalIPs:[]string",
    "ContainerConfig": "Image! Hostname! Entrypoint:[]string! Cmd:[]string! Env:[]string! "
    "Labels:map! Tty:bool! OpenStdin:bool! StdinOnce:bool! HostConfig:HostConfig! "
    "NetworkingConfig:NetworkingConfig!",
    "HostConfig": "NetworkMode AutoRemove:bool! RestartPolicy:ContainerRestart! Isolation! "
    "Dns:*[]string DnsOptions:*[]string DnsSearch:*[]string Devices:*[]Device "
    "BlkioWeightDevice:*[]WeightDevice BlkioDeviceReadBps:*[]ThrottleDevice "
    "BlkioDeviceWriteBps:*[]ThrottleDevice BlkioDeviceReadIOps:*[]ThrottleDevice "
    "BlkioDeviceWriteIOps:*[]ThrottleDevice Binds:*[]string Mounts:[]Mount",
    "ContainerRestart": "Name! MaximumRetryCount:int!",
    "Device": "PathOnHost! PathInContainer! CgroupPermissions!",
    "WeightDevice": "Path! Weight:uint32!",
    "ThrottleDevice": "Path! Rate:uint64!",
    "NetworkingConfig": "EndpointsConfig:map[string]EndpointSettings!",
    "ExecConfig": "Cmd:[]string! Env:[]string! Tty:bool! AttachStdin:bool! AttachStdout:bool! "
    "AttachStderr:bool!",
    "ExecStartCheck": "Detach:bool!",
    "VolumeCreateBody": "Name Driver DriverOpts:map! Labels:map! "
    "ClusterVolumeSpec:*ClusterVolumeSpec",
    "VolumeUpdateBody": "Spec:ClusterVolumeSpec!",
    "ClusterVolumeSpec": "Group! AccessMode:*AccessMode Availability! "
    "AccessibilityRequirements:*TopologyRequirement CapacityRange:*CapacityRange "
    "Secrets:[]VolumeSecret!",
    "AccessMode": "Scope! Sharing! MountVolume:*TypeMount BlockVolume:*Empty",
    "TypeMount": "FsType MountFlags:[]string",
    "TopologyRequirement": "Requisite:[]Topology Preferred:[]Topology",
    "Topology": "Segments:map!",
    "CapacityRange": "RequiredBytes:int64! LimitBytes:int64!",
    "VolumeSecret": "Key! Secret!",
}
"""The fields of each struct, as `Name:type`. The default type is `string`."""
_INTEGERS = {
    "int": range(-(2**63), 2**63),
    "int64": range(-(2**63), 2**63),
    "uint8": range(2**8),
    "uint32": range(2**32),
    "uint64": range(2**64),
}
_ZEROS = {"string": "", "bytes": "", "bool": False, "float32": 0} | dict.fromkeys(_INTEGERS, 0)
_JSON_NAMES: Mapping[type, str] = {dict: "object", list: "array", str: "string", bool: "bool"}
_SYNTAX_ERRORS = {
    "Expecting value": "looking for beginning of value",
    "Expecting property": "looking for beginning of object key string",
    "Expecting ':'": "after object key",
    "Expecting ','": "after object key:value pair",
}
_MAP = "map[string]"


def parse_json(text: str) -> Any:
    """Parse the first JSON value of a text; raise `ApiError` if there is none."""
    text = text.strip()
    if not text:
        raise ApiError(400, "got EOF while reading request body")
    try:
        return json.JSONDecoder(parse_constant=_refuse_constant).raw_decode(text)[0]
    except json.JSONDecodeError as error:
        raise ApiError(400, _syntax_error(error)) from None
    except (RecursionError, ValueError):
        raise ApiError(400, "exceeded max depth or length of a value") from None


def read_json(text: str, kind: str) -> Json:
    """Parse and decode a request's body as Engine 23 and later do: it may be empty."""
    text = text.strip() or "{}"
    try:
        decoded = decode(parse_json(text), kind)
    except ApiError as error:
        raise ApiError(400, f"invalid JSON: {error.message}") from None
    if text[json.JSONDecoder().raw_decode(text)[1] :].lstrip()[:1] not in ("", "]", "}"):
        raise ApiError(400, "unexpected content after JSON")
    return dict(decoded)


def _refuse_constant(name: str) -> NoReturn:
    raise json.JSONDecodeError("Expecting value", name, 0)


def _syntax_error(error: json.JSONDecodeError) -> str:
    rest = error.doc[error.pos :]
    if not rest or error.msg.startswith("Unterminated"):
        return "unexpected EOF"
    literal = {"n": "null", "t": "true", "f": "false"}.get(rest[0])
    if literal is not None and error.msg == "Expecting value":
        for found, expected in zip(rest, literal, strict=False):
            if found != expected:
                return f"invalid character '{found}' in literal {literal} (expecting '{expected}')"
    places = (place for start, place in _SYNTAX_ERRORS.items() if error.msg.startswith(start))
    return f"invalid character '{rest[0]}' {next(places, 'in string literal')}"


def decode(value: Any, kind: str, struct: str = "", path: str = "") -> Any:
    """Convert parsed JSON to a type. `struct` and `path` name the value's place for errors.

    Raises:
        ApiError: a value has another type.
    """
    if kind.startswith("*"):
        return None if value is None else decode(value, kind[1:], struct, path)
    if value is None:
        value = [] if kind.startswith("[]") else _ZEROS.get(kind, {})
    kind = f"{_MAP}string" if kind == "map" else kind
    match value:
        case dict() if kind in _TYPES:
            return _decode_struct(value, kind, path)
        case dict() if kind.startswith(_MAP):
            inner = kind.removeprefix(_MAP)
            return {_valid(key): decode(value[key], inner, struct, path) for key in sorted(value)}
        case list() if kind.startswith("[]"):
            return [decode(item, kind[2:], struct, path) for item in value]
        case str() if kind in ("string", "bytes"):
            return _valid(value) if kind == "string" else _from_base64(value)
        case list() | bytes() if kind == "bytes":
            return bytes(decode(list(value), "[]uint8", struct, path))
        case bool():
            if kind == "bool":
                return value
        case int() if value in _INTEGERS.get(kind, ()):
            return value
        case int() | float() if kind == "float32" and abs(value) < 1e38:
            return value
    found = _JSON_NAMES.get(type(value), f"number {value}" if kind in _INTEGERS else "number")
    place = f"struct field {struct}{path}" if path else "value"
    wanted = f"swarm.{kind}" if kind in _TYPES else kind
    raise ApiError(400, f"json: cannot unmarshal {found} into Go {place} of type {wanted}")


def _decode_struct(value: Json, struct: str, path: str) -> Json:
    given = {key.lower(): item for key, item in value.items()}
    decoded = {}
    for name, kind, always in _fields(struct):
        item = decode(given.get(name.lower()), kind, struct, f"{path}.{name}")
        if item or always or (item is not None and kind.startswith("*")):
            decoded[name] = item
    return decoded


@cache
def _fields(struct: str) -> list[tuple[str, str, bool]]:
    fields = []
    for text in _TYPES[struct].split():
        name, _, kind = text.removesuffix("!").partition(":")
        fields.append((name, kind or "string", text.endswith("!")))
    return fields


def _valid(text: str) -> str:
    """Replace lone surrogates, which JSON allows and UTF-8 doesn't."""
    return text if text.isascii() else re.sub("[\ud800-\udfff]", "\ufffd", text)


def _from_base64(text: str) -> bytes:
    try:
        return base64.b64decode(re.sub("[\r\n]", "", text), validate=True)
    except ValueError:
        wrong = re.search("[^A-Za-z0-9+/\r\n]", text)
        position = len(text) // 4 * 4 if wrong is None else wrong.start()
        raise ApiError(400, f"illegal base64 data at input byte {position}") from None
