"""The checks of updates, promptness and bounded work pass on correct code, and find bugs."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

import pytest

from simswarm.runner.results.run import Run
from simswarm.swarm.agent import Agent
from simswarm.swarm.agent.session import Reporter, Session
from simswarm.swarm.agent.task import TaskManager
from simswarm.swarm.base.effects import Channel, TimerKey, WriteMode
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.allocator import Allocator
from simswarm.swarm.manager.dispatcher import assignments, dispatcher
from simswarm.swarm.manager.orchestrator import reaper, restart, updates
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.model.objects import Service, TaskState
from simswarm.swarm.node.enrolment import Enrolment
from simswarm.worlds.sim.network.streams import Stream
from tests.hunt.swarm_mutants.orchestration import with_config
from tests.oracles.runner import run_checked

AVAILABILITY = "updates keep the promised availability"
PACE = "updates keep their pace"
PROMPTNESS = "tasks advance promptly"
WORK = "work stays within bounds"


def swarm(deploy: str = "", *events: str, cluster: str = "", more: str = "", until: int = 9) -> str:
    """Return a scenario with one service `web`."""
    return f"""\
simswarm: 1
name: promises
until: {until}s
cluster: {{managers: 1, workers: 1, dispatcher_heartbeat: 1s, {cluster}}}
stack: {{services: {{web: {{image: good, deploy: {{{deploy}}}, {more}}}}}}}
images:
  good: {{pull: 100ms, start: 100ms, listen: 0s}}
  better: {{pull: 100ms, start: 100ms, listen: 0s}}
  broken: {{pull: 100ms, start: fail}}
  brief: {{pull: 100ms, start: 100ms, exit: {{after: 1s}}}}
events: [{", ".join(events)}]
"""


def update_to(image: str) -> str:
    return f"{{at: 3s, update: {{service: web, image: {image}}}}}"


def start_first(action: str) -> str:
    config = f"update_config: {{order: start-first, failure_action: {action}, monitor: 1s}}"
    return swarm(config, update_to("broken"))


STEPS = "replicas: 3, update_config: {parallelism: 2, delay: 1s, monitor: 2s}"
UPDATE = swarm(STEPS, update_to("better"), until=20)
FAILING_UPDATE = swarm(STEPS, update_to("broken"))
EXITS = swarm(
    "restart_policy: {delay: 1s}",
    *(f"{{at: {at}s, container: {{target: web.1, exit: 1}}}}" for at in (2, 5, 8)),
    cluster="task_history: 3",
    until=11,
)
SPEEDUP = "long_timers: {speedup: 10000, cert_expiry: 24h}"
RENEWALS = swarm(cluster=SPEEDUP, until=12)
REST = swarm(until=12)


class Bug(NamedTuple):
    scenario: str
    check: str
    message: str
    owner: object
    name: str
    wrong: Any
    """A function gets the original as its first argument; anything else replaces a constant."""


def ignored(*_: object) -> None:
    """Do nothing in place of the original."""


def twice(original: Callable[..., None], *args: object) -> None:
    original(*args)
    original(*args)


def reports_again(original: Callable[..., None], reporter: Reporter, request: int) -> None:
    sent = reporter._sent
    original(reporter, request)
    if sent is not None and request % 2:
        reporter.put(*sent)


def rewrites_service(original: Callable[..., None], loop: reaper.TaskReaper, *args: Any) -> None:
    original(loop, *args)
    for service in args[1].tx.find(Service):
        args[1].tx.update(service)


def hurries(original: Callable[..., None], session: Session, source: str, message: Any) -> None:
    is_reply = hasattr(message, "period")
    original(session, source, replace(message, period=message.period // 2) if is_reply else message)


def drops_session(original: Callable[..., None], session: Session) -> None:
    original(session)
    if session._out.now.mono // SECOND % 11 == 10:
        session.close("connection lost")


def writes_again(original: Callable[..., None], session: Session) -> None:
    original(session)
    session._out.write("spare", WriteMode.REPLACE, (b"",))


def spins(original: Callable[..., None], agent: Agent, key: TimerKey) -> None:
    original(agent, key)
    agent.session._out.set_timer(TimerKey("agent", 0, "spin"), SECOND // 200)


def ignores_replacements(original: Callable[..., None], loop: Allocator, *args: Any) -> None:
    if all(getattr(one.object, "desired_state", 0) != TaskState.READY for one in args[0]):
        original(loop, *args)


def scaled(factor: float) -> Callable[..., int]:
    return lambda original, *args: int(original(*args) * factor)


# fmt: off
BUGS = {
    "failed task relieves the old one": Bug(
        start_first("pause"), AVAILABILITY, "before any replacement was running",
        updates.UpdateSupervisor, "_on_task_running_or_ended",
        lambda original, *args: original(*args[:-1], TaskState.RUNNING),
    ),
    "one slot at a time": Bug(
        UPDATE, PACE, "updating only 1 slots", updates.RollingUpdate, "assign_slots",
        lambda original, run: (run.workers.__delitem__(slice(1, None)), original(run))[1],
    ),
    "long delay": Bug(
        UPDATE, PACE, "updating only 0 slots", updates.RollingUpdate, "__init__",
        with_config(delay=2 * SECOND),
    ),
    "long monitoring": Bug(
        UPDATE, PACE, "isn't complete", updates.RollingUpdate, "begin_monitoring", scaled(2)
    ),
    "failures are tolerated": Bug(
        FAILING_UPDATE, PACE, "continues after", updates.RollingUpdate, "__init__",
        with_config(max_failure_ratio=0.9),
    ),
    "no reason for waiting": Bug(
        swarm("placement: {constraints: [node.hostname==none]}", until=4), PROMPTNESS,
        "neither a node nor a scheduling error", Scheduler, "_write_task_error", ignored,
    ),
    "long restart delay": Bug(
        EXITS, PROMPTNESS, "still isn't running", restart, "restart_delay", scaled(2.5)
    ),
    "no addresses": Bug(
        EXITS, PROMPTNESS, "no addresses", Allocator, "on_changes", ignores_replacements
    ),
    "late assignments": Bug(
        EXITS, PROMPTNESS, "the node hasn't", dispatcher, "ASSIGNMENT_BATCH_INTERVAL", 2 * SECOND
    ),
    "unnoticed exit": Bug(
        EXITS, PROMPTNESS, "hasn't been reported", TaskManager, "on_died", ignored
    ),
    "short history": Bug(
        EXITS, "task history is kept", "leaves 2 tasks", reaper.TaskReaper, "_get_history_limit",
        lambda original, *args: original(*args) - 1,
    ),
    "newest history is deleted": Bug(
        EXITS, "task history is kept", "before the older", reaper, "sort_by_age",
        lambda original, tasks: original(tasks)[::-1],
    ),
    "early renewal": Bug(RENEWALS, WORK, "early", Enrolment, "_compute_renewal_delay", scaled(0.5)),
    "rewrites": Bug(EXITS, WORK, "written again", reaper.TaskReaper, "perform", rewrites_service),
    "repeated reports": Bug(REST, WORK, "same status", Reporter, "on_accepted", reports_again),
    "echoed reports": Bug(
        REST, WORK, "sent the unchanged", assignments, "are_tasks_equivalent", lambda *_: False
    ),
    "empty assignments": Bug(
        REST, WORK, "that contains no changes", dispatcher.Dispatcher, "_send_assignments", twice
    ),
    "quick heartbeats": Bug(REST, WORK, "heartbeat after only", Session, "receive", hurries),
    "writes at rest": Bug(REST, WORK, "should be idle", Session, "on_timer", writes_again),
    "busy timer": Bug(swarm(until=4), WORK, "in a tight loop", Agent, "on_timer", spins),
    "lost session": Bug(REST, WORK, "lost its session", Session, "on_timer", drops_session),
}
# fmt: on
QUICK = ("failed task relieves the old one", "long delay", "repeated reports")


@cache
def correct(scenario: str) -> Run:
    return run_checked(scenario)


def violations(run: Run, check: str) -> str:
    (invariant,) = [one for one in run.invariants if one.name == check]
    return "\n".join(violation.message for violation in invariant.violations)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in QUICK else pytest.mark.slow) for name in BUGS]
)
@pytest.mark.slow
def test_a_planted_bug_is_reported_by_its_check(name, monkeypatch):
    bug = BUGS[name]
    right = correct(bug.scenario)
    assert [invariant.name for invariant in right.invariants if not invariant.holds] == []
    original, wrong = getattr(bug.owner, bug.name), bug.wrong
    planted = (lambda *args: wrong(original, *args)) if callable(wrong) else wrong
    monkeypatch.setattr(bug.owner, bug.name, planted)
    # the end isn't judged: a swarm with these bugs may take minutes to settle
    monkeypatch.setattr("tests.oracles.checks.OutcomeChecks.settle", ignored)
    assert bug.message in violations(run_checked(bug.scenario), bug.check)


def test_a_failed_start_first_update_that_continues_meets_dockers_quirk():
    run = correct(start_first("continue"))
    assert violations(run, AVAILABILITY) == ""
    assert "second update stops old task" in run.result["outcome"]["quirks"]


def test_a_slow_network_is_no_reason_to_demand_prompt_work():
    run = run_checked(swarm("", update_to("better"), cluster="network: {latency: 900ms}"))
    assert [invariant.name for invariant in run.invariants if not invariant.holds] == []


def test_a_node_that_gets_its_new_role_without_a_session_renews_only_once(monkeypatch):
    """Its agent still knows the old role."""
    original = Session.on_timer

    def stays_away(session: Session) -> None:
        if session._local is None:
            session.close("connection lost")
        else:
            original(session)

    monkeypatch.setattr(Session, "on_timer", stays_away)
    monkeypatch.setattr("tests.oracles.checks.OutcomeChecks.settle", ignored)
    run = run_checked(swarm("", "{at: 2s, promote: w1}", cluster=SPEEDUP, until=7))
    renewals = [
        record for record in run.trace if record.kind == "node.renewed" and record.node == "w1"
    ]
    assert [renewal.get("role") for renewal in renewals] == ["manager"]


def test_a_node_need_not_start_tasks_while_its_engine_stops_old_containers():
    crash = "{at: 1s, crash: {target: w1, containers: stop}, for: 500ms}"
    text = swarm("replicas: 2", crash, "{at: 5s, scale: {web: 4}}", cluster="node: {boot: 0s}")
    run = run_checked(text.replace("  good: {", "  good: {stop: 30s, "))
    assert violations(run, PROMPTNESS) == ""


def test_a_session_that_has_lost_a_report_need_not_be_prompt():
    drop = "{at: 1s, link: {drop: [UpdateTaskStatus]}, for: 500ms}"
    scaling = ("{at: 1s, scale: {web: 5}}", "{at: 3.5s, scale: {web: 9}}")
    assert violations(run_checked(swarm("", drop, *scaling)), PROMPTNESS) == ""


def test_a_node_need_not_be_prompt_while_tcp_repeats_a_frame_of_a_past_fault(monkeypatch):
    def lost_repeatedly(stream: Stream) -> int:
        return 4 * SECOND if stream.channel is Channel.CONTROL else 0

    monkeypatch.setattr(Stream, "_draw_transit_time", lost_repeatedly)
    loss = "{at: 2s, link: {from: m1, to: w1, oneway: true, loss: 30%}, for: 300ms}"
    scaling = ("{at: 2s, scale: {web: 4}}", "{at: 4s, scale: {web: 6}}")
    assert violations(run_checked(swarm("", loss, *scaling, until=7)), PROMPTNESS) == ""


def test_a_rejected_task_may_be_written_again_in_each_session_of_its_node():
    """The agent reports the time of the first rejection, and the enforcer that of the last one."""
    too_large = 'mode: global, resources: {reservations: {cpus: "99"}}, restart_policy: {delay: 1m}'
    crashes = (f"{{at: {at}s, crash: w1, for: 200ms}}" for at in range(1, 38, 9))
    cluster = "node: {boot: 0s}, engine: '28'"
    run = run_checked(swarm(too_large, *crashes, cluster=cluster, until=39))
    assert violations(run, WORK) == ""
    assert "task is rejected again" in run.result["outcome"]["quirks"]
