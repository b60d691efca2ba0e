"""Runs all outcome checks: forwards a run's events to them, then waits for the swarm to settle.

The settling phase ends as soon as every check is satisfied. It is skipped if a fault never ends or
the quorum is lost, and the run is then undecided.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import get_args

from simswarm.check.invariant import call_handler, stop_invariants
from simswarm.runner.events.client import Exchange
from simswarm.runner.events.event_executor import EventExecutor
from simswarm.runner.events.timeline import Timeline
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.scenario.model import Scenario, actions
from simswarm.swarm.base.time import SECOND, Instant, format_duration
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.raft import RaftMessage
from simswarm.swarm.store import Change
from simswarm.swarm.wire.dispatcher import Heartbeat, UpdateTaskStatus
from tests.oracles.base import SETTLING_LIMIT, OutcomeCheck, RunContext
from tests.oracles.causes.agreement import NodesAgreeWithManagers
from tests.oracles.causes.containers import ContainersFollowTheirTasks
from tests.oracles.causes.tasks import FailedTasksHaveCauses
from tests.oracles.network.allocation import TasksGetTheirNetworks
from tests.oracles.network.group import OneGossipGroup
from tests.oracles.network.idle import GossipBecomesIdle
from tests.oracles.network.requests import RequestsSucceed
from tests.oracles.network.tables import TablesMatchContainers
from tests.oracles.operations.certificates import CertificatesAreRenewed, RotationsFinish
from tests.oracles.operations.cluster import (
    NO_QUORUM,
    CallsGetResponses,
    ManagersCatchUp,
    NodeStatesConverge,
)
from tests.oracles.operations.jobs import JobsComplete
from tests.oracles.operations.removals import DrainsFinish, RemovalsFinish
from tests.oracles.operations.roles import MembershipChangesFinish
from tests.oracles.operations.services import ServicesReachTheirReplicas
from tests.oracles.operations.updates import UpdatesFinish
from tests.oracles.operations.volumes import VolumeOperationsFinish
from tests.oracles.responses.control import ResponsesAreCorrect
from tests.oracles.responses.logs import LogsAreComplete
from tests.oracles.work.bounds import WorkStaysWithinBounds
from tests.oracles.work.task_history import TaskHistoryIsKept
from tests.oracles.work.task_pace import TasksAdvancePromptly
from tests.oracles.work.update_availability import UpdatesKeepAvailability
from tests.oracles.work.update_pace import UpdatesKeepTheirPace

CHECKS: tuple[type[OutcomeCheck], ...] = (
    # networks
    TasksGetTheirNetworks,
    OneGossipGroup,
    TablesMatchContainers,
    RequestsSucceed,
    GossipBecomesIdle,
    # operations
    ManagersCatchUp,
    NodeStatesConverge,
    CallsGetResponses,
    MembershipChangesFinish,
    RotationsFinish,
    CertificatesAreRenewed,
    ServicesReachTheirReplicas,
    UpdatesFinish,
    JobsComplete,
    RemovalsFinish,
    DrainsFinish,
    VolumeOperationsFinish,
    # responses
    ResponsesAreCorrect,
    LogsAreComplete,
    # tasks and nodes
    FailedTasksHaveCauses,
    ContainersFollowTheirTasks,
    NodesAgreeWithManagers,
    # updates and work
    UpdatesKeepAvailability,
    UpdatesKeepTheirPace,
    TasksAdvancePromptly,
    TaskHistoryIsKept,
    WorkStaysWithinBounds,
)
_RETRANSMITTED = {kind.__name__ for kind in (*get_args(RaftMessage), Heartbeat, UpdateTaskStatus)}
"""The message types that a sender retransmits if it receives no response."""
OUTCOME = "outcome"
"""The name and kind of the "undecided" result for a run whose final state was not checked."""
_VIOLATED = "an invariant was violated"


class OutcomeChecks:
    """Runs all outcome checks of a simulation, and waits at its end for the swarm to converge."""

    def __init__(self, run: RunContext, timeline: Timeline, actions: EventExecutor) -> None:
        self._run, self._timeline, self._actions = run, timeline, actions
        self.invariants = tuple(check(run) for check in CHECKS)
        self.unsettled = "the run ended early"
        """The reason why the final state was not evaluated, or "" if it was."""
        self.settling_began: Instant | None = None
        """The end of the scenario itself, in nanoseconds since t = 0."""
        self._subscribers: dict[type[TraceRecord], list[OutcomeCheck]] = {}
        """Trace record kind → the checks that subscribe to it."""

    @property
    def exemptions(self) -> list[str]:
        """The sorted names of the Docker quirks for which a check granted an exemption."""
        return sorted({quirk.label for check in self.invariants for quirk in check.exemptions})

    def build_undecided_results(self, now: Instant) -> list[ExpectationResult]:
        """Return an "undecided" result if a run without violations had no final state check."""
        if self.unsettled in ("", _VIOLATED):
            return []
        message = f"the final state was not evaluated: {self.unsettled}"
        return [ExpectationResult(OUTCOME, OUTCOME, "undecided", now, None, None, message, 0)]

    def on_record(self, record: TraceRecord) -> None:
        """Forward a trace record to the checks that subscribe to its kind."""
        kind = type(record)
        if kind not in self._subscribers:
            self._subscribers[kind] = [
                check for check in self.invariants if issubclass(kind, check.record_kinds)
            ]
        for check in self._subscribers[kind]:
            call_handler(check, check.on_record, record)

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Pass the changes of a committed entry to all checks."""
        for check in self.invariants:
            call_handler(check, check.on_committed, changes)

    def on_response(self, exchange: Exchange) -> None:
        """Forward the response to a client's request to all checks."""
        for check in self.invariants:
            call_handler(check, check.on_response, exchange)

    def settle(self, run_one_second: Callable[[], None]) -> None:
        """Advance the simulation until all checks are satisfied; on timeout, report violations."""
        self.settling_began = self._run.view.now
        missing: dict[OutcomeCheck, str] = {}
        self.unsettled = self._wait_for_faults_to_end(run_one_second)
        for _ in range(SETTLING_LIMIT // SECOND):
            self.unsettled = self.unsettled or self._find_obstacle()
            if self.unsettled or not (missing := self._collect_unmet_conditions()):
                return
            run_one_second()
        for check, description in missing.items():
            check.fail(f"{format_duration(SETTLING_LIMIT)} after the last fault, {description}")

    def _wait_for_faults_to_end(self, run_one_second: Callable[[], None]) -> str:
        """Run until all temporary faults have ended and all machines have booted.

        Return an explanation on timeout, and "" otherwise.
        """
        for _ in range(SETTLING_LIMIT // SECOND):
            if self._timeline.next_due is None and not self._run.view.truth.booting:
                return ""
            run_one_second()
        return "a fault was still active when the settling phase timed out"

    def _find_obstacle(self) -> str:
        """Return a legitimate reason why the swarm may never converge, or "" if there is none."""
        view = self._run.view
        if any(invariant.violations for invariant in self._run.monitor.invariants):
            return _VIOLATED
        if (
            faults := self._actions.describe_faults_except_crashes()
            or self._actions.machine_faults.describe_timing_faults()
        ):
            return faults[0]
        if lost := _find_unrecoverable_message_drops(self._run.scenario):
            return f"a link has dropped {lost[0]}, which is never retransmitted"
        if not any(map(view.reaches_quorum, view.members)):
            return NO_QUORUM
        return next(iter(self._query_checks(lambda check: check.find_obstacle()).values()), "")

    def _collect_unmet_conditions(self) -> dict[OutcomeCheck, str]:
        return self._query_checks(lambda check: check.find_unmet_condition())

    def _query_checks(self, query: Callable[[OutcomeCheck], str]) -> dict[OutcomeCheck, str]:
        """Call `query` on each active check, and return the non-empty results by check."""
        results = {}
        for check in self.invariants:
            try:
                if not check.stopped and (description := query(check)):
                    results[check] = description
            except Exception as error:  # as in `call_handler`: the rule is then unknown
                stop_invariants([check], error)
        return results


def _find_unrecoverable_message_drops(scenario: Scenario) -> list[str]:
    """Return the message types that a scenario drops and that senders never retransmit.

    Their senders rely on TCP for delivery.
    """
    links = (
        event.action for event in scenario.events if isinstance(event.action, actions.LinkFault)
    )
    return [kind for link in links for kind in link.drop or () if kind not in _RETRANSMITTED]
