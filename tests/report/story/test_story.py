"""The story of a run: individual sentences, and complete stories."""

from __future__ import annotations

import re

import pytest

import simswarm
from simswarm.report.sentences import format_span, format_time
from simswarm.report.story.story import Story
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import list_shipped_scenarios
from simswarm.swarm.base.time import SECOND
from tests.report.story.harness import task, told, waits


def event(id: str, action: str, text: str, **fields) -> tuple:
    return "", "event", {"id": id, "action": action, "text": text} | fields


def test_the_leaderless_time_is_reported_where_the_leader_was_lost():
    lines = told(
        event("crash", "crash", "crash m1"),
        ("m1", "process.crash", {"lose": "unsynced"}, 0.0),
        ("m3", "raft.role", {"role": "candidate", "term": 2}, 14.0),
        ("m3", "raft.role", {"role": "leader", "term": 2}, 14.2),
        ("m1", "process.restart", {}, 40.0),
        ("m1", "raft.role", {"role": "follower", "term": 1}, 40.0),
    )
    assert lines == [
        "m1 loses power [event crash]",
        "no leader for 14.2 s: nothing can be scheduled, surviving tasks keep running",
        "m3 is leader, term 2",
        "m1 is back, now follower",
    ]


def test_the_leader_of_a_forced_cluster_outlasts_the_leader_of_the_old_one():
    lines = told(
        ("m1", "raft.alone", {"index": 5}),
        ("m1", "raft.role", {"role": "leader", "term": 2}),
        ("m2", "raft.role", {"role": "leader", "term": 3}),
        ("m1", "raft.member", {"subject": "m2", "action": "add"}),
        ("m2", "raft.role", {"role": "follower", "term": 0}),
    )
    assert lines[-1] == "m2 steps down"


def test_a_deposed_leader_does_not_hide_the_loss_of_its_successor():
    lines = told(
        ("m2", "raft.role", {"role": "leader", "term": 2}),
        ("m2", "process.crash", {"lose": "nothing"}),
    )
    assert lines[-1].startswith("no leader from here on")


def test_a_leader_that_is_not_replaced_is_reported_at_the_end():
    lines = told(("m1", "process.crash", {"lose": "nothing"}))
    assert lines == ["m1 is killed", "no leader from here on: nothing can be scheduled"]


@pytest.mark.parametrize(
    ("record", "sentence"),
    [
        (("w1", "process.crash", {"lose": "disk"}), "w1 crashes and loses its disk"),
        (("w1", "process.crash", {"reason": "shutdown"}), "w1 is stopped by its user"),
        (
            ("w1", "process.crash", {"reason": "its process was killed by SIGKILL"}),
            "w1 stops: its process was killed by SIGKILL",
        ),
        (
            ("m2", "node.locked", {"message": "identity: this manager is locked"}),
            "m2 can't rejoin: the manager is locked and needs the unlock key",
        ),
        (
            (
                "w1",
                "node.certificate",
                {"action": "expired", "message": "the certificate has expired"},
            ),
            "w1 can't rejoin: the certificate has expired",
        ),
        (("w1", "process.pause", {}), "dockerd on w1 hangs; its containers keep running"),
        (("w1", "process.resume", {}), "w1 resumes"),
        (("w1", "process.restart", {}), "w1 has booted"),
        (("", "network.partition", {"groups": ("m1,m2", "m3")}), "the network splits: m1 m2 | m3"),
        (("", "network.heal", {"targets": ()}), "the network heals"),
        (
            ("", "network.link", {"sources": ("m1",), "targets": ("m2",), "loss": 1_000_000}),
            "links are cut: m1 to m2",
        ),
        (
            (
                "",
                "network.link",
                {"sources": ("m1",), "targets": ("a", "b", "c", "d"), "loss": 50_000}
                | {"latency": 80_000_000, "jitter": 20_000_000},
            ),
            "links degrade, m1 to 4 nodes: +80 ms ± 20 ms, 5% lost",
        ),
        (
            ("", "network.link", {"sources": ("w1",), "targets": ("m1",), "jitter": 500_000_000}),
            "links degrade, w1 to m1: up to +500 ms of jitter",
        ),
        (
            ("m1", "node.state", {"subject": "w1", "from": "ready", "to": "down", "message": "x"}),
            "w1 is down (x)",
        ),
        (
            ("m1", "node.state", {"subject": "w1", "from": "down", "to": "ready"}),
            "w1 is ready again",
        ),
        (
            ("m1", "node.availability", {"subject": "w1", "from": "active", "to": "drain"}),
            "w1 is drained",
        ),
        (
            ("m1", "node.role", {"subject": "w1", "from": "worker", "to": "manager"}),
            "w1 is promoted to manager",
        ),
        (
            ("m3", "raft.alone", {"index": 9, "term": 2, "dropped": 0}),
            "m3 forces a new cluster from its committed state",
        ),
        (
            ("m1", "store.wedged", {"successor": None}),
            "m1's store has been stalled for 30 s: no manager can take over",
        ),
        (
            ("m1", "clock.fault", {"targets": ("m1",), "skew": 5_000_000_000}),
            "clock of m1 is set forward by 5.0 s",
        ),
        (
            ("m1", "call", {"method": "service scale web=3", "error": "Error: No\nmore"}),
            "service scale web=3 failed: Error: No",
        ),
        (event("", "note", "look here"), "look here"),
        (event("", "restart", "restart w1", remark="w1 is up"), "w1 is up"),
        (
            (
                "m1",
                "service.spec",
                {"service": "a", "action": "create", "replicas": 2, "image": "i"},
            ),
            "a is deployed: 2 tasks of i",
        ),
        (("m1", "service.spec", {"service": "a", "action": "remove"}), "a is removed"),
        (
            ("m1", "service.update", {"service": "a", "to": "paused", "message": "why"}),
            "update of a is paused: why",
        ),
        (
            ("m1", "task.message", {"service": "a", "error": "no suitable node"}),
            "a has waiting tasks: no suitable node",
        ),
        (
            ("", "invariant", {"name": "election safety", "message": "two leaders"}),
            "election safety is violated: two leaders",
        ),
    ],
)
def test_each_record_kind_has_its_sentence(record, sentence):
    assert told(record) == [sentence]


def test_many_tasks_make_one_sentence():
    lines = told(
        ("m1", "service.spec", {"service": "web", "action": "create", "replicas": 3, "image": "i"}),
        *[(*task(n, "new"), 0.1) for n in (1, 2, 3)],
        *[(*task(n, "running"), 2.0 + n / 10) for n in (1, 2, 3)],
        *[(*task(n, "new"), 20.0) for n in (4, 5)],
        *[(*task(n, "running"), 25.0) for n in (4, 5)],
    )
    assert lines == [
        "web is deployed: 3 tasks of i",
        "all 3 web tasks are running",
        "all 5 web tasks are running",
    ]


def test_secrets_are_reported_only_with_an_exposure_expectation():
    def handed(node: str, service: str) -> tuple:
        return node, "secret.delivered", {"secret": "pw", "service": service}

    removed = "w1", "secret.removed", {"secret": "pw", "service": "db"}
    records = handed("w1", "db"), handed("w2", "app"), handed("w3", "app"), removed
    with_exposure = load_scenario(list_shipped_scenarios()["secrets"])
    assert told(*records, scenario=with_exposure) == [
        "secret pw is delivered to w1, w2, w3, for db, app",
        "secret pw is removed from w1",
    ]
    assert told(*records, scenario=with_exposure.model_copy(update={"expect": ()})) == []


def test_a_task_that_fails_again_and_again_is_reported_a_limited_number_of_times():
    failures = [(*task(n, "failed", exit_code=1), float(n)) for n in range(1, 20)]
    lines = told(*failures)
    assert len(lines) == 5
    assert lines[0] == "web.1 fails on w1: exit 1"
    assert lines[-1] == "web.5 fails on w1: exit 1; further failures are not shown"


def test_the_end_of_a_task_that_was_replaced_is_no_new_failure():
    lost = task(1, "failed", "shutdown", error="task: non-zero exit (255)")
    assert told((*lost, 9.0)) == ["the old web.1 on w1 has ended: task: non-zero exit (255)"]


def test_the_error_of_a_command_is_attributed_to_its_event():
    lines = told(
        event("first", "update", "service update a"),
        event("second", "drain", "node update --availability drain w1"),
        ("m1", "call", {"method": "service update a", "error": "no a", "event": "first"}),
        ("m1", "call", {"method": "stack deploy", "error": "no b", "event": None}),
        ("", "node.availability", {"subject": "w1", "from": "active", "to": "drain"}),
    )
    assert lines == [
        "service update a failed: no a [event first]",
        "stack deploy failed: no b",
        "w1 is drained [event second]",
    ]


def test_no_event_is_named_where_two_commands_of_one_instant_may_be_the_cause():
    lines = told(
        event("first", "drain", "node update --availability drain w1"),
        event("second", "drain", "node update --availability drain w2"),
        ("", "node.availability", {"subject": "w1", "from": "active", "to": "drain"}),
        ("", "node.availability", {"subject": "w2", "from": "active", "to": "drain"}),
    )
    assert lines == ["w1 is drained", "w2 is drained"]


def test_an_immediate_consequence_is_attributed_to_its_event():
    lines = told(
        event("out", "drain", "node update --availability drain w1"),
        ("m1", "node.availability", {"subject": "w1", "from": "active", "to": "drain"}, 0.2),
        ("m1", "node.availability", {"subject": "w2", "from": "active", "to": "drain"}, 0.3),
    )
    assert lines == ["w1 is drained [event out]", "w2 is drained"]


@pytest.mark.parametrize(
    ("length", "words"),
    [(300_000_000, "300 ms"), (14_200_000_000, "14.2 s"), (125 * SECOND, "2m05s")],
)
def test_durations_are_human_readable(length, words):
    assert format_span(length) == words


@pytest.mark.slow
def test_the_story_of_the_demo():
    story = simswarm.run("leader-crash").story()
    assert story[0] == "    0.0s  swarm is up, leader m1, term 1"
    assert "   20.3s  m1 loses power" in story
    sentences = [line.split("s  ", 1)[1] for line in story]
    assert "web is scaled from 6 to 12 replicas" in sentences
    assert "all 12 web tasks are running" in sentences
    assert "m1 is back, now follower" in sentences
    assert any(sentence.startswith("no leader for ") for sentence in sentences)
    assert len(story) < 25


def on(node: str, **fields: object) -> tuple:
    return "m1", "node.availability", {"subject": node} | fields


def test_drain_says_how_many_tasks_must_leave():
    lines = told(
        task(1, "running"),
        task(2, "running"),
        task(3, "running", assigned="w2"),
        (*on("w1", **{"from": "active", "to": "drain"}), 5.0),
        (*on("w2", **{"from": "active", "to": "pause"}), 6.0),
        (*on("w1", **{"from": "drain", "to": "active"}), 7.0),
    )
    assert [line for line in lines if line.startswith("w")][-3:] == [
        "w1 is drained: Swarm tells its 2 tasks to stop",
        "w2 gets no new tasks and keeps its task",
        "w1 accepts tasks again; rescheduled tasks don't move back",
    ]


def test_a_task_that_is_rejected_during_its_restart_delay_is_not_abandoned():
    lines = told(
        task(1, "running"),
        (*task(1, "failed", "shutdown", exit_code=1, error="", **{"from": "running"}), 10.0),
        (*task(1, "new", "ready", task="t2"), 10.0),
        (*task(1, "rejected", "ready", task="t2", error="no folder", **{"from": "new"}), 10.3),
    )
    assert "no folder" in lines[-1]
    assert not any("not restarted" in line for line in lines)


def test_a_permanent_stop_is_reported_once_it_is_certain():
    """At first it may still be restarted: the line is put in at the end, in its place."""
    lines = told(
        task(1, "running"),
        (*task(1, "failed", "shutdown", exit_code=1, error="", **{"from": "running"}), 10.0),
        (*on("w2", **{"from": "active", "to": "drain"}), 60.0),
    )
    assert lines[-2:] == [
        "web.1 is not restarted: the restart condition or max_attempts prevents it",
        "w2 is drained",
    ]
    again = told(
        task(1, "running"),
        (*task(1, "failed", "shutdown", exit_code=1, error="", **{"from": "running"}), 10.0),
        (*task(1, "running", task="t2"), 15.0),
        (*on("w2", **{"from": "active", "to": "drain"}), 60.0),
    )
    assert not any("not restarted" in line for line in again)


def test_tasks_have_names_in_messages_of_updates():
    lines = told(
        task(1, "running"),
        ("m1", "service.update", {"service": "web", "to": "paused", "message": "because of t1"}),
    )
    assert "update of web is paused: because of web.1 on w1 (id t1)" in lines


def test_a_reason_to_wait_is_reported_if_it_lasts():
    lines = told(
        (*task(1, "pending"), 1.0),
        (*waits(1, "6 nodes not available"), 1.0),
        (*waits(1, "5 nodes not available"), 4.0),
        (*waits(1, "no label"), 5.0),
        (*task(2, "pending"), 6.0),
        (*waits(2, "just a moment"), 6.0),
        (*task(2, "assigned"), 7.0),
        ("", "event", {"id": "x", "action": "note", "text": "later"}, 11.0),
    )
    assert [line for line in lines if "wait" in line] == ["web has waiting tasks: no label"]


def test_a_refusal_is_reported_without_the_names_of_its_protocol():
    reason = "name conflicts with an existing object: service web already exists"
    error = f"Error response from daemon: rpc error: code = AlreadyExists desc = {reason}"
    call = {"method": "service create --name web nginx", "error": error}
    assert told(("m1", "call", call)) == [f"service create --name web nginx failed: {reason}"]


@pytest.mark.parametrize("ending", ["complete", "failed"])
def test_a_task_that_its_health_check_has_stopped_is_reported_as_unhealthy(ending):
    check = "w1", "engine.health", {"task": "t1", "healthy": False}
    lines = told(task(1, "starting"), check, task(1, ending))
    assert "web.1 is unhealthy on w1: it never passed a health check and is stopped" in lines


def health(*, healthy: bool) -> tuple:
    return "w1", "engine.health", {"task": "t1", "service": "web", "healthy": healthy}


def needs(effect: str, number: int = 1) -> tuple:
    fields = {"task": f"t{number}", "name": "db", "effect": effect, "error": "no such host"}
    return "w1", "application.needs", fields


TURNS = "web.1 turns unhealthy on w1: it fails its health check and is stopped"


@pytest.mark.parametrize("desired", ["running", "shutdown"])
@pytest.mark.parametrize("before", [health(healthy=True), task(1, "running")])
def test_a_healthy_task_that_turns_unhealthy_is_reported(before, desired):
    assert TURNS in told(before, health(healthy=False), task(1, "complete", desired))


@pytest.mark.parametrize(("asked", "cause"), [(9, "; db doesn't respond (no such host)"), (1, "")])
def test_the_service_that_the_last_health_check_missed_is_named(asked, cause):
    ending = (*health(healthy=False), 9), (*task(1, "complete"), 12)
    assert TURNS + cause in told(health(healthy=True), (*needs("unhealthy"), asked), *ending)


def test_exits_due_to_a_missing_dependency_are_reported_five_times():
    records = [(needs("exit", n), task(n, "failed", exit_code=1)) for n in range(1, 9)]
    lines = [line for line in told(*sum(records, ())) if "exits" in line]
    assert lines[0] == "web.1 exits with 1: db doesn't respond (no such host)"
    assert len(lines) == 5


def test_requests_succeed_again_from_the_first_one_that_does():
    done = simswarm.run("""
simswarm: 1
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: "x:1"
      ports: ["80:80"]
      deploy: {placement: {constraints: [node.role==worker]}}
traffic: [{to: web, rate: 2/s, entry: m1}]
events: [{at: 20s, for: 10s, link: {from: m1, to: w1, loss: 100%, only: overlay}}]
until: 45s
""")
    failed = done.trace.records("request.failed")
    next_sent = max(record.t - record.get("duration") for record in failed) + 0.5
    line = [told for told in Story().tell(done.trace) if "succeed again" in told.text][-1]
    assert next_sent < line.t / SECOND < next_sent + 0.02


def step_downs(events: str) -> list[str]:
    run = simswarm.run(f"simswarm: 1\nuntil: 100s\ncluster: {{managers: 3}}\nevents: [{events}]")
    return [line.text for line in Story().tell(run.trace) if "steps down" in line.text]


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ("{at: 5s, crash: [m2, m3]}", r"m1 steps down: it has lost contact with the quorum"),
        (
            "{at: 5s, partition: [[m3], [m1, m2]], for: 60s}",
            r"m1 steps down: it sees the higher term [3-9] in a message from m3",
        ),
        (
            "{at: 5s, pause: m1, for: 60s}",
            r"m1 steps down: it sees the higher term \d in a message from m[23]",
        ),
        ("{at: 5s, demote: m1}", r"m1 steps down: it transfers leadership to m[23]"),
    ],
)
@pytest.mark.slow
def test_a_leader_that_steps_down_is_given_its_reason(events, expected):
    assert re.fullmatch(expected, step_downs(events)[0])


def test_a_manager_stop_in_dockers_own_log_is_not_told_as_a_change_of_role():
    lines = told(("m2", "node.manager", {"action": "stop", "raft_id": None}))
    assert lines == ["m2's manager stops"]


def test_a_step_down_without_a_recorded_cause_is_told_without_a_reason():
    assert told(("m1", "raft.role", {"role": "follower", "term": 2}))[0] == "m1 steps down"


def test_the_story_says_which_part_of_the_network_heals():
    lines = told(
        *((node, "process.boot", {}) for node in ("m1", "w1", "w2")),
        ("", "network.partition", {"groups": ("w1", "m1,w2"), "fault": 1}),
        ("", "fault.begin", {"id": 1, "cause": "network.partition"}),
        ("", "network.partition", {"groups": ("w2", "m1,w1"), "fault": 2}),
        ("", "fault.begin", {"id": 2, "cause": "network.partition"}),
        ("", "network.heal", {"targets": (), "fault": 2}),
        ("", "fault.end", {"id": 2}),
        ("", "network.heal", {"targets": ("w1", "m1", "w2"), "groups": ("w1", "m1,w2")}),
        ("", "network.heal", {"targets": ("w1",)}),
        ("", "network.heal", {"targets": ("m1", "w1", "w2")}),
    )
    assert lines[2:] == [
        "a network fault ends",
        "the network heals between w1 and m1 w2",
        "the network heals for w1",
        "the network heals",
    ]


@pytest.mark.parametrize(
    ("kind", "fields", "is_stopped"),
    [
        ("engine.container", {"task": "t1", "action": "die"}, True),
        ("process.crash", {"lose": "nothing", "containers": "run"}, False),
    ],
)
def test_a_task_whose_container_has_stopped_runs_only_according_to_swarm(kind, fields, is_stopped):
    lines = told(
        task(1, "running"),
        task(2, "starting", assigned="w2"),
        ("w1", "engine.container", {"task": "t1", "action": "start"}),
        ("w1", kind, fields, 1.0),
        (*task(2, "running", assigned="w2"), 2.0),
    )
    belief = "Swarm believes that all 2 web tasks are running, but the container on w1 has stopped"
    assert lines[-1] == (belief if is_stopped else "all 2 web tasks are running")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("until", "times"),
    [("10m", ["    0.0s", "  125.0s"]), ("11m", ["    0.0s", " 2m05.0s"])],
)
def test_a_run_of_over_ten_minutes_shows_minutes(until, times):
    run = simswarm.run(
        "{simswarm: 1, cluster: {managers: 1, workers: 0}, events: [{at: 125s, note: here}]}",
        until=until,
    )
    assert [line[:8] for line in run.story()] == times


@pytest.mark.parametrize(("seconds", "text"), [(719.96, "12m00.0s"), (3725, "1h02m05.0s")])
def test_a_rounded_time_carries_into_minutes_and_hours(seconds, text):
    assert format_time(round(seconds * SECOND), 0) == text
