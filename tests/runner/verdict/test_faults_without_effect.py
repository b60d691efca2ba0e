"""A fault that had no time to act, or an `image` event that nothing used, can't give a pass."""

from __future__ import annotations

from contextlib import closing

import pytest

import simswarm
from simswarm.runner.cluster import Cluster
from simswarm.scenario.model import Event
from simswarm.serve.session import MANUAL, Session, load_served_scenario
from simswarm.swarm.base.trace.faults import DiskChanged

HEAD = """simswarm: 1
cluster: {managers: 1, workers: 1, network: perfect}
stack: {services: {web: {image: "web:1"}}}
images: {"web:1": {pull: 100ms}}
until: 6s
expect: [{at_end: time > 1}]
"""
SCALE = "{at: 3s, scale: {web: 2}}"


def run(*events: str) -> simswarm.Run:
    return simswarm.run(f"{HEAD}events: [{', '.join(events)}]\n")


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        ("at: 1s, partition: [[w1]], for: 0s", "'for: 0s'"),
        ("at: 1s, pause: w1, for: 0s", "'for: 0s'"),
        ("at: 1s, registry: {down: true}, for: 0s", "'for: 0s'"),
        ("at: 5s, push: {'web:1': {healthy: never}}", "no node pulled"),
        # The new task is pinned to the digest that the tag had before.
        ("at: 2s, push: {'web:1': {healthy: never}}", "no node pulled"),
        ("at: 6s, crash: w1", "when the run ended"),
        ("every: 6s, partition: [[w1]]", "when the run ended"),
        ("at: 6s, registry: {down: true}", "when the run ended"),
        ("at: 5s, image: {'web:1': {start: fail}}", "no task used the changed settings"),
        ("at: 2s, image: {'web:1': {start: fail}}, for: 500ms", "no task used"),
        # The new task pulls the image during the change, but starts after it.
        ("at: 2s, image: {'web:1': {healthy: never}}, for: 1300ms", "no task used"),
    ],
)
@pytest.mark.slow
def test_a_fault_without_effect_leaves_a_run_undecided_unless_it_may_fail(event, reason):
    undecided = run(f"{{id: it, {event}}}", SCALE)
    (premise,) = undecided.unmet_premises
    assert (undecided.verdict, premise.name) == ("undecided", "event 'it'")
    assert reason in premise.message
    assert undecided.failed_events == {0}
    assert run(f"{{id: it, {event}, may_fail: true}}", SCALE).verdict == "pass"


@pytest.mark.parametrize(
    ("fault", "end"),
    [
        ("partition: [[w1]]", "heal: all"),
        ("partition: [[w1]]", "heal: it"),
        ("partition: [[w1]]", "heal: w1"),
        ("partition: [[w1]]", "heal: [[w1], [m1]]"),
        ("link: {from: m1, to: w1, loss: 50%}", "heal: m1"),
        ("pause: w1", "resume: all"),
        ("registry: {down: true}", "registry: {down: false}"),
        ("slow: {target: w1, service_time: 1s}", "slow: {target: w1, service_time: 0s}"),
    ],
)
@pytest.mark.slow
def test_a_fault_that_another_event_ends_at_once_has_no_effect(fault, end):
    undecided = run(f"{{id: it, at: 1s, {fault}}}", f"{{at: 1s, {end}}}")
    (premise,) = undecided.unmet_premises
    assert (undecided.verdict, undecided.failed_events) == ("undecided", {0})
    assert "at the same instant" in premise.message
    assert run(f"{{id: it, at: 1s, {fault}}}", f"{{at: 1001ms, {end}}}").verdict == "pass"


@pytest.mark.parametrize(
    "event",
    [
        "{at: 1s, crash: w1, for: 0s}",
        "{at: 1s, crash: w1}, {at: 1s, restart: w1}",
        "{at: 1s, heal: all}, {at: 1s, partition: [[w1]], for: 1s}",
        "{at: 1s, pause: all, for: 1s}, {at: 1s, resume: m1}",
        "{every: 2s, pause: w1, for: 1s}, {at: 2s, resume: w1}",
        "{at: 1s, push: {'web:1': {}}}, {at: 2s, update: {service: web, image: 'web:1'}}",
        "{at: 5999ms, crash: w1}",
        "{every: 3s, pause: w1, for: 1s}",
        "{at: 5s, partition: [[w1]]}, {at: 6s, heal: all}",
        "{at: 2s, image: {'web:1': {pull: missing}}}",
        "{at: 2s, image: {'web:1': {create: fail}}}",
        "{at: 2s, image: {'web:1': {start: fail}}, for: 2s}",
        "{at: 2s, image: {'web:1': {healthy: never}}}",
        "{at: 2s, image: {'api:1': {pull: 1s}}}, {at: 3s, docker: '--host w1 pull api:1'}",
    ],
)
@pytest.mark.slow
def test_a_short_or_late_fault_counts_if_it_had_an_effect(event):
    assert run(event, SCALE).verdict == "pass"


def test_waiting_for_requests_after_the_end_gives_a_late_fault_no_time():
    scenario = """simswarm: 1
cluster: {managers: 1, workers: 1, network: perfect}
stack: {services: {web: {image: "web:1", ports: ["80:80"]}}}
begin: converged
until: 2s
applications: {web: {takes: 900ms}}
traffic: [{to: web, rate: 2/s}]
events: [{at: 2s, slow: {target: w1, service_time: 1ms}}]
expect: [{availability: {service: web, failed_requests: 0}}]
"""
    late = simswarm.run(scenario)
    assert late.result["simulated_seconds"] > 2
    assert late.verdict == "undecided"


def test_a_session_that_ends_with_a_fault_replays_and_passes():
    with closing(Session(load_served_scenario(None, {}), MANUAL)) as session:
        actions = [{"image": {"web:1": {"start": "fail"}}}, {"pause": "m1"}, {"resume": "m1"}]
        for action in (*actions, {"crash": "w1"}):
            session.inject(Event.model_validate({"at": "0s", **action}))
        recording = session.recording()
    assert simswarm.run(recording).verdict == "pass"


def test_a_recorded_cluster_that_ends_with_a_fault_replays_and_passes(tmp_path):
    cluster = Cluster(managers=1, workers=1)
    cluster.crash("w1")
    assert simswarm.run(cluster.scenario_text("late", tmp_path)).verdict == "pass"


@pytest.mark.parametrize("count", ["0", "00"])
def test_a_random_target_of_no_nodes_is_refused(count):
    with pytest.raises(simswarm.ScenarioError, match="at least one node"):
        run(f"{{at: 1s, crash: 'random({count}, workers)'}}")


def test_the_refused_restart_of_a_manager_without_its_disk_leaves_the_run_undecided():
    run = simswarm.run(
        "simswarm: 1\n"
        "cluster: {managers: 3, workers: 0}\n"
        "events: [{at: 1s, crash: {target: m3, lose: disk}}, {at: 2s, restart: m3}]\n"
        "until: 4s\n"
    )
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.event) == ("undecided", 1)


@pytest.mark.parametrize("verb", ["crash", "pause"])
@pytest.mark.parametrize(("duration", "verdict"), [("1s", "pass"), ("5s", "undecided")])
def test_a_fault_that_the_end_of_an_earlier_one_cuts_short_is_missed(verb, duration, verdict):
    run = simswarm.run(
        "simswarm: 1\n"
        "cluster: {managers: 1, workers: 1}\n"
        f"events: [{{at: 1s, {verb}: w1, for: 2s}}, {{at: 2s, {verb}: w1, for: {duration}}}]\n"
        "until: 10s\n"
    )
    assert run.verdict == verdict


@pytest.mark.parametrize(
    ("fault", "zero"),
    [
        ("link: {from: w1, loss: 100%}", "link: {from: w1, loss: 0%}"),
        ("link: {from: w1, loss: 5%, burst: 3}", "link: {loss: 0%, burst: 3}"),
        ("link: {from: w1, hold: true}", "link: {from: w1, hold: false}"),
        ("link: {latency: {p50: 1ms, p99: 9ms}}", "link: {to: m1, latency: 0s}"),
        ("partition: [[w1]]", "link: {from: w1, loss: 0%}"),
        ("disk: {target: w1, full: true}", "disk: {target: w1, full: false}"),
        ("disk: {target: w1, slow: 5ms}", "disk: {target: all, slow: 0s}"),
        ("memory: {target: w1, used: 1g}", "memory: {target: w1, used: 0}"),
        ("clock: {target: w1, skew: 1s}", "clock: {target: w1, skew: 0s}"),
    ],
)
@pytest.mark.slow
def test_a_zero_on_top_of_an_active_fault_is_a_failed_event(fault, zero):
    undecided = run(f"{{at: 1s, {fault}}}", f"{{at: 3s, {zero}}}")
    (premise,) = undecided.unmet_premises
    assert (undecided.verdict, premise.event) == ("undecided", 1)
    assert "`heal`" in premise.message
    assert "`for`" in premise.message
    assert run(f"{{at: 1s, {fault}, for: 1s}}", f"{{at: 3s, {zero}}}").verdict == "pass"


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("link: {loss: 0%}", "link: {latency: 0s}"),
        ("link: {from: w1, to: m1, loss: 9%}", "link: {from: w2, to: m1, loss: 0%}"),
        ("disk: {target: w1, slow: 0s}", "disk: {target: w1, error: 0%}"),
        ("disk: {target: w1, full: true}", "disk: {target: w2, full: false}"),
        ("memory: {target: w1, used: 1g}", "disk: {target: w1, full: false}"),
        ("clock: {target: w1, drift: 100ppm}", "clock: {target: w1, drift: 0ppm}"),
    ],
)
@pytest.mark.slow
def test_a_zero_is_accepted_unless_it_leaves_a_fault_in_place(first, second):
    text = f"{HEAD}events: [{{at: 1s, {first}}}, {{at: 3s, {second}}}]"
    assert simswarm.run(text.replace("workers: 1", "workers: 2")).verdict == "pass"


def test_corrupting_0_percent_of_a_log_leaves_its_manager_intact():
    baseline = run("{at: 1s, disk: {target: m1, corrupt: 0%}}")
    assert baseline.verdict == "pass"
    assert not any(isinstance(record, DiskChanged) for record in baseline.trace)


@pytest.mark.parametrize(
    ("nemesis", "events"),
    [
        ("between: 1s..5s, every: 30s, for: 1s", ""),
        ("between: 1s..5s, every: 1s, for: 0s", ""),
        ("between: 1s..60s, every: 10s, for: 1s", ""),
        # Only w1 may fail, and it is down already.
        ("between: 1s..5s, every: 3s, for: 1s, pick: pause", "{at: 1s, crash: w1}"),
        ("between: 1s..5s, every: 3s, for: 1s, pick: pause", "{at: 1s, pause: w1, for: 4500ms}"),
    ],
)
@pytest.mark.slow
def test_a_nemesis_without_an_effective_fault_leaves_a_run_undecided(nemesis, events):
    undecided = simswarm.run(f"{HEAD}nemesis: {{{nemesis}}}\nevents: [{events}]", seed=1)
    (premise,) = undecided.unmet_premises
    assert (undecided.verdict, premise.name) == ("undecided", "nemesis")


@pytest.mark.parametrize(
    ("flow", "reason"),
    [
        ("to: wbe, rate: 5/s", "no service matched 'wbe'"),
        ("to: web, through: late, rate: 5/s", "proxy late didn't exist"),
        ("to: web, from: late, rate: 5/s", "client late wasn't running"),
        ("to: web, rate: 1/h", "before its first request"),
    ],
)
@pytest.mark.slow
def test_a_flow_that_sent_no_request_leaves_a_run_undecided(flow, reason):
    never = "{at: 1h, docker: 'service create --name late -p 81:80 web:1', may_fail: true}"
    undecided = simswarm.run(f"{HEAD}traffic: [{{name: it, {flow}}}]\nevents: [{never}]", seed=1)
    (premise,) = undecided.unmet_premises
    assert (undecided.verdict, premise.name) == ("undecided", "flow 'it'")
    assert reason in premise.message
