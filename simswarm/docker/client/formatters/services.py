"""Formats the output of `docker service ls`, `stack services` and `stack ls`.

Source: docker/cli cli/command/service/formatter.go, cli/command/stack/formatter.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.flags import ListFormat
from simswarm.docker.units import SHORT_ID, natural_sort_key, strip_image_digest
from simswarm.swarm.base.json_types import JsonMapping

SERVICES = Columns("ID Name Mode Replicas Image Ports", type="*service.serviceContext")
STACKS = Columns("Name Services", type="*formatter.stackContext")


def format_service_list(services: Sequence[JsonMapping], list_format: ListFormat) -> str:
    """Format the output of `service ls`, in natural sort order by name."""
    ordered = sorted(services, key=lambda service: natural_sort_key(service["Spec"]["Name"]))
    return format_list(SERVICES, [_build_service_row(service) for service in ordered], list_format)


def format_stack_list(
    services: Mapping[str, int], list_format: ListFormat, client: ClientChoice
) -> str:
    """Format the output of `stack ls`. `services` maps stack names to service counts."""
    columns = STACKS
    extra_fields = {}
    if not client.is_at_least(23):  # older clients also support Kubernetes
        columns = STACKS._replace(
            default_fields="Name Services Orchestrator", extra_fields="Namespace"
        )
        extra_fields = {"Orchestrator": "Swarm", "Namespace": ""}
    rows = [
        {"Name": name, "Services": str(services[name]), **extra_fields}
        for name in sorted(services, key=natural_sort_key)
    ]
    return format_list(columns, rows, list_format)


def _build_service_row(service: JsonMapping) -> JsonMapping:
    spec = service["Spec"]
    return {
        "ID": service["ID"][:SHORT_ID],
        "Name": spec["Name"],
        "Mode": format_mode(spec["Mode"]),
        "Replicas": _format_replicas(service),
        "Image": strip_image_digest(spec["TaskTemplate"]["ContainerSpec"]["Image"]),
        "Ports": _format_ports(service.get("Endpoint", {}).get("Ports") or ()),
    }


def format_mode(mode: JsonMapping) -> str:
    """Return a service's mode as `service ls` shows it, such as `replicated job`."""
    for key, words in (
        ("Global", "global"),
        ("ReplicatedJob", "replicated job"),
        ("GlobalJob", "global job"),
    ):
        if key in mode:
            return words
    return "replicated"


def _format_replicas(service: JsonMapping) -> str:
    spec = service["Spec"]
    status = service.get("ServiceStatus") or {}
    running = status.get("RunningTasks", 0)
    desired = status.get("DesiredTasks", 0)
    completed = status.get("CompletedTasks", 0)
    text = f"{running}/{desired}"
    if "ReplicatedJob" in spec["Mode"]:
        total = spec["Mode"]["ReplicatedJob"].get("TotalCompletions", 0)
        return f"{text} ({completed}/{total} completed)"
    if "GlobalJob" in spec["Mode"]:
        return f"{text} ({completed}/{desired + completed} completed)"
    max_per_node = spec["TaskTemplate"].get("Placement", {}).get("MaxReplicas", 0)
    return (
        f"{text} (max {max_per_node} per node)"
        if max_per_node and "Replicated" in spec["Mode"]
        else text
    )


def _format_ports(ports: Sequence[JsonMapping]) -> str:
    """Format the ingress ports, collapsing consecutive ports into ranges."""
    ingress_ports = sorted(
        (port.get("Protocol", "tcp"), port.get("PublishedPort", 0), port["TargetPort"])
        for port in ports
        if port.get("PublishMode", "ingress") == "ingress"
    )
    runs: list[list[tuple[str, int, int]]] = []
    for port in ingress_ports:
        last = runs[-1][-1] if runs else None
        if last is not None and port == (last[0], last[1] + 1, last[2] + 1):
            runs[-1].append(port)
        else:
            runs.append([port])
    texts = []
    for run in sorted(runs, key=lambda run: run[0][1]):
        (protocol, published, target) = run[0]
        (_, to_published, to_target) = run[-1]
        if len(run) > 1:
            texts.append(f"*:{published}-{to_published}->{target}-{to_target}/{protocol}")
        else:
            texts.append(f"*:{published}->{target}/{protocol}")
    return ", ".join(texts)
