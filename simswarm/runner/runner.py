"""Runs a scenario with a seed, and returns the verdict with the trace and all results.

    formation ──> t = 0: the stacks are deployed, the timeline begins ──> … ──> the end ──> verdict

With `begin: converged`, t = 0 is moved to the time at which the stacks are ready. If they never
are, it stays where it was, no event fires, and the run fails.

A run ends at `until` if that is given. Otherwise it covers all events and expectations, and then
continues until the swarm has converged, for 60 s at most. After either end it waits for the
requests that were sent in the window of an expectation; no event fires in that time.

A sweep needs the time until an expectation holds even long after the deadline, so it extends
runs that have no `until` (`run_until_measured`).

Invariants:
    I1. The same scenario, seed and model version give the same digest, with any observers.
    I2. The end of a run depends only on the scenario and its events, never on the machine.

Scenarios are loaded in `scenario/loading/`. Runs are saved in `results/`, and displayed in `cli/`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Container, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, Self

from simswarm import __version__
from simswarm.check.invariant import Invariant
from simswarm.docker.client import Done
from simswarm.docker.client.deploy import deploy
from simswarm.report.history import RunHistory
from simswarm.report.left_data import find_left_behind_data
from simswarm.report.story import format_span
from simswarm.runner.bootstrap import (
    SwarmBootstrap,
    allocate_existing_subnets,
    build_external_ca_lookup,
    build_world,
)
from simswarm.runner.events.client import ClientRequest
from simswarm.runner.events.images import build_digest_lookup
from simswarm.runner.events.recording import EventRecorder
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.faults import expand
from simswarm.runner.results import schema
from simswarm.runner.results.result import (
    MODEL_VERSION,
    compute_overall_verdict,
    serialize_expectation,
    serialize_flow,
    serialize_impact,
    serialize_invariant,
    serialize_left_behind_data,
    serialize_model_notes,
    serialize_nemesis,
    serialize_remarks,
    serialize_state,
    serialize_unmet_premises,
    serialize_view,
    serialize_warnings,
)
from simswarm.runner.results.run import Run
from simswarm.runner.simulation import Observer, Simulation, depends_on_gossip
from simswarm.runner.state.events import build_unprefixed_deployment
from simswarm.runner.state.readiness import describe_missed_join
from simswarm.runner.state.view import ClusterView
from simswarm.runner.state.waiting import (
    PATIENCE,
    POLL_INTERVAL,
    compute_time_limit,
    explain_unready,
    wait_for_gossip,
)
from simswarm.runner.verdict.assumptions import (
    Usage,
    collect_assumptions,
    compute_usage,
    find_health_assumptions,
)
from simswarm.runner.verdict.collect import collect_remarks, find_unmet_premises
from simswarm.runner.verdict.contradictions import (
    find_foreign_constraints,
    overrule_failures,
)
from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import (
    UnmetPremise,
)
from simswarm.runner.verdict.remark import Remark
from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.grammar.durations import LONGEST_RUN
from simswarm.scenario.links import build_network_profile
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.programs.containers import build_simulated_image
from simswarm.scenario.programs.inference import infer_applications
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import ScenarioError, SimswarmError, StrategyError
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import HOUR, SECOND, Duration, Instant, format_duration
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.machine.plugins import SecretDriver, VolumePlugin
from simswarm.worlds.sim.recorder import trace_digest
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World

GRACE: Duration = 60 * SECOND
"""The maximum time that a run without `until` continues after its last event."""
MEASURING_LIMIT: Duration = 1800 * SECOND
"""The maximum run time after the last event while a requested duration is still being measured."""
LATE_TIMES_LIMIT: Duration = 300 * SECOND
"""The maximum run time after the last event in `measure_durations_past_end`, whose callers need
quick verdicts.
"""
LONGEST_IMPLIED_RUN: Duration = 7 * 24 * HOUR
"""The maximum length of a run without `until`, so that a mistyped duration is an error."""
SLICE: Duration = SECOND
SHORT_SLICE: Duration = SLICE // 50
REQUEST_SLICE: Duration = SLICE // 10
"""The time step used while waiting for in-flight requests after the end of a run."""
VIEW_PERIOD: Duration = 10 * SECOND
VIEWS_KEPT = 64
LARGE_SWARM_NODES, LARGE_SWARM_TASKS = 100, 1_000
"""A swarm with this many nodes or tasks is large."""
REFUSALS = ("code = InvalidArgument", "code = Unimplemented")
"""The deployment errors that are permanent, and therefore not retried."""
NOT_FOUND = ("not found", "could not be found")
"""Errors of a deploy that refers to a missing external network, secret or config."""

Progress = Callable[[Instant, Instant], None]
"""A callback that receives the simulated time and the expected end (0 before t = 0)."""


class WorkLimitExceeded(ScenarioError):
    """A run was stopped before its result was known."""


class NotConverged(SimswarmError):
    """The swarm did not converge in time."""

    code = "deadline exceeded"


def require_supported_scenario(scenario: Scenario, planted: str | None = None) -> None:
    """Check that `ScenarioRunner` supports everything that a scenario specifies.

    Args:
        scenario: The scenario.
        planted: The bug that the caller has planted.

    Raises:
        ScenarioError: the scenario is a hunt, or names a bug that isn't planted.
        StrategyError: the scenario names a placement function that the user hasn't passed.
    """
    name, commands = scenario.file or scenario.name, "simswarm run, replay, view and shrink"
    if scenario.hunt is not None:
        raise ScenarioError(
            f"{name} is a Raft-only hunt (x-hunt), but a full swarm is required; "
            f"only {commands} accept hunts"
        )
    if scenario.x_mutant not in (None, planted):
        raise ScenarioError(
            f"{name} has a planted bug (x-mutant), which isn't supported here; use {commands}"
        )
    require_strategy_function(scenario)


def require_strategy_function(scenario: Scenario) -> None:
    """Raise `StrategyError` if a scenario names a function that the user hasn't passed."""
    strategy = scenario.cluster.strategy
    if strategy.is_custom and strategy.function is None:
        function = strategy.name if strategy.name.isidentifier() else "FUNCTION"
        raise StrategyError(
            f"this run needs the placement function {strategy.name}, but scenarios and bundles "
            f"contain no code; pass it with --strategy FILE:{function} (in Python: strategy=)"
        )


def require_spread(scenario: Scenario, command: str) -> None:
    """Raise `ScenarioError` unless a scenario has the only strategy that Docker has."""
    strategy = scenario.cluster.strategy
    if not strategy.is_spread:
        raise ScenarioError(
            f"{scenario.file or scenario.name}: {command} predicts Docker's own swarm, which has "
            f"only the strategy spread, not {strategy.name}; remove cluster.strategy"
        )


def require_end_within_limit(
    end: Instant, limit: Duration = LONGEST_RUN, hint: str = "choose an earlier end"
) -> None:
    """Check that a run ends within a limit. Both times are in nanoseconds.

    Raises:
        WorkLimitExceeded: the run is longer.
    """
    if end > limit:
        raise WorkLimitExceeded(
            f"expected at most {format_duration(limit)} of simulated time, but this run needs "
            f"up to {format_duration(end)}: {hint}"
        )


def _enable_implied_settings(scenario: Scenario) -> Scenario:
    """Turn on `cluster.requests` and `cluster.gossip` if the scenario depends on them."""

    def enable(scenario: Scenario, setting: str) -> Scenario:
        cluster = scenario.cluster.model_copy(update={setting: True})
        return scenario.model_copy(update={"cluster": cluster})

    if any(event.request is not None for event in scenario.events):
        scenario = enable(scenario, "requests")
    if not scenario.cluster.gossip and _needs_gossip(scenario):
        scenario = enable(scenario, "gossip")
    return scenario


def _needs_gossip(scenario: Scenario) -> bool:
    """Return True if a scenario depends on the DNS and routing tables that gossip maintains."""
    has_requests = scenario.traffic or scenario.cluster.requests
    if has_requests or depends_on_gossip(scenario):
        return True
    return bool(scenario.applications) and infer_applications(scenario).has_dependencies


class ScenarioRunner:
    """Runs one scenario. Call `form`, then `play` or `advance`, and finally `finish`.

    Between calls of `advance`, read the swarm through `state`, and change it only with `inject`.
    """

    def __init__(
        self,
        scenario: Scenario,
        *,
        seed: int | None = None,
        until: Duration | None = None,
        views: bool = False,
        record_steps: tuple[int, int] | None = None,
        world: World | None = None,
        digest: bool = True,
        hashes_trace: bool = True,
        checks_invariants: bool = True,
        shares_objects: bool = True,
        planted: str | None = None,
        observers: Sequence[Callable[[Simulation], Observer]] = (),
    ) -> None:
        """Prepare a run.

        Args:
            scenario: The scenario to run.
            seed: The random seed, or None for the scenario's seed.
            until: The end time in nanoseconds, or None for the scenario's `until`.
            views: Keep summaries of the state, for seeking in a bundle.
            record_steps: The first and last step to describe, for finding a difference.
            world: Use this world instead of a new simulated one.
            digest: False saves the time for computing digests.
            hashes_trace: False leaves only `trace_digest` empty.
            checks_invariants: False saves the time for checking invariants. The scenario must then
                have no expectation about lost Raft entries, and `observers` must be empty.
            shares_objects: Let the nodes share equal objects once the swarm is large, to save
                memory. Hunts, tests and checks of determinism do without.
            planted: The bug that the caller has planted.
            observers: Functions that create additional observers of the simulation.

        Raises:
            ScenarioError: the scenario is a hunt, or names a bug that isn't planted.
        """
        require_supported_scenario(scenario, planted)
        self.seed = scenario.seed if seed is None else seed
        self.scenario = scenario = _enable_implied_settings(expand(scenario, self.seed))
        self.until = scenario.until if until is None else until
        require_end_within_limit(self.until or 0)
        self.world: World = world or build_world(scenario, self.seed, record_steps, digest=digest)
        self.world.images.one_shot.update(scenario.initial_one_shot_services)
        self._is_simulated = world is None
        self._shares_objects = shares_objects and self._is_simulated
        self._hashes_trace = digest and hashes_trace
        self.simulation = Simulation(
            self.world,
            scenario,
            self.seed,
            checks_invariants=checks_invariants,
            observers=observers,
        )
        if world is None:
            as_simulated(self.world).external_cas.fallback = build_external_ca_lookup(
                self.simulation.view.committed
            )
        self.end: Instant = 0
        """The simulated time so far."""
        self._timeline_end: Instant | None = None
        """The end of the scenario, before any wait for requests; None until the run has ended."""
        self.expectations: list[ExpectationResult] = []
        self.views: list[JsonObject] = []
        self._next_view: Instant | None = 0 if views else None
        self._view_period = VIEW_PERIOD
        self._refused = ""
        self._strategy_error: StrategyError | None = None
        """The error that has left the leader in the middle of a step, so the run can't continue."""
        self._unsettled_gossip: str | None = None
        self.begin_failure = ""
        """With `begin: converged`, the reason why the scenario never began; else empty."""
        self._begun = time.perf_counter()

    def form(self, progress: Progress | None = None) -> None:
        """Form the swarm, set t = 0, and start the deploys and the timeline.

        Raises:
            FormationFailed: it does not come up.
            ScenarioError: with `begin: converged`, the swarm refused the scenario's own stack.
        """
        self._form_and_deploy(progress)
        if self.scenario.begin is not None:
            self._wait_until_ready(progress)
        if not self.begin_failure:
            self.simulation.begin()
        self._save_summary()

    def _form_and_deploy(self, progress: Progress | None) -> None:
        """Form the swarm, set t = 0, and start the deploys."""
        scenario, world = self.scenario, self.world
        self._share_objects_if_large()
        # a small swarm is up at once, so that even the earliest Ctrl-C leaves a run to keep
        on_wait = partial(progress, 0, 0) if progress is not None and self._is_large_swarm else None
        bootstrap = SwarmBootstrap(world, scenario.cluster, self.simulation.view.committed, on_wait)
        bootstrap.run(self.simulation.copy.get_availability_before_deploy())
        bootstrap.create(scenario.cluster.existing, allocate_existing_subnets(scenario))
        self.simulation.copy.prepare()
        if scenario.cluster.formed:
            self._desynchronise_timers()
            has_requests = scenario.traffic or scenario.cluster.requests
            if has_requests or self.simulation.inferred.has_dependencies:
                self._unsettled_gossip = self._wait_for_gossip(on_wait)
        world.use_profile(build_network_profile(scenario.cluster))
        world.use_topology(scenario.cluster.physical_network)
        for name, image in scenario.images.items():
            world.set_image(name, build_simulated_image(image))
        for name, plugin in scenario.cluster.volume_plugins.items():
            behaviour = VolumePlugin(plugin.time, tuple(plugin.fails))
            as_simulated(world).install_volume_plugin(name, behaviour)
        for name, driver in scenario.cluster.secret_drivers.items():
            secret_driver = SecretDriver(driver.time, tuple(driver.missing), driver.reusable)
            as_simulated(world).install_secret_driver(name, secret_driver)
        self.simulation.traffic.prepare(has_single_requests=scenario.cluster.requests)
        self._prepare_time_origin()
        world.mark_origin()
        first = self._build_deploy_requests()
        if first is not None:
            self.simulation.clients.ask(first)
        self.simulation.on_swarm_up()

    def _prepare_time_origin(self) -> None:
        """Do what must directly precede t = 0, whenever it is set or moved; nothing by default."""

    def _wait_for_gossip(self, on_wait: Callable[[], None] | None) -> str | None:
        return wait_for_gossip(self.world, self.simulation.view, on_wait)

    def _wait_until_ready(self, progress: Progress | None) -> None:
        """Run until the stacks are ready, and make that time t = 0.

        On a timeout, set `begin_failure` instead.
        """
        world, simulation = self.world, self.simulation
        limit = compute_time_limit(world, self.scenario.services)
        while not self._is_ready():
            if world.t >= PATIENCE:  # not earlier: most stacks need only a part of their limit
                hint = "shorten the start times and health check intervals that `begin` waits for"
                require_end_within_limit(limit, LONGEST_IMPLIED_RUN, hint)
            if world.t >= limit:
                self.end = world.t
                self.begin_failure = (
                    f"not converged after {format_span(limit)}: {self._explain_unready()}"
                )
                return
            if progress is not None:
                progress(world.t, 0)
            self._run_world_until(world.t + POLL_INTERVAL)
        self._unsettled_gossip = None  # being ready includes gossip
        self._prepare_time_origin()
        simulation.copy.pause_nodes()
        simulation.move_origin(world.t)
        services = sorted(simulation.view.committed.services_by_name.items())
        tasks = tuple(f"{name}={facts.running}" for name, facts in services if not facts.is_job)
        jobs = tuple(name for name, facts in services if facts.is_job)
        truth = simulation.view.truth
        world.observe("", "swarm.converged", leader=truth.leader, tasks=tasks, jobs=jobs)

    def _is_ready(self) -> bool:
        view = self.simulation.view
        if self.simulation.clients.open or view.action_results.not_deployed:
            return False
        if not self.simulation.copy.is_ready():
            return False
        return not (self.simulation.describe_stale_routes() or describe_missed_join(view))

    def _explain_unready(self) -> str:
        view = self.simulation.view
        refused = [
            f"{deployment.words} was not deployed: {error}"
            for deployment, error in view.action_results.not_deployed.items()
        ]
        reason = "; ".join(refused) or explain_unready(self.world, view)
        reason = reason or self.simulation.describe_stale_routes() or describe_missed_join(view)
        return reason or "the deploy hasn't finished"

    def _build_deploy_requests(self) -> ClientRequest | None:
        """Build a chain of deploy commands, one per stack, and return the first, or None."""
        if not self.scenario.services:
            return None
        request = None
        stacks = [
            candidate
            for candidate in self.scenario.stack
            if candidate.config.services or candidate.config.secrets or candidate.config.configs
        ]
        for stack in reversed(stacks):
            is_copy = stack.config.is_copy(None)  # its images are pinned already, or must not be
            registry = None if is_copy else build_digest_lookup(self.world, self.scenario)
            name = stack.name if len(stacks) > 1 else ""
            request = ClientRequest(
                f"stack deploy {name}".rstrip(),
                partial(deploy, stack.config, registry=registry),
                retry=SECOND,
                fatal=REFUSALS,
                # beside other stacks, a refused one is a failed expectation, not a wrong scenario
                on_done=None if name else self._on_deployed,
                deploys=build_unprefixed_deployment(name, stack.config),
                following=request,
            )
        return request

    def _desynchronise_timers(self) -> None:
        """Wait for a random part of an election timeout, so that timers aren't aligned at t = 0."""
        raft, world = self.scenario.cluster.raft, self.world
        limit = raft.election_tick * raft.tick
        world.run(world.now + Entropy(self.seed, "/age").integer(0, limit))

    def advance(self, to: Instant) -> None:
        """Advance the simulation to the given time, including the events due at that time.

        Raises:
            ScenarioError: the swarm refused the scenario's own stack.
        """
        # Stop at each summary, so that its time doesn't depend on the caller's steps.
        while self._next_view is not None and self._next_view <= to:
            self._run_world_until(self._next_view + 1)
            self.end = self._next_view
            self._save_summary()
        self._run_world_until(to + 1)
        self.end = to

    def _run_world_until(self, time: Instant) -> None:
        self._share_objects_if_large()
        if self._strategy_error is not None:
            raise self._strategy_error
        try:
            self.world.run(self.world.origin + time)
        except StrategyError as error:
            self._strategy_error = error
            raise
        if self._refused:
            raise ScenarioError(f"the stack was refused: {self._refused}")

    @classmethod
    def replay_until(cls, scenario: Scenario, to: Instant, planted: str | None = None) -> Self:
        """Return a runner that has run a scenario up to and including the given time.

        The time may fall within the wait for `begin: converged`.
        """
        runner = cls(scenario, until=to, planted=planted)
        runner.form()
        if runner.end <= to:
            runner.play_to_end()
        else:
            origin = runner.world.origin
            runner = cls(scenario, planted=planted)
            runner._form_and_deploy(None)
            runner.simulation.move_origin(origin - runner.world.origin)
            runner.advance(to)
        runner.state.now = runner.end
        return runner

    def play(self, progress: Progress | None = None) -> None:
        """Run the scenario to its end, then wait for the requests that expectations still need."""
        self.play_to_end(progress)
        self._timeline_end = self.end
        if self.simulation.expectations.is_awaiting_requests(self.end):
            self._drain_requests(progress)

    def _drain_requests(self, progress: Progress | None) -> None:
        """Stop the timeline, and run until the requests in the expectations' windows have ended."""
        end, expectations = self.end, self.simulation.expectations
        self._timeline_end = self.simulation.view.now = end
        self.simulation.timeline.stop()
        expectations.end(end)
        timeouts = [flow.timeout * (flow.retries + 1) for flow in self.scenario.traffic]
        while expectations.is_awaiting_requests(end) and self.end < end + max(timeouts) + GRACE:
            self._advance_past_end(REQUEST_SLICE, progress)

    def _advance_past_end(self, time: Duration, progress: Progress | None) -> None:
        if progress is not None:
            progress(self.end, self.end + time)
        self.advance(self.end + time)
        self.simulation.view.now = self.end

    def play_to_end(
        self, progress: Progress | None = None, advance: Callable[[Instant], None] | None = None
    ) -> None:
        """Run the scenario to its end, without waiting for in-flight requests.

        A caller that acts on the swarm in the meantime passes its own form of `advance`.
        """
        advance = advance or self.advance
        while not self._should_end(known := self.known_end):
            if self.until is None and self.end >= PATIENCE:  # A distant deadline may be met early.
                hint = "shorten the times of its events and expectations, or set `until`"
                require_end_within_limit(max(known, self.end), LONGEST_IMPLIED_RUN, hint)
            length = SHORT_SLICE if progress is not None and self._is_large_swarm else SLICE
            next_slice = (self.end // length + 1) * length
            stop = min(known, next_slice) if self.end < known else next_slice
            if progress is not None:
                progress(self.end, max(stop, known))
            advance(stop)

    @property
    def _is_large_swarm(self) -> bool:
        """True if the swarm is so large that simulating one second may delay Ctrl-C noticeably."""
        tasks = len(self.simulation.view.committed.times)
        return len(self.world.hosts) >= LARGE_SWARM_NODES or tasks >= LARGE_SWARM_TASKS

    def _share_objects_if_large(self) -> None:
        if self._shares_objects and self._is_large_swarm:
            as_simulated(self.world).object_pool.is_on = True

    def run(self, progress: Progress | None = None) -> Run:
        """Form the swarm, run to the end, and return the result."""
        self.form(progress)
        self.play(progress)
        return self.finish()

    def run_until_measured(self, names: Collection[str], limit: Duration = MEASURING_LIMIT) -> Run:
        """Run the scenario, extending it until the named expectations have measured a duration.

        An explicit `until` is never exceeded. If the run is extended, the result's `until` is the
        new end, so an ordinary run with that `until` has the same verdict and digest.

        Args:
            names: Names or kinds of expectations. Those that measure no time are ignored.
            limit: The longest time to continue after the last event and window.
        """
        self.form()
        self.play_to_end()
        if self.until is None and not self.begin_failure:
            usual_end, last = self.end, self.known_end + limit
            while self.end < last and self.simulation.expectations.is_measuring(names):
                self.advance(self.end + SLICE)
                self.play_to_end()  # a late event may have opened another window
            if self.end > usual_end:
                self.until = self.end
        self.play()
        return self.finish()

    def _is_converged(self) -> bool:
        return self.simulation.convergence.is_stable(self.end) and not self.simulation.clients.open

    @property
    def invariants(self) -> Sequence[Invariant]:
        """All invariants that are checked during the run."""
        return self.simulation.invariants

    @property
    def known_end(self) -> Instant:
        """The earliest time at which the run can end, given what is scheduled so far."""
        if self.until is not None:
            return self.until
        simulation = self.simulation
        parts = simulation.timeline, simulation.expectations, simulation.actions.patches
        booted = simulation.actions.boots.last_end
        return max(booted, *(part.get_required_end_time() for part in parts))

    def _should_end(self, known_end: Instant) -> bool:
        """Return True if the run should end now.

        Without `until`, the run ends only after a complete time slice, so that the end doesn't
        depend on earlier calls of `advance`.
        """
        if self.begin_failure:
            return True
        if self.until is not None:
            return self.end >= self.until
        if self.end < known_end or self.end % SLICE:
            return False
        extension = self.simulation.expectations.get_extra_run_time()
        if self.end >= known_end + GRACE + (extension or 0):
            return True
        # the last event needs time to take effect
        lasted = self.end - known_end >= self.simulation.convergence.monitor
        return lasted and self._is_converged() and extension is None

    def interrupt(self, reason: str = "the run was interrupted") -> None:
        """End the run now; expectations without a verdict become undecided."""
        self.until = self.end
        for checker in self.simulation.expectations.checkers:
            checker.interrupt(reason)

    def finish(self) -> Run:
        """Decide the remaining expectations, and return the finished run."""
        if self._timeline_end is None:
            self._timeline_end = self.end
        self.simulation.view.now = self.end
        self.simulation.traffic.finish()
        if self.begin_failure:
            abandoned = self.simulation.expectations.abandon("the scenario never began")
            self.expectations = [self._build_failed_result("begin", self.begin_failure), *abandoned]
        else:
            self.expectations = self.simulation.expectations.finish(self.end)
        if foreign := next(find_foreign_constraints(self.scenario, self.simulation.view), None):
            self.expectations = overrule_failures(self.expectations, foreign)
        refused = "; ".join(self.describe_refused_stacks())
        if refused and all(result.verdict != "fail" for result in self.expectations):
            self.expectations.append(self._build_failed_result("deployed", refused))
        if stopped := self.simulation.actions.patches.failures:
            self.expectations.append(self._build_failed_result("patch", "; ".join(stopped)))
        self.expectations = [self._review(result) for result in self.expectations]
        self._save_summary()
        remarks = self.list_remarks()
        return Run(
            self.scenario,
            self.seed,
            self.until,
            self._build_result(remarks),
            self.world.trace,
            self.invariants,
            self.expectations,
            self.world.checkpoints,
            self.views,
            self.simulation.actions.resolved,
            remarks=remarks,
            failed_events=frozenset(
                failure.number for failure in self.simulation.find_failed_events(self._timeline_end)
            ),
        )

    def _review(self, result: ExpectationResult) -> ExpectationResult:
        """Return an expectation's final result; a live run may learn later of what disturbed it."""
        return result

    def find_unmet_premises(self) -> list[UnmetPremise]:
        """Return the parts of the scenario that haven't happened so far, such as failed events."""
        return list(find_unmet_premises(self._gather_facts()))

    def list_remarks(self) -> list[Remark]:
        """Return the unmet premises, notes and assumptions of the run so far."""
        return collect_remarks(self._gather_facts())

    def _gather_facts(self) -> RunFacts:
        return RunFacts(
            self.scenario,
            self.world,
            self.simulation,
            self.get_usage(),
            self.assumptions(),
            has_begun=not self.begin_failure,
            end=self._timeline_end,
            unsettled_gossip=self._unsettled_gossip,
            real_images=self._list_real_images(),
        )

    def _list_real_images(self) -> list[str]:
        """Return the short names of the images whose own programs run; a simulation has none."""
        return []

    def get_usage(self) -> Usage:
        """Return the parts of the scenario that the run has used so far."""
        return compute_usage(self.scenario, self.simulation.view, self.simulation.traffic)

    def assumptions(self) -> list[Assumption]:
        """Return the assumptions that the run has used so far."""
        return [
            *collect_assumptions(self.scenario, self.simulation.inferred, self.get_usage()),
            *find_health_assumptions(self.scenario, self.simulation.view),
        ]

    def _build_failed_result(self, kind: str, message: str) -> ExpectationResult:
        """Return a failed result for an implicit expectation, such as a successful deploy."""
        return ExpectationResult(kind, kind, "fail", self.end, None, None, message, 0)

    # ── acting on the running swarm ──────────────────────────────────────────────────────────

    @property
    def state(self) -> ClusterView:
        """The current state of the swarm, and of its events."""
        return self.simulation.view

    @cached_property
    def recorder(self) -> EventRecorder:
        """The record of the injected events."""
        return EventRecorder(self.scenario.model_copy(update={"seed": self.seed}), self.world)

    def inject(
        self,
        event: Event,
        at: Instant | None = None,
        on_response: Callable[[Any], None] | None = None,
    ) -> int:
        """Add an event to the running scenario, record it, and return its index.

        Each event gets its own instant, at which nothing else is scheduled, so that a replay has
        no ties to break. The clock therefore advances by at least one nanosecond.

        Args:
            event: The event. Of its triggers, only `every` applies: it first fires at its `start`,
                or now if that time has passed. Without a `start`, it fires one period from now.
            at: The time at which a one-time event fires; by default, now.
            on_response: Receives the response to a `docker`, `call` or `request` event.

        Raises:
            InvalidSpec: The swarm doesn't support the event. It is not recorded.
        """
        self._advance_to_free_instant()
        now = self.world.t
        timed: dict[str, object]
        if event.every is not None:
            start = event.every.start
            start = now + event.every.typical_period if start is None else max(now, start)
            timed = {"every": event.every.model_copy(update={"start": start})}
        else:
            timed = {"at": max(now, at or 0), "after": None, "when": None}
        events = [event.model_copy(update=timed)]
        if timed.get("at") != now:  # The note makes a replay schedule the event at this moment too.
            note = {"at": f"{now}ns", "note": f"{event.verb} is planned"}
            events.insert(0, Event.model_validate(note))
        number = self.recorder.event_count + len(events) - 1
        if on_response is not None:
            self.simulation.actions.listeners[number] = on_response
        self.simulation.inject(dict(enumerate(events, self.recorder.event_count)))
        for injected in events:
            self.recorder.add(injected)
        self.advance(now)
        return number

    def _advance_to_free_instant(self) -> None:
        """Run until the world stands just after `end`, at an instant when nothing is due."""
        world = self.world
        while world.t <= self.end or world.env.next_due() <= world.now:
            self.advance(world.t)

    def wait_until_converged(self, timeout: Duration, step: Duration) -> Iterator[Duration]:
        """Yield durations by which the caller must advance the clock until the swarm has converged.

        Args:
            timeout: The longest time to wait, in nanoseconds.
            step: The shortest interval between two checks, in nanoseconds. The longest is 1 s.

        Raises:
            NotConverged: The timeout has expired.
        """
        convergence, patches = self.simulation.convergence, self.simulation.actions.patches
        deadline = self.end + timeout
        yield step  # Let the last action take effect first.
        while patches.under_way or not convergence.is_stable(self.end):
            if self.end >= deadline:
                why = "a patch is still in progress" if patches.under_way else ""
                raise NotConverged(f"not converged: {why or convergence.explain_unconverged()}")
            confirmed = convergence.get_confirmation_time()
            remaining = SECOND if confirmed is None else confirmed - self.end
            yield min(deadline - self.end, max(step, min(remaining, SECOND)))

    def recording(
        self, overrides: Mapping[str, Any] | None = None, *, has_digest: bool = True
    ) -> str:
        """Return the run so far, with its injected events, as the text of a scenario file.

        Until the run has ended, events that have not taken effect yet are marked `may_fail`, so
        that the replay can pass. Afterwards, the replay has the run's verdict.

        Args:
            overrides: Top-level keys to add or replace, in scenario syntax.
            has_digest: True to let a replay with another digest fail (`x-digest`).
        """
        has_ended = self._timeline_end is not None
        end = self.end if self._timeline_end is None else self._timeline_end
        tolerated = {
            failure.number: failure.event.model_copy(update={"may_fail": True})
            for failure in self.simulation.find_failed_events(end)
            if failure.event.may_fail or not has_ended
        }
        return self.recorder.format_recording(end, tolerated, overrides, has_digest=has_digest)

    def finish_controlled_run(
        self, advance: Callable[[Instant], None], optional_events: Container[int]
    ) -> Run:
        """Play the rest of a run that the caller has stepped through, and return the result.

        The result's scenario includes the injected events, so that it replays the run.

        Args:
            advance: Advances the run to a time, and may inject events on the way. These don't
                prolong the run, because they may never stop coming.
            optional_events: The indexes of the injected events whose failure the caller handles.
        """
        self.simulation.timeline.are_injections_endless = True
        may_be_past_end = self.end > self.known_end
        self.play_to_end(advance=advance)
        has_injections = self.recorder.event_count > len(self.scenario.events)
        if has_injections or may_be_past_end:
            self.until = self.end
        self.play()
        if has_injections:
            self.simulation.optional_events = optional_events
            self.scenario = self.recorder.append_injected_events(self.recording(has_digest=False))
        return self.finish()

    # ── the result ───────────────────────────────────────────────────────────────────────────

    def _build_result(self, remarks: Sequence[Remark]) -> schema.Result:
        world, view, invariants = self.world, self.simulation.view, self.invariants
        elapsed = time.perf_counter() - self._begun
        state = serialize_state(view)
        result: schema.Result = {
            "simswarm": __version__,
            "model_version": MODEL_VERSION,
            "scenario": self.scenario.name,
            "seed": self.seed,
            "digest": world.digest,
            "trace_digest": trace_digest(world.trace) if self._hashes_trace else "",
            "model": serialize_model_notes(self.scenario, self.assumptions()),
            "verdict": compute_overall_verdict(self.expectations, invariants, remarks),
            "simulated_seconds": self.end / 1e9,
            "events": world.steps,
            "marks": {id: at / 1e9 for id, at in view.event_times.list_first_firings()},
            "expectations": [serialize_expectation(outcome) for outcome in self.expectations],
            "remarks": serialize_remarks(remarks),
            "warnings": serialize_warnings(remarks),
            "unmet_premises": serialize_unmet_premises(remarks),
            "invariants": [serialize_invariant(invariant) for invariant in invariants],
            "nodes": state["nodes"],
            "services": state["services"],
            "raft": state["raft"],
            "impact": {
                name: serialize_impact(impact)
                for name, impact in RunHistory(world.trace).measure_impact(self.end).items()
                if name not in world.images.one_shot
            },
            "data_left_behind": [
                serialize_left_behind_data(data) for data in find_left_behind_data(world.trace)
            ],
            "timing": {
                "wall_seconds": round(elapsed, 3),
                "events_per_second": round(world.steps / max(elapsed, 1e-9)),
            },
            "bundle": None,
        }
        if flows := self.simulation.traffic.flows:
            result["traffic"] = [serialize_flow(flow) for flow in flows]
        if (nemesis := self.scenario.nemesis) is not None:
            result["nemesis"] = serialize_nemesis(nemesis, self.scenario.drawn_events)
        return result

    def describe_refused_stacks(self) -> list[str]:
        """Return an error message for each of the scenario's stacks that was never deployed."""
        own = [tuple(spec.name for spec in stack.services) for stack in self.scenario.stack]
        return [
            f"{deployment.words} was not deployed: {error}"
            for deployment, error in self.simulation.view.action_results.not_deployed.items()
            if deployment.is_stack
            and deployment.services in own
            and not self._all_services_exist(deployment.services)
            if any(words in error for words in (*REFUSALS, *NOT_FOUND))
        ]

    def _all_services_exist(self, services: Sequence[str]) -> bool:
        return all(name in self.simulation.view.committed.services_by_name for name in services)

    def _on_deployed(self, done: Done) -> None:
        self._refused = done.error

    # ── views ────────────────────────────────────────────────────────────────────────────────

    def _save_summary(self) -> None:
        """Store a summary of the swarm's state; if there are too many, drop every second one."""
        if self._next_view is None:
            return
        self.simulation.view.now = self.end
        self.views.append(serialize_view(self.simulation.view))
        if len(self.views) > VIEWS_KEPT:
            self.views = self.views[::2]
            self._view_period *= 2
        self._next_view = self.end + self._view_period


def play(
    scenario: Scenario,
    *,
    seed: int | None = None,
    until: Duration | None = None,
    views: bool = False,
    digest: bool = True,
    planted: str | None = None,
    shares_objects: bool = True,
) -> Run:
    """Run a scenario from beginning to end.

    Args:
        scenario: The scenario to run.
        seed: Overrides the scenario's seed.
        until: Overrides the scenario's end time, in nanoseconds.
        views: Keep summaries of state, for a bundle.
        digest: False saves the time for computing digests.
        planted: The bug that the caller has planted.
        shares_objects: Let the nodes of a large swarm share equal objects, to save memory.
    """
    return ScenarioRunner(
        scenario,
        seed=seed,
        until=until,
        views=views,
        digest=digest,
        planted=planted,
        shares_objects=shares_objects,
    ).run()


def measure_durations_past_end(scenario: Scenario, run: Run) -> list[ExpectationResult]:
    """Return a run's expectation results, including durations that were unknown when it ended."""
    unknown = [
        result.name
        for result in run.expectations
        # availability is measured over a window, which must remain that of `run`
        if result.waited is not None and result.verdict == "fail" and result.kind != "availability"
    ]
    if not unknown or run.until is not None:
        return list(run.expectations)
    runner = ScenarioRunner(scenario, seed=run.seed, digest=False)
    longer = runner.run_until_measured(unknown, LATE_TIMES_LIMIT)
    late = {result.name: result for result in longer.expectations if result.name in unknown}
    return [
        replace(result, measured=found.measured, waited=found.waited)
        if (found := late.get(result.name))
        else result
        for result in run.expectations
    ]
