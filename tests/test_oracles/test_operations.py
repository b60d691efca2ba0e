"""The checks that every operation terminates.

Each check finds a bug that blocks an operation, skips operations that may legitimately take
indefinitely long, and names Docker's quirks.
"""

from __future__ import annotations

from pkgutil import resolve_name

import pytest

from simswarm.runner.results.run import Run
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.manager.ca import server
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.swarm_lifecycle import SwarmLifecycle
from tests.oracles import checks
from tests.oracles.operations.goals import GoalCheck
from tests.oracles.runner import run_checked

ORCHESTRATOR = "manager.orchestrator"
JOB = "service create --name job --mode replicated-job --replicas 3 --max-concurrent 1"
VOLUME = "{at: 1s, docker: volume create --driver csi --type mount data}"


@pytest.fixture(autouse=True)
def only_operations(monkeypatch):
    """Leave out other checks and gossip, and give up after 20 s on what is still awaited."""
    own = tuple(check for check in checks.CHECKS if issubclass(check, GoalCheck))
    monkeypatch.setattr(checks, "CHECKS", own)
    monkeypatch.setattr(checks, "SETTLING_LIMIT", 20 * SECOND)
    monkeypatch.setattr("tests.oracles.runner.enable_gossip", lambda scenario: scenario)


def run(*events: str, deploy: str = "", cluster: str = "", managers: int = 1) -> Run:
    """Run the service `web` for 5 s, and let the swarm settle."""
    return run_checked(f"""\
simswarm: 1
name: operations
until: 5s
cluster: {{managers: {managers}, workers: 1, dispatcher_heartbeat: 1s, {cluster}}}
stack: {{services: {{web: {{image: quick, deploy: {{{deploy}}}}}}}}}
images:
  quick: {{pull: 100ms}}
  slow: {{pull: 20m}}
  brief: {{pull: 100ms, exit: {{after: 1s}}}}
  long: {{pull: 100ms, exit: {{after: 1h}}}}
  flaky: {{pull: 100ms, exit: {{after: 1s, code: 1}}}}
events: [{", ".join(events)}]
""")


def docker(command: str, at: int = 4) -> str:
    return f"{{at: {at}s, docker: '{command}'}}"


def violations(of: Run) -> dict[str, str]:
    return {
        invariant.name: invariant.violations[0].message
        for invariant in of.invariants
        if invariant.violations
    }


BUGS = [
    (
        "nodes become ready or down",
        "w1 is up, but isn't participating in the swarm",
        "node.swarm_lifecycle.SwarmLifecycle._resume_with_credentials",
        {"cluster": "node: {boot: 0s}"},
        ("{at: 3s, crash: w1, for: 1s}",),
    ),
    (
        "nodes become ready or down",
        "w1 is ready instead of down",
        "manager.dispatcher.dispatcher.Dispatcher._on_heartbeat_timeout",
        {},
        ("{at: 4s, crash: w1}",),
    ),
    (
        "changes of roles and members end",
        "w1 hasn't joined the Raft group",
        "node.membership_client.RaftMembershipClient.request_membership",
        {},
        ("{at: 4s, promote: w1}",),
    ),
    (
        "rotations of the root and of keys end",
        "the root CA rotation hasn't finished",
        "manager.ca.rotation.finish_rotation",
        {},
        (docker("swarm ca --rotate"),),
    ),
    (
        "rotations of the root and of keys end",
        "m1 is still rotating the key of its Raft log",
        "raftmember.keys.DataKeyManager.on_log_write_completed",
        {},
        (docker("swarm update --autolock"),),
    ),
    (
        "certificates are renewed",
        "hasn't renewed its certificate",
        "node.enrolment.Enrolment._schedule_renewal",
        {"cluster": "long_timers: {speedup: 10000, cert_expiry: 10h}"},
        (docker("node update --label-add a=b w1", 1),),
    ),
    (
        "services reach their replicas",
        "is still starting on",
        "agent.task.TaskManager._on_started",
        {},
        (),
    ),
    (
        "updates end",
        "the update of web hasn't finished",
        f"{ORCHESTRATOR}.updates.complete_update",
        {},
        (docker("service update --force web"),),
    ),
    (
        "updates end",
        "has an outdated spec, but no update is in progress",
        f"{ORCHESTRATOR}.updates.UpdateSupervisor.update",
        {},
        (docker("service update --force web"),),
    ),
    (
        "jobs complete",
        "job job has 1 of 3 completions",
        f"{ORCHESTRATOR}.jobs.JobsOrchestrator._on_task",
        {},
        (docker(f"{JOB} brief"),),
    ),
    (
        "removals end",
        "still has the container of deleted task web.1",
        "agent.task.TaskManager.remove",
        {},
        ("{at: 4s, remove: web}",),
    ),
    (
        "drains end",
        "the drained node w1 still runs web.",
        "agent.task.TaskManager.update",
        {"deploy": "mode: global"},
        ("{at: 4s, drain: w1}",),
    ),
    (
        "operations on volumes end",
        "volume data isn't created",
        "manager.volume_plugins.VolumePlugins.on_changes",
        {"cluster": "volume_plugins: {csi: {}}"},
        (VOLUME,),
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize(("rule", "message", "function", "settings", "events"), BUGS)
def test_an_operation_ends_unless_a_function_does_nothing(
    monkeypatch, rule, message, function, settings, events
):
    correct = run(*events, **settings)
    assert (violations(correct), correct.verdict) == ({}, "pass")
    assert next(invariant.checked for invariant in correct.invariants if invariant.name == rule)
    owner, _, name = f"simswarm.swarm.{function}".rpartition(".")
    monkeypatch.setattr(resolve_name(owner), name, lambda *_, **__: None)
    assert message in violations(run(*events, **settings))[rule]


@pytest.mark.slow
def test_a_manager_that_stays_behind_is_a_violation(monkeypatch):
    events = ("{at: 1s, crash: m3, for: 3s}", docker("service scale web=2", 2))
    assert violations(run(*events, managers=3)) == {}
    boot = Manager.boot

    def ignore_peers_after_a_restart(manager: Manager) -> None:
        manager._ignores_peers = bool(manager.replica.consensus.recovered)
        boot(manager)

    monkeypatch.setattr(Manager, "boot", ignore_peers_after_a_restart)
    found = violations(run(*events, managers=3))
    assert "m3 at index" in found["managers have a leader and catch up"]


def test_a_forgotten_demotion_is_named_and_leaves_the_end_unevaluated():
    # before the next write, which comes when the worker that m2 served registers again
    crash = "{at: 3s10ms, crash: {target: m1, lose: unsynced}, for: 500ms}"
    done = run("{at: 3s, demote: m2}", crash, managers=2, cluster="node: {boot: 0s}")
    assert violations(done) == {}
    assert done.result["outcome"]["quirks"] == ["change of managers is forgotten"]
    assert "need the vote" in done.result["outcome"]["not_evaluated"]


def test_a_locked_manager_does_not_count_for_the_quorum():
    events = (docker("swarm update --autolock", 1), "{at: 4s, crash: m1, for: 500ms}")
    done = run(*events, cluster="node: {boot: 0s}")
    assert done.result["outcome"]["not_evaluated"] == "the managers have no quorum"


def test_a_manager_that_does_not_start_again_is_a_violation(monkeypatch):
    def start_only_once(lifecycle, member, disk, own):
        if not disk:
            start(lifecycle, member, disk, own)

    start = SwarmLifecycle._start_manager
    monkeypatch.setattr(SwarmLifecycle, "_start_manager", start_only_once)
    found = violations(run("{at: 4s, crash: m1, for: 500ms}", cluster="node: {boot: 0s}"))
    assert "there is no leader" in found["managers have a leader and catch up"]


def test_a_manager_that_forgets_its_swarm_counts_for_the_quorum(monkeypatch):
    monkeypatch.setattr(SwarmLifecycle, "_resume_with_credentials", lambda *_: None)
    found = violations(run("{at: 4s, crash: m1, for: 500ms}", cluster="node: {boot: 0s}"))
    assert "there is no leader" in found["managers have a leader and catch up"]


def test_a_call_without_a_response_is_a_violation(monkeypatch):
    monkeypatch.setattr(checks, "SETTLING_LIMIT", 70 * SECOND)
    accept = resolve_name("simswarm.swarm.manager.forwarding.ApiProxy.accept")
    monkeypatch.setattr(
        "simswarm.swarm.manager.forwarding.ApiProxy.accept",
        lambda proxy, call: b"unheard" in call.frame or accept(proxy, call),
    )
    found = violations(run(docker("network create --driver overlay unheard")))
    assert "m1 was up, but never responded to 'network create" in found["calls are answered"]


def test_a_pause_needs_a_task_that_has_ended(monkeypatch):
    update = docker("service update --image flaky web")
    assert violations(run(update)) == {}
    pause = resolve_name(f"simswarm.swarm.{ORCHESTRATOR}.updates.pause_update")
    monkeypatch.setattr(
        f"simswarm.swarm.{ORCHESTRATOR}.updates.pause_update",
        lambda tx, id, _: pause(tx, id, "why not"),
    )
    assert "paused although no task ended" in violations(run(update))["updates end"]


@pytest.mark.parametrize(
    "command",
    [
        "service update --force --update-delay 10m web",
        "service update --image slow web",
        "service update --constraint-add node.labels.a==b web",
        "service create --name big --reserve-cpu 1000 quick",
        "service create --name once --restart-condition none brief",
        "service create --name restless flaky",
        f"{JOB} long",
        f"{JOB} flaky",
    ],
)
@pytest.mark.slow
def test_operations_that_may_not_end_soon_are_not_awaited(command):
    done = run(docker(command), deploy="replicas: 2")
    assert (violations(done), done.result["outcome"]["quirks"]) == ({}, [])
    assert done.verdict == "pass"


@pytest.mark.parametrize(
    ("quirk", "settings", "events"),
    [
        ("jobs ignore nodes", {}, (docker(f"{JOB} long", 1), "{at: 4s, drain: [m1, w1]}")),
        (
            "removed manager is never told",
            {"managers": 2, "cluster": "node: {boot: 0s}"},
            (
                "{at: 1s, link: {to: w1, drop: AppendEntries}, for: 4s}",
                "{at: 1s, promote: w1}",
                "{at: 3s, crash: w1, for: 5s}",
                "{at: 4s, demote: w1}",
            ),
        ),
        (
            "removed job keeps its tasks",
            {"cluster": "engine: '20.10'"},
            (docker(f"{JOB} long", 1), docker("service rm job")),
        ),
        (
            "new placement hides new ports",
            {},
            (docker("service update --constraint-add node.hostname!=x --publish-add 80:80 web"),),
        ),
        (
            "rollback of job never ends",
            {},
            (
                docker(f"{JOB} long", 1),
                docker("service update --force job", 2),
                docker("service rollback job"),
            ),
        ),
        (
            "global update without tasks",
            {"deploy": "mode: global"},
            (
                docker("service update --force web", 2),
                "{at: 3s, drain: [m1, w1]}",
                docker("service rollback web"),
            ),
        ),
    ],
)
@pytest.mark.slow
def test_a_quirk_of_docker_is_named(quirk, settings, events):
    done = run(*events, **settings)
    assert violations(done) == {}
    assert quirk in done.result["outcome"]["quirks"]


def test_a_worker_token_that_makes_a_manager_is_found(monkeypatch):
    monkeypatch.setattr(server, "get_role_for_token", lambda *_: NodeRole.MANAGER)
    message = violations(run())["changes of roles and members end"]
    assert message == "w1 joined as a manager with a worker token"
