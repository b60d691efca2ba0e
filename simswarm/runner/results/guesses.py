"""Finds the guesses that a run has used, and those among them that can bear on its verdict.

    simulation ──> Usage ──> run_guesses ──> the result, the page, `sensitivity`
                                  └──> relevant_guesses ──> the terminal, sweeps, pytest

Not here: inference (`scenario/inference.py`), varying guesses (`analysis/sweep/`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic import TrafficRunner
from simswarm.scenario.assumptions import cluster_guesses
from simswarm.scenario.grammar.durations import write_distribution
from simswarm.scenario.guesses import Guess
from simswarm.scenario.inference import Inferred
from simswarm.scenario.loading.write import flow as one_line
from simswarm.scenario.model import Expectation, Flow, ImageBehaviour, Scenario
from simswarm.scenario.model.applications import NEEDS_TIMEOUT, TAKES, Application
from simswarm.scenario.model.traffic import CheckingBalancer
from simswarm.scenario.services import Services
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.machine.images import LISTEN, entry_name
from simswarm.worlds.sim.machine.images import ImageBehaviour as SimulatedImage

NETWORK = "cluster.network"
UNKNOWN_CALLS = "dependencies are unknown: none is declared, and none could be inferred"
IMAGE_GUESSES = ("listen", "sigterm", "pull", "start")
_OF_RUNNING = ("listen", "healthy", "stop", "sigterm", "job", "exit.after")
"""The settings of an image that only a running container uses."""


class Usage(Value, frozen=True):
    """The parts of a scenario that a run has used. Images are named as under `images`."""

    pulled: frozenset[str] = frozenset()
    """Images that a node needed."""
    started: frozenset[str] = frozenset()
    checked: frozenset[str] = frozenset()
    """Images of which a container had a health check."""
    stopped: frozenset[str] = frozenset()
    """Images of which a container was asked to stop."""
    reached: frozenset[str] = frozenset()
    """Services that a request was sent to."""
    launched: frozenset[str] = frozenset()
    """Images that were pulled or started after time 0, which `begin: converged` may make few."""

    def __or__(self, other: Usage) -> Usage:
        return Usage(
            self.pulled | other.pulled,
            self.started | other.started,
            self.checked | other.checked,
            self.stopped | other.stopped,
            self.reached | other.reached,
            self.launched | other.launched,
        )


def usage_of(scenario: Scenario, view: ClusterView, traffic: TrafficRunner) -> Usage:
    """Return what a run has used so far."""

    def entries(images: Iterable[str]) -> frozenset[str]:
        return frozenset(image_entries(set(images), scenario))

    actions, last_starts = view.truth.image_actions, view.truth.started_last.items()
    unstarted = [
        task.spec.container.image
        for facts in view.committed.services.values()
        for task in facts.tasks.values()
        if task.node_id and view.committed.times[task.id].started is None
    ]
    return Usage(
        pulled=entries([*unstarted, *actions["create"]]),
        started=entries(actions["start"]),
        checked=entries(actions["check"]),
        stopped=entries(actions["stop"]),
        reached=frozenset(name for flow in traffic.flows for name in flow.reached),
        launched=entries([*unstarted, *(image for image, at in last_starts if at > 0)]),
    )


def image_entries(images: Iterable[str], scenario: Scenario) -> Iterator[str]:
    """Yield the name of each image under `images`, or else as the stacks write it: tasks have
    `nginx:latest` for `nginx`."""
    written = {spec.task.container.image for one in scenario.all_stacks for spec in one.services}
    for image in images:
        entry = entry_name(image, scenario.images)
        yield entry if entry in scenario.images else entry_name(entry, written)


def image_key(image: str, field: str) -> str:
    """Return the path of an image's setting, as `--set` takes it."""
    return f'images["{image}"].{field}'


def run_guesses(scenario: Scenario, inferred: Inferred, usage: Usage) -> list[Guess]:
    """Return every value that a run has used and its scenario doesn't state."""
    found = [
        *inferred.guesses,
        *_unknown_calls(scenario, inferred, usage),
        *_of_images(scenario, usage),
        *_of_needs(scenario, usage),
        *_of_requests(inferred, usage),
        *cluster_guesses(scenario),
    ]
    network = scenario.cluster.network
    if network.latency is None:
        found.append(Guess(NETWORK, network.profile, "a profile, not a measured network"))
    return found


def _unknown_calls(scenario: Scenario, inferred: Inferred, usage: Usage) -> Iterator[Guess]:
    is_declared = any(one.calls is not None for one in inferred.applications.values())
    has_needs = any(one.needs for one in inferred.applications.values())
    proxies = {flow.through for flow in inferred.flows}
    services = {spec.name for spec in scenario.services} | usage.reached
    if len(services - proxies) > 1 and not (is_declared or has_needs):
        for service in sorted(usage.reached - proxies):
            yield Guess(f"applications.{service}.calls", "[]", UNKNOWN_CALLS)


def _of_images(scenario: Scenario, usage: Usage) -> Iterator[Guess]:
    for name in sorted(usage.pulled):
        image = scenario.images.get(name, ImageBehaviour())
        measured = _measured_times(name, scenario)
        if name in usage.started and image.listen is None and "listen" not in measured:
            yield Guess(image_key(name, "listen"), str(write_distribution(LISTEN)))
        if name in usage.started and image.sigterm is None:
            yield Guess(image_key(name, "sigterm"), SimulatedImage().sigterm)
        for field in (one for one in image.guessed_times if one not in measured):
            yield Guess(image_key(name, field), str(write_distribution(getattr(image, field))))


def _measured_times(image: str, scenario: Scenario) -> list[str]:
    """Return the times that the scenario's `copy` has for all services of an image."""
    known = {} if scenario.copy_of is None else scenario.copy_of.services
    users = [
        known.get(spec.name)
        for spec in scenario.services
        if known and image in image_entries([spec.task.container.image], scenario)
    ]
    fields = ("start", "listen") if users else ()
    return [field for field in fields if all(getattr(one, field, None) for one in users)]


def _of_needs(scenario: Scenario, usage: Usage) -> Iterator[Guess]:
    """Yield the timeout of each service whose containers have waited for others at their start."""
    waiting = [
        name
        for name, application in scenario.applications.items()
        if application.needs_timeout is None and "exit" in application.needs.values()
    ]
    for service in Services(scenario) if waiting else ():
        images = (spec.task.container.image for spec in service.versions)
        if service.name in waiting and usage.started.intersection(image_entries(images, scenario)):
            key = f"applications.{service.name}.needs_timeout"
            yield Guess(key, format_duration(NEEDS_TIMEOUT))


def _of_requests(inferred: Inferred, usage: Usage) -> Iterator[Guess]:
    for service in sorted(usage.reached):
        application = inferred.applications.get(service, Application())
        if application.takes is None:
            yield Guess(f"applications.{service}.takes", str(write_distribution(TAKES)))
        if application.capacity is None:
            yield Guess(f"applications.{service}.capacity", "null", "no limit")
    for number, flow in enumerate(inferred.flows):
        if flow.is_from_outside and flow.balancer is None:
            key = f"traffic.{_flow_step(number, flow)}.balancer"
            yield Guess(key, one_line(CheckingBalancer().model_dump()))


def _flow_step(number: int, flow: Flow) -> str:
    """Return a flow's name if a path can hold it, else its index."""
    return flow.name if flow.name and re.fullmatch(r"[A-Za-z][\w-]*", flow.name) else str(number)


def relevant_guesses(guesses: Iterable[Guess], scenario: Scenario, usage: Usage) -> list[Guess]:
    """Return the guesses of a run that can bear on its expectations or its requests."""
    is_about_tasks = bool(scenario.traffic) or any(map(_is_about_tasks, scenario.expect))
    idle = {
        image_key(image, field)
        for image in usage.pulled
        for field in (idle_settings(image, scenario, usage) if is_about_tasks else IMAGE_GUESSES)
        if field in IMAGE_GUESSES
    }
    if not (scenario.expect or scenario.traffic):
        idle.add(NETWORK)
    return [
        guess
        for guess in guesses
        if guess.key not in idle
        and (asks_about_data(scenario) or not re.fullmatch(r"applications\..*\.state", guess.key))
    ]


def idle_settings(image: str, scenario: Scenario, usage: Usage) -> dict[str, str]:
    """Return the settings of an image that can't have changed a run, each with the reason."""
    if image not in usage.pulled:
        return dict.fromkeys(("pull", "start", *_OF_RUNNING), "no node needed the image")
    if image not in usage.started:
        return dict.fromkeys(_OF_RUNNING, "no container of the image ran")
    idle: dict[str, str] = {}
    # a slow server can fail a health check, or the start of another service, even before time 0
    is_checked = image in usage.checked and scenario.image(image).healthy is None
    is_needed = any(one.needs for one in scenario.applications.values())
    is_asked = bool(scenario.traffic) or any(one.availability for one in scenario.expect)
    if not (is_checked or is_needed or is_asked):
        idle["listen"] = "nothing waited for the image to listen"
    if image not in usage.launched and not is_needed:
        fields = ("pull", "start") if is_checked else ("pull", "start", "listen")
        idle |= dict.fromkeys(fields, "the image started only before time 0")
    if image not in usage.stopped:
        idle |= dict.fromkeys(("stop", "sigterm"), "no container of the image was stopped")
    return idle


def asks_about_data(scenario: Scenario) -> bool:
    """Return True if an expectation depends on which services keep data."""
    return any(expectation.kind == "data_kept" for expectation in scenario.expect)


def _is_about_tasks(expectation: Expectation) -> bool:
    condition = getattr(expectation.check, "condition", None)
    if condition is None:
        return expectation.kind not in ("leader_elected", "raft")
    return any(path.parts[0] not in ("raft", "time") for path in condition.paths)
