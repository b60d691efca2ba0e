"""Generates a starter scenario for a user's stack, with every assumption written explicitly.

Invariants:
    I1. The generated text never contains the value of a variable. Settings that would reveal a
        value are omitted, and are assumed when the scenario runs.

`cli/init.py` finds the stack file and saves the result.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario import proxies
from simswarm.scenario.cluster_assumptions import assumed_settings
from simswarm.scenario.grammar.durations import serialize_distribution
from simswarm.scenario.inference import infer_applications
from simswarm.scenario.loading.load import Settings, derive_default_name, load_scenario
from simswarm.scenario.loading.write import format_flow_style, format_scalar, format_scenario_data
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import TAKES
from simswarm.scenario.model.machines import DEFAULT_BOOT, DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.scenario.model.traffic import CheckingBalancer
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.base.printable import escape_for_single_line
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.image_names import is_same_image
from simswarm.swarm.model.specs import Replicated
from simswarm.worlds.sim.machine.images import LISTEN, ImageBehaviour

_COMMENT_COLUMN = 32
_WINDOW = "outage..outage + 2m"


class FirstScenario(NamedTuple):
    """A generated starter scenario, in which a node that runs the user's stack loses power."""

    text: str
    settings: tuple[str, ...]
    """The `--set` arguments needed to run the scenario, for values that can't be stored in its
    YAML.
    """


def generate_first_scenario(
    stack: Sequence[Path], variables: Settings, paths: Mapping[str, str | list[str]]
) -> FirstScenario:
    """Generate a starter scenario for a stack.

    Args:
        stack: The stack's files, which are merged.
        variables: The `env` settings used to read the stack.
        paths: The values to write for the keys `stack` and `env_file`.

    Raises:
        ScenarioErrors: A file can't be read, or docker refuses the stack.
    """
    source = format_scenario_data({"simswarm": 1, "stack": [str(file) for file in stack]})
    try:
        scenario = load_scenario(source, variables)
    except ScenarioErrors:
        scenario = load_scenario(source, {**variables, "cluster.client": NEWEST_CLIENT})
    writer, head = (
        _StarterScenarioWriter(scenario),
        {"name": derive_default_name(str(stack[0])), **paths},
    )
    sections = (
        writer.format_header(head),
        writer.format_cluster(),
        writer.format_images(),
        writer.format_applications(),
        writer.format_traffic(),
        writer.format_events(),
        writer.format_expectations(),
    )
    texts = ("".join(f"{line}\n" for line in section) for section in sections)
    client = scenario.cluster.client
    settings = (f"cluster.client={client}",) if client and not writer.has_cluster else ()
    return FirstScenario("\n".join(filter(None, texts)), settings)


def _format_line(text: str, comment: str = "") -> str:
    return (
        f"{text:<{_COMMENT_COLUMN - 2}}  # {escape_for_single_line(comment)}" if comment else text
    )


def list_entry_flows(services: Services) -> Iterator[dict[str, Any]]:
    """Yield a flow for each service that clients can reach, on its own port or through a proxy."""
    for service in services:
        ports = service.tcp_ports
        if not ports or service.is_job or service.spec.mode == Replicated(0):
            continue
        via = {} if any(port.mode == "ingress" for port in ports) else {"via": "host"}
        routed = [backend for backend in services if proxies.find_routing_label(service, backend)]
        for backend in routed:
            name = f"{backend.name}-through-{service.name}"
            yield {"name": name, "to": backend.name, "through": service.name, **via, "rate": "5/s"}
        if not routed:
            yield {"name": service.name, "to": service.name, **via, "rate": "5/s"}


class _StarterScenarioWriter:
    """Generator of the YAML lines for each section of the starter scenario."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario, self._services = scenario, Services(scenario)
        self._flows = list(list_entry_flows(self._services))
        traffic = tuple(map(Flow.model_validate, self._flows))
        self._inferred = infer_applications(scenario.model_copy(update={"traffic": traffic}))
        self._assumptions = {
            assumption.key: assumption
            for assumption in (*self._inferred.assumptions, *self._inferred.advice)
        }
        self._assumed = assumed_settings(scenario)
        used = {name for stack in scenario.stack for name in stack.variables}
        self._values = [
            value for name, value in scenario.variables.items() if name in used and value
        ]
        self.has_cluster = not any(
            self._contains_variable_value(f"{assumption.key} {assumption.value}")
            for assumption in scenario.assumed
        )
        """False if the text omits `cluster`, so that a run assumes the settings the stack needs."""

    def _contains_variable_value(self, text: str) -> bool:
        return any(
            re.search(rf"(?<![A-Za-z0-9]){re.escape(value)}(?![A-Za-z0-9])", text)
            for value in self._values
        )

    def format_header(self, keys: Mapping[str, Any]) -> Iterator[str]:
        yield "# Everything but the stack is an assumption. Review it: the verdict depends on it."
        yield "simswarm: 1"
        yield from (f"{key}: {format_flow_style(value)}" for key, value in keys.items())
        yield "title: A node loses power for a minute"
        yield _format_line("begin: converged", "time 0 is when every task listens")

    def format_cluster(self) -> Iterator[str]:
        cluster, assumed = self._scenario.cluster, dict(self._assumed.get("cluster", {}))
        if not self.has_cluster:
            yield "# The stack's cluster requirements depend on variables, so runs infer them."
            if cluster.client:
                yield f"# Older clients refuse the stack: add --set cluster.client={cluster.client}"
            return
        assumed.pop("node", None)
        cpus, memory = cluster.node.cpus or DEFAULT_CPUS, cluster.node.memory or DEFAULT_MEMORY
        boot = format_duration(DEFAULT_BOOT)
        node = {"cpus": cpus // 10**9, "memory": f"{memory >> 30}g", "boot": boot}
        yield "cluster:"
        for role in ("managers", "workers"):
            comment = "enough to place every task" if assumed.pop(role, None) else ""
            yield _format_line(f"  {role}: {getattr(cluster, role)}", comment)
        if (cpus, memory) != (DEFAULT_CPUS, DEFAULT_MEMORY):
            yield "  # large enough for the stack's reservations and limits"
        yield _format_line(
            f"  node: {format_flow_style(node)}", "of each node; boot: time until dockerd responds"
        )
        yield _format_line(
            f"  network: {cluster.network.profile}", "or wan, or {latency: 1ms, loss: 0.1%}"
        )
        if cluster.client:
            yield _format_line(
                f"  client: {format_scalar(cluster.client)}", "older clients refuse the stack"
            )
        assumptions = self._scenario.assumed
        for key, value in assumed.items():
            reasons = (
                assumption.reason
                for assumption in assumptions
                if assumption.key.startswith(f"cluster.{key}")
            )
            for reason in dict.fromkeys(reasons):
                if reason and not self._contains_variable_value(reason):
                    yield f"  # {escape_for_single_line(reason)}"
            yield f"  {key}: {format_flow_style(value)}"

    def format_images(self) -> Iterator[str]:
        server = {"listen": serialize_distribution(LISTEN), "sigterm": ImageBehaviour().sigterm}
        default = self._scenario.image("")
        times = {
            key: serialize_distribution(duration)
            for key, duration in default
            if key in ("pull", "start")
        }
        entries: dict[str, dict[str, Any]] = {}
        hidden = []
        for service in self._services:
            image = service.spec.task.container.image
            if self._contains_variable_value(image):
                hidden.append(service.name)
            else:
                image = next((entry for entry in entries if is_same_image(entry, image)), image)
                entries.setdefault(image, dict(times)).update({} if service.is_job else server)
                entries[image].update(self._assumed.get("images", {}).get(image, {}))
        yield "# listen: the time until it accepts connections; `never` if it is not a server."
        yield "# sigterm: `drop` its open requests, `finish` them, or `ignore` the signal."
        if hidden:
            yield f"# The images of {', '.join(hidden)} are omitted: their names use variables."
        yield "images:" if entries else "images: {}"
        yield from (
            f"  {format_scalar(image)}: {format_flow_style(keys)}"
            for image, keys in entries.items()
        )

    def format_applications(self) -> Iterator[str]:
        servers = [service for service in self._services if not service.is_job]
        if servers:
            yield "# calls: a request fails if one of these fails. Add those that the stack doesn't"
            yield "# show. takes: processing time per request. Also: needs, capacity, retries."
            yield "applications:"
        for service in servers:
            yield f"  {format_scalar(service.name)}:"
            is_proxy = any(
                traffic_flow.through == service.name for traffic_flow in self._inferred.flows
            )
            for key in ("calls", "resolve", "state"):
                if assumption := self._assumptions.get(f"applications.{service.name}.{key}"):
                    reason = (
                        ""
                        if self._contains_variable_value(assumption.reason)
                        else assumption.reason
                    )
                    yield _format_line(
                        f"    {key}: {self._format_value(service, key, assumption.value)}", reason
                    )
                elif key == "calls" and not is_proxy:
                    yield _format_line("    calls: []", "none found")
            yield f"    takes: {serialize_distribution(TAKES)}"

    def _format_value(self, service: KnownService, key: str, text: str) -> str:
        calls = self._inferred.applications[service.name].calls or ()
        return (
            format_flow_style([call.to or {"any_of": call.any_of} for call in calls])
            if key == "calls"
            else text
        )

    def format_traffic(self) -> Iterator[str]:
        if not self._flows:
            yield "# No service publishes a port. For requests from inside the swarm, add:"
            yield "# traffic: [{to: SERVICE, via: vip, rate: 5/s}]"
            return
        yield "# balancer: drops a node after this many failed checks. `dns` never drops one."
        yield "traffic:"
        for flow_settings in self._flows:
            balanced_flow = {**flow_settings, "balancer": CheckingBalancer().model_dump()}
            yield f"  - {format_flow_style(balanced_flow)}"

    def _list_stateful_services(self) -> Sequence[KnownService]:
        return [
            service
            for service in self._services
            if f"applications.{service.name}.state" in self._assumptions
            and isinstance(mode := service.spec.mode, Replicated)
            and mode.replicas
        ]

    def format_events(self) -> Iterator[str]:
        called = [
            callee
            for name, application in self._inferred.applications.items()
            for call in application.calls or ()
            for host in call.names
            for callee in self._services.resolve_from_caller(host, self._services.by_name[name])
        ]
        flow_services = [self._services.by_name[settings["to"]] for settings in self._flows]
        with_data = self._list_stateful_services()
        # the likeliest weak spot first: a database that another service needs
        candidates = [
            *(service for service in called if service in with_data),
            *flow_services,
            *self._services,
        ]
        running = (
            candidate
            for candidate in candidates
            if not candidate.is_job and candidate.spec.mode != Replicated(0)
        )
        victim = next((f"random(running({service.name}))" for service in running), "w1")
        yield "events:"
        outage = {"id": "outage", "at": "10s", "crash": victim, "for": "1m"}
        yield f"  - {format_flow_style(outage)}"

    def format_expectations(self) -> Iterator[str]:
        yield "expect:"
        for flow_settings in self._flows:
            limit = {"flow": flow_settings["name"], "failed_requests": "5%", "during": _WINDOW}
            yield f"  - availability: {format_flow_style(limit)}"
        for service in self._list_stateful_services():
            yield f"  - data_kept: {format_flow_style({'service': service.name})}"
        yield "  - converged: {after: outage, within: 3m}"
