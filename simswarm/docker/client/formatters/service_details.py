"""`docker service inspect --pretty`.

Source: docker/cli cli/command/service/formatter.go (serviceInspectPrettyTemplate), as recorded.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker.units import ago, go_duration, optional, size, titled
from simswarm.swarm.base.time import Instant

Json = Mapping[str, Any]


def described(service: Json, networks: Mapping[str, str], now: Instant) -> str:
    """Describe a service for `inspect --pretty`. `networks`: their names by id."""
    spec = service["Spec"]
    task = spec["TaskTemplate"]
    container = task["ContainerSpec"]
    labels = sorted(spec.get("Labels", {}).items())
    attached = [networks.get(one["Target"], one["Target"]) for one in task.get("Networks") or ()]
    endpoint = spec.get("EndpointSpec") or {}
    lines = [
        "",
        f"ID:\t\t{service['ID']}",
        f"Name:\t\t{spec['Name']}",
        *titled("Labels:", (f" {key}={value}" if value else f" {key}" for key, value in labels)),
        *_mode(spec["Mode"]),
        *_update_status(service.get("UpdateStatus"), now),
        *_placement(task.get("Placement", {})),
        *_policy("UpdateConfig", "Update order:      ", spec.get("UpdateConfig")),
        *_policy("RollbackConfig", "Rollback order:    ", spec.get("RollbackConfig")),
        *_container(container),
        *_mounts(container.get("Mounts") or ()),
        *_files("Config", container.get("Configs") or ()),
        *_files("Secret", container.get("Secrets") or ()),
        *_log_driver(task.get("LogDriver")),
        *_resources(task.get("Resources") or {}),
        *optional("Networks: {} ", " ".join(attached)),
        f"Endpoint Mode:\t{endpoint.get('Mode', 'vip')}",
        *_ports(service.get("Endpoint", {}).get("Ports") or ()),
        *_health(container.get("Healthcheck")),
        "",
    ]
    return "\n".join(lines)


def _mode(mode: Json) -> list[str]:
    if "Replicated" in mode:
        return ["Service Mode:\tReplicated", f" Replicas:\t{mode['Replicated'].get('Replicas', 1)}"]
    return ["Service Mode:\tGlobal"] if "Global" in mode else ["Service Mode:"]


def _update_status(status: Json | None, now: Instant) -> list[str]:
    if not status:
        return []
    started, completed = (
        ago(status[key], now) if status.get(key) else "" for key in ("StartedAt", "CompletedAt")
    )
    return [
        "UpdateStatus:",
        f" State:\t\t{status['State']}",
        *optional(" Started:\t{}", started),
        *optional(" Completed:\t{}", completed if status["State"] == "completed" else ""),
        f" Message:\t{status['Message']}",
    ]


def _placement(placement: Json) -> list[str]:
    over = [one["Spread"]["SpreadDescriptor"] for one in placement.get("Preferences") or ()]
    return [
        "Placement:",
        *optional(" Constraints:\t[{}]", " ".join(placement.get("Constraints") or ())),
        *optional(" Preferences:   [{}]", " ".join(f"spread={one}" for one in over)),
        *optional(" Max Replicas Per Node:   {}", placement.get("MaxReplicas")),
    ]


def _policy(heading: str, order: str, policy: Json | None) -> list[str]:
    if policy is None:
        return []
    delay, monitor = policy.get("Delay"), policy.get("Monitor")
    return [
        f"{heading}:",
        f" Parallelism:\t{policy['Parallelism']}",
        *optional(" Delay:\t\t{}", delay and go_duration(delay)),
        f" On failure:\t{policy['FailureAction']}",
        *optional(" Monitoring Period: {}", monitor and go_duration(monitor)),
        f" Max failure ratio: {policy['MaxFailureRatio']:g}",
        f" {order}{policy['Order']}",
    ]


def _container(container: Json) -> list[str]:
    added, dropped = container.get("CapabilityAdd"), container.get("CapabilityDrop")
    sysctls, ulimits = container.get("Sysctls") or {}, container.get("Ulimits") or ()
    return [
        "ContainerSpec:",
        f" Image:\t\t{container['Image']}",
        *optional(" Args:\t\t{} ", " ".join(container.get("Args") or ())),
        *optional(" Env:\t\t{} ", " ".join(container.get("Env") or ())),
        *optional(" Dir:\t\t{}", container.get("Dir")),
        *([f" Init:\t\t{str(container['Init']).lower()}"] if "Init" in container else []),
        *optional(" User: {}", container.get("User")),
        *(["Capabilities:"] if added or dropped else []),
        *optional(" Add: {}", ", ".join(added or ())),
        *optional(" Drop: {}", ", ".join(dropped or ())),
        *titled("SysCtls:", (f" {key}: {value}" for key, value in sorted(sysctls.items()))),
        *titled("Ulimits:", (f" {one['Name']}: {one['Soft']}:{one['Hard']}" for one in ulimits)),
    ]


def _mounts(mounts: Sequence[Json]) -> list[str]:
    lines = ["Mounts:"] if mounts else []
    for one in mounts:
        lines += [
            f" Target:\t{one['Target']}",
            f"  Source:\t{one.get('Source', '')}",
            f"  ReadOnly:\t{str(one.get('ReadOnly', False)).lower()}",
            f"  Type:\t\t{one['Type']}",
        ]
    return lines


def _files(kind: str, wanted: Sequence[Json]) -> list[str]:
    lines = [f"{kind}s:"] if wanted else []
    for one in wanted:
        lines += [f" Target:\t{one['File']['Name']}", f"  Source:\t{one[f'{kind}Name']}"]
    return lines


def _log_driver(driver: Json | None) -> list[str]:
    if not driver:
        return []
    options = sorted(driver.get("Options", {}).items())
    shown = titled(" LogOpts:", (f"  {key}:       {value}" for key, value in options))
    return ["Log Driver:", f" Name:\t\t{driver['Name']}", *shown, ""]


def _resources(resources: Json) -> list[str]:
    lines = ["Resources:"]
    for heading in ("Reservations", "Limits"):
        amount = resources.get(heading) or {}
        cpus, memory = amount.get("NanoCPUs", 0), amount.get("MemoryBytes", 0)
        lines += [f" {heading}:"] if cpus or memory else []
        lines += optional("  CPU:\t\t{:g}", cpus / 1e9)
        lines += optional("  Memory:\t{}", memory and size(memory))
    return lines


def _ports(ports: Sequence[Json]) -> list[str]:
    lines = ["Ports:"] if ports else []
    for one in ports:
        lines += [
            f" PublishedPort = {one.get('PublishedPort', 0)}",
            f"  Protocol = {one['Protocol']}",
            f"  TargetPort = {one['TargetPort']}",
            f"  PublishMode = {one['PublishMode']}",
        ]
    if lines:
        lines[-1] += " "
    return lines


def _health(check: Json | None) -> list[str]:
    if not check:
        return []
    tests = "\n".join(f"\t Test = {one}" for one in check.get("Test") or ())
    return [
        " Healthcheck:",
        f"  Interval = {go_duration(check.get('Interval', 0))}",
        f"  Retries = {check.get('Retries', 0)}",
        f"  StartPeriod =\t{go_duration(check.get('StartPeriod', 0))}",
        f"  Timeout =\t{go_duration(check.get('Timeout', 0))}",
        f"  Tests:\n{tests} ",
        "",
    ]
