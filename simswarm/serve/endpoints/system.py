"""Serve the system endpoints: `/_ping`, `/version`, `/info`, `/system/df` and `/plugins`."""

from __future__ import annotations

import re
from uuid import UUID

from starlette.responses import PlainTextResponse, Response

from simswarm import __version__
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import generic_resource_to_json
from simswarm.scenario.model.machines import to_image_architecture
from simswarm.serve.daemons import make_docker_id
from simswarm.serve.endpoints.container_views import build_container_summary
from simswarm.serve.endpoints.images import build_image_disk_usage
from simswarm.serve.endpoints.swarm import swarm_info
from simswarm.serve.endpoints.volumes import build_volume_disk_usage
from simswarm.serve.request import ApiRequest, Routes
from simswarm.swarm.base.json_types import JsonObject

_KERNEL = "simulated"
_CONSTANT_INFO: JsonObject = {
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
        state = request.node.lifecycle.info.state
        role = "manager" if request.node.manager else "worker"
        headers["Builder-Version"] = "2"
        headers["Swarm"] = f"{state}/{role}" if state == "active" else state
    return PlainTextResponse("OK" if request.http.method == "GET" else "", headers=headers)


async def _get_version(request: ApiRequest) -> JsonObject:
    details = {
        "ApiVersion": f"1.{request.api.newest}",
        "MinAPIVersion": f"1.{request.api.oldest}",
        "GitCommit": "simswarm",
        "GoVersion": "none",
        "Os": request.host.config.description.os,
        "Arch": to_image_architecture(request.host.config.description.architecture),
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


def _build_version_specific_info(request: ApiRequest) -> JsonObject:
    """Return the fields of `/info` whose values depend on the Docker Engine version."""
    id = make_docker_id(request.name)
    runtimes = ["io.containerd.runc.v2", "runc"]
    is_old = request.api.newest < 42
    if request.api.newest < 43:
        runtimes.append("io.containerd.runtime.v1.linux")
    return {
        "ID": ":".join(re.findall("....", id[:48].upper())) if is_old else str(UUID(id[:32])),
        "ServerVersion": request.api.release,
        "Runtimes": {name: {"path": "runc", "status": {}} for name in sorted(runtimes)},
        "SecurityOptions": [f"name=seccomp,profile={'default' if is_old else 'builtin'}"],
    }


async def _get_info(request: ApiRequest) -> JsonObject:
    swarm = await swarm_info(request)
    machine = request.host.config.description
    containers = request.daemon.containers.values()
    running = sum(container.state.running for container in containers)
    return _CONSTANT_INFO | {
        **_build_version_specific_info(request),
        "Name": machine.hostname,
        "Containers": len(containers),
        "ContainersRunning": running,
        "ContainersStopped": len(containers) - running,
        "Images": len(request.host.engine.images.by_id),
        "Plugins": {
            plugin_kind: [name for kind, name in machine.plugins if kind == plugin_kind] or None
            for plugin_kind in ("Volume", "Network", "Authorization", "Log")
        },
        "SystemTime": request.timestamp(request.wall),
        "OSType": machine.os,
        "Architecture": machine.architecture,
        "NCPU": max(1, machine.resources.nano_cpus // 10**9),
        "MemTotal": machine.resources.memory_bytes,
        "GenericResources": [generic_resource_to_json(item) for item in machine.resources.generic]
        or None,
        "Labels": [f"{key}={value}" for key, value in machine.engine_labels],
        "Swarm": swarm,
        "Warnings": swarm.get("Warnings"),
    }


async def _get_disk_usage(request: ApiRequest) -> JsonObject:
    return {
        "LayersSize": 0,
        "Images": build_image_disk_usage(request),
        "Containers": [
            build_container_summary(request, item) | {"SizeRootFs": 0}
            for item in request.daemon.containers.values()
        ],
        "Volumes": build_volume_disk_usage(request),
        "BuildCache": None,
        "BuilderSize": 0,
    }


async def _list_plugins(request: ApiRequest) -> list[JsonObject]:
    return []


async def _inspect_plugin(request: ApiRequest) -> None:
    raise ApiError(404, f'plugin "{request.ref}" not found')


ROUTES: Routes = {
    "GET /_ping": _ping,
    "HEAD /_ping": _ping,
    "GET /version": _get_version,
    "GET /info": _get_info,
    "GET /system/df": _get_disk_usage,
    "GET /plugins": _list_plugins,
    "GET /plugins/{ref:path}/json": _inspect_plugin,
}
