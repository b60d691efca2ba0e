"""Predicts the effect of deploying a changed stack file: restarts, their order, and availability.

The old stack is deployed and converges, then the new stack is deployed over it as `docker stack
deploy` does. A container is available if it is healthy and listening. Nodes get the labels that
constraints require, unless a scenario describes the cluster. The external networks, secrets and
configs of both stacks are assumed to exist.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from simswarm.analysis.plan.caveats import find_node_dependent_services, list_caveats
from simswarm.analysis.plan.names import prefix_object_names
from simswarm.analysis.shared_files import describe_shared_files, locate_referenced_files
from simswarm.analysis.surroundings import (
    adapt_constraint,
    complete_cluster,
    dump_explicit_settings,
    list_default_node_counts,
)
from simswarm.analysis.work_limit import check_work_limit
from simswarm.docker.compose.stack_services import build_service_specs
from simswarm.docker.update_states import is_rollback_overwritten
from simswarm.files.userfiles import open_file
from simswarm.report.left_data import find_left_behind_data
from simswarm.runner.results.result import Json
from simswarm.runner.runner import Progress, ScenarioRunner
from simswarm.runner.state import ground_truth
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.data_changes import (
    KEEPS_OLD_VOLUME,
    find_abandoned_directories,
    find_continuations,
    is_volume_redefined,
)
from simswarm.scenario.loading.assume import apply_assumed_settings
from simswarm.scenario.loading.externals import list_available_resources, list_required_resources
from simswarm.scenario.loading.load import load_for_plan
from simswarm.scenario.loading.missing import list_external_resource_settings
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.cluster import get_client_and_engine_versions
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.service_data import ServiceData, find_service_data
from simswarm.scenario.services import list_services_deployed_by_events
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.constraints import node_matches, parse
from simswarm.swarm.model.specs import (
    GlobalJob,
    Replicated,
    ReplicatedJob,
    ServiceSpec,
    get_desired_task_count,
)

CONVERGENCE_TIMEOUT: Duration = 30 * MINUTE
"""Time limit for the convergence of each stack."""
MAX_REPLICAS = 2_000
"""The maximum replica count of a service. All its tasks are created in a single simulation step,
which the work limit cannot interrupt.
"""
CHANGE = "change"
_EMPTY = "simswarm: 1\nname: plan\n"
NO_VARIABLES: Mapping[str, str] = {}
_NODE_TRAIT = re.compile(r"cluster\.nodes\.\w+\.(labels|engine_labels|hostname|platform)")
ENDED = ("complete", "shutdown", "failed", "rejected", "remove", "orphaned")


@dataclass
class ServicePlan:
    """The changes of one service."""

    name: str
    what: str
    """The action: `create`, `update`, `remove`, `unchanged`, or `left` if the service is missing
    from the new stack but is not pruned.
    """
    restarts: list[tuple[float, str]] = field(default_factory=list)
    """(seconds after the change, slot or node) of every new task that runs, in order."""
    replaced: int = 0
    """The number of tasks that were stopped."""
    took: float = 0.0
    """The seconds from the deploy to the last change of the service or its tasks."""
    before: int = 0
    """The number of available containers when the deploy began."""
    after: int = 0
    """The number of available containers at the end."""
    lowest: int = 0
    """The minimum number of available containers during the deploy."""
    lowest_for: float = 0.0
    """The total seconds for which availability was at its minimum."""
    update: str = ""
    """The last status message of the service's update; empty if there was no update."""
    is_job: bool = False
    depends_on_nodes: bool = False
    """True if the cluster is assumed, and the real nodes decide the effect of a change to the
    service's constraints. The other fields then describe only the assumed cluster.
    """


@dataclass(frozen=True)
class StackPlan:
    """The predicted effect of a deploy on all services of a stack."""

    services: tuple[ServicePlan, ...]
    took: float
    failed: str
    """Docker's message if the new stack can't be deployed; else empty."""
    unsettled: str
    """The reason why the new stack does not converge, or an empty string if it does."""
    seed: int
    cluster: str
    assumed: tuple[str, ...] = ()
    """The external objects that only the new stack needs, such as `secret tls`."""
    data_left_behind: tuple[str, ...] = ()
    """A warning for each task that starts, or may start, without its predecessor's data."""
    assumed_labels: tuple[str, ...] = ()
    """The node labels and attributes assumed to satisfy constraints, such as `db=true on w1`."""
    assumed_settings: tuple[str, ...] = ()
    """The other assumptions, such as the number and size of nodes: `cluster.workers=7 (…)`."""
    caveats: tuple[str, ...] = ()
    """The risks that the simulation doesn't decide, such as an incompatible version."""
    unused_variables: tuple[str, ...] = ()
    """The names in `env` that neither stack uses."""
    unused_old_variables: tuple[str, ...] = ()
    """The names in `old_env` that the old stack doesn't use."""


def plan_change(
    old: Path | Sequence[Path],
    new: Path | Sequence[Path],
    *,
    name: str | None = None,
    prune: bool = False,
    on: Scenario | None = None,
    seed: int = 1,
    env: Mapping[str, str] = NO_VARIABLES,
    old_env: Mapping[str, str] = NO_VARIABLES,
    client: str | None = None,
    progress: Progress | None = None,
) -> StackPlan:
    """Simulate the deployment of a new stack over an old one, and return the predicted effect.

    Args:
        old: The stack file that is deployed, or several that are merged.
        new: The stack file to deploy, or several that are merged.
        name: The stack's name, the prefix of its volumes, networks, secrets and configs.
        prune: True to remove services that are missing from the new stack.
        on: A scenario whose cluster and images to use.
        seed: The random seed of the simulation.
        env: The variables of both files, beside those of `on`.
        old_env: Variables that had other values when the old file was deployed.
        client: The version of docker's client, if not that of `on`.
        progress: A callback that receives the current simulated time and the end time.

    Raises:
        ScenarioError: A file is invalid, the old stack is refused or doesn't converge, or the
            simulation reaches its limit.
    """
    old, new = ([files] if isinstance(files, Path) else files for files in (old, new))
    _require_readable_files(*old, *new)
    settings = _build_stack_settings(on, env, client)
    before = settings | {"env": settings["env"] | old_env}
    stacks = _load_stack(old, on, before), _load_stack(new, on, settings)
    shared = _describe_shared_files(stacks, old[0], new[0])
    deployed, wanted = prefix_object_names(stacks, name)
    kept = [service.name for service in wanted.services]
    left = [service.name for service in deployed.services if service.name not in kept]
    change: list[Json] = [{"id": CHANGE, "at": "0s", "deploy": {"stack": wanted}}]
    if left and prune:
        change.append({"after": CHANGE, "remove": left})
    stated = _build_scenario(deployed, on, before | {"events": change})
    both = _add_stack_prerequisites(stated, on)
    first = both.model_copy(update={"events": ()})
    start = _measure_convergence_time(first, seed, progress, old[0])
    deploy = both.events[0].model_copy(update={"at": start // SECOND * SECOND})
    both = both.model_copy(update={"events": (deploy, *both.events[1:])})
    runner = ScenarioRunner(both, seed=seed)
    runner.form()
    runner.advance(start)
    unsettled = _run_until_converged(runner, progress) or _describe_unplaced_services(runner, kept)
    services = _build_service_plans(
        runner, start, [*first.services, *list_services_deployed_by_events(both)]
    )
    shape = f"{plural(both.cluster.managers, 'manager')}, {plural(both.cluster.workers, 'worker')}"
    uncertain = () if _is_cluster_known(on) else list(find_node_dependent_services(both))
    for service in services:
        if service.name in left and not prune:
            service.what = "left"
        service.depends_on_nodes = service.name in uncertain
    took = max((service.took for service in services), default=0.0)
    failed = "; ".join(runner.simulation.view.action_results.not_deployed.values())
    return StackPlan(
        services=tuple(services),
        took=took,
        failed=failed,
        unsettled=unsettled,
        seed=seed,
        cluster=shape,
        assumed=_list_new_external_objects(stated, deployed, wanted),
        data_left_behind=tuple(dict.fromkeys(_build_data_warnings(runner, start, services))),
        assumed_labels=() if _is_cluster_known(on) else _describe_node_labels(both),
        assumed_settings=_list_assumptions(both, on),
        caveats=(*list_caveats(both, is_cluster_known=_is_cluster_known(on)), *shared),
        unused_variables=_list_unused_variables(env, stacks),
        unused_old_variables=_list_unused_variables(old_env, stacks[:1]),
    )


def _describe_shared_files(stacks: tuple[Stack, Stack], old: Path, new: Path) -> Iterator[str]:
    return describe_shared_files(
        locate_referenced_files(stacks[0], [old.resolve().parent]),
        locate_referenced_files(stacks[1], [new.resolve().parent]),
    )


def _list_unused_variables(names: Iterable[str], stacks: Sequence[Stack]) -> tuple[str, ...]:
    return tuple(name for name in names if all(name not in stack.variables for stack in stacks))


def _run_until_converged(runner: ScenarioRunner, progress: Progress | None) -> str:
    """Run until the swarm has converged.

    Return an empty string on success; otherwise the unmet conditions and the tasks' errors.
    """
    start = runner.end

    def on_progress(now: Instant, end: Instant) -> None:
        check_work_limit(runner)
        if progress is not None:
            progress(now, end)

    problems = runner.run_until_converged(start + CONVERGENCE_TIMEOUT, on_progress)
    if not problems:
        view = runner.simulation.view
        containers = view.truth.containers.values()
        while runner.end < start + CONVERGENCE_TIMEOUT and not all(
            _is_serving(view, container) for container in containers
        ):
            runner.advance(runner.end + SECOND)
        return ""
    errors = {
        record.get("service"): record.get("error")
        for record in runner.world.trace
        if record.t >= start and record.kind.startswith("task.") and record.get("error", None)
    }
    return "; ".join([problems, *(f"{service}: {error}" for service, error in errors.items())])


def _describe_unplaced_services(runner: ScenarioRunner, names: Sequence[str]) -> str:
    """Describe the global services among `names` that have no eligible node, or return "".

    Such a service needs no task, so the swarm converges although the service runs nowhere.
    """
    committed = runner.simulation.view.committed
    problems = []
    for service in committed.services.values():
        if service.name not in names or not service.is_per_node:
            continue
        constraints = parse(service.service.spec.task.placement.constraints)
        if not any(node_matches(constraints, facts.node) for facts in committed.nodes.values()):
            problems.append(f"{service.name}: no node satisfies its constraints")
    return "; ".join(problems)


def _is_serving(view: ClusterView, container: ground_truth.Container) -> bool:
    """Return True if a container is listening, or if its image is not a server."""
    return not view.awaits_server(container)


def _measure_convergence_time(
    scenario: Scenario, seed: int, progress: Progress | None, file: Path
) -> Instant:
    """Return the time at which the old stack has converged."""
    runner = ScenarioRunner(scenario, seed=seed)
    runner.form()
    if problems := _run_until_converged(runner, progress):
        raise ScenarioError(
            f"{file}: the old stack doesn't converge: {problems}"
            " (describe your cluster with --on SCENARIO)"
        )
    return runner.end


def _build_data_warnings(
    runner: ScenarioRunner, start: Instant, plans: Sequence[ServicePlan]
) -> Iterator[str]:
    """Yield a warning for each service whose new tasks start, or may start, without their data."""
    left = [move for move in find_left_behind_data(runner.world.trace) if move.t >= start]
    yield from (move.message for move in left)
    moved = {move.service for move in left if move.left_on}
    restarted = {plan.name for plan in plans if plan.replaced and plan.restarts}
    nodes = [facts.node for facts in runner.simulation.view.committed.nodes.values()]
    yield from (
        f"{record.get('message')}, which can damage the data"
        for record in runner.world.trace
        if record.kind == "data.conflict" and record.t >= start
    )
    old = {spec.name: spec.task.container for spec in runner.scenario.services}
    for spec in list_services_deployed_by_events(runner.scenario):
        if spec.name not in restarted or spec.name not in old:
            continue
        before = find_service_data(spec.name, old[spec.name], runner.scenario)
        after = find_service_data(spec.name, spec.task.container, runner.scenario)
        yield from _describe_changed_storage(spec.name, before, after)
        kept = dict.fromkeys(
            directory.location.name
            for previous in before.persistent
            for directory in find_continuations(previous, after)
            if directory.location.scope == "node"
        )
        constraints = parse(spec.task.placement.constraints)
        count = sum(node_matches(constraints, node) for node in nodes)
        if kept and count > 1 and isinstance(spec.mode, Replicated) and spec.name not in moved:
            yield (
                f"{spec.name} may move away from its data in {', '.join(kept)}: "
                f"{count} nodes satisfy its constraints"
            )


def _describe_changed_storage(
    service: str, before: ServiceData, after: ServiceData
) -> Iterator[str]:
    """Yield a warning for each data directory that a service's new spec doesn't reach."""
    if before.image.holds == "database" and before.unmounted and not before.mounted:
        yield f"{service} starts without its data: it has no volume at {before.unmounted[0].path}"
    for old in find_abandoned_directories(before, after):
        name, mount = old.location.name, old.location.mount
        is_replaced = mount is not None and any(
            new.location.name != name and new.location.mount.target == mount.target
            for new in after.directories
            if new.location.mount is not None
        )
        if mount is not None and is_volume_redefined(old, after):
            yield (
                f"{service} gets other storage for the volume {mount.source}, but "
                f"{KEEPS_OLD_VOLUME}; rename the volume, and copy the data"
            )
        elif is_replaced and mount is not None:
            kind = old.location.kind
            yield f"{service} gets a different {kind} at {mount.target}; its data is in {name}"
        else:
            yield f"{service} no longer uses its data at {old.path}, which is in {name}"


def _describe_node_labels(scenario: Scenario) -> tuple[str, ...]:
    nodes: dict[str, list[str]] = {}
    for name, node in scenario.cluster.nodes.items():
        engine = {f"engine.labels.{key}": value for key, value in node.engine_labels.items()}
        traits = {**node.labels, **engine, "hostname": node.hostname, "platform": node.platform}
        for key, value in traits.items():
            if value is not None:
                nodes.setdefault(f"{key}={value}", []).append(name)
    return tuple(f"{label} on {', '.join(names)}" for label, names in nodes.items())


def _build_stack_settings(on: Scenario | None, env: Mapping[str, str], client: str | None) -> Json:
    """Return the settings with which stack files are read."""
    choice = get_client_and_engine_versions(None if on is None else on.cluster)
    versions = {"client": client or choice.client, "engine": choice.engine}
    return {
        "env": {**({} if on is None else on.env), **env},
        "cluster": {key: version for key, version in versions.items() if version},
    }


def _require_readable_files(*files: Path) -> None:
    for file in files:
        try:
            open_file(file).close()
        except OSError as error:
            raise ScenarioError(f"{file}: {error.strerror}") from None


def _build_scenario(old: Stack, on: Scenario | None, settings: Json) -> Scenario:
    """Return a scenario that deploys a stack at time 0, with additional `settings`."""
    scenario = load_for_plan(_EMPTY, {"stack": old, **settings})
    if on is None:
        return scenario
    if not _is_cluster_known(on):
        on = Scenario.model_validate(
            dump_explicit_settings(on, ("simswarm", "name", "cluster", "images"))
        )
    return scenario.model_copy(update={"cluster": on.cluster, "images": on.images})


def _is_cluster_known(on: Scenario | None) -> bool:
    return on is not None and not on.origin.assumes


def _add_stack_prerequisites(scenario: Scenario, on: Scenario | None) -> Scenario:
    """Add the external objects and cluster settings that either stack needs."""
    # The old stack needs its external objects even if the new stack would create them.
    externals = list(list_external_resource_settings(scenario.model_copy(update={"events": ()})))
    return complete_cluster(
        apply_assumed_settings(scenario, externals), is_cluster_known=_is_cluster_known(on)
    )


def _load_stack(files: Sequence[Path], on: Scenario | None, settings: Json) -> Stack:
    """Load and merge stack files, leaving references to external objects unresolved."""
    paths = [str(file.resolve()) for file in files]
    (stack,) = load_for_plan(_EMPTY, {"stack": paths, **settings}).stack
    for spec in stack.services:
        if (replicas := get_desired_task_count(spec.mode) or 0) > MAX_REPLICAS:
            raise ScenarioError(
                f"{','.join(map(str, files))}: {spec.name} has {replicas:,} replicas, but plan "
                f"simulates at most {MAX_REPLICAS:,}; lower the number in a second file: "
                "stack.yml,fewer.yml"
            )
    return _adapt_constraints(stack, is_cluster_known=_is_cluster_known(on))


def _adapt_constraints(stack: Stack, *, is_cluster_known: bool) -> Stack:
    services = []
    for service in stack.config.services:
        placement = service.deploy.placement
        constraints = tuple(
            adapt_constraint(text, is_cluster_known=is_cluster_known)
            for text in placement.constraints
        )
        deploy = replace(service.deploy, placement=replace(placement, constraints=constraints))
        services.append(replace(service, deploy=deploy))
    config = replace(stack.config, services=tuple(services))
    return stack._replace(config=config, services=build_service_specs(config))


def _list_new_external_objects(scenario: Scenario, old: Stack, new: Stack) -> tuple[str, ...]:
    """Return the networks, secrets and configs that only the new stack expects to exist."""
    existing = list_available_resources(scenario) | {
        named for named, _ in list_required_resources(old.config)
    }
    return tuple(
        f"{kind} {name}"
        for (kind, name), _ in list_required_resources(new.config)
        if kind != "volume" and (kind, name) not in existing
    )


def _list_assumptions(scenario: Scenario, on: Scenario | None) -> tuple[str, ...]:
    """Return the plan's assumptions, except external objects and node labels."""
    settings = (
        Assumption(entry.key, entry.value, entry.reason)
        for entry in scenario.assumed
        if not entry.key.startswith("cluster.existing.")
        and (_is_cluster_known(on) or not _NODE_TRAIT.match(entry.key))
    )
    return tuple(map(str, (*list_default_node_counts(on), *settings)))


def _build_service_plans(
    runner: ScenarioRunner, start: Instant, services: Iterable[ServiceSpec]
) -> list[ServicePlan]:
    plans = {
        spec.name: ServicePlan(
            spec.name, "unchanged", is_job=isinstance(spec.mode, ReplicatedJob | GlobalJob)
        )
        for spec in services
    }
    running: dict[str, set[str]] = {name: set() for name in plans}
    levels: dict[str, list[tuple[Instant, int]]] = {name: [] for name in plans}
    truth = ground_truth.GroundTruth()
    for record in runner.world.trace:
        plan = plans.get(str(record.get("service", None)))
        if plan is None:
            continue
        up = running[plan.name]
        if record.kind.startswith("engine."):
            truth.on_record(record)
            task = record.get("task", None)
            container = truth.containers.get((record.node, task))
            if container and container.healthy and _is_serving(runner.simulation.view, container):
                up.add(task)
            else:
                up.discard(task)
        if record.t < start:
            plan.before = len(up)
            continue
        levels[plan.name].append((record.t, len(up)))
        _update_plan_from_trace_record(plan, record, (record.t - start) / 1e9)
    for plan in plans.values():
        steps = [(start, plan.before), *levels[plan.name], (runner.end, 0)]
        plan.after = steps[-2][1]
        plan.lowest = min(count for _, count in steps[:-1])
        plan.lowest_for = (
            sum(
                later - since
                for (since, count), (later, _) in itertools.pairwise(steps)
                if count == plan.lowest
            )
            / 1e9
        )
    return list(plans.values())


def _update_plan_from_trace_record(plan: ServicePlan, record: TraceRecord, after: float) -> None:
    """Update a service's plan from a trace record, `after` seconds into the deploy."""
    match record.kind:
        case "service.spec":
            if record.get("action") != "create" or plan.before == 0:
                plan.what = str(record.get("action"))
        case "service.update" if record.get("to"):
            if not is_rollback_overwritten(record.get("from"), record.get("to")):
                plan.update = str(record.get("message"))
            plan.took = after
        case "task.state":
            where = str(record.get("slot") or record.get("assigned"))
            moved = record.get("from") != record.get("to")
            if moved and record.get("to") == "running":
                plan.restarts.append((after, where))
                plan.took = after
            elif moved and record.get("to") in ENDED:
                plan.replaced += 1
                plan.took = after
