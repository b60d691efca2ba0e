"""Chooses the fault injection experiments of an audit, and expresses each as a scenario.

Simulating requests and gossip makes a run several times slower. They are therefore simulated only
where a request can fail although a task is listening: during a rolling update.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Literal, NamedTuple, TypeAlias, assert_never

from simswarm.analysis.audit.audit_input import AuditInput
from simswarm.analysis.audit.evidence import (
    ExpectedIsolation,
    ExpectedNodeFailure,
    ExpectedRunningImage,
    Fault,
)
from simswarm.analysis.audit.interactions import Interactions
from simswarm.analysis.audit.isolation import isolate_services
from simswarm.analysis.audit.memory_usage import select_memory_usage
from simswarm.analysis.audit.observation import FAULT, SUSPICION, Job, Observation
from simswarm.analysis.audit.probe import Probe
from simswarm.analysis.audit.profiles import Profile
from simswarm.runner.results.result import Json
from simswarm.runner.sim_settings import build_simulated_image
from simswarm.runner.waiting import get_duration_upper_bound
from simswarm.scenario.grammar.quantities import serialize_used_memory
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.services import Services
from simswarm.scenario.shared_directories import (
    find_directory_shared_by_replicas,
    find_directory_shared_in_failover,
)
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration
from simswarm.swarm.base.values import label
from simswarm.swarm.model.image_names import is_same_image, repository
from simswarm.swarm.model.specs import Resources, RestartCondition, UpdateConfig, UpdateOrder
from simswarm.worlds.sim.machine.images import find_matching_image_name
from simswarm.worlds.sim.machine.known_images import find_known_versions

REBOOT: Duration = MINUTE
"""The time for which a node is offline during rolling maintenance."""
PARTITION_TIME: Duration = 3 * MINUTE
"""The duration of a partition. It covers an election, the node's timeout and a task's start."""
BROKEN_RELEASE_LIFETIME: Duration = 15 * SECOND
"""The time after which a container of a broken release exits. It never accepts connections."""
SLOW_START: Duration = 30 * SECOND
"""The minimum start-up time of the image in a slow-start experiment. Twice the service's usual
start-up time is used if that is longer.
"""
QUICK_SLOW_START: Duration = 10 * SECOND
"""The equivalent of `SLOW_START` for a well-known server that has no data to load or recover."""
START_TIMES = (SECOND, MINUTE)
"""The alternative start-up times to test when a service's start-up time is only assumed."""
WINDOW: Duration = 2 * MINUTE
"""The value of `restart_policy.window` that the audit's fixes propose. Policies with a longer
window are not tested.
"""
MAX_TESTED_ATTEMPTS = 50
"""The largest `restart_policy.max_attempts` for which the audit tests what happens when all restart
attempts are used up.
"""
_MAX_ATTEMPTS_WITH_WINDOW = 10
CAPACITY_SEEDS = (1, 2, 3)
"""The seeds for experiments whose result depends on the placement of all tasks."""


@dataclass(frozen=True)
class Baseline:
    """The control experiment: the stack is deployed, and no fault is injected."""


class Domain(NamedTuple):
    """A failure domain: a zone or rack whose nodes can fail together."""

    kind: Literal["zone", "rack"]
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


@dataclass(frozen=True)
class Crash:
    """An experiment in which nodes lose power and stay down."""

    nodes: tuple[str, ...]
    domain: Domain | None = None
    """The zone or rack that fails, or None for a single node."""
    colocated: tuple[str, ...] = ()
    """The services that are moved to these nodes before the crash, as a worst-case placement."""
    is_after_patch: bool = False
    seed: int = 1

    @property
    def description(self) -> str:
        """The name of the failing node or failure domain, for messages."""
        return str(self.domain or self.nodes[0])


@dataclass(frozen=True)
class Patch:
    """A rolling maintenance experiment: each node in turn is drained and rebooted."""

    restarted: tuple[str, ...] = ()
    """The services that would block the maintenance. They run with the restart condition `any`, and
    are not observed.
    """


@dataclass(frozen=True)
class Release:
    """An experiment in which a service is updated to a good, broken or slow-starting image."""

    service: str
    kind: Literal["good", "broken", "slow", "relocated"]
    """`relocated` is a good release in which the scheduler has to choose other nodes. It shows what
    can happen to local data, whichever node the scheduler happens to prefer.
    """
    listen: Duration | None = None
    """The start-up time of the new image, or None to keep that of the old image."""


@dataclass(frozen=True)
class TaskExit:
    """An experiment in which one replica of a service exits, once or repeatedly.

    Repeated exits are further apart than the restart policy's `window`.
    """

    service: str
    code: int = 0
    times: int = 1


@dataclass(frozen=True)
class Partition:
    """An experiment in which a node is cut off from the swarm while it runs a task of a service."""

    service: str
    node: str


@dataclass(frozen=True)
class MemoryTest:
    """An experiment that is repeated with the declared memory usage of the containers."""

    fault: Baseline | Crash | Patch | Release = Baseline()


@dataclass(frozen=True)
class Deploy:
    """An experiment in which a newer version of the stack is deployed; see `transition.py`."""


Experiment: TypeAlias = (
    Baseline | Crash | Deploy | Partition | Patch | Release | TaskExit | MemoryTest | Probe
)


def describe_experiment(experiment: Experiment) -> str:
    """Return the name of an experiment for a report, such as `a broken release of web`."""
    match experiment:
        case Baseline():
            return "the start of the stack"
        case Crash(is_after_patch=is_after_patch):
            return (
                "the failure of "
                f"{experiment.description}{' after maintenance' if is_after_patch else ''}"
            )
        case Deploy():
            return "the deploy over the old stack"
        case Patch(restarted):
            assumption = f" with {', '.join(restarted)} restarted" if restarted else ""
            return f"rolling maintenance{assumption}"
        case Release(service, "relocated"):
            return f"a release that moves {service} to another node"
        case Release(service, kind):
            return f"a {kind} release of {service}"
        case Partition(service):
            return f"a partition of the node of {service}"
        case TaskExit(service, code):
            return f"an exit of {service} with code {code}"
        case MemoryTest(fault):
            return f"the memory usage at {describe_experiment(fault)}"
        case Probe():
            return experiment.description


@dataclass(frozen=True)
class Setup:
    """The audited services and their cluster, from which the experiments are generated."""

    audit_input: AuditInput
    profiles: Mapping[str, Profile]
    baseline: Observation | None = None
    """The observation of the fault-free stack, or None if it has not been observed yet."""

    @property
    def nodes(self) -> list[str]:
        """The names of the nodes that are available for scheduling."""
        absent = self.audit_input.unavailable_nodes
        machines = self.audit_input.scenario.cluster.machines
        return [machine.name for machine in machines if machine.name not in absent]

    def list_experiments(self) -> list[Experiment]:
        """Return the experiments that need no earlier results, longest-running first."""
        experiments: list[Experiment] = [Patch()]
        for name, profile in self.profiles.items():
            if name in self.audit_input.missing.unchecked_services:
                continue
            experiments += [Release(name, "broken"), Release(name, "good")]
            if profile.storage.local and profile.tasks < len(profile.nodes):
                experiments.append(Release(name, "relocated"))
            if profile.has_health_check:
                usual = QUICK_SLOW_START if profile.starts_quickly else SLOW_START
                slow = max(usual, 2 * self.get_start_up_time(name))
                experiments.append(Release(name, "slow", slow))
            if profile.restart.condition != RestartCondition.ANY:
                experiments.append(TaskExit(name))
            restart = profile.restart
            max_attempts = _MAX_ATTEMPTS_WITH_WINDOW if restart.window else MAX_TESTED_ATTEMPTS
            if 0 < restart.max_attempts <= max_attempts and (restart.window or 0) <= WINDOW:
                experiments.append(TaskExit(name, 1, restart.max_attempts + 1))
            if (node := self._choose_node_to_isolate(profile)) is not None:
                experiments.append(Partition(name, node))
        return list(
            dict.fromkeys((*experiments, *self._list_node_crashes(), *self._list_domain_crashes()))
        )

    def list_crashes_after_patch(self, patch_observation: Observation) -> Iterator[Crash]:
        """Yield a crash of each node that maintenance has made a single point of failure."""
        for name, profile in self.profiles.items():
            before, after = self._get_baseline_nodes(name), patch_observation.services[name].nodes
            needed = profile.tasks // 2 + 1 if profile.quorum == (name,) else profile.tasks
            for node in dict.fromkeys(after):
                if profile.tasks > 1 and after.count(node) >= needed > before.count(node):
                    yield Crash((node,), is_after_patch=True)

    def list_patch_retries(self, blocked_observation: Observation) -> Iterator[Patch]:
        """Yield a second rolling maintenance experiment if a service blocked the first.

        This applies to services with the restart condition `none`.
        """
        restarted = tuple(
            name
            for name, profile in self.profiles.items()
            if profile.restart.condition == RestartCondition.NONE
        )
        is_cause = any(
            effect.shortage
            for name, effect in blocked_observation.services.items()
            if name in restarted
        )
        if is_cause and len(restarted) < len(self.profiles):
            yield Patch(restarted)

    def _choose_node_to_isolate(self, profile: Profile) -> str | None:
        """Return a node whose partition could leave two writers on a service's data, if any."""
        can_fail_over = profile.is_replicated and len(profile.nodes) > 1
        data = profile.storage.data
        if not can_fail_over or find_directory_shared_in_failover(data) is None:
            return None
        if find_directory_shared_by_replicas(profile.spec, data, must_share_node=False):
            return None  # It has two writers even without a fault.
        # A single task is moved to the node. Several tasks stay where they are.
        nodes = profile.nodes if profile.tasks == 1 else self._get_baseline_nodes(profile.name)
        managers = self.audit_input.scenario.cluster.manager_names
        if workers := [node for node in nodes if node not in managers]:
            return workers[0]
        # Without a majority of the managers, Swarm starts no second task.
        return nodes[0] if len(managers) > 2 else None

    def _get_baseline_nodes(self, service: str) -> tuple[str, ...]:
        assert self.baseline is not None
        return self.baseline.services[service].nodes

    def _list_node_crashes(self) -> Iterator[Crash]:
        """Yield single-node crashes.

        Nodes with the same role and tasks are usually tested only once.
        """
        assert self.baseline is not None
        leader, cluster = self.baseline.leader, self.audit_input.scenario.cluster
        equivalent = {
            (
                node == leader,
                node in cluster.manager_names,
                tuple(self._get_baseline_nodes(name).count(node) for name in self.profiles),
            ): node
            for node in (*self.nodes, leader)
        }
        reserves = any(
            profile.spec.task.reservations != Resources() for profile in self.profiles.values()
        )
        if reserves and self.audit_input.is_cluster_known:  # the free capacity depends on the seed
            nodes = dict.fromkeys((*self.nodes, leader))
            yield from (Crash((node,), seed=seed) for node in nodes for seed in CAPACITY_SEEDS)
        else:
            yield from (Crash((node,)) for node in sorted(equivalent.values()))
        movable = [
            profile
            for profile in self.profiles.values()
            if profile.is_replicated and profile.tasks == 1
        ]
        if single := tuple(
            profile.name for profile in movable if leader in profile.nodes and not profile.quorum
        ):
            yield Crash((leader,), colocated=single)
        for quorum in dict.fromkeys(profile.quorum for profile in movable if profile.quorum):
            fitting = {
                node: tuple(
                    profile.name
                    for profile in movable
                    if profile.quorum == quorum and node in profile.nodes
                )
                for node in self.nodes
            }
            node = max(fitting, key=lambda node: len(fitting[node]))
            yield Crash((node,), colocated=fitting[node][: len(quorum) // 2 + 1])

    def _list_domain_crashes(self) -> Iterator[Crash]:
        cluster = self.audit_input.scenario.cluster
        domains: dict[tuple[str, ...], Domain] = {}
        zones = {machine.name: label(machine.labels, "zone") for machine in cluster.machines}
        for zone in dict.fromkeys(filter(None, zones.values())):
            domains[tuple(node for node in zones if zones[node] == zone)] = Domain("zone", zone)
        for rack, nodes in cluster.physical_network.racks.items():
            if all(set(nodes) != set(known) for known in domains):
                domains[tuple(nodes)] = Domain("rack", rack)
        for nodes, domain in domains.items():
            if not nodes or set(self.nodes) <= set(nodes):
                continue
            yield Crash(nodes, domain)
            # The scheduler spreads replicas over nodes; over zones only if configured to.
            colocated = tuple(
                name
                for name, profile in self.profiles.items()
                if profile.is_replicated
                and 1 < profile.tasks <= len(set(nodes) & set(profile.nodes))
                and not profile.spec.task.placement.preferences
            )
            if colocated:
                yield Crash(nodes, domain, colocated)

    # ── as scenarios ─────────────────────────────────────────────────────────────────────────

    def build_job(self, experiment: Experiment) -> Job:
        """Return the job that runs an experiment, with expectations for each affected service."""
        names = (
            [experiment.service]
            if isinstance(experiment, Partition | Probe | Release | TaskExit)
            else None
        )
        if isinstance(experiment, Patch):
            names = [name for name in self.profiles if name not in experiment.restarted]
        observed = [self.profiles[name] for name in names or self.profiles]
        expect = [self.expect_availability(experiment, profile.name) for profile in observed]
        expect += [
            self.expect_data_kept(experiment, profile.name)
            for profile in observed
            if profile.storage.local or profile.storage.is_exclusive
        ]
        if isinstance(experiment, Probe) and experiment.weakness.expectation:
            expect.append(experiment.weakness.expectation | {"name": SUSPICION})
        # The name comes from a file, so it would keep two versions of a stack from sharing jobs.
        scenario = self.build_scenario(experiment) | {"name": "experiment", "expect": expect}
        return Job(
            format_scenario_data(scenario),
            tuple(profile.name for profile in observed),
            self._describe_fault(experiment),
        )

    def _describe_fault(self, experiment: Experiment) -> Fault | None:
        match experiment:
            case Release(service, kind, listen):
                listens_after = None if kind == "broken" else listen or 0
                return ExpectedRunningImage(
                    service, self._format_release_image_name(experiment), listens_after
                )
            case Crash(nodes, colocated=colocated):
                return ExpectedNodeFailure(nodes, colocated)
            case MemoryTest(fault):
                return self._describe_fault(fault)
            case Partition(service, node):
                return ExpectedIsolation(node, service)
        return None

    def expect_availability(self, experiment: Experiment, service: str) -> Json:
        """Return the expectation that a service is never down."""
        keys = {
            "service": service,
            "max_downtime": "0s",
            "during": self._format_time_window(experiment),
        }
        return {"name": f"{service} is up", "availability": keys}

    def expect_data_kept(self, experiment: Experiment, service: str) -> Json:
        """Return the expectation that a service keeps its data."""
        keys = {"service": service, "during": self._format_time_window(experiment)}
        return {"name": f"{service} keeps its data", "data_kept": keys}

    def expect_no_failed_requests(self, experiment: Experiment) -> Json:
        """Return the expectation that no request fails."""
        keys = {
            "flow": "customers",
            "failed_requests": 0,
            "during": self._format_time_window(experiment),
        }
        return {"name": "no request fails", "availability": keys}

    def _format_time_window(self, experiment: Experiment) -> str:
        if isinstance(experiment, MemoryTest):
            experiment = experiment.fault
        # In a time range, the id of a patch event refers to its completion, not to its start.
        start = format_duration(self.first_event_time) if isinstance(experiment, Patch) else FAULT
        return f"{start}..end"

    @property
    def first_event_time(self) -> Duration:
        """The time of an experiment's first event.

        It is late enough for Swarm to have replaced the tasks of initially unavailable nodes.
        """
        return 2 * MINUTE if self.audit_input.node_states else 3 * SECOND

    @cached_property
    def _services(self) -> Services:
        return Services(self.audit_input.scenario)

    def select_services(self, experiment: Experiment) -> frozenset[str]:
        """Return the services that run in an experiment: those that can change its outcome.

        To keep the cost of an audit linear, an experiment that exists for each service must not
        run the whole stack.
        """
        interactions = Interactions(self.audit_input.scenario, self._services, self.profiles)
        match experiment:
            case Baseline() | Crash() | Deploy() | Patch() | MemoryTest():
                return frozenset(self.profiles)
            case Probe():
                names = (experiment.service, *experiment.other_services)
                return frozenset(name for own in names for name in interactions.find_involved(own))
            case Partition(service) if self.profiles[service].tasks > 1:
                return frozenset(self.profiles)  # The tasks must be placed as in the baseline.
            case Partition(service) | TaskExit(service):
                return interactions.find_involved(service)
            case Release(service):
                is_limited = self.audit_input.has_known_capacity(self.profiles[service].spec)
                if is_limited and interactions.may_lack_capacity(service, self.baseline):
                    return frozenset(self.profiles)  # Every task affects where there is room.
                route = self.profiles[service].route if self.has_requests(experiment) else None
                return interactions.find_involved(service, route)
            case _:
                assert_never(experiment)

    def build_scenario(self, experiment: Experiment) -> Json:
        """Return an experiment as a scenario without expectations."""
        audit_input, running = self.audit_input, self.select_services(experiment)
        if len(running) < len(self.profiles):
            known = [service for service in self._services if service.name in running]
            audit_input = isolate_services(audit_input, known)
        if isinstance(experiment, Patch) and experiment.restarted:
            policy = {"deploy": {"restart_policy": {"condition": "any"}}}
            services = dict.fromkeys(experiment.restarted, policy)
            audit_input = audit_input.with_override(services, {}, audit_input.version)
        data = audit_input.scenario_data
        images, route = self._build_images(experiment), None
        if isinstance(experiment, Release) and self.has_requests(experiment):
            route = self.profiles[experiment.service].route
        flow, on_route = (route.flow, route.applications) if route else (None, None)
        if isinstance(experiment, Probe) and (experiment.flow or experiment.applications):
            flow, on_route = experiment.flow, experiment.applications
        if isinstance(experiment, MemoryTest):
            experiment = experiment.fault
        parts = {
            "seed": experiment.seed if isinstance(experiment, Crash) else 1,
            "begin": "converged",
            "images": images,
            "applications": self._build_route_applications(running, on_route),
            "traffic": [flow] if flow else [],
            "events": [*self.audit_input.node_states, *self._build_events(experiment)],
            "audit": {"shared": list(shared)} if (shared := audit_input.settings.shared) else None,
        }
        # An empty `cluster` stays, because without the key the loader would enlarge the cluster.
        return {key: value for key, value in (data | parts).items() if value or key == "cluster"}

    def _build_images(self, experiment: Experiment) -> Json:
        """Return the `images` section. Only a `MemoryTest` keeps the declared memory usage."""
        declared = self.audit_input.data.get("images", {})
        images = {name: dict(keys) for name, keys in declared.items()}
        for keys in images.values():
            keys.pop("memory", None)
            if keys.get("listen") == "never":  # it is up while it runs
                keys["listen"] = "0s"
        if isinstance(experiment, MemoryTest):
            for name, size in select_memory_usage(self.audit_input).items():
                images[name]["memory"] = serialize_used_memory(size)
            experiment = experiment.fault
        if isinstance(experiment, Release):
            image = self._build_release_image(experiment, images)
            images[self._format_release_image_name(experiment)] = image
        if isinstance(experiment, Probe):
            for name, keys in experiment.images.items():
                images[name] = images.get(name, {}) | keys
        return images

    def has_requests(self, experiment: Experiment) -> bool:
        """Return True if clients send requests during an experiment."""
        if not isinstance(experiment, Release) or experiment.kind in ("slow", "relocated"):
            return False
        profile = self.profiles[experiment.service]
        order = (profile.spec.update or UpdateConfig()).order
        overlaps = profile.tasks > 1 or order == UpdateOrder.START_FIRST
        return overlaps and profile.route is not None and profile.route.flow is not None

    def _build_route_applications(
        self, running: Collection[str], on_route: Mapping[str, Json] | None
    ) -> Json:
        """Return the `applications` section, restricted to the calls of one request route.

        The result is empty if the experiment does not need the section.
        """
        declared = self.audit_input.data.get("applications", {})
        profiles = {name: profile for name, profile in self.profiles.items() if name in running}
        is_declared = any(declared.get(name, {}).keys() & {"needs", "state"} for name in profiles)
        if on_route is None and not is_declared and not any(p.quorum for p in profiles.values()):
            return {}
        applications = {}
        for name, profile in profiles.items():
            applications[name] = {
                **declared.get(name, {}),
                "calls": [],
                **(on_route or {}).get(name, {}),
            }
            if profile.quorum:
                members = list(profile.quorum)
                applications[name]["state"] = {"quorum": members} if members[1:] else "quorum"
        return applications

    def _get_image_key(self, service: str) -> str:
        image = self.profiles[service].spec.task.container.image
        return find_matching_image_name(image, self.audit_input.scenario.images)

    def get_start_up_time(self, service: str) -> Duration:
        """Return the longest time from the start of a service's container until it is ready."""
        image = build_simulated_image(
            self.audit_input.scenario.behaviour(self.profiles[service].spec)
        )
        return max(get_duration_upper_bound(image.listen), get_duration_upper_bound(image.healthy))

    def _format_release_image_name(self, release: Experiment) -> str:
        assert isinstance(release, Release)
        image = self.profiles[release.service].spec.task.container.image
        return f"{repository(image)}:{release.kind}-release"

    def _build_release_image(self, release: Release, images: Mapping[str, Json]) -> Json:
        keys = dict(images.get(self._get_image_key(release.service), {}))
        facts = self.profiles[release.service].storage.data.image
        if len(find_known_versions(self._format_release_image_name(release))) > 1:
            # The release's tag has no version, from which the data directories would follow.
            keys |= {"data": list(facts.data), "volumes": list(facts.volumes)}
        listen = release.listen and format_duration(release.listen)
        if release.kind == "broken":
            listen, keys["exit"] = (
                "never",
                {"after": format_duration(BROKEN_RELEASE_LIFETIME), "code": 1},
            )
        if listen:
            keys |= dict.fromkeys(("listen", *(keys.keys() & {"healthy"})), listen)
        return keys

    def _build_events(self, experiment: Experiment) -> Iterator[Json]:
        start = {"id": FAULT, "at": format_duration(self.first_event_time)}
        patch = {"patch": {"target": self.nodes, "down": format_duration(REBOOT)}}
        match experiment:
            case Baseline():
                yield {**start, "note": "nothing happens"}
            case Patch():
                yield start | patch
            case Probe():
                yield from experiment.build_events(self.first_event_time)
            case Release(service, kind):
                if kind == "relocated":
                    pause_at = self.first_event_time - SECOND
                    yield {"at": format_duration(pause_at), "pause_node": f"running({service})"}
                # `docker stack deploy` updates all members of a quorum at once
                members = self.profiles[service].quorum or (service,)
                equivalent = [
                    name
                    for name in members
                    if is_same_image(self._get_image_key(name), self._get_image_key(service))
                ]
                for name in equivalent:
                    moment = start if name == service else {"at": start["at"]}
                    yield {
                        **moment,
                        "update": {
                            "service": name,
                            "image": self._format_release_image_name(experiment),
                        },
                    }
            case TaskExit(service, code, times):
                slot = (
                    1
                    if self.profiles[service].is_replicated
                    else self._get_baseline_nodes(service)[0]
                )
                exit = {"container": {"target": f"{service}.{slot}", "exit": code}}
                yield start | exit
                window = self.profiles[service].restart.window or 0
                period = window + self._estimate_move_time([service])
                for number in range(1, times):
                    yield {"at": format_duration(self.first_event_time + number * period), **exit}
            case Partition(service, node):
                yield from self._build_partition_events(service, node)
            case Crash(nodes, is_after_patch=True):
                yield start | {"id": "night"} | patch
                yield {"id": FAULT, "after": "night + 5s", "crash": list(nodes)}
            case Crash(nodes, colocated=colocated):
                moves = [
                    name
                    for name in colocated
                    if not set(self._get_baseline_nodes(name)) <= set(nodes)
                ]
                yield from self._build_placement_events(nodes, moves)
                at = self.first_event_time + (
                    self._estimate_move_time(moves) + 5 * SECOND if moves else 0
                )
                yield {"id": FAULT, "at": format_duration(at), "crash": list(nodes)}

    def _build_partition_events(self, service: str, node: str) -> Iterator[Json]:
        if self.profiles[service].tasks == 1:
            yield from self._build_placement_events([node], [service])
        at = self.first_event_time + self._estimate_move_time([service]) + 5 * SECOND
        duration = format_duration(PARTITION_TIME + (self.profiles[service].restart.delay or 0))
        yield {"id": FAULT, "at": format_duration(at), "partition": [[node]], "for": duration}

    def _build_placement_events(
        self, nodes: Sequence[str], services: Sequence[str]
    ) -> Iterator[Json]:
        """Yield events that force services onto the given nodes, by pausing all other nodes."""
        if not services:
            return
        at, others = (
            format_duration(self.first_event_time),
            [node for node in self.nodes if node not in nodes],
        )
        yield {
            "at": at,
            "note": f"worst-case placement: {', '.join(services)} on {', '.join(nodes)}",
        }
        yield {
            "at": at,
            "pause_node": others,
            "for": format_duration(self._estimate_move_time(services)),
        }
        later = format_duration(self.first_event_time + SECOND)
        yield from ({"at": later, "update": {"service": name, "force": True}} for name in services)

    def _estimate_move_time(self, services: Sequence[str]) -> Duration:
        assert self.baseline is not None
        baseline = self.baseline.services

        def time_per_task(name: str) -> Duration:
            profile = self.profiles[name]
            delay = (profile.spec.update or UpdateConfig()).delay if profile.tasks > 1 else 0
            return baseline[name].start_time + delay + 5 * SECOND

        return (
            max(self.profiles[name].tasks * time_per_task(name) for name in services) + 5 * SECOND
        )
