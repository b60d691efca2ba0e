"""Chooses the experiments of an audit, and writes each as an ordinary scenario.

Requests and gossip make a run several times slower. So they are simulated only where a request can
fail although a task listens: when a release replaces the tasks of a service one by one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple, TypeAlias

from simswarm.analysis.audit.evidence import Fault, ImageRuns, NodesFail
from simswarm.analysis.audit.observation import FAULT, Job, Observation
from simswarm.analysis.audit.profiles import Profile
from simswarm.analysis.audit.subject import Subject
from simswarm.runner.results.result import Json
from simswarm.runner.sim_settings import simulated_image
from simswarm.runner.waiting import longest
from simswarm.scenario.loading.write import as_file
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration
from simswarm.swarm.base.values import label
from simswarm.swarm.model.image_names import is_same_image, repository
from simswarm.swarm.model.specs import Resources, RestartCondition, UpdateConfig, UpdateOrder
from simswarm.worlds.sim.machine.images import entry_name

REBOOT: Duration = MINUTE
"""The time for which a patched node is off."""
BROKEN_FOR: Duration = 15 * SECOND
"""A broken release never serves, and exits after this time."""
SLOW_START: Duration = 30 * SECOND
"""A slow server needs this time to start, or twice its usual time if that is more."""
START_TIMES = (SECOND, MINUTE)
"""The range in which a guessed start-up time is varied."""
WINDOW: Duration = 2 * MINUTE
"""Failures that are further apart than this have nothing to do with each other."""
MOST_ATTEMPTS = 50
"""A restart policy with more attempts isn't tried."""
_MOST_ATTEMPTS_WITH_WINDOW = 10
_SEEDS_FOR_ROOM = (1, 2, 3)


@dataclass(frozen=True)
class Baseline:
    """Nothing happens."""


class Domain(NamedTuple):
    """Nodes that can fail together."""

    kind: Literal["zone", "rack"]
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


@dataclass(frozen=True)
class Crash:
    """Nodes lose power, and stay off."""

    nodes: tuple[str, ...]
    domain: Domain | None = None
    """The zone or rack that they make up."""
    gathered: tuple[str, ...] = ()
    """Services that are moved there first, as the scheduler might have placed them."""
    is_after_patch: bool = False
    seed: int = 1

    @property
    def words(self) -> str:
        """The node or the domain."""
        return str(self.domain or self.nodes[0])


@dataclass(frozen=True)
class Patch:
    """All nodes are drained and rebooted in turn."""

    restarted: tuple[str, ...] = ()
    """Services that get `condition: any` and aren't observed, because they would stop the patch."""


@dataclass(frozen=True)
class Release:
    """A service gets a new image."""

    service: str
    kind: Literal["good", "broken", "slow"]
    listen: Duration | None = None
    """The new image's start-up time; None: that of the old one."""


@dataclass(frozen=True)
class Exits:
    """The task of one slot exits. Several exits are further apart than the policy's `window`."""

    service: str
    code: int = 0
    times: int = 1


Experiment: TypeAlias = Baseline | Crash | Patch | Release | Exits


def describe(experiment: Experiment) -> str:
    """Name an experiment for a report: `a broken release of web`."""
    match experiment:
        case Baseline():
            return "the start of the stack"
        case Crash(is_after_patch=is_after_patch):
            return f"the failure of {experiment.words}{' after a patch' if is_after_patch else ''}"
        case Patch(restarted):
            assumption = f" with {', '.join(restarted)} restarted" if restarted else ""
            return f"patching all nodes{assumption}"
        case Release(service, kind):
            return f"a {kind} release of {service}"
        case Exits(service, code):
            return f"an exit of {service} with code {code}"


@dataclass(frozen=True)
class Setup:
    """The services that are audited, on their cluster."""

    subject: Subject
    profiles: Mapping[str, Profile]
    baseline: Observation | None = None
    """The swarm before any experiment; None until it was observed."""

    @property
    def nodes(self) -> list[str]:
        """The nodes that take tasks."""
        absent = self.subject.unavailable_nodes
        machines = self.subject.scenario.cluster.machines
        return [one.name for one in machines if one.name not in absent]

    def experiments(self) -> list[Experiment]:
        """Return the experiments that depend on no other, the longest ones first."""
        found: list[Experiment] = [Patch()]
        for name, profile in self.profiles.items():
            found += [Release(name, "broken"), Release(name, "good")]
            if profile.has_health_check:
                slow = max(SLOW_START, 2 * self.start_up_time(name))
                found.append(Release(name, "slow", slow))
            if profile.restart.condition != RestartCondition.ANY:
                found.append(Exits(name))
            restart = profile.restart
            most = _MOST_ATTEMPTS_WITH_WINDOW if restart.window else MOST_ATTEMPTS
            if 0 < restart.max_attempts <= most and (restart.window or 0) <= WINDOW:
                found.append(Exits(name, 1, restart.max_attempts + 1))
        return list(dict.fromkeys((*found, *self._node_crashes(), *self._domain_crashes())))

    def after_patch(self, patched: Observation) -> Iterator[Crash]:
        """Yield a crash of each node on which a patch has left most tasks of a service."""
        for name, profile in self.profiles.items():
            before, after = self._placed(name), patched.services[name].nodes
            needed = profile.tasks // 2 + 1 if profile.quorum == (name,) else profile.tasks
            for node in dict.fromkeys(after):
                if profile.tasks > 1 and after.count(node) >= needed > before.count(node):
                    yield Crash((node,), is_after_patch=True)

    def retry_patch(self, stopped: Observation) -> Iterator[Patch]:
        """Yield a patch for the other services, if `condition: none` has stopped the first."""
        restarted = tuple(
            name
            for name, profile in self.profiles.items()
            if profile.restart.condition == RestartCondition.NONE
        )
        is_cause = any(
            effect.shortage for name, effect in stopped.services.items() if name in restarted
        )
        if is_cause and len(restarted) < len(self.profiles):
            yield Patch(restarted)

    def _placed(self, service: str) -> tuple[str, ...]:
        assert self.baseline is not None
        return self.baseline.services[service].nodes

    def _node_crashes(self) -> Iterator[Crash]:
        """Yield a crash of each node, but only one of those that are alike."""
        assert self.baseline is not None
        leader, cluster = self.baseline.leader, self.subject.scenario.cluster
        alike = {
            (
                node == leader,
                node in cluster.manager_names,
                tuple(self._placed(name).count(node) for name in self.profiles),
            ): node
            for node in (*self.nodes, leader)
        }
        reserves = any(one.spec.task.reservations != Resources() for one in self.profiles.values())
        if reserves and self.subject.is_cluster_known:  # the room that is left depends on the seed
            nodes = dict.fromkeys((*self.nodes, leader))
            yield from (Crash((node,), seed=seed) for node in nodes for seed in _SEEDS_FOR_ROOM)
        else:
            yield from (Crash((node,)) for node in sorted(alike.values()))
        movable = [one for one in self.profiles.values() if one.is_replicated and one.tasks == 1]
        if single := tuple(one.name for one in movable if leader in one.nodes and not one.quorum):
            yield Crash((leader,), gathered=single)
        for quorum in dict.fromkeys(one.quorum for one in movable if one.quorum):
            fitting = {
                node: tuple(
                    one.name for one in movable if one.quorum == quorum and node in one.nodes
                )
                for node in self.nodes
            }
            node = max(fitting, key=lambda node: len(fitting[node]))
            yield Crash((node,), gathered=fitting[node][: len(quorum) // 2 + 1])

    def _domain_crashes(self) -> Iterator[Crash]:
        cluster = self.subject.scenario.cluster
        domains: dict[tuple[str, ...], Domain] = {}
        zones = {one.name: label(one.labels, "zone") for one in cluster.machines}
        for zone in dict.fromkeys(filter(None, zones.values())):
            domains[tuple(node for node in zones if zones[node] == zone)] = Domain("zone", zone)
        for rack, nodes in cluster.physical_network.racks.items():
            if all(set(nodes) != set(known) for known in domains):
                domains[tuple(nodes)] = Domain("rack", rack)
        for nodes, domain in domains.items():
            if not nodes or set(self.nodes) <= set(nodes):
                continue
            yield Crash(nodes, domain)
            # The scheduler spreads replicas over nodes; over zones only if it is told to.
            gathered = tuple(
                name
                for name, one in self.profiles.items()
                if one.is_replicated
                and 1 < one.tasks <= len(set(nodes) & set(one.nodes))
                and not one.spec.task.placement.preferences
            )
            if gathered:
                yield Crash(nodes, domain, gathered)

    # ── as scenarios ─────────────────────────────────────────────────────────────────────────

    def job(self, experiment: Experiment) -> Job:
        """Return an experiment with expectations about all services that it concerns."""
        names = [experiment.service] if isinstance(experiment, Release | Exits) else None
        if isinstance(experiment, Patch):
            names = [name for name in self.profiles if name not in experiment.restarted]
        watched = [self.profiles[name] for name in names or self.profiles]
        expect = [self.is_up(experiment, one.name) for one in watched]
        expect += [self.keeps_data(experiment, one.name) for one in watched if one.storage.local]
        return Job(
            as_file({**self.scenario(experiment), "expect": expect}),
            tuple(one.name for one in watched),
            self._describe_fault(experiment),
        )

    def _describe_fault(self, experiment: Experiment) -> Fault | None:
        match experiment:
            case Release(service, kind, listen):
                listens_after = None if kind == "broken" else listen or 0
                return ImageRuns(service, self._new_image(experiment), listens_after)
            case Crash(nodes, gathered=gathered):
                return NodesFail(nodes, gathered)
        return None

    def is_up(self, experiment: Experiment, service: str) -> Json:
        """Return the expectation that a service is never down."""
        keys = {"service": service, "max_downtime": "0s", "during": self._window(experiment)}
        return {"name": f"{service} is up", "availability": keys}

    def keeps_data(self, experiment: Experiment, service: str) -> Json:
        """Return the expectation that a service keeps its data."""
        keys = {"service": service, "during": self._window(experiment)}
        return {"name": f"{service} keeps its data", "data_kept": keys}

    def serves(self, experiment: Experiment) -> Json:
        """Return the expectation that no request fails."""
        keys = {"flow": "customers", "failed_requests": 0, "during": self._window(experiment)}
        return {"name": "no request fails", "availability": keys}

    def _window(self, experiment: Experiment) -> str:
        # As a moment, the id of a patch stands for its completion.
        return f"{format_duration(self._begin) if isinstance(experiment, Patch) else FAULT}..end"

    @property
    def _begin(self) -> Duration:
        """The time of the first event; Swarm must have replaced the tasks of absent nodes."""
        return 2 * MINUTE if self.subject.node_states else 3 * SECOND

    def scenario(self, experiment: Experiment) -> Json:
        """Return an experiment as a scenario without expectations."""
        subject = self.subject
        if isinstance(experiment, Patch) and experiment.restarted:
            policy = {"deploy": {"restart_policy": {"condition": "any"}}}
            services = dict.fromkeys(experiment.restarted, policy)
            subject = subject.overridden(services, {}, subject.version)
        data = subject.scenario_data
        images = {name: dict(keys) for name, keys in data.get("images", {}).items()}
        for keys in images.values():
            if keys.get("listen") == "never":  # it is up while it runs
                keys["listen"] = "0s"
        route = None
        if isinstance(experiment, Release):
            images[self._new_image(experiment)] = self._released(experiment, images)
            route = (
                self.profiles[experiment.service].route if self.has_requests(experiment) else None
            )
        parts = {
            "seed": experiment.seed if isinstance(experiment, Crash) else 1,
            "begin": "converged",
            "images": images,
            "applications": self._applications(route.applications if route else None),
            "traffic": [route.flow] if route else [],
            "events": [*self.subject.node_states, *self._events(experiment)],
            "audit": None,
        }
        # An empty `cluster` stays, because without the key the loader would enlarge the cluster.
        return {key: value for key, value in (data | parts).items() if value or key == "cluster"}

    def has_requests(self, experiment: Experiment) -> bool:
        """Return True if customers send requests during an experiment."""
        if not isinstance(experiment, Release) or experiment.kind == "slow":
            return False
        profile = self.profiles[experiment.service]
        order = (profile.spec.update or UpdateConfig()).order
        overlaps = profile.tasks > 1 or order == UpdateOrder.START_FIRST
        return overlaps and profile.route is not None and profile.route.flow is not None

    def _applications(self, on_route: Mapping[str, Json] | None) -> Json:
        """Return `applications` with only the calls of one route; empty if none are needed."""
        written = self.subject.data.get("applications", {})
        has_needs = any(one.get("needs") for one in written.values())
        if on_route is None and not has_needs and not any(p.quorum for p in self.profiles.values()):
            return {}
        found = {}
        for name, profile in self.profiles.items():
            found[name] = {**written.get(name, {}), "calls": [], **(on_route or {}).get(name, {})}
            if profile.quorum:
                members = list(profile.quorum)
                found[name]["state"] = {"quorum": members} if members[1:] else "quorum"
        return found

    def _image(self, service: str) -> str:
        image = self.profiles[service].spec.task.container.image
        return entry_name(image, self.subject.scenario.images)

    def start_up_time(self, service: str) -> Duration:
        """Return the longest time from the start of a service's container until it is ready."""
        image = simulated_image(self.subject.scenario.behaviour(self.profiles[service].spec))
        return max(longest(image.listen), longest(image.healthy))

    def _new_image(self, release: Experiment) -> str:
        assert isinstance(release, Release)
        image = self.profiles[release.service].spec.task.container.image
        return f"{repository(image)}:{release.kind}-release"

    def _released(self, release: Release, images: Mapping[str, Json]) -> Json:
        keys = dict(images.get(self._image(release.service), {}))
        listen = release.listen and format_duration(release.listen)
        if release.kind == "broken":
            listen, keys["exit"] = "never", {"after": format_duration(BROKEN_FOR), "code": 1}
        if listen:
            keys |= dict.fromkeys(("listen", *(keys.keys() & {"healthy"})), listen)
        return keys

    def _events(self, experiment: Experiment) -> Iterator[Json]:
        start = {"id": FAULT, "at": format_duration(self._begin)}
        patch = {"patch": {"target": self.nodes, "down": format_duration(REBOOT)}}
        match experiment:
            case Baseline():
                yield {**start, "note": "nothing happens"}
            case Patch():
                yield start | patch
            case Release(service):
                # `docker stack deploy` updates all members of a quorum at once
                members = self.profiles[service].quorum or (service,)
                alike = [
                    name
                    for name in members
                    if is_same_image(self._image(name), self._image(service))
                ]
                for name in alike:
                    moment = start if name == service else {"at": start["at"]}
                    yield {
                        **moment,
                        "update": {"service": name, "image": self._new_image(experiment)},
                    }
            case Exits(service, code, times):
                slot = 1 if self.profiles[service].is_replicated else self._placed(service)[0]
                exit = {"container": {"target": f"{service}.{slot}", "exit": code}}
                yield start | exit
                window = self.profiles[service].restart.window or 0
                period = window + self._time_to_move([service])
                for number in range(1, times):
                    yield {"at": format_duration(self._begin + number * period), **exit}
            case Crash(nodes, is_after_patch=True):
                yield start | {"id": "night"} | patch
                yield {"id": FAULT, "after": "night + 5s", "crash": list(nodes)}
            case Crash(nodes, gathered=gathered):
                moves = [name for name in gathered if not set(self._placed(name)) <= set(nodes)]
                yield from self._gathering(nodes, moves)
                at = self._begin + (self._time_to_move(moves) + 5 * SECOND if moves else 0)
                yield {"id": FAULT, "at": format_duration(at), "crash": list(nodes)}

    def _gathering(self, nodes: Sequence[str], services: Sequence[str]) -> Iterator[Json]:
        """Yield events that move services to some nodes."""
        if not services:
            return
        at, others = format_duration(self._begin), [one for one in self.nodes if one not in nodes]
        yield {
            "at": at,
            "note": f"the worst placement: {', '.join(services)} on {', '.join(nodes)}",
        }
        yield {"at": at, "pause_node": others, "for": format_duration(self._time_to_move(services))}
        later = format_duration(self._begin + SECOND)
        yield from ({"at": later, "update": {"service": name, "force": True}} for name in services)

    def _time_to_move(self, services: Sequence[str]) -> Duration:
        assert self.baseline is not None
        baseline = self.baseline.services

        def one_task(name: str) -> Duration:
            delay = (self.profiles[name].spec.update or UpdateConfig()).delay
            return baseline[name].start_time + delay * (self.profiles[name].tasks > 1) + 5 * SECOND

        return max(self.profiles[name].tasks * one_task(name) for name in services) + 5 * SECOND
