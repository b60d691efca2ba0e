"""Containers as JSON of the Engine API. Settings that aren't simulated have Docker's defaults."""

from __future__ import annotations

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, omit_empty
from simswarm.docker.api.service_json import health_json, mount_json
from simswarm.docker.units import human_duration
from simswarm.serve.daemons import LocalContainer, long_id
from simswarm.serve.endpoints.images import IMAGE_CONFIG
from simswarm.serve.endpoints.network_views import (
    PREDEFINED,
    endpoint_json,
    endpoints_of,
    host_ports,
    task_of,
)
from simswarm.serve.local_volumes import volume_name, volume_path
from simswarm.serve.probes import Probes
from simswarm.serve.request import NEVER, ApiRequest
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.worlds.sim.machine.containers import Container


def _each(names: str, value: object) -> Json:
    return dict.fromkeys(names.split(), value)


_HOST_CONFIG = {
    **_each("Binds VolumesFrom Links Devices DeviceCgroupRules DeviceRequests", None),
    **_each("BlkioWeightDevice BlkioDeviceReadBps BlkioDeviceWriteBps MemorySwappiness", None),
    **_each("BlkioDeviceReadIOps BlkioDeviceWriteIOps", None),
    **_each("ContainerIDFile VolumeDriver Cgroup PidMode UTSMode UsernsMode CgroupParent", ""),
    **_each("CpusetCpus CpusetMems", ""),
    **_each("CpuShares BlkioWeight CpuPeriod CpuQuota CpuRealtimePeriod CpuCount", 0),
    **_each("CpuRealtimeRuntime KernelMemory KernelMemoryTCP MemoryReservation MemorySwap", 0),
    **_each("CpuPercent IOMaximumIOps IOMaximumBandwidth", 0),
    **_each("Privileged PublishAllPorts OomKillDisable", False),
    "MaskedPaths": [
        *(f"/proc/{name}" for name in ("asound", "acpi", "kcore", "keys", "latency_stats")),
        *(f"/proc/{name}" for name in ("timer_list", "timer_stats", "sched_debug", "scsi")),
        "/sys/firmware",
    ],
    "ReadonlyPaths": [f"/proc/{name}" for name in ("bus", "fs", "irq", "sys", "sysrq-trigger")],
    "PortBindings": {},
    "CgroupnsMode": "host",
    "IpcMode": "private",
    "ShmSize": 64 * 2**20,
    "Runtime": "runc",
    "ConsoleSize": [0, 0],
    "Isolation": "default",
}
_MEMORY = (
    "active_anon active_file cache dirty inactive_anon inactive_file mapped_file pgfault "
    "pgmajfault pgpgin pgpgout rss rss_huge unevictable writeback"
)
_DISK = (
    "io_service_bytes io_serviced io_queue io_service_time io_wait_time io_merged io_time sectors"
)
_ANY_ADDRESSES = ("0.0.0.0", "::")
_TRAFFIC = "bytes packets errors dropped"


def find_container(request: ApiRequest, ref: str) -> LocalContainer:
    """Look a container of the node up by name or by a prefix of its id."""
    known = request.daemon.containers.values()
    found = [item for item in known if item.state.config.name == ref.removeprefix("/")]
    found = found or [item for item in known if ref and item.state.id.startswith(ref)]
    if len(found) > 1:
        raise ApiError(500, f"Multiple IDs found with provided prefix: {ref}")
    if not found:
        raise ApiError(404, f"No such container: {ref}")
    return found[0]


def _status(state: Container) -> str:
    return "running" if state.running else "created" if state.ended is None else "exited"


def health_of(state: Container) -> str:
    """Return Docker's word for a container's health."""
    if state.healthy is None:
        return "none"
    if state.healthy:
        return "healthy"
    return "starting" if state.unhealthy_at is None else "unhealthy"


def _status_text(state: Container, now: Instant) -> str:
    if state.running:
        health = health_of(state).replace("starting", "health: starting")
        return f"Up {human_duration(now - (state.started or 0))} ({health})".removesuffix(" (none)")
    if state.ended is None:
        return "Created"
    return f"Exited ({state.exit_code}) {human_duration(now - state.ended)} ago"


def _mounts(state: Container) -> list[Json]:
    found = []
    for mount in state.config.mounts:
        shown = {"Type": mount.kind, "Source": mount.source, "Destination": mount.target}
        if mount.kind == "volume":
            name = volume_name(state, mount)
            shown |= {"Name": name, "Source": volume_path(name), "Driver": "local"}
        found.append({**shown, "Mode": "", "RW": not mount.read_only, "Propagation": ""})
    return found


def _image_name(request: ApiRequest, state: Container) -> str:
    """Return the name of a container's image, or its id if the name no longer stands for it."""
    named = request.host.engine.images.find(state.config.image)
    return state.config.image if named and named.id == state.image.id else state.image.id


def summary_json(request: ApiRequest, container: LocalContainer) -> Json:
    """Convert a container to an entry of the list."""
    state, config = container.state, container.state.config
    probes = _probes(request, container)
    words = (f"'{word}'" if " " in word else word for word in config.command + config.args)
    return {
        "Id": state.id,
        "Names": [f"/{config.name}"],
        "Image": _image_name(request, state),
        "ImageID": state.image.id,
        "Command": " ".join(words),
        "Created": request.shown(request.host.wall(container.created)) // SECOND,
        "Ports": [
            {"IP": address, "PrivatePort": port.target, "PublicPort": port.published}
            | {"Type": port.protocol}
            for port in host_ports(task_of(request, container))
            for address in _ANY_ADDRESSES
        ],
        "Labels": dict(config.labels),
        "State": _status(state),
        "Status": _status_text(state, request.now),
        "HostConfig": {"NetworkMode": _network_mode(request, container)},
        "Health": {"Status": health_of(state), "FailingStreak": probes.failing_streak},
        "NetworkSettings": {"Networks": endpoints_of(request, container)},
        "Mounts": _mounts(state),
    }


def _probes(request: ApiRequest, container: LocalContainer) -> Probes:
    request.daemon.follow_probes(request.host, container, request.now)
    return container.probes


def _health(request: ApiRequest, container: LocalContainer) -> Json:
    if container.state.healthy is None:
        return {}
    probes = _probes(request, container)
    log = [
        dict.fromkeys(("Start", "End"), request.timestamp(request.host.wall(probe.at)))
        | {"ExitCode": probe.exit_code, "Output": probe.output}
        for probe in probes.log
    ]
    status = health_of(container.state)
    return {"Status": status, "FailingStreak": probes.failing_streak, "Log": log}


def _network_mode(request: ApiRequest, container: LocalContainer) -> str:
    is_named = container.network_mode == "default" and request.api.newest >= 45
    return "bridge" if is_named else container.network_mode


def details_json(request: ApiRequest, container: LocalContainer) -> Json:
    """Convert a container as `docker inspect` shows it."""

    def timestamp(at: Instant | None) -> str:
        return NEVER if at is None else request.timestamp(request.host.wall(at))

    state, config = container.state, container.state.config
    words, folder = config.command + config.args, f"/var/lib/docker/containers/{state.id}"
    return {
        "Id": state.id,
        "Created": timestamp(container.created),
        "Path": words[0] if words else "",
        "Args": words[1:],
        "State": {
            "Status": _status(state),
            "Running": state.running,
            **_each("Paused Restarting OOMKilled Dead", False),
            "Pid": int(state.running),
            "ExitCode": state.exit_code or 0,
            "Error": "",
            "StartedAt": timestamp(state.started),
            "FinishedAt": timestamp(state.ended),
            **omit_empty(Health=_health(request, container)),
        },
        "Image": state.image.id,
        "ResolvConfPath": f"{folder}/resolv.conf",
        "HostnamePath": f"{folder}/hostname",
        "HostsPath": f"{folder}/hosts",
        "LogPath": f"{folder}/{state.id}-json.log",
        "Name": f"/{config.name}",
        "RestartCount": 0,
        "Driver": "overlay2",
        "Platform": "linux",
        **_each("MountLabel ProcessLabel AppArmorProfile", ""),
        "ExecIDs": None,
        "HostConfig": _host_config(request, container),
        "GraphDriver": {
            "Data": _each("LowerDir MergedDir UpperDir WorkDir", "") | {"ID": state.id},
            "Name": "overlay2",
        },
        "Mounts": _mounts(state),
        "Config": {
            **IMAGE_CONFIG,
            "Hostname": config.hostname or state.id[:12],
            "User": config.options.user,
            "Tty": config.options.tty,
            "OpenStdin": config.options.open_stdin,
            "StdinOnce": container.stdin_once,
            **omit_empty(Healthcheck=config.health and health_json(config.health)),
            "Env": config.env,
            "Cmd": config.args or None,
            "Image": config.image,
            "WorkingDir": config.options.directory,
            "Entrypoint": config.command or None,
            "Labels": dict(config.labels),
        },
        "NetworkSettings": _network_settings(request, container),
    }


def usage_json(request: ApiRequest, container: LocalContainer) -> Json:
    """Return the counters of `docker stats`, which are all 0, and the container's limits."""
    machine = request.host.config.description.resources
    cpus = max(1, machine.nano_cpus // 10**9)
    times = _each("total_usage usage_in_kernelmode usage_in_usermode", 0)
    cpu = {
        "cpu_usage": times | {"percpu_usage": [0] * cpus},
        "system_cpu_usage": 0,
        "online_cpus": cpus,
        "throttling_data": _each("periods throttled_periods throttled_time", 0),
    }
    memory = {f"{prefix}{name}": 0 for prefix in ("", "total_") for name in _MEMORY.split()}
    limit = container.state.config.memory_bytes or machine.memory_bytes
    memory |= _each("hierarchical_memory_limit hierarchical_memsw_limit", limit)
    traffic = (f"{way}_{name}" for way in ("rx", "tx") for name in _TRAFFIC.split())
    return {
        "blkio_stats": {f"{name}_recursive": [] for name in _DISK.split()},
        "num_procs": 0,
        "storage_stats": {},
        "cpu_stats": cpu,
        "precpu_stats": cpu,
        "memory_stats": {"usage": 0, "max_usage": 0, "stats": memory, "limit": limit},
        "networks": {"eth0": dict.fromkeys(traffic, 0)},
    }


def _host_config(request: ApiRequest, container: LocalContainer) -> Json:
    config, task = container.state.config, task_of(request, container)
    options = config.options
    driver = "" if task is None else task.log_driver
    mounts = [mount_json(one) for one in (task.spec.container.mounts if task else ())]
    hosts = [line.split() for line in options.hosts]
    return _HOST_CONFIG | {
        "LogConfig": {"Type": driver or "json-file", "Config": dict(options.log_options)},
        "RestartPolicy": {"Name": "no" * (request.api.newest >= 44), "MaximumRetryCount": 0},
        "OomScoreAdj": options.oom_score_adj,
        "SecurityOpt": (options.security and options.security.options) or None,
        "AutoRemove": container.auto_remove,
        "CapAdd": options.capabilities_add or None,
        "CapDrop": options.capabilities_drop or None,
        "Dns": options.nameservers or None,
        "DnsOptions": options.dns_options or None,
        "DnsSearch": options.dns_search or None,
        "ExtraHosts": [f"{name}:{words[0]}" for words in hosts for name in words[1:]] or None,
        "GroupAdd": options.groups or None,
        "ReadonlyRootfs": options.read_only,
        "Memory": config.memory_bytes,
        "NanoCpus": config.nano_cpus,
        "PidsLimit": options.pids or None,
        "Ulimits": [
            {"Name": limit.name, "Hard": limit.hard, "Soft": limit.soft}
            for limit in options.ulimits
        ],
        **omit_empty(Init=options.init, Sysctls=dict(options.sysctls), Mounts=mounts),
        **container.settings,
        "NetworkMode": _network_mode(request, container),
    }


def _with_names(request: ApiRequest, state: Container, endpoint: Json) -> Json:
    """Add a container's names in a network. Before API 1.45, its short id is an alias."""
    if request.api.newest < 44:
        return endpoint
    own = [state.id[:12], state.config.hostname or state.id[:12]]
    aliases = [alias for alias in endpoint["Aliases"] or () if alias != own[0]]
    names = list(dict.fromkeys([state.config.name, *aliases, *own]))
    if request.api.asked < 45:
        aliases = list(dict.fromkeys(aliases + own))
    return endpoint | {"Aliases": aliases or None, "DNSNames": names}


def _network_settings(request: ApiRequest, container: LocalContainer) -> Json:
    sandbox = long_id(container.state.id)
    endpoints = {
        name: endpoint if name in PREDEFINED else _with_names(request, container.state, endpoint)
        for name, endpoint in endpoints_of(request, container).items()
    }
    bridge = endpoints.get("bridge") or endpoint_json("", "", "") | {"EndpointID": ""}
    per_network = (
        "IPAMConfig",
        "Links",
        "Aliases",
        "NetworkID",
        "DriverOpts",
        "GwPriority",
        "DNSNames",
    )
    return {
        **_each("Bridge LinkLocalIPv6Address", ""),
        **_each("SecondaryIPAddresses SecondaryIPv6Addresses", None),
        "SandboxID": sandbox,
        "SandboxKey": f"/var/run/docker/netns/{sandbox[:12]}",
        "HairpinMode": False,
        "LinkLocalIPv6PrefixLen": 0,
        "Ports": {
            f"{port.target}/{port.protocol}": [
                {"HostIp": address, "HostPort": str(port.published)} for address in _ANY_ADDRESSES
            ]
            for port in host_ports(task_of(request, container))
        },
        **{key: value for key, value in bridge.items() if key not in per_network},
        "Networks": endpoints,
    }
