"""Finds what is right by the rules but probably a mistake: warnings W201 to W225.

Unknown names of services and zones (W204) are no errors, because a scenario may want to show
docker's answer to such a name.

Not here: errors (`references.py`), what can't be run yet (`supported.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.docker.client.commands.node import NodeUpdateCommand
from simswarm.docker.client.commands.secrets import STDIN, CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.loading.applications import application_lints
from simswarm.scenario.loading.containers import container_lints, refused_settings
from simswarm.scenario.loading.externals import existing_things, needed
from simswarm.scenario.loading.missing import (
    JOB_TIME,
    job_settings,
    known_constraints,
    lacks_log_driver,
)
from simswarm.scenario.loading.names import find_used_names
from simswarm.scenario.loading.networks import network_lints
from simswarm.scenario.loading.node_traits import choose_traits, may_mean, nodes_of, with_traits
from simswarm.scenario.loading.placement import (
    placement_lints,
    setting_hint,
    unsatisfied_constraints,
)
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import names_of
from simswarm.scenario.loading.stack_files import ReadStack
from simswarm.scenario.loading.write import flow
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.event import select_verbs
from simswarm.scenario.model.images import plain_name
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.validation import validate_service_spec
from simswarm.swarm.model.constraints import node_matches
from simswarm.swarm.model.image_names import is_same_image
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import (
    Availability,
    FailureAction,
    NodeRole,
    Replicated,
    ServiceSpec,
)
from simswarm.swarm.model.versions import rules_of

NO_EFFECT = "networks and ports have no effect without `traffic`: nothing travels on them"
ON_SWITCHES = select_verbs(lambda action: "switches" in action.involves)


def lint(reading: Reading) -> Iterator[Problem]:
    """Return everything doubtful about a scenario."""
    scenario, problem = reading.scenario, reading.document.problem
    yield from _cluster_and_times(reading)
    yield from _unknown_names(reading)
    yield from _unused_images(reading)
    yield from network_lints(reading, names_of(scenario).nodes)
    yield from application_lints(reading)
    yield from placement_lints(reading)
    yield from _endless_jobs(reading)
    nodes = nodes_of(scenario.cluster)
    for stack in reading.stacks:
        yield from service_lints(stack)
        yield from container_lints(stack, scenario)
        for key, secret in stack.config.secrets:
            path = (*stack.base, "secrets", key, "driver")
            yield from _secret_driver(scenario, secret.driver, stack.document, path)
        for spec in stack.services:
            path = stack.path(spec.name, "logging", "driver")
            yield from _log_driver(scenario, spec, stack.document, path)
            health, engine = spec.task.container.health, scenario.cluster.engine
            if health and health.start_interval and not rules_of(engine).start_interval:
                path = stack.path(spec.name, "healthcheck", "start_interval")
                message = f"Docker Engine {engine} ignores 'start_interval'"
                hint = "it needs 25 or later: cluster.engine"
                yield stack.document.problem("W209", message, path, hint, key=True)
    for index, event in enumerate(scenario.events):
        yield from _event(reading, event, ("events", index, event.verb), nodes)
    if NO_EFFECT in scenario.warnings:
        where: Path = ("stack",) if reading.value(("stack",)) is not reading.data else ("events",)
        yield problem("W220", NO_EFFECT, where, key=True)
    for warning, name in scenario.origin.file_warnings.items():
        yield problem("W214", warning, reading.place_of(name, ()))
    yield from external_lints(reading.stacks, scenario)


# ── the cluster, and times ───────────────────────────────────────────────────────────────────


def _cluster_and_times(reading: Reading) -> Iterator[Problem]:
    scenario, problem = reading.scenario, reading.document.problem
    raft, managers, until = scenario.cluster.raft, scenario.cluster.managers, scenario.until
    shortest = raft.election_tick * raft.tick
    for index, expectation in enumerate(scenario.expect):
        elected = expectation.leader_elected
        if elected is not None and elected.within is not None and elected.within < shortest:
            message = f"no election ends within {format_duration(elected.within)}"
            hint = (
                f"followers wait {format_duration(shortest)} to {format_duration(2 * shortest)}; "
                f"try within: {format_duration(5 * shortest // 2)}"
            )
            yield problem("W201", message, ("expect", index, "leader_elected", "within"), hint)
    if managers % 2 == 0:
        message = f"{managers} managers tolerate no more failures than {managers - 1}"
        hint = f"use {managers - 1} or {managers + 1}"
        yield problem("W202", message, ("cluster", "managers"), hint)
    if until is None:
        return
    for index, event in enumerate(scenario.events):
        if event.at is not None and event.at >= until:
            message = f"the run ends at {format_duration(until)}, before this event"
            yield problem("W203", message, ("events", index, "at"))
    if scenario.nemesis is not None and scenario.nemesis.between.end > until:
        message = f"the run ends at {format_duration(until)}, before the nemesis does"
        yield problem("W203", message, ("nemesis", "between"))


# ── names of nodes, services and zones ───────────────────────────────────────────────────────


def _unknown_names(reading: Reading) -> Iterator[Problem]:
    scenario, names = reading.scenario, names_of(reading.scenario)
    switches = scenario.cluster.physical_network.switches
    known = {
        "node argument": (*names.nodes, *scenario.cluster.nodes_by_hostname),
        "zone": names.zones,
    }
    if not reading.is_incomplete:
        known["service"] = names.services
    for kind, name, path in find_used_names(scenario):
        if kind == "target" and name in switches and path[-1] not in ON_SWITCHES:
            message = f"the switch '{name}' is no node"
            hint = f"a switch takes {', '.join(ON_SWITCHES)}"
        elif kind in known and name not in known[kind]:
            noun = kind.removesuffix(" argument")
            message = f"there is no {noun} '{name}'"
            hint = did_you_mean(name, known[kind]) or names.hint_for(noun)
        else:
            continue
        yield reading.document.problem("W204", message, reading.place_of(name, path), hint)


def _unused_images(reading: Reading) -> Iterator[Problem]:
    if not reading.is_incomplete:
        for name, path, hint in unused_images(reading.scenario):
            message = f"no service runs the image '{name}'"
            yield reading.document.problem("W222", message, path, hint, key=True)


def unused_image_notes(scenario: Scenario) -> dict[str, str]:
    """Return a sentence for each image that is described but that no service runs, by its name."""
    return {
        image: f"no service runs the image '{image}', so its entry has no effect: {hint}"
        for image, _, hint in unused_images(scenario)
    }


def list_service_images(scenario: Scenario) -> list[str]:
    """Return the images that a scenario's stacks and events give to services."""
    used = [spec.task.container.image for spec in scenario.services]
    for event in scenario.events:
        match event.action:
            case actions.Update(image=str(image)):
                used.append(image)
            case actions.Deploy(stack=Stack() as stack) | actions.Docker(stack=Stack() as stack):
                used += [spec.task.container.image for spec in stack.services]
            case actions.Docker(parsed=(_, CreateCommand(spec=spec))):
                used.append(spec.task.container.image)
            case actions.Docker(parsed=(_, UpdateCommand(change=change))):
                used.append(str(change.settings.get("task.container.image", "")))
    return used


def unused_images(scenario: Scenario) -> Iterator[tuple[str, Path, str]]:
    """Yield each entry of `images`, or of an `image` or `push` event, that no service runs, at the
    start or later: its name, its place and a hint."""
    actions_in_file = [event.action for event in scenario.events]
    has_requests = any(isinstance(action, actions.Call) for action in actions_in_file)
    if has_requests or scenario.x_services or not scenario.services:
        return  # not all images are known
    used = list_service_images(scenario)
    known = {plain_name(image) for image in used}
    entries: list[tuple[str, Path]] = [(name, ("images", name)) for name in scenario.images]
    for index, action in enumerate(actions_in_file):
        if isinstance(action, actions.ChangeImages | actions.Push):
            verb = scenario.events[index].verb
            entries += [(name, ("events", index, verb, name)) for name in action.images]
    for name, path in entries:
        # an entry with a digest applies only to services that name this digest
        is_named = any(is_same_image(name, image) for image in used)
        if not (is_named if "@" in name else plain_name(name) in known):
            hint = did_you_mean(name, used) or "write the image as the service does, with its tag"
            yield name, path, hint


# ── services ─────────────────────────────────────────────────────────────────────────────────


def service_lints(stack: ReadStack) -> Iterator[Problem]:
    """Return what is doubtful about services whatever swarm they run on."""
    for spec in stack.services:
        update, image = spec.update, spec.task.container.image
        if update and update.failure_action == FailureAction.ROLLBACK and update.monitor is None:
            path = stack.path(spec.name, "deploy", "update_config", "failure_action")
            message = f"'{spec.name}' rolls back, but new tasks are watched for 5s only"
            hint = "say how long to watch them: monitor: 30s"
            yield stack.document.problem("W208", message, path, hint)
        tag = image.rpartition("/")[2].partition(":")[2]
        is_valid = not image.endswith(":")  # else the swarm refuses it
        if is_valid and "@" not in image and tag in ("", "latest"):
            what = "is not pinned to a version" if tag else "has no tag: 'latest' is used"
            hint = "a later deploy may restart it with another image: name a version"
            path = stack.path(spec.name, "image")
            yield stack.document.problem("W211", f"'{image}' {what}", path, hint)


def _endless_jobs(reading: Reading) -> Iterator[Problem]:
    if reading.scenario.cluster.commands:
        return  # their commands may end them
    for stack in reading.stacks:
        for spec in stack.services:
            if any(job_settings(reading.scenario, [spec])):
                message = f"the job '{spec.name}' never ends: nothing says how long it takes"
                images = flow({spec.task.container.image: {"job": JOB_TIME}})
                hint = setting_hint(reading.scenario, f"images: {images}")
                path = stack.path(spec.name, "deploy", "mode")
                yield stack.document.problem("W219", message, path, hint)


# ── what events do to services ───────────────────────────────────────────────────────────────


def _event(reading: Reading, event: Event, path: Path, nodes: list[Node]) -> Iterator[Problem]:
    updated, drained = "", list[Node]()
    match event.action:
        case actions.Update(service=name) as update if update.image is not None or update.force:
            updated = name
        case actions.Docker(unreadable=str(reason)):
            hint = "paths are relative to the scenario file"
            if reason.startswith(f"open {STDIN}:"):
                hint = "a scenario has no standard input: name a file"
            yield reading.document.problem("W215", reason, path, hint)
        case actions.Docker(parsed=(_, CreateCommand(spec=spec))):
            yield from _new_service(reading, spec, path)
        case actions.Docker(parsed=(_, CreateSecretOrConfigCommand(driver=driver))):
            yield from _secret_driver(reading.scenario, driver, reading.document, path)
        case actions.Docker(parsed=(_, UpdateCommand(service=name, change=change))):
            is_new = "task.container.image" in change.settings or change.force
            updated = name if is_new else ""
        case actions.Docker(parsed=(_, NodeUpdateCommand(node=name, change=settings))):
            drains = settings.availability == Availability.DRAIN
            drained = [node for node in nodes if drains and node.name == name]
        case actions.Drain(target=wanted) | actions.Patch(target=wanted):
            drained = [node for node in nodes if any(may_mean(one, node) for one in wanted)]
    for stack in reading.stacks:
        for spec in stack.services:
            if updated and spec.name == updated and spec.task.container.health is None:
                message = f"'{updated}' has no healthcheck: an update can lose requests"
                hint = f"add one in {stack.document.file}"
                yield reading.document.problem("W207", message, path, hint)
    alone = [
        f"'{spec.name}'"
        for spec in reading.scenario.services
        if drained and isinstance(spec.mode, Replicated) and spec.mode.replicas == 1
        if _may_run_on(reading.scenario, spec, drained)
    ]
    if alone:
        message = f"draining stops the only task of {', '.join(alone)} before a new one starts"
        hint = "two replicas on different nodes stay up"
        yield reading.document.problem("W210", message, path, hint)


def _new_service(reading: Reading, spec: ServiceSpec, path: Path) -> Iterator[Problem]:
    """Check a `service create` line. A refusal is a warning, because a scenario may show one."""
    problem, container = reading.document.problem, spec.task.container
    secrets, configs = (
        tuple(replace(reference, id=reference.name) for reference in references)
        for references in (container.secrets, container.configs)
    )
    task = replace(spec.task, container=replace(container, secrets=secrets, configs=configs))
    try:
        validate_service_spec(replace(spec, name=spec.name or "unnamed", task=task))
    except SimswarmError as error:
        yield problem("W215", f"the swarm refuses this service: {error.message}", path)
    else:
        for _, message, hint in refused_settings(spec, reading.scenario):
            yield problem("W225", message, path, hint)
    yield from _log_driver(reading.scenario, spec, reading.document, path)
    for text, hint in unsatisfied_constraints(reading.scenario, spec):
        yield problem("W205", f"no node satisfies the constraint '{text}'", path, hint)


def _secret_driver(
    scenario: Scenario, driver: str, document: Document, path: Path
) -> Iterator[Problem]:
    if driver and driver not in scenario.cluster.secret_drivers:
        hint = f"in the scenario: cluster: {{secret_drivers: {{{driver}: {{}}}}}}"
        yield document.problem("W215", f'plugin "{driver}" not found', path, hint)


def _log_driver(
    scenario: Scenario, spec: ServiceSpec, document: Document, path: Path
) -> Iterator[Problem]:
    driver = spec.task.log_driver
    known = [name for kind, name in scenario.cluster.plugins if kind == "Log"]
    if lacks_log_driver(scenario, driver):
        message = f"no node has the log driver '{driver}' of '{spec.name}'"
        hint = f"in the scenario: cluster: {{log_drivers: ['{driver}']}}"
        yield document.problem("W205", message, path, did_you_mean(driver, known) or hint)


def _may_run_on(scenario: Scenario, spec: ServiceSpec, nodes: list[Node]) -> bool:
    constraints = known_constraints(scenario, spec)
    return constraints is None or any(node_matches(constraints, node) for node in nodes)


# ── what a stack expects to be there already ─────────────────────────────────────────────────


def external_lints(stacks: Iterable[ReadStack], scenario: Scenario | None) -> Iterator[Problem]:
    """Return each external thing that nothing in the scenario creates, however many services use
    it."""
    there = existing_things(scenario)
    for stack in stacks:
        for (kind, name), key in needed(stack.config):
            if (kind, name) not in there:
                there.add((kind, name))
                message = f"the {kind} '{name}' is external, and nothing creates it"
                value = f"[{name}]"
                if kind == "volume":  # docker doesn't refuse the stack
                    message = f"no node has the external volume '{name}': it will be empty"
                    value = f"{{{name}: {_node_of_volume(scenario, stack, name)}}}"
                hint = setting_hint(scenario, f"cluster: {{existing: {{{kind}s: {value}}}}}")
                path = (*stack.base, f"{kind}s", key)
                yield stack.document.problem("W213", message, path, hint, key=True)


def _node_of_volume(scenario: Scenario | None, stack: ReadStack, volume: str) -> str:
    """Return a node on which the services that mount a volume may run, a worker if possible."""
    if scenario is None:
        return "w1"
    nodes = sorted(nodes_of(scenario.cluster), key=lambda node: node.role is NodeRole.MANAGER)
    known = [spec for spec in stack.services if known_constraints(scenario, spec)]
    traits = choose_traits(scenario.cluster, known, spread=1)
    nodes = [with_traits(node, traits.get(node.name, ())) for node in nodes]
    for spec in known:
        if any(mount.source == volume for mount in spec.task.container.mounts):
            nodes = [node for node in nodes if _may_run_on(scenario, spec, [node])] or nodes
    return nodes[0].name
