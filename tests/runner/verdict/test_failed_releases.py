"""An event fails if its release does. `tests/laws/test_releases.py` covers the kinds of defect."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.progress.crashes import infer_program_errors
from simswarm.sweeps.notes import describe_run

pytestmark = pytest.mark.slow

GATE = "raft: {leader_changes: 0}"
BAD = "{id: bad, at: 2s, update: {service: web, image: 'web:bad'}}"
GOOD = "{id: good, at: 2s, update: {service: web, image: 'web:2'}}"
ROLLED_BACK = "update: {service: web, state: rollback_completed%s}"


def build_scenario(*events, expect=(GATE,), update="failure_action: rollback", rest=""):
    return f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 2}}
stack:
  services:
    web: {{image: "web:1", deploy: {{replicas: 2, update_config: {{{update}}}}}}}
    db: {{image: "db:1", deploy: {{placement: {{constraints: [node.hostname == w2]}}}}}}
images:
  "web:bad": {{start: fail}}
  "web:crash": {{exit: {{after: 40s, code: 3}}}}
  "web:2": {{sigterm: ignore, memory: 100m}}
events: [{", ".join(events)}]
expect: [{", ".join(f"{{{entry}}}" for entry in expect)}]
{rest}
"""


def list_premises(*events, **settings):
    return list(map(str, simswarm.run(build_scenario(*events, **settings)).unmet_premises))


def test_a_rollback_leaves_the_run_undecided_and_says_how_to_allow_it():
    run = simswarm.run(build_scenario(BAD, expect=["converged: {after: bad}"]))
    assert (run.verdict, run.expectations[0].verdict) == ("undecided", "pass")
    assert run.unmet_premises[0].advice == (
        f"the release of web was rolled back; to test that, "
        f"expect `{ROLLED_BACK % ', after: bad'}` "
        "(if that is intended, add 'may_fail: true' to the event)"
    )


def test_may_fail_allows_the_failure_with_a_note():
    run = simswarm.run(build_scenario(BAD.replace("id: bad", "may_fail: true")))
    assert run.verdict == "pass"
    (note,) = (remark for remark in run.remarks if remark.code == "failed-release")
    assert note.message.startswith("the release of web was rolled back")


def test_a_scenario_without_expectations_passes():
    assert simswarm.run(build_scenario(BAD, expect=())).verdict == "pass"


@pytest.mark.parametrize(("after", "failed"), [("bad", "again"), ("again", "bad")])
def test_an_update_expectation_allows_only_the_release_that_it_checks(after, failed):
    again = BAD.replace("id: bad, at: 2s", "id: again, at: 1m")
    (premise,) = list_premises(BAD, again, expect=[ROLLED_BACK % f", after: {after}"])
    assert premise.startswith(f"event '{failed}'")


def test_a_later_repair_changes_nothing_and_is_not_blamed():
    repair = "{when: \"services.web.update_state == 'paused'\", docker: service rollback web}"
    (premise,) = list_premises(BAD, repair, update="failure_action: pause")
    assert premise.startswith("event 'bad': the release of web was paused")


@pytest.mark.parametrize(
    "later",
    [
        ["docker: service rollback web"],
        ["scale: {web: 3}", "docker: service rollback web"],
        ["container: {target: web.1, exit: 1}"],
        ["container: {target: web.1, unhealthy: true}"],
        ["crash: running(web), for: 5s"],
        ["crash: {target: w1, graceful: true}"],
        ["memory: {target: workers, used: 100g}"],
        ["update: {service: web, force: true}"],
    ],
)
def test_a_release_does_not_fail_through_the_operator_a_fault_or_swarm(later):
    events = (f"{{at: {minute}m, {action}}}" for minute, action in enumerate(later, 1))
    assert list_premises(GOOD, *events) == []


def test_a_release_does_not_fail_through_its_dependencies():
    rest = "applications: {web: {needs: {db: exit}}}"
    assert list_premises(GOOD, "{at: 1m, crash: w2, for: 40s}", rest=rest) == []


def test_a_run_that_ends_in_the_middle_of_a_rollout_has_no_failed_release():
    for until in ("2010ms", "3s", "9s", "15s"):
        assert list_premises(GOOD, rest=f"until: {until}") == []


def test_a_release_is_blocked_if_the_quorum_is_lost_before_its_last_batch():
    (premise,) = list_premises(GOOD, "{at: 5s, crash: m1}")
    assert premise == "event 'good': the release of web is blocked: it waits for a leader"


def test_a_new_service_that_crashes_fails_its_event_once():
    create = "{at: 2s, docker: 'service create --name new --replicas 3 web:crash'}"
    assert list_premises(create) == [
        "event 1 (docker): the release of new crashes: a new task exited with 3"
    ]


def test_a_nemesis_does_not_excuse_defective_tasks():
    rest = "nemesis: {between: 1m..2m, every: 20s, for: 2s, pick: [pause]}"
    (premise,) = list_premises(BAD, rest=rest)
    assert premise.startswith("event 'bad': the release of web was rolled back")


def test_a_recording_with_a_broken_release_replays_with_a_pass():
    cluster = simswarm.Cluster.load(build_scenario())
    cluster.docker("service update --detach --image web:bad web")
    cluster.advance("1m")
    assert simswarm.run(cluster.scenario()).verdict == "pass"
    assert cluster.finish().verdict == "undecided"


def test_a_sweep_says_why_its_runs_are_undecided():
    run = simswarm.run(build_scenario(BAD.replace("web:bad", "web:crash")))
    assert describe_run(run)[0].startswith("event 'bad': the release of web crashes: a new task")


@pytest.mark.parametrize(
    ("arguments", "outcome"),
    [
        ("web:bad", "never started"),
        ("--constraint node.labels.a==b web:1", "never ran: new.1 is pending"),
        ("--mode global --constraint node.labels.a==b web:1", "never ran: no ready"),
    ],
)
@pytest.mark.parametrize(
    "rest", ["", "nemesis: {between: 1m..2m, every: 20s, for: 2s, pick: [pause]}"]
)
def test_a_new_service_that_never_runs_fails_despite_later_events(arguments, outcome, rest):
    create = f"{{at: 2s, docker: 'service create --name new {arguments}'}}"
    (premise,) = list_premises(create, "{at: 30s, scale: {web: 3}}", rest=rest)
    assert premise.startswith(f"event 1 (docker): the release of new {outcome}")


def test_a_release_that_ends_short_of_tasks_fails_unless_an_event_follows():
    create = (
        "{at: 2s, docker: 'service create --name new --replicas 4 --replicas-max-per-node 1 a'}"
    )
    (premise,) = list_premises(create)
    assert "the release of new ends short of tasks: new is running 3 of 4 tasks" in premise
    assert list_premises(create, "{at: 30s, crash: w1}") == []


def test_a_version_that_exits_with_0_and_stays_down_fails():
    update = "{at: 2s, docker: 'service update --restart-condition none --args \"sleep 20\" db'}"
    (premise,) = list_premises(update)
    assert "ends short of tasks" in premise
    assert "add `one_shot: [db]`" in premise


@pytest.mark.parametrize("action", ["pause", "rollback", "continue"])
@pytest.mark.parametrize(("image", "verdict"), [("db:2", "pass"), ("web:bad", "undecided")])
def test_a_one_shot_service_succeeds_by_completing(action, image, verdict):
    update = f"{{at: 2s, update: {{service: db, image: '{image}'}}}}"
    settings = {
        "stack.services.db.deploy.restart_policy.condition": "none",
        "stack.services.db.deploy.update_config.failure_action": action,
    }
    run = simswarm.run(build_scenario(update, rest="one_shot: [db]"), set=settings)
    assert run.verdict == verdict


@pytest.mark.parametrize(
    ("later", "crashes"),
    [
        ("update: {service: web, image: 'web:crash'}", True),
        ("update: {service: web, force: true}", False),
        ("container: {target: web.1, exit: 1}", False),
        ("container: {target: web.1, unhealthy: true}", False),
        ("crash: running(web), for: 5s", False),
        ("crash: {target: w1, graceful: true}, for: 30s", False),
        ("crash: {target: w1, containers: run}, for: 5s", False),
        ("crash: w2, for: 40s", False),
    ],
)
def test_the_exits_that_a_live_run_infers_are_those_that_a_simulated_engine_knows(later, crashes):
    rest = "applications: {web: {needs: {db: exit}}}\nuntil: 3m"
    run = simswarm.run(build_scenario(GOOD, f"{{at: 1m, {later}}}", rest=rest))
    inferred = infer_program_errors(run._records)
    assert any("crashes" in premise.message for premise in run.unmet_premises) == crashes
    assert bool(inferred) == crashes
