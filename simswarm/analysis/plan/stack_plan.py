"""Predicts the effect of a changed stack file: which tasks restart, in what order, for how long,
and how few are available (healthy and listening) in the meantime.

Both stacks are simulated: the old one is deployed and converges, then the new one is deployed over
it as `docker stack deploy` does. Nodes get the labels that constraints ask for, unless a scenario
says what the cluster is like. Whatever either stack needs from outside its file (external networks,
secrets and configs) is taken to be there.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from simswarm.analysis.plan.names import with_stack_name
from simswarm.analysis.surroundings import adapt_constraint, complete_cluster, dump_stated
from simswarm.analysis.work_limit import check_work_limit
from simswarm.docker.compose.stack_services import service_specs
from simswarm.files.userfiles import open_file
from simswarm.report.left_data import left_data
from simswarm.runner.results.result import Json
from simswarm.runner.runner import Progress, ScenarioRunner
from simswarm.runner.state import ground_truth
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.guesses import Guess
from simswarm.scenario.loading.assume import assume
from simswarm.scenario.loading.externals import existing_things, needed
from simswarm.scenario.loading.load import load_for_plan
from simswarm.scenario.loading.missing import external_settings
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.cluster import client_choice
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.services import deployed_later
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.constraints import node_matches, parse
from simswarm.swarm.model.specs import GlobalJob, Replicated, ReplicatedJob, ServiceSpec, task_count
from simswarm.swarm.model.volumes import node_data

SETTLING: Duration = 30 * MINUTE
"""Time limit for the convergence of each stack."""
MAX_REPLICAS = 2_000
"""Of one service. Its tasks are created in one step, which no other limit can interrupt."""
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
    """create, update, remove, unchanged, or left: the new stack lacks it."""
    restarts: list[tuple[float, str]] = field(default_factory=list)
    """(seconds after the change, slot or node) of every new task that runs, in order."""
    replaced: int = 0
    """Tasks that are stopped."""
    took: float = 0.0
    """Seconds until nothing more happened to it."""
    before: int = 0
    """Containers that were available when the change began."""
    after: int = 0
    """Containers that are available at the end."""
    lowest: int = 0
    """The fewest that were available from then on."""
    lowest_for: float = 0.0
    """Seconds for which so few were available."""
    update: str = ""
    """The result of its update, if there was one."""
    is_job: bool = False


@dataclass(frozen=True)
class StackPlan:
    """The whole change."""

    services: tuple[ServicePlan, ...]
    took: float
    failed: str
    """Docker's message if the new stack can't be deployed; else empty."""
    unsettled: str
    """The reason why the new stack doesn't settle; empty if it does."""
    seed: int
    cluster: str
    assumed: tuple[str, ...] = ()
    """External things that only the new stack needs, such as `secret tls`."""
    data_left_behind: tuple[str, ...] = ()
    """The tasks that start, or may start, without data of their predecessors, a sentence each."""
    assumed_labels: tuple[str, ...] = ()
    """Labels and the like that nodes got because constraints ask for them: `db=true on w1`."""
    assumed_settings: tuple[str, ...] = ()
    """The other assumptions, such as the number and size of nodes: `cluster.workers=7 (…)`."""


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
    """Play a change of a stack.

    Args:
        old: The stack file that is deployed, or several that are merged.
        new: The one that will be.
        name: The stack's name, the prefix of its volumes, networks, secrets and configs.
        prune: Remove services that the new one lacks.
        on: Whose cluster and images to use.
        seed: Where chance comes from.
        env: The variables of both files, beside those of `on`.
        old_env: Variables that had other values when the old file was deployed.
        client: The version of docker's client, if not that of `on`.

    Raises:
        ScenarioError: a file is wrong, the old stack itself is refused or doesn't settle, or the
            simulation reaches its limit.
    """
    old, new = ([files] if isinstance(files, Path) else files for files in (old, new))
    _check_files(*old, *new)
    given = _settings(on, env, client)
    before = given | {"env": given["env"] | old_env}
    stacks = _deployed(old, on, before), _deployed(new, on, given)
    deployed, wanted = with_stack_name(stacks, name)
    kept = [service.name for service in wanted.services]
    left = [service.name for service in deployed.services if service.name not in kept]
    change: list[Json] = [{"id": CHANGE, "at": "0s", "deploy": {"stack": wanted}}]
    if left and prune:
        change.append({"after": CHANGE, "remove": left})
    stated = _scenario(deployed, on, before | {"events": change})
    both = _complete(stated, on)
    first = both.model_copy(update={"events": ()})
    start = _settled_at(first, seed, progress, old[0])
    deploy = both.events[0].model_copy(update={"at": start // SECOND * SECOND})
    both = both.model_copy(update={"events": (deploy, *both.events[1:])})
    runner = ScenarioRunner(both, seed=seed)
    runner.form()
    runner.advance(start)
    unsettled = _converge(runner, progress)
    services = _read(runner, start, [*first.services, *deployed_later(both)])
    shape = f"{plural(both.cluster.managers, 'manager')}, {plural(both.cluster.workers, 'worker')}"
    for service in services:
        if service.name in left and not prune:
            service.what = "left"
    took = max((service.took for service in services), default=0.0)
    failed = "; ".join(runner.simulation.view.action_results.not_deployed.values())
    return StackPlan(
        tuple(services),
        took,
        failed,
        unsettled,
        seed,
        shape,
        _list_new_externals(stated, deployed, wanted),
        tuple(dict.fromkeys(_data_warnings(runner, start, services))),
        () if _is_cluster_known(on) else _labels(both),
        _list_assumptions(both, on),
    )


def _converge(runner: ScenarioRunner, progress: Progress | None) -> str:
    """Run until the swarm has converged. If it doesn't, say what it lacks, with errors of tasks."""
    start = runner.end

    def on_progress(now: Instant, end: Instant) -> None:
        check_work_limit(runner)
        if progress is not None:
            progress(now, end)

    lacks = runner.run_until_converged(start + SETTLING, on_progress)
    if not lacks:
        view = runner.simulation.view
        containers = view.truth.containers.values()
        while runner.end < start + SETTLING and not all(_is_open(view, one) for one in containers):
            runner.advance(runner.end + SECOND)
        return ""
    errors = {
        record.get("service"): record.get("error")
        for record in runner.world.trace
        if record.t >= start and record.kind.startswith("task.") and record.get("error", None)
    }
    return "; ".join([lacks, *(f"{service}: {error}" for service, error in errors.items())])


def _is_open(view: ClusterView, container: ground_truth.Container) -> bool:
    """True if a container listens, or its image never does."""
    return container.listening or not view.is_server(container.image)


def _settled_at(scenario: Scenario, seed: int, progress: Progress | None, file: Path) -> Instant:
    """Return the time at which the old stack has converged."""
    runner = ScenarioRunner(scenario, seed=seed)
    runner.form()
    if lacks := _converge(runner, progress):
        raise ScenarioError(
            f"{file}: the old stack itself doesn't settle: {lacks}"
            " (--on SCENARIO says what the cluster is like)"
        )
    return runner.end


def _data_warnings(
    runner: ScenarioRunner, start: Instant, plans: Sequence[ServicePlan]
) -> Iterator[str]:
    """Describe the data that tasks have left behind, or could have with another seed."""
    left = [move for move in left_data(runner.world.trace) if move.t >= start]
    yield from (move.message for move in left)
    moved = {move.service for move in left if move.left_on}
    restarted = {plan.name for plan in plans if plan.replaced and plan.restarts}
    nodes = [facts.node for facts in runner.simulation.view.committed.nodes.values()]
    old = {spec.name: spec.task.container.mounts for spec in runner.scenario.services}
    for spec in deployed_later(runner.scenario):
        if spec.name not in restarted or spec.name not in old:
            continue
        mounts = spec.task.container.mounts
        for was, now in itertools.product(old[spec.name], mounts):
            source, target = was.source, was.target
            if was.kind == "volume" and target == now.target and source not in ("", now.source):
                yield f"{spec.name} gets another volume at {target}; its data is in {source}"
        before, after = node_data(old[spec.name]), node_data(mounts)
        kept = [
            name
            for name in after.volumes + after.folders
            if name in before.volumes + before.folders
        ]
        constraints = parse(spec.task.placement.constraints)
        count = sum(node_matches(constraints, node) for node in nodes)
        if kept and count > 1 and isinstance(spec.mode, Replicated) and spec.name not in moved:
            yield (
                f"{spec.name} may move away from its data in {', '.join(kept)}: "
                f"{count} nodes satisfy its constraints"
            )


def _labels(scenario: Scenario) -> tuple[str, ...]:
    nodes: dict[str, list[str]] = {}
    for name, node in scenario.cluster.nodes.items():
        engine = {f"engine.labels.{key}": value for key, value in node.engine_labels.items()}
        traits = {**node.labels, **engine, "hostname": node.hostname, "platform": node.platform}
        for key, value in traits.items():
            if value is not None:
                nodes.setdefault(f"{key}={value}", []).append(name)
    return tuple(f"{label} on {', '.join(names)}" for label, names in nodes.items())


def _settings(on: Scenario | None, env: Mapping[str, str], client: str | None) -> Json:
    """Return the settings with which stack files are read."""
    choice = client_choice(None if on is None else on.cluster)
    versions = {"client": client or choice.client, "engine": choice.engine}
    return {
        "env": {**({} if on is None else on.env), **env},
        "cluster": {key: version for key, version in versions.items() if version},
    }


def _check_files(*files: Path) -> None:
    for file in files:
        try:
            open_file(file).close()
        except OSError as error:
            raise ScenarioError(f"{file}: {error.strerror}") from None


def _scenario(old: Stack, on: Scenario | None, given: Json) -> Scenario:
    """Return a scenario that deploys a stack at 0. `given`: more of its settings."""
    scenario = load_for_plan(_EMPTY, {"stack": old, **given})
    if on is None:
        return scenario
    if not _is_cluster_known(on):
        on = Scenario.model_validate(dump_stated(on, ("simswarm", "name", "cluster", "images")))
    return scenario.model_copy(update={"cluster": on.cluster, "images": on.images})


def _is_cluster_known(on: Scenario | None) -> bool:
    return on is not None and not on.origin.assumes


def _complete(scenario: Scenario, on: Scenario | None) -> Scenario:
    """Add what either stack needs from the swarm."""
    # The old stack needs its external objects even if the new stack would create them.
    externals = list(external_settings(scenario.model_copy(update={"events": ()})))
    return complete_cluster(assume(scenario, externals), is_cluster_known=_is_cluster_known(on))


def _deployed(files: Sequence[Path], on: Scenario | None, given: Json) -> Stack:
    """Return the stack of these files, with its external objects still external."""
    paths = [str(file.resolve()) for file in files]
    (stack,) = load_for_plan(_EMPTY, {"stack": paths, **given}).stack
    for spec in stack.services:
        if (replicas := task_count(spec.mode) or 0) > MAX_REPLICAS:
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
    return stack._replace(config=config, services=service_specs(config))


def _list_new_externals(scenario: Scenario, old: Stack, new: Stack) -> tuple[str, ...]:
    """Return the networks, secrets and configs that only the new stack expects to exist."""
    existing = existing_things(scenario) | {named for named, _ in needed(old.config)}
    return tuple(
        f"{kind} {name}"
        for (kind, name), _ in needed(new.config)
        if kind != "volume" and (kind, name) not in existing
    )


def _list_assumptions(scenario: Scenario, on: Scenario | None) -> tuple[str, ...]:
    """Return the assumptions that a plan doesn't report as external objects or as labels."""
    return tuple(
        str(Guess(entry.key, entry.value, entry.reason))
        for entry in scenario.assumed
        if not entry.key.startswith("cluster.existing.")
        and (_is_cluster_known(on) or not _NODE_TRAIT.match(entry.key))
    )


def _read(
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
            if container and container.healthy and _is_open(runner.simulation.view, container):
                up.add(task)
            else:
                up.discard(task)
        if record.t < start:
            plan.before = len(up)
            continue
        levels[plan.name].append((record.t, len(up)))
        _follow(plan, record, (record.t - start) / 1e9)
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


def _follow(plan: ServicePlan, record: TraceRecord, after: float) -> None:
    match record.kind:
        case "service.spec":
            if record.get("action") != "create" or plan.before == 0:
                plan.what = str(record.get("action"))
        case "service.update" if record.get("to"):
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
