"""`docker service ls`, `stack services` and `stack ls`.

Source: docker/cli cli/command/service/formatter.go, cli/command/stack/formatter.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.flags import ListFormat
from simswarm.docker.units import SHORT_ID, natural_sort_key, plain_image

Json = Mapping[str, Any]

SERVICES = Columns("ID Name Mode Replicas Image Ports", type="*service.serviceContext")
STACKS = Columns("Name Services", type="*formatter.stackContext")


def service_list(services: Sequence[Json], list_format: ListFormat) -> str:
    """Print services in natural order of their names."""
    ordered = sorted(services, key=lambda one: natural_sort_key(one["Spec"]["Name"]))
    return format_list(SERVICES, [_row(one) for one in ordered], list_format)


def stack_list(services: Mapping[str, int], list_format: ListFormat, client: ClientChoice) -> str:
    """Print stacks with their numbers of services."""
    columns, more = STACKS, {}
    if not client.is_at_least(23):  # it also deploys to Kubernetes
        columns = STACKS._replace(shown="Name Services Orchestrator", more="Namespace")
        more = {"Orchestrator": "Swarm", "Namespace": ""}
    rows = [
        {"Name": name, "Services": str(services[name]), **more}
        for name in sorted(services, key=natural_sort_key)
    ]
    return format_list(columns, rows, list_format)


def _row(service: Json) -> Json:
    spec = service["Spec"]
    return {
        "ID": service["ID"][:SHORT_ID],
        "Name": spec["Name"],
        "Mode": mode_words(spec["Mode"]),
        "Replicas": _replicas(service),
        "Image": plain_image(spec["TaskTemplate"]["ContainerSpec"]["Image"]),
        "Ports": _ports(service.get("Endpoint", {}).get("Ports") or ()),
    }


def mode_words(mode: Json) -> str:
    """Write a service's mode in words."""
    for key, words in (
        ("Global", "global"),
        ("ReplicatedJob", "replicated job"),
        ("GlobalJob", "global job"),
    ):
        if key in mode:
            return words
    return "replicated"


def _replicas(service: Json) -> str:
    spec, status = service["Spec"], service.get("ServiceStatus") or {}
    running, desired = status.get("RunningTasks", 0), status.get("DesiredTasks", 0)
    completed = status.get("CompletedTasks", 0)
    text = f"{running}/{desired}"
    if "ReplicatedJob" in spec["Mode"]:
        total = spec["Mode"]["ReplicatedJob"].get("TotalCompletions", 0)
        return f"{text} ({completed}/{total} completed)"
    if "GlobalJob" in spec["Mode"]:
        return f"{text} ({completed}/{desired + completed} completed)"
    most = spec["TaskTemplate"].get("Placement", {}).get("MaxReplicas", 0)
    return f"{text} (max {most} per node)" if most and "Replicated" in spec["Mode"] else text


def _ports(ports: Sequence[Json]) -> str:
    """Write the ports of the ingress network, successive ones as a range."""
    known = sorted(
        (one.get("Protocol", "tcp"), one.get("PublishedPort", 0), one["TargetPort"])
        for one in ports
        if one.get("PublishMode", "ingress") == "ingress"
    )
    runs: list[list[tuple[str, int, int]]] = []
    for port in known:
        last = runs[-1][-1] if runs else None
        if last is not None and port == (last[0], last[1] + 1, last[2] + 1):
            runs[-1].append(port)
        else:
            runs.append([port])
    texts = []
    for run in sorted(runs, key=lambda one: one[0][1]):
        (protocol, published, target), (_, to_published, to_target) = run[0], run[-1]
        if len(run) > 1:
            texts.append(f"*:{published}-{to_published}->{target}-{to_target}/{protocol}")
        else:
            texts.append(f"*:{published}->{target}/{protocol}")
    return ", ".join(texts)
