"""The checks of tasks and nodes pass on the correct code, and each finds a planted bug."""

import pytest

from simswarm.swarm.agent import task as task_module
from simswarm.swarm.agent.container import NodeDependencies
from simswarm.swarm.agent.network_copies import NetworkCopies
from simswarm.swarm.agent.task import TaskManager
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.dispatcher import assignments
from simswarm.swarm.manager.orchestrator import enforcers
from simswarm.swarm.model.objects import Task
from simswarm.swarm.node.swarm_lifecycle import SwarmLifecycle
from simswarm.swarm.store import by_node
from tests.oracles import checks
from tests.oracles.causes.agreement import NodesAgreeWithManagers
from tests.oracles.causes.containers import ContainersFollowTheirTasks
from tests.oracles.causes.tasks import FailedTasksHaveCauses
from tests.oracles.runner import run_checked

CAUSES, CONTAINERS = FailedTasksHaveCauses, ContainersFollowTheirTasks
AGREEMENT = NodesAgreeWithManagers

BUSY = """\
simswarm: 1
name: busy
until: 12s
cluster: {managers: 1, workers: 1, dispatcher_heartbeat: 1s, node: {boot: 0s}}
images: {"web:1": {pull: 100ms, stop: 1s}, "db:1": {pull: 100ms}}
stack:
  services:
    web:
      image: "web:1"
      environment: {A: b}
      configs: [tuning]
      networks: [back]
      healthcheck: {test: curl localhost, interval: 1s}
      deploy: {replicas: 2, restart_policy: {delay: 1s}}
  networks: {back: {}}
  configs: {tuning: {file: tuning}}
  x-simswarm: {files: {config: {tuning: {base64: "eA=="}}}}
events:
  - {at: 4s, container: {target: web.1, exit: 3}}
  - {at: 5s, label: {w1: {disk: ssd}}}
  - {at: 8s, remove: web}
"""


def objections(monkeypatch, scenario, *chosen):
    """Run a scenario with only these checks, and return their messages."""
    monkeypatch.setattr(checks, "CHECKS", chosen)
    monkeypatch.setattr(checks, "SETTLING_LIMIT", 20 * SECOND)
    found = [
        invariant for invariant in run_checked(scenario).invariants if isinstance(invariant, chosen)
    ]
    assert [one.stopped for one in found] == [""] * len(chosen)
    return [violation.message for one in found for violation in one.violations]


def test_the_correct_code_passes(monkeypatch):
    assert objections(monkeypatch, BUSY, CAUSES, CONTAINERS, AGREEMENT) == []


def _lose_file(*_):
    raise NotFound("unable to get config from config store")


def _after(owner, name, change):
    """Return a bug that changes the result of a function."""
    original = getattr(owner, name)
    return owner, name, lambda *args: change(original(*args))


def _reject_all(tx, node, rules):
    return [task.id for task in tx.find(Task, by_node(node.id))]


BUGS = {
    "should have received the secret": (CAUSES, NodeDependencies, "_find_dependency", _lose_file),
    "container exited with code 3": (
        CAUSES,
        *_after(task_module, "_format_exit_error", lambda text: text.replace("3", "1")),
    ),
    "node meets the constraints": (CAUSES, enforcers, "find_tasks_to_reject", _reject_all),
    "has env ()": (
        CONTAINERS,
        *_after(task_module, "build_container_config", lambda config: replace(config, env=())),
    ),
    "is killed 0s after SIGTERM": (CONTAINERS, task_module, "get_stop_grace_period", lambda _: 0),
    "before its health check has passed": (
        CONTAINERS,
        *(TaskManager, "on_health_check_pending", lambda manager, _: manager._interrupt_step()),
    ),
    "the container of": (AGREEMENT, TaskManager, "remove", lambda *_, **__: None),
    "still has the network": (AGREEMENT, NetworkCopies, "_delete_copy", lambda *_: None),
    "in the store is out of date": (
        AGREEMENT,
        *_after(
            SwarmLifecycle,
            "_build_node_description",
            lambda found: replace(found, engine_labels=A_B),
        ),
    ),
}
A_B = (("a", "b"),)


@pytest.mark.parametrize("message", BUGS)
@pytest.mark.slow
def test_a_planted_bug_is_found(monkeypatch, message):
    check, *bug = BUGS[message]
    monkeypatch.setattr(*bug)
    assert message in "\n".join(objections(monkeypatch, BUSY, check))


def test_a_difference_must_end_promptly_while_nothing_is_wrong(monkeypatch):
    """The new session after the crash would hide this bug from the settling phase."""
    events = "".join(f"  - {{at: {at}s, label: {{w1: {{n: x{at}}}}}}}\n" for at in (14, 30))
    scenario = BUSY.replace("until: 12s", "until: 32s") + events
    scenario += "  - {at: 31s, crash: all, for: 100ms}\n"
    monkeypatch.setattr(assignments.Dependencies, "release", lambda *_: [])
    first, *_ = objections(monkeypatch, scenario, AGREEMENT)
    assert first.startswith("for more than 15s without a fault, the config 'tuning' outlives")


def test_a_node_may_be_marked_down_after_a_fault(monkeypatch):
    scenario = BUSY + "  - {at: 2s, pause: w1, for: 5s}\n"
    assert objections(monkeypatch, scenario, CAUSES, CONTAINERS, AGREEMENT) == []
    assert any(record.get("to", None) == "down" for record in run_checked(scenario).trace)


def test_a_container_that_is_created_before_its_node_has_a_session_gets_its_files(monkeypatch):
    scenario = """\
simswarm: 1
name: late-files
until: 12s
cluster: {managers: 1, workers: 0, raft: {tick: 100ms}, node: {boot: 0s}}
images: {"web:1": {pull: 100ms, create: 1s}}
stack:
  services: {web: {image: "web:1", configs: [a], deploy: {restart_policy: {delay: 3s}}}}
  configs: {a: {file: a}}
  x-simswarm: {files: {config: {a: {base64: "eA=="}}}}
events:
  - {at: 4s, container: {target: web.1, exit: 1}}
  - {at: 4800ms, crash: m1, for: 100ms}
"""
    assert objections(monkeypatch, scenario, CAUSES, CONTAINERS) == []
    starts = [
        record for record in run_checked(scenario).trace if record.get("action", None) == "start"
    ]
    assert starts[-1].t_ns > 7 * SECOND


def test_a_container_that_has_outlived_a_restart_of_its_node_needs_no_files(monkeypatch):
    crash = "{at: 1s, crash: {target: all, lose: nothing, containers: run}, for: 100ms}"
    scenario = BUSY.replace("{at: 4s, container: {target: web.1, exit: 3}}", crash)
    assert objections(monkeypatch, scenario, CAUSES, CONTAINERS) == []
    assert not any(record.get("to", None) == "failed" for record in run_checked(scenario).trace)


def test_a_boot_exempts_no_missing_file_once_the_node_has_it_again(monkeypatch):
    def lose_at_the_start(manager):
        manager._fail_task("starting container failed: unable to get config from config store")

    scenario = """\
simswarm: 1
until: 12s
cluster: {managers: 1, workers: 0, raft: {tick: 100ms}, node: {boot: 0s}}
images: {"web:1": {pull: 5s}}
stack:
  services: {web: {image: "web:1", configs: [a], deploy: {restart_policy: {condition: none}}}}
  configs: {a: {file: a}}
  x-simswarm: {files: {config: {a: {base64: "eA=="}}}}
events: [{at: 1s, crash: m1, for: 100ms}]
"""
    monkeypatch.setattr(TaskManager, "_start_container", lose_at_the_start)
    assert "should have received the secret" in "".join(objections(monkeypatch, scenario, CAUSES))
