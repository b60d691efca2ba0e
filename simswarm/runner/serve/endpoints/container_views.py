"""Containers as JSON of the Engine API. Settings that aren't simulated have Docker's defaults."""

from __future__ import annotations

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, omit_empty
from simswarm.docker.units import human_duration
from simswarm.runner.serve.daemons import LocalContainer, long_id
from simswarm.runner.serve.endpoints.images import IMAGE_CONFIG, image_id, volume_path
from simswarm.runner.serve.endpoints.network_views import (
    endpoint_json,
    endpoints_of,
    host_ports,
    task_of,
)
from simswarm.runner.serve.request import NEVER, ApiRequest
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.worlds.sim.machine.containers import Container


def _each(names: str, value: object) -> Json:
    return dict.fromkeys(names.split(), value)


_HOST_CONFIG = {
    **_each("Binds VolumesFrom Links SecurityOpt Devices DeviceCgroupRules DeviceRequests", None),
    **_each("BlkioWeightDevice BlkioDeviceReadBps BlkioDeviceWriteBps MemorySwappiness", None),
    **_each("BlkioDeviceReadIOps BlkioDeviceWriteIOps", None),
    **_each("ContainerIDFile VolumeDriver Cgroup PidMode UTSMode UsernsMode CgroupParent", ""),
    **_each("CpusetCpus CpusetMems", ""),
    **_each("OomScoreAdj CpuShares BlkioWeight CpuPeriod CpuQuota CpuRealtimePeriod CpuCount", 0),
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
    "RestartPolicy": {"Name": "", "MaximumRetryCount": 0},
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


def _mounts(request: ApiRequest, container: LocalContainer) -> list[Json]:
    task = task_of(request, container)
    return [
        {"Type": mount.kind, "Source": mount.source, "Destination": mount.target}
        | {"Mode": "", "RW": not mount.read_only, "Propagation": ""}
        | (
            {"Name": mount.source, "Source": volume_path(mount.source), "Driver": "local"}
            if mount.kind == "volume"
            else {}
        )
        for mount in (() if task is None else task.spec.container.mounts)
    ]


def summary_json(request: ApiRequest, container: LocalContainer) -> Json:
    """Convert a container to an entry of the list."""
    state, config = container.state, container.state.config
    words = (f"'{word}'" if " " in word else word for word in config.command + config.args)
    return {
        "Id": state.id,
        "Names": [f"/{config.name}"],
        "Image": config.image,
        "ImageID": image_id(config.image),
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
        "Status": _status_text(state, request.session.world.now),
        "HostConfig": {"NetworkMode": container.network_mode},
        "NetworkSettings": {"Networks": endpoints_of(request, container)},
        "Mounts": _mounts(request, container),
    }


def details_json(request: ApiRequest, container: LocalContainer) -> Json:
    """Convert a container as `docker inspect` shows it."""

    def timestamp(at: Instant | None) -> str:
        return NEVER if at is None else request.timestamp(request.host.wall(at))

    state, config = container.state, container.state.config
    words, folder = config.command + config.args, f"/var/lib/docker/containers/{state.id}"
    health = {"Status": health_of(state), "FailingStreak": 0, "Log": []}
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
            **omit_empty(Health=state.healthy is not None and health),
        },
        "Image": image_id(config.image),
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
            "Data": _each("LowerDir MergedDir UpperDir WorkDir", ""),
            "Name": "overlay2",
        },
        "Mounts": _mounts(request, container),
        "Config": {
            **IMAGE_CONFIG,
            "Hostname": config.hostname or state.id[:12],
            "User": config.options.user,
            "Tty": config.options.tty,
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
    hosts = [line.split() for line in options.hosts]
    return _HOST_CONFIG | {
        "LogConfig": {"Type": driver or "json-file", "Config": dict(options.log_options)},
        "NetworkMode": container.network_mode,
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
        **omit_empty(Init=options.init, Sysctls=dict(options.sysctls)),
        **container.settings,
    }


def _network_settings(request: ApiRequest, container: LocalContainer) -> Json:
    endpoints, sandbox = endpoints_of(request, container), long_id(container.state.id)
    bridge = endpoints.get("bridge") or endpoint_json("", "", "") | {"EndpointID": ""}
    per_network = ("IPAMConfig", "Links", "Aliases", "NetworkID", "DriverOpts")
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
