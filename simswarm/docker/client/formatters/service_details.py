"""Formats the output of `docker service inspect --pretty`.

Source: docker/cli cli/command/service/formatter.go (serviceInspectPrettyTemplate), as recorded.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simswarm.docker.units import (
    add_title_line,
    format_go_duration,
    format_label_lines,
    format_optional_line,
    format_size,
    format_time_ago,
)
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import Instant


def describe_service(service: JsonMapping, networks: Mapping[str, str], now: Instant) -> str:
    """Format a service for `inspect --pretty`. `networks` maps network IDs to names."""
    spec = service["Spec"]
    task = spec["TaskTemplate"]
    container = task["ContainerSpec"]
    attached = [
        networks.get(network["Target"], network["Target"]) for network in task.get("Networks") or ()
    ]
    endpoint = spec.get("EndpointSpec") or {}
    lines = [
        "",
        f"ID:\t\t{service['ID']}",
        f"Name:\t\t{spec['Name']}",
        *format_label_lines("Labels:", spec.get("Labels", {}), prefix=" "),
        *_format_service_mode(spec["Mode"]),
        *_format_update_status(service.get("UpdateStatus"), now),
        *_format_placement(task.get("Placement", {})),
        *_format_update_policy("UpdateConfig", "Update order:      ", spec.get("UpdateConfig")),
        *_format_update_policy("RollbackConfig", "Rollback order:    ", spec.get("RollbackConfig")),
        *_format_container_spec(container),
        *_format_mounts(container.get("Mounts") or ()),
        *_format_file_references("Config", container.get("Configs") or ()),
        *_format_file_references("Secret", container.get("Secrets") or ()),
        *_format_log_driver(task.get("LogDriver")),
        *_format_resources(task.get("Resources") or {}),
        *format_optional_line("Networks: {} ", " ".join(attached)),
        f"Endpoint Mode:\t{endpoint.get('Mode', 'vip')}",
        *_format_ports(service.get("Endpoint", {}).get("Ports") or ()),
        *_format_health_check(container.get("Healthcheck")),
        "",
    ]
    return "\n".join(lines)


def _format_service_mode(mode: JsonMapping) -> list[str]:
    if "Replicated" in mode:
        return ["Service Mode:\tReplicated", f" Replicas:\t{mode['Replicated'].get('Replicas', 1)}"]
    return ["Service Mode:\tGlobal"] if "Global" in mode else ["Service Mode:"]


def _format_update_status(status: JsonMapping | None, now: Instant) -> list[str]:
    if not status:
        return []
    started, completed = (
        format_time_ago(status[key], now) if status.get(key) else ""
        for key in ("StartedAt", "CompletedAt")
    )
    return [
        "UpdateStatus:",
        f" State:\t\t{status['State']}",
        *format_optional_line(" Started:\t{}", started),
        *format_optional_line(
            " Completed:\t{}", completed if status["State"] == "completed" else ""
        ),
        f" Message:\t{status['Message']}",
    ]


def _format_placement(placement: JsonMapping) -> list[str]:
    labels = [entry["Spread"]["SpreadDescriptor"] for entry in placement.get("Preferences") or ()]
    return [
        "Placement:",
        *format_optional_line(" Constraints:\t[{}]", " ".join(placement.get("Constraints") or ())),
        *format_optional_line(
            " Preferences:   [{}]", " ".join(f"spread={label}" for label in labels)
        ),
        *format_optional_line(" Max Replicas Per Node:   {}", placement.get("MaxReplicas")),
    ]


def _format_update_policy(heading: str, order: str, policy: JsonMapping | None) -> list[str]:
    if policy is None:
        return []
    delay = policy.get("Delay")
    monitor = policy.get("Monitor")
    return [
        f"{heading}:",
        f" Parallelism:\t{policy['Parallelism']}",
        *format_optional_line(" Delay:\t\t{}", format_go_duration(delay) if delay else None),
        f" On failure:\t{policy['FailureAction']}",
        *format_optional_line(
            " Monitoring Period: {}", format_go_duration(monitor) if monitor else None
        ),
        f" Max failure ratio: {policy['MaxFailureRatio']:g}",
        f" {order}{policy['Order']}",
    ]


def _format_container_spec(container: JsonMapping) -> list[str]:
    added = container.get("CapabilityAdd")
    dropped = container.get("CapabilityDrop")
    sysctls = container.get("Sysctls") or {}
    ulimits = container.get("Ulimits") or ()
    return [
        "ContainerSpec:",
        f" Image:\t\t{container['Image']}",
        *format_optional_line(" Args:\t\t{} ", " ".join(container.get("Args") or ())),
        *format_optional_line(" Env:\t\t{} ", " ".join(container.get("Env") or ())),
        *format_optional_line(" Dir:\t\t{}", container.get("Dir")),
        *([f" Init:\t\t{str(container['Init']).lower()}"] if "Init" in container else []),
        *format_optional_line(" User: {}", container.get("User")),
        *(["Capabilities:"] if added or dropped else []),
        *format_optional_line(" Add: {}", ", ".join(added or ())),
        *format_optional_line(" Drop: {}", ", ".join(dropped or ())),
        *add_title_line("SysCtls:", (f" {key}: {value}" for key, value in sorted(sysctls.items()))),
        *add_title_line(
            "Ulimits:",
            (f" {ulimit['Name']}: {ulimit['Soft']}:{ulimit['Hard']}" for ulimit in ulimits),
        ),
    ]


def _format_mounts(mounts: Sequence[JsonMapping]) -> list[str]:
    lines = ["Mounts:"] if mounts else []
    for mount in mounts:
        lines += [
            f" Target:\t{mount['Target']}",
            f"  Source:\t{mount.get('Source', '')}",
            f"  ReadOnly:\t{str(mount.get('ReadOnly', False)).lower()}",
            f"  Type:\t\t{mount['Type']}",
        ]
    return lines


def _format_file_references(kind: str, references: Sequence[JsonMapping]) -> list[str]:
    # The config of a credential spec has a `Runtime` target instead of a file.
    files = [reference for reference in references if "File" in reference]
    lines = [f"{kind}s:"] if files else []
    for reference in files:
        lines += [
            f" Target:\t{reference['File']['Name']}",
            f"  Source:\t{reference[f'{kind}Name']}",
        ]
    return lines


def _format_log_driver(driver: JsonMapping | None) -> list[str]:
    if not driver:
        return []
    options = sorted(driver.get("Options", {}).items())
    option_lines = add_title_line(
        " LogOpts:", (f"  {key}:       {value}" for key, value in options)
    )
    return ["Log Driver:", f" Name:\t\t{driver['Name']}", *option_lines, ""]


def _format_resources(resources: JsonMapping) -> list[str]:
    lines = ["Resources:"]
    for heading in ("Reservations", "Limits"):
        amount = resources.get(heading) or {}
        cpus = amount.get("NanoCPUs", 0)
        memory = amount.get("MemoryBytes", 0)
        if cpus or memory:
            lines.append(f" {heading}:")
        lines += format_optional_line("  CPU:\t\t{:g}", cpus / 1e9)
        lines += format_optional_line("  Memory:\t{}", format_size(memory) if memory else None)
    return lines


def _format_ports(ports: Sequence[JsonMapping]) -> list[str]:
    lines = ["Ports:"] if ports else []
    for port in ports:
        lines += [
            f" PublishedPort = {port.get('PublishedPort', 0)}",
            f"  Protocol = {port['Protocol']}",
            f"  TargetPort = {port['TargetPort']}",
            f"  PublishMode = {port['PublishMode']}",
        ]
    if lines:
        lines[-1] += " "
    return lines


def _format_health_check(check: JsonMapping | None) -> list[str]:
    if not check:
        return []
    tests = "\n".join(f"\t Test = {argument}" for argument in check.get("Test") or ())
    return [
        " Healthcheck:",
        f"  Interval = {format_go_duration(check.get('Interval', 0))}",
        f"  Retries = {check.get('Retries', 0)}",
        f"  StartPeriod =\t{format_go_duration(check.get('StartPeriod', 0))}",
        f"  Timeout =\t{format_go_duration(check.get('Timeout', 0))}",
        f"  Tests:\n{tests} ",
        "",
    ]
