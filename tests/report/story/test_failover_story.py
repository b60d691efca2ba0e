"""The story explains what a failover does to an update, and to nodes that register late."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story.condensing import condense_story
from simswarm.report.story.story import Story
from tests.report.story.harness import told

EFFECTS = {
    "monitor": "doesn't monitor",
    "start-first": "despite `start-first`",
    "stop-first": "despite `stop-first`",
    "parallelism": "despite `parallelism`",
    "delay": "rest of the `delay`",
    "global": "all outdated tasks at once",
}
SLOW = '{"web:2": {start: 60s}}'
UPDATE = '{at: 1s, update: {service: web, image: "web:2"}}'
FAILOVER = "{at: 12s, crash: leader}"


def tell_takeovers(deploy, images="{}", events=(UPDATE, FAILOVER), settings=""):
    run = simswarm.run(
        f"""
        simswarm: 1
        begin: converged
        until: 45s
        cluster: {{managers: 3, workers: 2}}
        images: {images}
        stack:
          services:
            web:
              image: "web:1"
              deploy: {{placement: {{constraints: [node.role == worker]}}, {deploy}}}
              {settings}
        events: [{", ".join(events)}]
        """,
        seed=1,
    )
    lines = condense_story(Story(run.scenario).tell(run.trace), run.trace)
    assert any(" is leader" in line.text for line in lines)
    return [line.text for line in lines if "takes over" in line.text]


def list_effects(line):
    return [name for name, words in EFFECTS.items() if words in line]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("deploy", "images", "effects"),
    [
        ("update_config: {monitor: 60s}", "{}", ["monitor"]),
        ("replicas: 2, update_config: {delay: 60s}", "{}", ["delay"]),
        ("replicas: 2", SLOW, ["monitor", "parallelism"]),
        ("replicas: 2, update_config: {parallelism: 2}", SLOW, ["monitor"]),
        ("update_config: {order: start-first, failure_action: continue}", SLOW, ["start-first"]),
        ("mode: global, update_config: {delay: 60s}", "{}", ["global"]),
        ("mode: global, update_config: {parallelism: 0, monitor: 60s}", "{}", ["monitor"]),
    ],
)
def test_one_line_names_the_settings_that_a_new_leader_breaks(deploy, images, effects):
    (line,) = tell_takeovers(deploy, images)
    assert list_effects(line) == effects


@pytest.mark.slow
def test_a_new_leader_does_not_wait_for_a_task_that_is_stopping():
    (line,) = tell_takeovers(
        "update_config: {failure_action: continue}",
        '{"web:1": {sigterm: ignore}}',
        settings="stop_grace_period: 60s",
    )
    assert list_effects(line) == ["stop-first"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "deploy",
    [
        "replicas: 1",  # The update is complete.
        "update_config: {monitor: 12s}",  # The monitoring period ends before the election.
        "update_config: {monitor: 60s, failure_action: continue}",
    ],
)
def test_a_failover_that_breaks_no_setting_gets_no_line(deploy):
    assert tell_takeovers(deploy) == []


@pytest.mark.slow
def test_the_settings_that_the_update_itself_changes_apply():
    update = "{at: 1s, update: {service: web, force: true, update_config: {delay: 60s}}}"
    (line,) = tell_takeovers("replicas: 2", events=(update, FAILOVER))
    assert list_effects(line) == ["delay"]


@pytest.mark.slow
def test_a_rollback_has_its_own_settings():
    (line,) = tell_takeovers(
        "replicas: 2, update_config: {parallelism: 0}, rollback_config: {delay: 60s}",
        events=(UPDATE, "{at: 7s, rollback: web}", FAILOVER),
    )
    assert "the rollback of web" in line
    assert list_effects(line) == ["delay"]


@pytest.mark.slow
def test_a_new_leader_ignores_the_pause_of_a_global_update():
    (line,) = tell_takeovers(
        "mode: global, update_config: {delay: 2s, monitor: 9s}",
        '{"web:2": {exit: {after: 1s, code: 1}}}',
    )
    assert line.endswith("all outdated tasks at once, despite the pause")


ELECTION = ("m2", "raft.role", {"role": "leader", "term": 2})
CRASH = ("w1", "process.crash", {})
RESTART = ("w1", "process.restart", {})
HEAL = ("", "network.heal", {"fault": 1, "targets": ()})
UNKNOWN = 'heartbeat failure for node in "unknown" state'


def cut(*groups):
    return "", "network.partition", {"groups": groups, "targets": (), "fault": 1}


def tell_down(*records, node="w1", message=UNKNOWN):
    fields = {"subject": node, "from": "unknown", "to": "down", "message": message, "index": 9}
    return told(*records, ("m2", "node.state", fields))[-1]


@pytest.mark.parametrize(
    ("records", "is_only_late"),
    [
        ((ELECTION,), True),
        ((CRASH, RESTART, ELECTION), True),
        ((cut("m1", "m2,m3,w1"), ELECTION), True),
        ((cut("w1", "m1,m2,m3"), HEAL, ELECTION), True),
        ((CRASH, ELECTION), False),
        ((CRASH, ELECTION, RESTART), False),
        ((ELECTION, CRASH, RESTART), False),
        ((("w1", "process.crash", {"lose": "disk"}), RESTART, ELECTION), False),
        ((("w1", "node.left", {}), ELECTION), False),
        ((cut("m1,w1", "m2,m3"), ELECTION, HEAL), False),
        ((ELECTION, ("w1", "process.pause", {}), ("w1", "process.resume", {})), False),
        ((ELECTION, ("m2", "process.pause", {}), ("m2", "process.resume", {})), False),
    ],
)
def test_a_node_was_only_late_if_no_fault_hindered_it_since_the_election(records, is_only_late):
    line = tell_down(*records)
    assert line.startswith("w1 is down")
    assert ("is running and can reach the new leader" in line) == is_only_late


def test_the_new_leader_itself_can_be_late():
    assert "is the new leader: its agent didn't register" in tell_down(ELECTION, node="m2")


def test_a_node_that_has_registered_is_not_called_late():
    assert tell_down(ELECTION, message="heartbeat failure") == "w1 is down (heartbeat failure)"
