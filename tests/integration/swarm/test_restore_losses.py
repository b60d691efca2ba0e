"""The story tells what a restore has lost, and no verdict overlooks it."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story import service_story
from simswarm.report.story.condensing import condense_story
from simswarm.report.story.story import Story
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND

pytestmark = pytest.mark.slow

WEB = "{services: {web: {image: 'app:1', deploy: {placement: {constraints: [node.role==worker]}}}}}"
DATABASE = """
  services:
    web:
      image: postgres:16
      environment: {POSTGRES_PASSWORD: x}
      volumes: ["data:/var/lib/postgresql/data"]
      deploy: {placement: {constraints: [node.role==worker]}}
  volumes:
    data: {driver_opts: {type: nfs, o: "addr=10.0.0.9", device: ":/db"}}
"""
BACK = "the swarm is back at the state of 10.0 s"
LATE_WORKER = ("at: 11s, join: {node: w2, role: worker}", "at: 13s, drain: w1")
UNKNOWN = "w2 joined too late for the backup, so the swarm doesn't know it"


def run_events(*events: str, managers: int = 1, stack: str = WEB, rest: str = "") -> simswarm.Run:
    listed = ", ".join(f"{{{event}}}" for event in events)
    return simswarm.run(f"""
simswarm: 1
until: 90s
cluster: {{managers: {managers}, workers: 1}}
stack: {stack}
events: [{listed}]
{rest}
""")


def restore(*events: str, stack: str = WEB, rest: str = "") -> simswarm.Run:
    return run_events(
        "id: nightly, at: 10s, backup: m1",
        "at: 29s, crash: {target: m1, lose: disk}",
        "at: 30s, restore: {node: m1, from: nightly}",
        "id: back, at: 31s, restart: m1",
        *events,
        stack=stack,
        rest=rest,
    )


def tell(run: simswarm.Run) -> list[str]:
    return [line.text for line in condense_story(Story().tell(run.trace), run.trace)]


def tell_losses(run: simswarm.Run) -> list[str]:
    lines = condense_story(Story().tell(run.trace), run.trace)
    _, *losses = (line.text for line in lines if line.t == 30 * SECOND)
    return losses


def list_verdicts(run: simswarm.Run) -> list[str]:
    return [record.get("verdict") for record in run.trace if record.kind == "expect"]


@pytest.mark.parametrize(
    ("command", "loss"),
    [
        ("service create -d --name new app:1", "new is gone: its creation is lost"),
        ("service rm web", "web is back: its removal is lost"),
        ("service scale -d web=3", "changes to web are lost: replicas (1 again, not 3)"),
        (
            "service update -d --image app:2 --env-add PASSWORD=hunter2 web",
            "changes to web are lost: image (app:1 again, not app:2) and env",
        ),
        ("network create -d overlay back", "the network back is gone: its creation is lost"),
        ("{command: config create c -, input: text}", "the config c is gone: its creation is lost"),
        ("secret rm key", "the secret key is back: its removal is lost"),
        ("node rm -f w1", "w1 is listed again: its removal is lost"),
        ("node update --label-add a=b w1", "changes to w1 are lost: labels"),
        ("node promote w1", "changes to w1 are lost: role (worker again, not manager)"),
        (
            "swarm join-token --rotate worker",
            "changes to the swarm's settings are lost: worker join token",
        ),
        (
            "swarm update --autolock",
            "changes to the swarm's settings are lost: autolock and unlock key",
        ),
        (
            "swarm ca --rotate -d",
            "changes to the swarm's settings are lost: worker join token, manager join token and "
            "root CA; a node that trusts only the newer root must leave and join again",
        ),
    ],
)
def test_the_story_names_each_lost_change(command, loss):
    run = restore(
        "id: text, at: 1s, docker: node ls -q",
        "at: 2s, docker: {command: secret create key -, input: text}",
        f"at: 12s, docker: {command}",
    )
    assert tell_losses(run) == [BACK, loss]
    assert not [line for line in tell(run) if "forced" in line or "forces" in line]


def test_changes_that_cancel_each_other_and_replaced_tasks_are_no_loss():
    run = restore(
        "at: 11s, docker: service create -d --name brief app:1",
        "at: 12s, remove: brief",
        "at: 13s, drain: w1, for: 2s",
    )
    assert tell_losses(run) == [BACK]


def test_a_backup_lifts_the_limit_of_the_changes_that_the_story_undoes(monkeypatch):
    run = restore("at: 12s, scale: {web: 3}")
    complete = tell(run)
    monkeypatch.setattr(service_story, "UNDO_LOG_SIZE", 2)
    assert tell(run) == complete


def test_the_backup_of_a_lagging_manager_has_an_earlier_state():
    run = run_events(
        "at: 5s, crash: m1",
        "at: 25s, docker: swarm join-token --rotate worker",
        "id: nightly, at: 28s, backup: m1",
        "at: 29s, crash: [m2, m3]",
        "at: 30s, restore: {node: m1, from: nightly}",
        "at: 31s, restart: m1",
        "at: 40s, docker: --host m1 swarm init --force-new-cluster",
        managers=3,
    )
    (line,) = (line for line in tell(run) if line.startswith("the swarm is back"))
    assert line.endswith("the backup lacks later changes")
    assert float(line.split()[8]) <= 25
    assert "changes to the swarm's settings are lost: worker join token" in tell(run)


def test_a_restored_manager_that_has_caught_up_loses_nothing():
    run = run_events(
        "id: nightly, at: 10s, backup: m3",
        "at: 12s, scale: {web: 2}",
        "at: 20s, crash: m3",
        "at: 21s, restore: {node: m3, from: nightly}",
        "at: 22s, restart: m3",
        "at: 60s, docker: --host m3 swarm init --force-new-cluster",
        managers=3,
    )
    assert not [line for line in tell(run) if "is back at" in line or "to web are lost" in line]


def test_a_late_worker_keeps_its_container_until_it_leaves_and_joins_again():
    run = restore(
        *LATE_WORKER,
        "at: 60s, leave: w2",
        "id: joined, at: 62s, join: {node: w2, role: worker}",
        rest="""expect:
  - running: {service: web, exactly: 2, seen_by: engines, during: 50s..59s}
  - converged: {after: joined, within: 10s}
  - at_end: nodes.w2.status == 'ready'
""",
    )
    assert f"{UNKNOWN}: it keeps running 1 container, and must leave and join again" in tell(run)
    assert "w2 stops web.1 (app:1), which the restored swarm doesn't know" in tell(run)
    assert run.result["verdict"] == "pass"


def test_a_late_worker_that_has_left_is_not_told_to_leave():
    assert UNKNOWN in tell_losses(restore(LATE_WORKER[0], "at: 20s, leave: w2"))


@pytest.mark.parametrize("pull", ["1s", "25s"], ids=["before the restore", "after it"])
@pytest.mark.parametrize(
    "expectation",
    [
        "data_kept: {service: web}",
        "running: {service: web, at_most: 1, during: 70s..end}",
        "converged: {after: 70s, within: 5s}",
    ],
)
def test_expectations_see_a_container_that_starts_on_a_late_worker(expectation, pull):
    run = restore(
        *LATE_WORKER,
        f"at: 10s, image: {{'postgres:16': {{pull: {pull}}}}}",
        stack=DATABASE,
        rest=f"expect: [{{{expectation}}}]",
    )
    assert list_verdicts(run) == ["fail"]


@pytest.mark.parametrize(
    ("events", "reason"),
    [
        (["at: 1s, crash: w1", "id: b, at: 2s, backup: m2"], "m2 is running"),
        (["at: 1s, crash: m2", "id: b, when: time > 40, backup: m2"], "has taken no backup"),
        (["id: b, at: 1s, backup: m2", "at: 2s, demote: m2", "at: 25s, crash: m2"], "is a worker"),
        (["at: 1s, demote: m2", "id: b, at: 20s, backup: m2", "at: 25s, crash: m2"], "no Raft log"),
    ],
)
def test_a_restore_that_turns_out_to_be_impossible_leaves_the_run_undecided(events, reason):
    run = run_events(*events, "at: 30s, restore: {node: m2, from: b}", managers=3)
    assert run.result["verdict"] == "undecided"
    assert reason in str(run.result)


def test_an_input_without_output_leaves_the_run_undecided():
    run = run_events(
        "id: key, when: time > 40, docker: node ls -q",
        "at: 30s, docker: {command: node ls, input: key}",
    )
    assert run.result["verdict"] == "undecided"
    assert "'key' hasn't succeeded, so there is no input" in str(run.result)


@pytest.mark.parametrize(
    ("source", "reason"), [("first", "restore it on m1"), ("second", "let m2 join it")]
)
def test_a_cluster_refuses_another_address_and_a_second_manager(source, reason):
    cluster = simswarm.Cluster(managers=3, workers=0)
    cluster.act(id="second", backup="m2")
    cluster.act(id="first", backup="m1")
    cluster.act(crash="managers")
    cluster.act(restore={"node": "m1", "from": "first"})
    with pytest.raises(InvalidSpec, match=reason):
        cluster.act(restore={"node": "m2", "from": source})
