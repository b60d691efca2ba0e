"""Runs all checks by outcome: passes a run's events to them, and lets the swarm settle at the end.

The settling phase ends as soon as no check misses anything. It is left out if a fault never ends or
no quorum is left, and the run is then undecided.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import get_args

from simswarm.check.invariant import Announce, notify, stop
from simswarm.runner.client import Exchange
from simswarm.runner.event_executor import EventExecutor
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.outcome.answers.control import AnswersAreTrue
from simswarm.runner.outcome.answers.logs import LogsAreComplete
from simswarm.runner.outcome.base import SETTLING_LIMIT, Observed, OutcomeCheck
from simswarm.runner.outcome.causes.agreement import NodesAgreeWithManagers
from simswarm.runner.outcome.causes.containers import ContainersFollowTheirTasks
from simswarm.runner.outcome.causes.tasks import FailedTasksHaveCauses
from simswarm.runner.outcome.network.allocation import TasksGetTheirNetworks
from simswarm.runner.outcome.network.group import OneGossipGroup
from simswarm.runner.outcome.network.requests import RequestsSucceed
from simswarm.runner.outcome.network.rest import GossipComesToRest
from simswarm.runner.outcome.network.tables import TablesAreRight
from simswarm.runner.outcome.operations.certificates import CertificatesAreRenewed, RotationsEnd
from simswarm.runner.outcome.operations.cluster import (
    NO_QUORUM,
    CallsAreAnswered,
    ManagersCatchUp,
    NodeStatesBecomeTrue,
)
from simswarm.runner.outcome.operations.jobs import JobsComplete
from simswarm.runner.outcome.operations.removals import DrainsEnd, RemovalsEnd
from simswarm.runner.outcome.operations.roles import MembershipChangesEnd
from simswarm.runner.outcome.operations.services import ServicesReachTheirReplicas
from simswarm.runner.outcome.operations.updates import UpdatesEnd
from simswarm.runner.outcome.operations.volumes import VolumeOperationsEnd
from simswarm.runner.outcome.work.bounds import WorkStaysWithinBounds
from simswarm.runner.outcome.work.task_history import TaskHistoryIsKept
from simswarm.runner.outcome.work.task_pace import TasksAdvancePromptly
from simswarm.runner.outcome.work.update_availability import UpdatesKeepAvailability
from simswarm.runner.outcome.work.update_pace import UpdatesKeepTheirPace
from simswarm.runner.timeline import Timeline
from simswarm.scenario.model import Scenario, actions
from simswarm.swarm.base.time import SECOND, Instant, format_duration
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.raft import RaftMessage
from simswarm.swarm.store import Change
from simswarm.swarm.wire.dispatcher import Heartbeat, UpdateTaskStatus

CHECKS: tuple[type[OutcomeCheck], ...] = (
    # networks
    TasksGetTheirNetworks,
    OneGossipGroup,
    TablesAreRight,
    RequestsSucceed,
    GossipComesToRest,
    # operations
    ManagersCatchUp,
    NodeStatesBecomeTrue,
    CallsAreAnswered,
    MembershipChangesEnd,
    RotationsEnd,
    CertificatesAreRenewed,
    ServicesReachTheirReplicas,
    UpdatesEnd,
    JobsComplete,
    RemovalsEnd,
    DrainsEnd,
    VolumeOperationsEnd,
    # answers
    AnswersAreTrue,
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
_REPEATED = {kind.__name__ for kind in (*get_args(RaftMessage), Heartbeat, UpdateTaskStatus)}
"""The kinds of messages that are sent again if no answer comes."""
OUTCOME = "outcome"
"""The name and kind of the result which says that a run's end wasn't judged."""
_VIOLATED = "an invariant was violated"


class OutcomeChecks:
    """The checks by outcome of one run."""

    def __init__(
        self, run: Observed, timeline: Timeline, actions: EventExecutor, announce: Announce
    ) -> None:
        self._run, self._timeline, self._actions = run, timeline, actions
        self.checks = tuple(check(run) for check in CHECKS)
        self.unsettled = "the run ended early"
        """The reason why the state at the end wasn't judged; empty if it was."""
        self.settling_began: Instant | None = None
        """The end of the scenario itself, in nanoseconds since t = 0."""
        self._interested: dict[str, list[OutcomeCheck]] = {}
        """The checks that follow each kind of record."""
        for check in self.checks:
            check.announce = announce

    @property
    def excused(self) -> list[str]:
        """The names of the quirks that a check had to allow for."""
        return sorted({quirk.label for check in self.checks for quirk in check.excused})

    def open_questions(self, now: Instant) -> list[ExpectationResult]:
        """Return an undecided result if the end wasn't judged, unless the run has failed anyway."""
        if self.unsettled in ("", _VIOLATED):
            return []
        message = f"the end wasn't judged: {self.unsettled}"
        return [ExpectationResult(OUTCOME, OUTCOME, "undecided", now, None, None, message, 0)]

    def on_record(self, record: TraceRecord) -> None:
        """Pass a trace record to the checks that follow its kind."""
        kind = record.kind
        if kind not in self._interested:
            self._interested[kind] = [
                check for check in self.checks if kind.startswith(check.record_kinds)
            ]
        for check in self._interested[kind]:
            notify(check, check.on_record, record)

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Pass the changes of a committed entry to all checks."""
        for check in self.checks:
            notify(check, check.on_committed, changes)

    def on_answer(self, exchange: Exchange) -> None:
        """Pass the answer to a client's request to all checks."""
        for check in self.checks:
            notify(check, check.on_answer, exchange)

    def settle(self, run_one_second: Callable[[], None]) -> None:
        """Run the swarm until it has achieved everything; what it lacks at the limit is a
        violation."""
        self.settling_began = self._run.view.now
        missing: dict[OutcomeCheck, str] = {}
        self.unsettled = self._wait_for_faults_to_end(run_one_second)
        for _ in range(SETTLING_LIMIT // SECOND):
            self.unsettled = self.unsettled or self._obstacle()
            if self.unsettled or not (missing := self._missing()):
                return
            run_one_second()
        for check, what in missing.items():
            check.fail(f"{format_duration(SETTLING_LIMIT)} after the last fault, {what}")

    def _wait_for_faults_to_end(self, run_one_second: Callable[[], None]) -> str:
        """Run until all faults with a duration are undone and all machines have booted. Return the
        reason if that takes too long."""
        for _ in range(SETTLING_LIMIT // SECOND):
            if self._timeline.next_due is None and not self._run.view.truth.booting:
                return ""
            run_one_second()
        return "a fault lasts too long"

    def _obstacle(self) -> str:
        """Say why the swarm needn't achieve anything; empty if it must."""
        view = self._run.view
        if any(invariant.violations for invariant in self._run.monitor.invariants):
            return _VIOLATED
        if faults := self._actions.faults_in_force() or self._actions.machine_faults.wrong_timing():
            return faults[0]
        if lost := _lost_for_good(self._run.scenario):
            return f"a link has dropped {lost[0]}, which nobody sends again"
        if not any(map(view.reaches_quorum, view.members)):
            return NO_QUORUM
        return next(iter(self._ask(lambda check: check.obstacle()).values()), "")

    def _missing(self) -> dict[OutcomeCheck, str]:
        return self._ask(lambda check: check.missing())

    def _ask(self, question: Callable[[OutcomeCheck], str]) -> dict[OutcomeCheck, str]:
        """Return the checks' answers that aren't empty."""
        found = {}
        for check in self.checks:
            try:
                if not check.stopped and (what := question(check)):
                    found[check] = what
            except Exception as error:  # as in `notify`: the rule is then unknown
                stop([check], error)
        return found


def _lost_for_good(scenario: Scenario) -> list[str]:
    """Return the kinds of messages that a scenario drops, and whose senders rely on TCP."""
    links = (one.action for one in scenario.events if isinstance(one.action, actions.LinkFault))
    return [kind for link in links for kind in link.drop or () if kind not in _REPEATED]
