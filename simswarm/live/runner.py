"""A scenario on a live swarm: the same timeline, expectations and invariants, in real time.

    node processes ──trace files──> LiveWorld ──records──────────> Simulation, Monitor
                                       │ └──applied, Raft────────> CommittedStream, RaftSafety
                                       <──crash, partition, call── timeline, clients

`LiveRunner` is a `ScenarioRunner` on another world. The steps of a node happen in another process,
so invariants that need every frame or the memory of a manager aren't watched. All others are.
`DockerRunner` plays on Docker's own swarm (`docker_swarm/`), where none is.

Invariants:
    I1. A run passes or fails only if every node was observed until its end, or until the scenario
        or a user stopped the node. Otherwise it is undecided, and says why; what had failed
        before that is still listed as failed.
    I2. An expectation that fails after a fault of this machine, and before the swarm has settled
        again, is undecided (`expectations/checker.py`). Invariants hold whatever a machine does.
    I3. A run in which such a fault kept a command of the scenario from being carried out is
        undecided, because it didn't follow the scenario.

Not here: what a live swarm can't do (`support.py`), starting and stopping one (`session.py`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import NoneType
from typing import TYPE_CHECKING, Any, Literal, cast

from simswarm.check.invariant import Invariant, stop
from simswarm.check.raft.safety import WAL, FollowedLog, record_heads
from simswarm.live.docker_swarm.limits import NOT_OBSERVABLE, observing
from simswarm.live.docker_swarm.polling import PERIOD
from simswarm.live.docker_swarm.world import DockerWorld
from simswarm.live.folders import folders_of
from simswarm.live.hosts.plan import version_note
from simswarm.live.options import LiveOptions
from simswarm.live.outlooks import Outlooks
from simswarm.live.specs import services_of
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.world import LiveWorld
from simswarm.live.support import live_differences
from simswarm.runner.bootstrap import FormationFailed, SwarmBootstrap, node_configs
from simswarm.runner.results.guesses import image_entries, image_key
from simswarm.runner.results.result import GOSSIP_OF_28, Json
from simswarm.runner.results.run import Run
from simswarm.runner.runner import Progress, ScenarioRunner
from simswarm.scenario.guesses import Guess
from simswarm.scenario.loading.lint import NO_EFFECT
from simswarm.scenario.model import Cluster, Scenario
from simswarm.scenario.model.traffic import flow_names
from simswarm.swarm.base.effects import Write
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import FailedPrecondition, Unavailable
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.raft import Role
from simswarm.worlds.live.guest.orders import MakeFolders
from simswarm.worlds.live.watch import RaftBooted, RaftSeen, RaftStepped, RaftWrote
from simswarm.worlds.sim.world import World

if TYPE_CHECKING:
    from simswarm.live.traffic import LiveTraffic

AnyLiveWorld = LiveWorld | DockerWorld
SETTLING_PERIOD: Duration = 100 * MILLISECOND
"""The period in which a run checks if the swarm has settled after a fault of the host."""
SETTLED: Duration = SECOND
"""The swarm must be settled for this time."""
TAKE_OVER_SECONDS = 30.0
"""The timeout for taking over a swarm whose keeper is restarting a node."""
INTERRUPTED = "the run was interrupted"


class InterruptedRun(KeyboardInterrupt):
    """Ctrl-C or SIGTERM has ended a live run; `run` is the part that was observed."""

    def __init__(self, run: Run) -> None:
        super().__init__("interrupted")
        self.run = run


class RealTimeRunner(ScenarioRunner):
    """Runs a scenario on a live swarm of either kind."""

    def __init__(
        self,
        scenario: Scenario,
        world: RealTimeWorld[Any],
        *,
        until: Duration | None = None,
        allow_privileges: bool = False,
    ) -> None:
        """`allow_privileges`: containers may have power over the host, such as capabilities."""
        # `support.py` has refused what only a simulated world can do.
        super().__init__(scenario, until=until, world=cast("World", world))
        self._live = world
        self.simulation.timeline.lateness = world.lateness
        engine: Literal["docker", "none"] = "none" if world.fleet is None else "docker"
        self._options = LiveOptions(world.record.kind, engine, allow_privileges=allow_privileges)
        self.undecided_reason = ""
        """The reason why there is no verdict; empty if there is one."""
        self._last_host_fault = ""
        self._disturbed_until: Instant = 0
        self._failed_commands: dict[str, str] = {}
        """Commands whose last try failed during a fault of this machine, with the error."""
        self._origin_moved: Duration = 0
        self._traffic: LiveTraffic | None = None
        if world.fleet is not None:
            from simswarm.live.traffic import LiveTraffic  # needs the extra `live`

            view, entropy = self.simulation.view, Entropy(self.seed)
            inferred, names = self.simulation.inferred, flow_names(scenario.traffic)
            self._traffic = LiveTraffic(world, view, inferred, names, entropy)
            self.simulation.traffic = self._traffic
        if world.fleet is not None:
            world.fleet.links.zones = {one.name: one.zone for one in scenario.cluster.machines}
        Outlooks(world, self.simulation.view, self.simulation.inferred).begin()
        world.observers.append(self)
        world.on_host_fault = self._on_host_fault

    def form(self, progress: Progress | None = None) -> None:
        """Bring the swarm up, or take it over, and begin: t = 0.

        Raises:
            FormationFailed, Unavailable: it does not come up.
            FailedPrecondition: it has services already, or somebody stopped a node of it.
        """
        self._make_folders()
        with naming_host_faults(self._live):
            if self._live.record.origin:  # it was up before
                self._take_over()
                SwarmBootstrap(
                    self.world, self.scenario.cluster, self.simulation.view.committed
                ).run()
                services = sorted(self.simulation.view.committed.services_by_name)
                if services:
                    raise FailedPrecondition(
                        f"the live swarm '{self._live.state.name}' has services already "
                        f"({', '.join(services)}): begin with a new one"
                    )
            super().form(progress)

    def _make_folders(self) -> None:
        """Give the hosts the sources of bind mounts, if those are allowed."""
        fleet, cluster = self._live.fleet, self.scenario.cluster
        if fleet is not None and self._options.allow_privileges:
            services = [service for _, service in services_of(self.scenario)]
            fleet.ask_all(
                lambda host: MakeFolders(folders_of(host.name, cluster, services)), NoneType
            )

    def _take_over(self) -> None:
        """Follow the nodes of a swarm that is up already."""
        raise NotImplementedError

    def _wait_for_gossip(self, on_wait: Callable[[], None] | None) -> str | None:
        return None if self._traffic is None else self._traffic.wait_for_gossip()

    def _wait_until_ready(self, progress: Progress | None) -> None:
        """Also let no fault of this machine from before the new t = 0 excuse a later failure."""
        origin, view = self._live.origin, self.simulation.view
        super()._wait_until_ready(progress)
        if not self.begin_failure:
            self._origin_moved = self._live.origin - origin
            self._live.host_faults.move_origin(self._origin_moved)
            view.host_fault = view.past_host_fault = self._last_host_fault = ""
            self._disturbed_until = 0
        elif self._last_host_fault:
            self.undecided_reason = f"{self.begin_failure}, perhaps because {self._last_host_fault}"

    def run(self, progress: Progress | None = None) -> Run:
        """Form the swarm, and run to the end or until something can't be observed any more.

        Raises:
            InterruptedRun: Ctrl-C has ended the run after the swarm was up.
        """
        try:
            self.form(progress)
            self.play(progress)
        except (Unavailable, KeyboardInterrupt) as error:
            if not self._live.has_origin:
                raise
            self.end = max(self.end, self._live.t)
            self.undecided_reason = error.message if isinstance(error, Unavailable) else INTERRUPTED
        else:
            self.undecided_reason = self.undecided_reason or self._unfinished_work()
        if self.undecided_reason:
            self.interrupt(self.undecided_reason)
        done = self.finish()
        if self.undecided_reason == INTERRUPTED:
            done.result["interrupted"] = True
            raise InterruptedRun(done)
        return done

    def _unfinished_work(self) -> str:
        """Describe what a fault of this machine kept from happening; empty if nothing."""
        if not self._last_host_fault:
            return ""
        missing = self._live.missing()
        if missing:
            left = f"{', '.join(missing)} was down when the run ended"
        elif self._failed_commands:
            left = "; ".join(
                f"'{method}' failed: {error}" for method, error in self._failed_commands.items()
            )
        elif self.simulation.clients.open:
            left = "a command was still under way when the run ended"
        else:
            return ""
        return f"{left}, perhaps because {self._last_host_fault}"

    def on_record(self, record: TraceRecord) -> None:
        """Follow which commands of the scenario failed."""
        if record.kind == "call":
            method, error = str(record.get("method")), record.get("error")
            if error is None:
                self._failed_commands.pop(method, None)
            elif self.simulation.view.host_fault:
                self._failed_commands[method] = str(error)

    def _on_host_fault(self, at: Instant, text: str) -> None:
        """Record a disturbance by this machine, which lasted until `at`."""
        self._last_host_fault = f"{text} (at {at / SECOND:.1f} s)"
        self._disturbed_until = max(self._disturbed_until, at)
        stalls = self.simulation.monitor.stalls
        stalls.until = max(stalls.until, at + self._origin_moved)
        view = self.simulation.view
        if not view.host_fault:
            self._live.env.call_in(SETTLING_PERIOD, self._end_disturbance, None)
        view.host_fault = view.past_host_fault = self._last_host_fault

    def _end_disturbance(self, _: None) -> None:
        """Let failures count again if the swarm has settled; else check again later."""
        since = self.simulation.convergence.since
        is_cluster_ready = since is not None and not self._live.missing()
        if is_cluster_ready and self._live.t - max(since or 0, self._disturbed_until) >= SETTLED:
            self.simulation.view.host_fault = ""
        else:
            self._live.env.call_in(SETTLING_PERIOD, self._end_disturbance, None)

    def _desynchronise_timers(self) -> None:
        """Do nothing: real timers never start at the same time."""

    def guesses(self) -> list[Guess]:
        """Return what was made up for the cluster, and the guesses that stand-ins act out."""
        real = () if self._live.fleet is None else ("cluster.node.boot",)
        assumed = [one for one in self.scenario.assumed if one.key not in real]
        found = [Guess(one.key, one.value, one.reason) for one in assumed]
        if replaced := self._live.stand_ins:
            names = image_entries(replaced, self.scenario)
            acted = [image_key(name, key) for name in names for key in ("listen", "sigterm")]
            keys = ("applications.", "traffic.", *acted)
            found += [one for one in super().guesses() if one.key.startswith(keys)]
        return found

    def _result(self) -> Json:
        result = super()._result()
        record = self._live.record
        result["live"] = {
            "swarm": record.label,
            "engine": record.engine,
            "kind": record.kind,
            "stand_ins": self._live.stand_ins,
            "engine_version": record.engine_version or None,
        }
        if (fleet := self._live.fleet) is not None:
            plan = fleet.plan
            result["live"]["machines"] = {
                one.name: list(plan.hosts_on(one)) for one in plan.machines
            }
            result["live"]["clock_precision_seconds"] = fleet.clock_precision / SECOND
        if self.undecided_reason:
            result["verdict"] = "undecided"
            result["live"]["undecided"] = self.undecided_reason
        return result

    def _warnings(self) -> list[str]:
        found = super()._warnings()
        if self._live.record.engine == "docker":  # Real networks and ports do have an effect.
            found = [text for text in found if text != NO_EFFECT]
        if self._live.record.kind == "docker":  # Its gossip is its own.
            found = [text for text in found if text != GOSSIP_OF_28]
        running = self._live.record.engine_version
        if running and (note := version_note(self.scenario.cluster.engine, running)):
            found.append(note)
        found += live_differences(self.scenario, self._options, self._live.stand_ins)
        found += self._live.fault_warnings
        found += [f"fault of this machine: {text}" for text in self._live.host_faults.lines()]
        return found


class LiveRunner(RealTimeRunner):
    """Runs a scenario on a live swarm of simswarm's nodes."""

    _live: LiveWorld

    def __init__(
        self,
        scenario: Scenario,
        world: LiveWorld,
        *,
        until: Duration | None = None,
        allow_privileges: bool = False,
    ) -> None:
        super().__init__(scenario, world, until=until, allow_privileges=allow_privileges)
        self._names: dict[str, str] = {}
        """The name of each manager in the invariants."""
        self._logs: dict[str, FollowedLog] = {}
        self._leader: str = ""
        """The manager that was elected last, while it leads."""
        world.on_applied = self.simulation.monitor.stream.applied
        world.on_raft = self._on_raft
        world.configure_containers(allow_privileges=allow_privileges)
        for invariant in self.simulation.monitor.timed:
            invariant.stopped = "not watched live"

    @property
    def invariants(self) -> Sequence[Invariant]:
        """The invariants that can be watched in a live swarm."""
        monitor = self.simulation.monitor
        return tuple(
            invariant for invariant in monitor.invariants if invariant not in monitor.inside
        )

    def _take_over(self) -> None:
        live = self._live
        for name in live.attach():
            if live.state.is_stopped(name):
                raise _stopped(live.state, name)
            live.boot(name)
        live.wait_booted()

    def advance(self, to: Instant) -> None:
        """Run up to a time, and check the deadlines that have passed."""
        super().advance(to)
        host = self._live.hosts.get(self._leader)
        if host is not None and host.up and not host.paused:
            self.simulation.monitor.leader_works(self._logs[host.name])

    def _on_raft(self, manager: str, seen: RaftSeen) -> None:
        monitor = self.simulation.monitor
        raft = monitor.raft
        if isinstance(seen, RaftBooted):
            self._names[manager] = monitor.member_name(manager, seen.raft_id)
        if not monitor.stream.follows(manager):
            return
        name = self._names.get(manager, manager)
        try:
            match seen:
                case RaftBooted(records=records):
                    self._logs[manager] = raft.booted(name, records)
                case RaftWrote(mode, records):
                    heads = record_heads(records)
                    raft.wrote(name, Write(WAL, mode, records, 0), heads)
                    monitor.stalls.wrote(heads)
                case RaftStepped(committed, role, term):
                    leads = role is Role.LEADER
                    raft.follow(name, committed, term, leads=leads)
                    if leads and manager != self._leader:
                        self._leader = manager
                        monitor.leader_changed()
                    elif not leads and manager == self._leader:
                        self._leader = ""
        except Exception as error:  # as in `check/monitor.py`: the run goes on and says so
            stop(raft.invariants, error)

    def _warnings(self) -> list[str]:
        found = super()._warnings()
        unwatched = [invariant.name for invariant in self.simulation.monitor.inside]
        return [*found, f"invariants not watched in live runs: {', '.join(unwatched)}"]


class DockerRunner(RealTimeRunner):
    """Runs a scenario on Docker's own swarm."""

    _live: DockerWorld

    def __init__(
        self,
        scenario: Scenario,
        world: DockerWorld,
        *,
        until: Duration | None = None,
        allow_privileges: bool = False,
    ) -> None:
        super().__init__(scenario, world, until=until, allow_privileges=allow_privileges)
        world.configure_containers(allow_privileges=allow_privileges)
        simulation = self.simulation
        world.on_applied = lambda manager, changes, index: simulation.on_committed(changes, index)
        simulation.expectations.checkers = [*map(observing, simulation.expectations.checkers)]
        for invariant in simulation.monitor.invariants:
            invariant.stopped, invariant.muted = NOT_OBSERVABLE, True

    @property
    def invariants(self) -> Sequence[Invariant]:
        """None: each needs every committed change, and snapshots miss some."""
        return ()

    def _take_over(self) -> None:
        if down := self._live.attach():
            raise _stopped(self._live.state, down[0])

    def _warnings(self) -> list[str]:
        return [
            *super()._warnings(),
            f"Docker's swarm was polled every {PERIOD // MILLISECOND} ms: a state that lasted "
            f"less may be missing, and no invariant was watched",
        ]


def live_runner(
    scenario: Scenario,
    world: AnyLiveWorld,
    *,
    until: Duration | None = None,
    allow_privileges: bool = False,
) -> RealTimeRunner:
    """Return the runner for a world's kind of swarm."""
    if isinstance(world, DockerWorld):
        return DockerRunner(scenario, world, until=until, allow_privileges=allow_privileges)
    return LiveRunner(scenario, world, until=until, allow_privileges=allow_privileges)


def _stopped(state: StateFolder, node: str) -> FailedPrecondition:
    return FailedPrecondition(
        f"{node} of the live swarm '{state.name}' was stopped: begin with a new one "
        f"(simswarm live down --name {state.name})"
    )


def take_over(state: StateFolder, cluster: Cluster, options: LiveOptions) -> AnyLiveWorld:
    """Take over a running live swarm, if it matches the scenario.

    Raises:
        NotFound: there is no such swarm.
        FailedPrecondition: it doesn't match the scenario.
    """
    record = state.load()
    if record.kind != options.kind:  # The scenario was checked for these options.
        raise FailedPrecondition(
            f"the live swarm '{state.name}' is of another kind: pass --swarm {record.kind}"
        )
    if record.engine != options.engine:
        raise FailedPrecondition(
            f"the live swarm '{state.name}' has another engine: pass --engine {record.engine}"
        )
    if record.engine == "docker":
        cluster = cluster.model_copy(update={"gossip": True})
    found = [config.node for config in record.nodes]
    difference = _difference(found, node_configs(cluster))
    if difference:
        raise FailedPrecondition(
            f"the live swarm '{state.name}' doesn't match the scenario: {difference}"
        )
    world = DockerWorld(state) if record.kind == "docker" else LiveWorld(state)
    world.supervise(TAKE_OVER_SECONDS)
    return world


_SET_WHEN_JOINING = ("join_token", "managers")
"""Settings that nodes get only when they join."""


def _difference(found: list[NodeConfig], wanted: list[NodeConfig]) -> str:
    """Describe how a running swarm differs from the scenario's; empty if it doesn't."""
    for role, word in ((NodeRole.MANAGER, "managers"), (NodeRole.WORKER, "workers")):
        has = sum(config.role is role for config in found)
        needs = sum(config.role is role for config in wanted)
        if has != needs:
            return f"it has {has} {word}, the scenario needs {needs}"
    for one, other in zip(found, wanted, strict=True):
        for field in one.__struct_fields__:
            if field not in _SET_WHEN_JOINING and getattr(one, field) != getattr(other, field):
                return f"{one.name} has other settings for '{field}'"
    return ""


def form_swarm(world: AnyLiveWorld, cluster: Cluster) -> float:
    """Boot a new swarm and wait until it is ready; return the seconds that took.

    Raises:
        FormationFailed, Unavailable: it does not come up.
    """
    begun = time.monotonic()
    runner = live_runner(Scenario(simswarm=1, name="up", cluster=cluster), world)
    with naming_host_faults(world):
        SwarmBootstrap(runner.world, cluster, runner.simulation.view.committed).run()
    world.mark_origin()
    return time.monotonic() - begun


@contextmanager
def naming_host_faults(world: RealTimeWorld[Any]) -> Iterator[None]:
    """Add the last fault of this machine to the error of a swarm that fails to form."""
    try:
        yield
    except FormationFailed as error:
        if not world.last_host_fault:
            raise
        message = f"{error.message} (perhaps because {world.last_host_fault})"
        raise FormationFailed(message) from None
