"""A frozen machine runs nothing and answers no packet, while its clocks run on."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.hunt.swarm.simplifications import generate_simpler_variants
from simswarm.swarm.base.trace.committed import NodeStateChanged
from simswarm.swarm.base.trace.containers import ContainerRecord
from simswarm.swarm.base.trace.faults import ProcessPaused, ProcessResumed
from simswarm.testing import faults
from simswarm.testing.drawn_faults import list_default_kinds
from tests.searches import sample, scale_examples

pytestmark = pytest.mark.slow
ON_W1 = {"placement": {"constraints": ["node.hostname == w1"]}}


def build(events, service=None, **keys):
    web = {"image": "web:1", "deploy": ON_W1} | (service or {})
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"web": web}},
        "events": events,
        "until": "60s",
    } | keys


def stall(verb="freeze", length="8s", at="5s"):
    return {"id": verb, "at": at, verb: "w1", "for": length}


@pytest.mark.parametrize(("verb", "downtime"), [("freeze", 8), ("pause", 0)])
def test_only_a_freeze_stops_the_containers(verb, downtime):
    expect = [{"availability": {"service": "web", "max_downtime": "2s"}}]
    run = simswarm.run(build([stall(verb)], expect=expect), seed=1)
    assert run.expectations[0].measured == downtime
    assert ("w1 is frozen" in run.expectations[0].message) == (verb == "freeze")
    assert run.result["impact"]["web"]["lowest"] == (verb == "pause")


@pytest.mark.parametrize("mode", ["ingress", "host"])
def test_requests_fail_only_while_the_machine_is_frozen(mode):
    ports = {"ports": [{"published": 80, "target": 80, "mode": mode}]}
    traffic = [{"to": "web", "via": mode, "rate": "5/s", "timeout": "1s"}]
    expect = [
        {"availability": {"service": "web", "failed_requests": 0, "during": during}}
        for during in ("0s..3s", "5s..9s", "11s..end")
    ]
    run = simswarm.run(build([stall(length="5s")], ports, traffic=traffic, expect=expect), seed=1)
    assert [result.verdict for result in run.expectations] == ["pass", "fail", "pass"]


@pytest.mark.parametrize(("length", "is_down"), [("5s", False), ("25s", True)])
def test_the_managers_notice_only_a_freeze_beyond_the_heartbeat_timeout(length, is_down):
    run = simswarm.run(build([stall(length=length)], expect=[{"at_end": "nodes.w1.up"}]), seed=1)
    states = [record.to for record in run.trace.records(NodeStateChanged) if record.t > 0]
    assert states == (["down", "ready"] if is_down else [])


@settings(max_examples=scale_examples(25))
@given(at=st.integers(0, 9000), health=st.sampled_from(["3s", "never"]))
def test_no_container_changes_on_a_frozen_machine(at, health):
    update = {"at": "1s", "update": {"service": "web", "image": "web:2"}, "may_fail": True}
    images = {"web:2": {"healthy": health, "exit": {"after": "6s", "code": 1}}}
    check = {"healthcheck": {"test": "check", "interval": "1s"}}
    events = [update, stall(at=f"{1000 + at}ms", length="6s")]
    trace = simswarm.run(build(events, check, images=images, until="25s"), seed=1).trace
    (begin,), (end,) = trace.records(ProcessPaused), trace.records(ProcessResumed)
    times = [record.t for record in trace.records(ContainerRecord) if record.node == "w1"]
    assert [t for t in times if begin.t < t < end.t] == []
    assert max(times) >= end.t


def test_a_paused_node_cant_be_frozen():
    events = [stall("pause", "20s", "2s"), stall()]
    run = simswarm.run(build(events, expect=[{"at_end": "true"}]), seed=1)
    assert run.verdict == "undecided"
    assert "w1 wasn't frozen" in run.result["unmet_premises"][0]["message"]


@pytest.mark.parametrize("crash", ["w1", {"target": "w1", "lose": "nothing", "containers": "run"}])
def test_a_crash_ends_a_freeze(crash):
    events = [
        {"at": "2s", "freeze": "w1"},
        {"id": "crash", "at": "4s", "crash": crash, "for": "2s"},
    ]
    expect = [
        {"converged": {"after": "crash", "within": "50s"}},
        {"at_end": "services.web.healthy == 1"},
    ]
    run = simswarm.run(build(events, expect=expect, until="90s"), seed=1)
    assert run.verdict == "pass"
    assert run.result["impact"]["web"]["lowest"] == 0


def test_a_cluster_can_freeze_and_resume():
    cluster = simswarm.Cluster(managers=3, workers=0)
    leader = cluster.leader
    cluster.freeze(leader)
    cluster.advance("40s")
    assert cluster.leader not in ("", None, leader)
    cluster.resume(leader)
    cluster.advance("30s")
    assert f"{leader} freezes" in str(cluster.finish().story())


@pytest.mark.parametrize("seed", sample(range(1, 9)))
def test_the_swarm_recovers_from_a_nemesis_that_freezes(seed):
    pick = ["freeze", "crash", "partition", "pause"]
    scenario = build(
        [],
        {"deploy": {"replicas": 3}},
        cluster={"managers": 3, "workers": 2},
        nemesis={"between": "0s..90s", "every": "5s..10s", "for": "1s..30s", "pick": pick},
        expect=[{"converged": {"after": "nemesis", "within": "5m"}}],
        until="8m",
    )
    assert simswarm.run(scenario, seed=seed).verdict == "pass"


def test_only_a_test_that_names_the_kind_draws_freezes():
    assert faults.freeze in faults.all
    assert faults.freeze not in list_default_kinds(operate=True, disk_loss=True)


def test_a_scenario_whose_nemesis_has_a_range_can_be_shrunk():
    nemesis = {"between": "0s..20s", "every": "5s", "for": "1s..30s", "pick": ["freeze"]}
    variants = list(generate_simpler_variants({"cluster": {"workers": 2}, "nemesis": nemesis}))
    assert {"cluster": {"workers": 1}, "nemesis": nemesis} in variants


def test_a_node_that_was_marked_down_is_ready_only_after_a_retransmission_or_a_timeout():
    """On Engine 28, that took 1.0 to 5.2 s after a freeze of 25 s (`results/validation.json`)."""
    ready = {"eventually": "nodes.w1.status == 'ready'", "after": "freeze + 25s", "within": "9s"}
    scenario = build([stall(length="25s")], expect=[ready])
    waits = [simswarm.run(scenario, seed=seed).expectations[0].measured for seed in range(1, 11)]
    assert min(waits) < 2 < 4 < max(waits) < 5.5
