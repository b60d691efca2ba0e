"""`/_ping`, `/version`, `/info`, `/system/df` and `/plugins`."""

from __future__ import annotations

import re
from uuid import UUID

from starlette.responses import PlainTextResponse, Response

from simswarm import __version__
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, generic_json
from simswarm.scenario.model.machines import image_architecture
from simswarm.serve.daemons import long_id
from simswarm.serve.endpoints.container_views import summary_json
from simswarm.serve.endpoints.images import image_usage_json
from simswarm.serve.endpoints.swarm import swarm_info
from simswarm.serve.endpoints.volumes import volume_usage_json
from simswarm.serve.request import ApiRequest, Routes

_KERNEL = "simulated"
_CONSTANT_INFO: Json = {
    **dict.fromkeys(("MemoryLimit", "SwapLimit", "KernelMemory", "KernelMemoryTCP"), True),
    **dict.fromkeys(("CpuCfsPeriod", "CpuCfsQuota", "CPUShares", "CPUSet", "PidsLimit"), True),
    **dict.fromkeys(("IPv4Forwarding", "BridgeNfIptables", "BridgeNfIp6tables"), True),
    **dict.fromkeys(("Debug", "ExperimentalBuild", "LiveRestoreEnabled"), False),
    **dict.fromkeys(("ContainersPaused", "NFd", "NGoroutines", "NEventsListener"), 0),
    **dict.fromkeys(("HttpProxy", "HttpsProxy", "NoProxy", "Isolation"), ""),
    **{
        f"{name}Commit": dict.fromkeys(("ID", "Expected"), "none")
        for name in ("Containerd", "Runc", "Init")
    },
    "OomKillDisable": True,
    "Driver": "overlay2",
    "DriverStatus": [],
    "LoggingDriver": "json-file",
    "CgroupDriver": "cgroupfs",
    "CgroupVersion": "1",
    "KernelVersion": _KERNEL,
    "OperatingSystem": f"simswarm {__version__}",
    "OSVersion": __version__,
    "IndexServerAddress": "https://index.docker.io/v1/",
    "RegistryConfig": {
        "AllowNondistributableArtifactsCIDRs": [],
        "AllowNondistributableArtifactsHostnames": [],
        "InsecureRegistryCIDRs": ["127.0.0.0/8"],
        "IndexConfigs": {
            "docker.io": {"Name": "docker.io", "Mirrors": [], "Secure": True, "Official": True}
        },
        "Mirrors": [],
    },
    "DockerRootDir": "/var/lib/docker",
    "DefaultRuntime": "runc",
    "InitBinary": "docker-init",
    "CDISpecDirs": ["/etc/cdi", "/var/run/cdi"],
    "Containerd": {
        "Address": "/run/containerd/containerd.sock",
        "Namespaces": {"Containers": "moby", "Plugins": "plugins.moby"},
    },
    "FirewallBackend": {"Driver": "iptables"},
}


async def _ping(request: ApiRequest) -> Response:
    headers = {"Cache-Control": "no-cache, no-store, must-revalidate", "Pragma": "no-cache"}
    if request.api.newest >= 42:
        state, role = (
            request.node.lifecycle.info.state,
            "manager" if request.node.manager else "worker",
        )
        headers["Builder-Version"] = "2"
        headers["Swarm"] = f"{state}/{role}" if state == "active" else state
    return PlainTextResponse("OK" if request.http.method == "GET" else "", headers=headers)


async def _version(request: ApiRequest) -> Json:
    details = {
        "ApiVersion": f"1.{request.api.newest}",
        "MinAPIVersion": f"1.{request.api.oldest}",
        "GitCommit": "simswarm",
        "GoVersion": "none",
        "Os": request.host.config.description.os,
        "Arch": image_architecture(request.host.config.description.architecture),
        "KernelVersion": _KERNEL,
        "BuildTime": "2026-01-01T00:00:00.000000000+00:00",
    }
    engine = {"Name": "Engine", "Version": request.api.release}
    return {
        "Platform": {"Name": f"simswarm {__version__}"},
        "Components": [engine | {"Details": details | {"Experimental": "false"}}],
        "Version": request.api.release,
        **details,
    }


def _engine_info(request: ApiRequest) -> Json:
    """Return the fields of `/info` whose values depend on the engine."""
    id, runtimes = long_id(request.name), ["io.containerd.runc.v2", "runc"]
    is_old = request.api.newest < 42
    if request.api.newest < 43:
        runtimes.append("io.containerd.runtime.v1.linux")
    return {
        "ID": ":".join(re.findall("....", id[:48].upper())) if is_old else str(UUID(id[:32])),
        "ServerVersion": request.api.release,
        "Runtimes": {name: {"path": "runc", "status": {}} for name in sorted(runtimes)},
        "SecurityOptions": [f"name=seccomp,profile={'default' if is_old else 'builtin'}"],
    }


async def _info(request: ApiRequest) -> Json:
    swarm = await swarm_info(request)
    machine, containers = request.host.config.description, request.daemon.containers.values()
    running = sum(container.state.running for container in containers)
    return _CONSTANT_INFO | {
        **_engine_info(request),
        "Name": machine.hostname,
        "Containers": len(containers),
        "ContainersRunning": running,
        "ContainersStopped": len(containers) - running,
        "Images": len(request.host.engine.images.by_id),
        "Plugins": {
            wanted: [name for kind, name in machine.plugins if kind == wanted] or None
            for wanted in ("Volume", "Network", "Authorization", "Log")
        },
        "SystemTime": request.timestamp(request.wall),
        "OSType": machine.os,
        "Architecture": machine.architecture,
        "NCPU": max(1, machine.resources.nano_cpus // 10**9),
        "MemTotal": machine.resources.memory_bytes,
        "GenericResources": [generic_json(item) for item in machine.resources.generic] or None,
        "Labels": [f"{key}={value}" for key, value in machine.engine_labels],
        "Swarm": swarm,
        "Warnings": swarm.get("Warnings"),
    }


async def _disk_usage(request: ApiRequest) -> Json:
    return {
        "LayersSize": 0,
        "Images": image_usage_json(request),
        "Containers": [
            summary_json(request, item) | {"SizeRootFs": 0}
            for item in request.daemon.containers.values()
        ],
        "Volumes": volume_usage_json(request),
        "BuildCache": None,
        "BuilderSize": 0,
    }


async def _plugins(request: ApiRequest) -> list[Json]:
    return []


async def _plugin(request: ApiRequest) -> None:
    raise ApiError(404, f'plugin "{request.ref}" not found')


ROUTES: Routes = {
    "GET /_ping": _ping,
    "HEAD /_ping": _ping,
    "GET /version": _version,
    "GET /info": _info,
    "GET /system/df": _disk_usage,
    "GET /plugins": _plugins,
    "GET /plugins/{ref:path}/json": _plugin,
}
