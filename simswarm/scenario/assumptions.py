"""Names what is assumed about a scenario's cluster.

Not here: choosing labels, host names and so on for a scenario without `cluster`
(`loading/assume.py`).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.quantities import write_cpus
from simswarm.scenario.guesses import Guess
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.machines import DEFAULT_BOOT, DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.scenario.text.settings import assign
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.specs import ServiceSpec


def cluster_guesses(scenario: Scenario) -> tuple[Guess, ...]:
    """Return the values of `cluster` and the durations of jobs that the scenario doesn't state.

    These are what was made up for a scenario without `cluster`, the default size of nodes if a
    service reserves resources, and the default boot time if a machine is switched on again.
    """
    made_up = (Guess(one.key, one.value, one.reason) for one in scenario.assumed)
    return (*made_up, *_size(scenario), *_boot(scenario))


def assumed_settings(scenario: Scenario) -> dict[str, Any]:
    """Return `cluster_guesses` as the data of a scenario file: `{"cluster": …, "images": …}`.

    A key is missing if nothing below it is guessed.
    """
    data: dict[str, Any] = {}
    for guess in cluster_guesses(scenario):
        data, _ = assign(data, guess.key, Document(guess.value, guess.key).data)
    return data


def _is_unwritten(scenario: Scenario, key: str) -> bool:
    """True if any node gets the default for this key of `cluster.node`."""
    cluster = scenario.cluster
    joining = (event.join.node for event in scenario.events if event.join is not None)
    return getattr(cluster.node, key) is None and any(
        getattr(cluster.nodes.get(name), key, None) is None
        for name in (*cluster.manager_names, *cluster.worker_names, *joining)
    )


def _size(scenario: Scenario) -> Iterator[Guess]:
    reserved = list(_reservations(scenario))
    defaults = {"cpus": write_cpus(DEFAULT_CPUS), "memory": f"{DEFAULT_MEMORY >> 30}g"}
    for key, value in defaults.items():
        service = next((name for name, keys in reserved if key in keys), None)
        if service is not None and _is_unwritten(scenario, key):
            yield Guess(f"cluster.node.{key}", value, f"{service} reserves {key}")
        elif key == "cpus" and _limits_cpus(scenario) and _is_unwritten(scenario, key):
            yield Guess("cluster.node.cpus", value, "an engine refuses a limit above it")


def _limits_cpus(scenario: Scenario) -> bool:
    """True if a service is limited to more CPUs than a node has by default."""
    specs = [spec for stack in scenario.all_stacks for spec in stack.services]
    limits = [spec.task.limits.nano_cpus for spec in specs]
    for event in scenario.events:
        match event.action:
            case actions.Update(limits=wanted) if wanted is not None:
                limits.append(wanted.cpus or 0)
            case actions.Docker(parsed=(_, CreateCommand(spec=spec))):
                limits.append(spec.task.limits.nano_cpus)
            case actions.Docker(parsed=(_, UpdateCommand(change=change))):
                limit = change.settings.get("task.limits.nano_cpus")
                limits.append(limit if isinstance(limit, int) else 0)
    return max(limits, default=0) > DEFAULT_CPUS


def _reservations(scenario: Scenario) -> Iterator[tuple[str, list[str]]]:
    """Yield the names of services with the resources that they reserve, at the start or later."""

    def of(spec: ServiceSpec) -> tuple[str, list[str]]:
        wanted = spec.task.reservations
        amounts = {"cpus": wanted.nano_cpus, "memory": wanted.memory_bytes}
        return spec.name or "a service", [key for key, amount in amounts.items() if amount]

    yield from (of(spec) for stack in scenario.all_stacks for spec in stack.services)
    for event in scenario.events:
        match event.action:
            case actions.Update(service=name, reservations=wanted) if wanted is not None:
                yield name, [key for key, amount in wanted if amount]
            case actions.Docker(command=line) if "--reserve-" in line:
                flags = {"cpus": "--reserve-cpu", "memory": "--reserve-memory"}
                yield "a service", [key for key, flag in flags.items() if flag in line]


def _boot(scenario: Scenario) -> Iterator[Guess]:
    if _reboots(scenario) and _is_unwritten(scenario, "boot"):
        yield Guess("cluster.node.boot", format_duration(DEFAULT_BOOT))


def _reboots(scenario: Scenario) -> bool:
    """True if a machine may go down and be switched on again."""
    verbs = {event.verb for event in scenario.events}
    nemesis = scenario.nemesis
    if "patch" in verbs or (nemesis is not None and "crash" in nemesis.pick):
        return True
    return any(
        event.crash.stops_machine and ("restart" in verbs or event.undo_after is not None)
        for event in scenario.events
        if event.crash is not None
    )
