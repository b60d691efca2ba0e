"""Writes a first scenario for a user's stack, with every assumption spelled out.

Invariants:
    I1. The text holds no value of a variable. What would show one is left out, and is then guessed
        when the scenario runs.

Not here: finding the stack file and writing the result (`cli/init.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario import proxies
from simswarm.scenario.assumptions import assumed_settings
from simswarm.scenario.grammar.durations import write_distribution
from simswarm.scenario.inference import infer
from simswarm.scenario.loading.load import Settings, default_name, load_scenario
from simswarm.scenario.loading.write import as_file, flow, scalar
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import TAKES
from simswarm.scenario.model.machines import DEFAULT_BOOT, DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.scenario.model.traffic import CheckingBalancer
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.base.printable import printable_inline
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.image_names import is_same_image
from simswarm.swarm.model.specs import Replicated
from simswarm.worlds.sim.machine.images import LISTEN, ImageBehaviour

_COMMENT_COLUMN = 32
_WINDOW = "outage..outage + 2m"


class FirstScenario(NamedTuple):
    """A scenario in which a node of the user's stack loses power."""

    text: str
    settings: tuple[str, ...]
    """The values for `--set` that a run needs, because the text can't hold them."""


def first_scenario(
    stack: Sequence[Path], variables: Settings, paths: Mapping[str, str | list[str]]
) -> FirstScenario:
    """Return a scenario for a stack.

    Args:
        stack: The stack's files, which are merged.
        variables: The settings of `env` that it is read with.
        paths: The keys `stack` and `env_file` as the text should have them.

    Raises:
        ScenarioErrors: a file can't be read, or docker refuses it.
    """
    source = as_file({"simswarm": 1, "stack": [str(file) for file in stack]})
    try:
        scenario = load_scenario(source, variables)
    except ScenarioErrors:
        scenario = load_scenario(source, {**variables, "cluster.client": NEWEST_CLIENT})
    writer, head = _Writer(scenario), {"name": default_name(str(stack[0])), **paths}
    sections = (
        writer.head(head),
        writer.cluster(),
        writer.images(),
        writer.applications(),
        writer.traffic(),
        writer.events(),
        writer.expectations(),
    )
    texts = ("".join(f"{line}\n" for line in section) for section in sections)
    client = scenario.cluster.client
    settings = (f"cluster.client={client}",) if client and not writer.has_cluster else ()
    return FirstScenario("\n".join(filter(None, texts)), settings)


def _line(text: str, comment: str = "") -> str:
    return f"{text:<{_COMMENT_COLUMN - 2}}  # {printable_inline(comment)}" if comment else text


def ways_in(services: Services) -> Iterator[dict[str, Any]]:
    """Yield a flow for each service that customers can reach, by its own port or by a proxy."""
    for service in services:
        ports = [port for port in service.ports if port.protocol == "tcp"]
        if not ports or service.is_job or service.spec.mode == Replicated(0):
            continue
        via = {} if any(port.mode == "ingress" for port in ports) else {"via": "host"}
        routed = [one for one in services if proxies.routing_label(service, one)]
        for one in routed:
            name = f"{one.name}-through-{service.name}"
            yield {"name": name, "to": one.name, "through": service.name, **via, "rate": "5/s"}
        if not routed:
            yield {"name": service.name, "to": service.name, **via, "rate": "5/s"}


class _Writer:
    """Yields the lines of each section."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario, self._services = scenario, Services(scenario)
        self._flows = list(ways_in(self._services))
        traffic = tuple(map(Flow.model_validate, self._flows))
        self._inferred = infer(scenario.model_copy(update={"traffic": traffic}))
        self._guesses = {one.key: one for one in (*self._inferred.guesses, *self._inferred.advice)}
        self._assumed = assumed_settings(scenario)
        used = {name for stack in scenario.stack for name in stack.variables}
        self._values = [one for name, one in scenario.variables.items() if name in used and one]
        self.has_cluster = not any(
            self._shows_variable(f"{one.key} {one.value}") for one in scenario.assumed
        )
        """False if the text leaves out `cluster`, so that a run assumes what the stack needs."""

    def _shows_variable(self, text: str) -> bool:
        return any(
            re.search(rf"(?<![A-Za-z0-9]){re.escape(value)}(?![A-Za-z0-9])", text)
            for value in self._values
        )

    def head(self, keys: Mapping[str, Any]) -> Iterator[str]:
        yield "# Everything here but the stack is a guess. Correct it: the verdict depends on it."
        yield "simswarm: 1"
        yield from (f"{key}: {flow(value)}" for key, value in keys.items())
        yield "title: A node loses power for a minute"
        yield _line("begin: converged", "time 0 is when every task listens")

    def cluster(self) -> Iterator[str]:
        cluster, assumed = self._scenario.cluster, dict(self._assumed.get("cluster", {}))
        if not self.has_cluster:
            yield "# What the stack needs from its cluster depends on variables: runs assume it."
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
            yield _line(f"  {role}: {getattr(cluster, role)}", comment)
        if (cpus, memory) != (DEFAULT_CPUS, DEFAULT_MEMORY):
            yield "  # large enough for the stack's reservations and limits"
        yield _line(f"  node: {flow(node)}", "of each node; boot: until dockerd answers")
        yield _line(
            f"  network: {cluster.network.profile}", "or wan, or {latency: 1ms, loss: 0.1%}"
        )
        if cluster.client:
            yield _line(f"  client: {scalar(cluster.client)}", "older clients refuse the stack")
        guesses = self._scenario.assumed
        for key, value in assumed.items():
            reasons = (one.reason for one in guesses if one.key.startswith(f"cluster.{key}"))
            for reason in dict.fromkeys(reasons):
                if reason and not self._shows_variable(reason):
                    yield f"  # {printable_inline(reason)}"
            yield f"  {key}: {flow(value)}"

    def images(self) -> Iterator[str]:
        server = {"listen": write_distribution(LISTEN), "sigterm": ImageBehaviour().sigterm}
        default = self._scenario.image("")
        times = {key: write_distribution(one) for key, one in default if key in ("pull", "start")}
        entries: dict[str, dict[str, Any]] = {}
        hidden = []
        for service in self._services:
            image = service.spec.task.container.image
            if self._shows_variable(image):
                hidden.append(service.name)
            else:
                image = next((entry for entry in entries if is_same_image(entry, image)), image)
                entries.setdefault(image, dict(times)).update({} if service.is_job else server)
                entries[image].update(self._assumed.get("images", {}).get(image, {}))
        yield "# listen: the time until it accepts connections; `never` if it is no server."
        yield "# sigterm: `drop` its open requests, `finish` them, or `ignore` the signal."
        if hidden:
            yield f"# Left out, because variables name them: the images of {', '.join(hidden)}."
        yield "images:" if entries else "images: {}"
        yield from (f"  {scalar(image)}: {flow(keys)}" for image, keys in entries.items())

    def applications(self) -> Iterator[str]:
        servers = [service for service in self._services if not service.is_job]
        if servers:
            yield "# calls: a request fails if one of these fails. Add those that the stack doesn't"
            yield "# show. takes: its own time for a request. Other keys: needs, capacity, retries."
            yield "applications:"
        for service in servers:
            yield f"  {scalar(service.name)}:"
            is_proxy = any(one.through == service.name for one in self._inferred.flows)
            for key in ("calls", "resolve", "state"):
                if guess := self._guesses.get(f"applications.{service.name}.{key}"):
                    reason = "" if self._shows_variable(guess.reason) else guess.reason
                    yield _line(f"    {key}: {self._value(service, key, guess.value)}", reason)
                elif key == "calls" and not is_proxy:
                    yield _line("    calls: []", "none found")
            yield f"    takes: {write_distribution(TAKES)}"

    def _value(self, service: KnownService, key: str, text: str) -> str:
        calls = self._inferred.applications[service.name].calls or ()
        return flow([one.to or {"any_of": one.any_of} for one in calls]) if key == "calls" else text

    def traffic(self) -> Iterator[str]:
        if not self._flows:
            yield "# No service publishes a port. For requests from inside the swarm, add:"
            yield "# traffic: [{to: SERVICE, via: vip, rate: 5/s}]"
            return
        yield "# balancer: it drops a node after so many failed checks. `dns` never drops one."
        yield "traffic:"
        for one in self._flows:
            yield f"  - {flow({**one, 'balancer': CheckingBalancer().model_dump()})}"

    def _with_data(self) -> Sequence[KnownService]:
        return [
            service
            for service in self._services
            if f"applications.{service.name}.state" in self._guesses
            and isinstance(mode := service.spec.mode, Replicated)
            and mode.replicas
        ]

    def events(self) -> Iterator[str]:
        called = [
            callee
            for name, application in self._inferred.applications.items()
            for call in application.calls or ()
            for host in call.names
            for callee in self._services.resolved(host, self._services.by_name[name])
        ]
        asked = [self._services.by_name[one["to"]] for one in self._flows]
        with_data = self._with_data()
        # the likeliest weak spot first: a database that another service needs
        candidates = [*(one for one in called if one in with_data), *asked, *self._services]
        running = (one for one in candidates if not one.is_job and one.spec.mode != Replicated(0))
        victim = next((f"random(running({one.name}))" for one in running), "w1")
        yield "events:"
        yield f"  - {flow({'id': 'outage', 'at': '10s', 'crash': victim, 'for': '1m'})}"

    def expectations(self) -> Iterator[str]:
        yield "expect:"
        for one in self._flows:
            limit = {"flow": one["name"], "failed_requests": "5%", "during": _WINDOW}
            yield f"  - availability: {flow(limit)}"
        for service in self._with_data():
            yield f"  - data_kept: {flow({'service': service.name})}"
        yield "  - converged: {after: outage, within: 3m}"
