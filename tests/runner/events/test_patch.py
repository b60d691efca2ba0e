"""The action `patch`."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.faults.budget import keeps_quorum
from simswarm.runner.fork import fork_scenario
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND

ON_W1 = "deploy: {placement: {constraints: [node.hostname == w1]}}"
STAYS_UP = "{availability: {service: web, max_downtime: 0s, during: night}}"


def text(
    cluster: str = "managers: 1, workers: 2",
    service: str = "deploy: {replicas: 3}",
    target: str = "all",
    events: str = "",
    expect: str = "",
    more: str = "",
) -> str:
    return f"""
simswarm: 1
begin: converged
cluster: {{{cluster}}}
stack: {{services: {{web: {{image: "web:1", {service}}}}}}}
events: [{{id: night, at: 5s, patch: {{target: {target}, down: 20s}}}}, {events}]
expect: [{expect}]
{more}
"""


def steps(done, step: str) -> dict[str, int]:
    records = done.trace.records("patch.step")
    return {record.node: record.t_ns for record in records if record.get("step") == step}


@pytest.mark.parametrize(
    ("cluster", "service"),
    [
        ("managers: 3, workers: 1", "deploy: {replicas: 3}"),
        ("managers: 2, workers: 0, gossip: true", "ports: ['80:80'], deploy: {mode: global}"),
        ("managers: 1, workers: 0", ""),
        ("managers: 1, workers: 1", ON_W1),
    ],
)
@pytest.mark.slow
def test_every_node_is_rebooted_empty_and_alone(cluster, service):
    done = simswarm.run(text(cluster, service, more='images: {"web:1": {stop: 8s}}'))
    assert (done.verdict, done.result["warnings"]) == ("pass", [])
    nodes = done.result["nodes"]
    assert list(steps(done, "done")) == list(nodes)
    assert {(node["status"], node["availability"]) for node in nodes.values()} == {
        ("ready", "active")
    }
    running, off = set(), {}
    for record in done.trace:
        if record.kind == "engine.container" and record.get("action") in ("start", "die"):
            running ^= {(record.node, record.get("task"))}
        elif record.kind == "process.crash":
            assert (record.get("lose"), record.get("reason"), off) == ("nothing", "shutdown", {})
            assert record.node not in dict(running)
            off[record.node] = record.t_ns
        elif record.kind == "process.restart":
            assert record.t_ns - off.pop(record.node) == pytest.approx(25 * SECOND, abs=SECOND / 5)
    web = done.result["services"]["web"]
    assert web["running"] == web["replicas"] > 0


def test_a_host_name_and_a_long_boot_do_not_stop_it():
    cluster = "managers: 1, workers: 1, nodes: {w1: {hostname: db-1, boot: 10m}}"
    done = simswarm.run(text(cluster, target="w1"))
    assert done.verdict == "pass"
    assert steps(done, "back")["w1"] > 620 * SECOND


def test_the_window_spans_the_patch_and_after_counts_from_its_end():
    pinned = simswarm.run(text(service=ON_W1, expect=STAYS_UP))
    assert pinned.expectations[0].verdict == "fail"
    assert pinned.expectations[0].measured > 20
    expect = f"{STAYS_UP}, {{converged: {{after: night, within: 1s}}}}"
    events = "{id: later, after: night + 90s, note: good morning}"
    done = simswarm.run(text(target="workers", events=events, expect=expect))
    assert done.verdict == "pass"
    end = steps(done, "complete")[""]
    assert done.result["marks"] == {"night": 5, "later": (end + 90 * SECOND) / 1e9}


def test_a_node_gets_its_former_availability_and_a_dead_one_is_left_out():
    events = "{at: 0s, drain: w1}, {at: 0s, pause_node: w2}, {at: 0s, crash: w3}"
    done = simswarm.run(text("managers: 1, workers: 3", target="workers", events=events))
    nodes = done.result["nodes"]
    assert [nodes[name]["availability"] for name in nodes] == ["active", "drain", "pause", "active"]
    assert list(steps(done, "done")) == ["w1", "w2"]
    assert not nodes["w3"]["up"]
    assert any("w3 is down, and is skipped" in line for line in done.story())


def test_a_task_that_cannot_be_placed_stops_the_patch_and_fails_the_run():
    events = "{at: 0s, pause_node: w1}, {after: night, note: done}"
    expect = "{always: 'raft.members == 1', during: night}, {leader_elected: {after: night}}"
    done = simswarm.run(text(service=ON_W1, target="workers", events=events, expect=expect))
    assert [expectation.verdict for expectation in done.expectations] == [
        "undecided",
        "undecided",
        "fail",
    ]
    message = done.expectations[-1].message
    assert message.startswith("the patch stopped at w1: not converged after 5m")
    assert "web.1 is pending" in message
    assert list(steps(done, "drain")) == ["w1"]
    assert not any("done" in line for line in done.story())


def test_a_patch_without_a_quorum_stops():
    events = "{at: 0s, crash: [m2, m3]}"
    done = simswarm.run(text("managers: 3, workers: 1", target="w1", events=events))
    assert "stopped at w1: 'docker node update" in done.expectations[-1].message


def test_a_patch_that_is_cut_short_does_not_pass():
    done = simswarm.run(text(expect=STAYS_UP, more="until: 20s"))
    assert done.verdict == "undecided"
    assert done.expectations[0].message == "the run ended before patching finished"


def test_a_database_that_is_drained_away_from_its_volume_loses_its_data():
    service = "volumes: ['data:/data']}}, volumes: {data: {driver: local"
    done = simswarm.run(text(service=service, expect="{data_kept: {service: web, during: night}}"))
    assert done.expectations[0].verdict == "fail"


def test_a_patch_of_dead_nodes_does_nothing():
    events = "{at: 0s, crash: w1}, {after: night, note: next}"
    done = simswarm.run(text(target="w1", events=events, expect=STAYS_UP))
    assert done.verdict == "undecided"
    assert [line.text for line in done._story_lines()].count("next") == 1


def test_a_machine_that_has_joined_again_is_patched():
    events = "{at: 0s, crash: {target: w2, lose: disk}, for: 1s}"
    done = simswarm.run(text(target="workers", events=events))
    assert (done.verdict, list(steps(done, "done"))) == ("pass", ["w1", "w2"])


def test_two_patches_take_turns_at_a_node():
    done = simswarm.run(text(target="w1", events="{at: 6s, patch: w1}"))
    order = [record.get("step") for record in done.trace.records("patch.step", "w1")]
    assert order == ["drain", "shutdown", "off", "back", "done"] * 2
    assert done.result["nodes"]["w1"]["availability"] == "active"


def test_the_story_has_three_lines_for_a_worker():
    done = simswarm.run(text("managers: 1, workers: 2, gossip: true", target="w1"))
    assert [line.text for line in done._story_lines()[1:]] == [
        "patch w1",
        "patch: w1 is drained",
        "patch: w1 has no tasks left, and is powered off for 20 s",
        "patch: w1 is back and accepts tasks again",
        "the patch is complete",
    ]


def test_a_patch_can_be_locked_replayed_and_forked():
    scenario = load_scenario(text(target="random(workers)"))
    done = play(scenario)
    assert "random" not in done.lock()
    assert simswarm.run(done.lock()).digest == done.digest
    fork = play(fork_scenario(scenario, 15 * SECOND, ["scale: {web: 4}"]))
    before = [[record for record in run.trace if record.t_ns < 15 * SECOND] for run in (done, fork)]
    assert before[0] == before[1]
    assert steps(fork, "complete")
    assert "web is scaled from 3 to 4 replicas" in [line.text for line in fork._story_lines()]


def test_random_faults_count_a_patched_manager_as_faulty():
    cluster, crash = "managers: 3, workers: 1", "{at: 9s, crash: m3, for: 1s}"
    assert keeps_quorum(load_scenario(text(cluster, target="workers", events=crash)))
    assert not keeps_quorum(load_scenario(text(cluster, events=crash)))


def test_a_cluster_waits_for_its_patch():
    swarm = simswarm.Cluster(1, 1)
    swarm.act(patch={"target": "w1", "down": "20s"})
    swarm.advance(until="converged")
    assert swarm.trace.records("patch.step")[-1].get("step") == "complete"
