"""A `Cluster` can be repeated as a scenario; the texts are short and can be read back."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

import simswarm
from simswarm.docker.client import UsageError
from simswarm.files.yamltext import Document
from simswarm.runner.cluster import Cluster
from simswarm.runner.interactive import NotConverged
from simswarm.scenario.loading.write import format_flow_style, format_scenario_data
from simswarm.swarm.base.errors import InvalidSpec, Unsupported
from tests.paths import ROOT
from tests.searches import sample

STACK = ROOT / "scenarios/teaching/docker-stack.yml"


def busy(swarm):
    swarm.docker("service create --name web --replicas 3 nginx")
    swarm.advance(until="converged")
    swarm.crash("leader")
    swarm.advance(3)
    swarm.pause("random(workers)")
    swarm.partition(["m2"], ["m3", "w1"])
    swarm.advance("5s")
    swarm.heal()
    swarm.advance(30)
    swarm.resume("all")
    swarm.restart("all")
    swarm.docker("service scale web=5")
    swarm.act(link={"from": "m1", "to": "w1", "loss": "30%"})
    swarm.drain("w1")
    swarm.advance(until="converged")


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample(range(5)))
def test_the_scenario_of_a_recorded_swarm_reaches_the_same_state(seed):
    swarm = Cluster(managers=3, workers=2, seed=seed)
    busy(swarm)
    run, same = swarm.replay(swarm.scenario())
    assert same
    assert run.verdict == "pass"
    assert run.result["services"] == swarm.services


def test_settings_and_stacks_are_in_it(tmp_path):
    swarm = Cluster(
        managers=1,
        workers=2,
        seed=3,
        network="wan",
        stack=str(STACK),
        images={"nginx:1": {"start": "2s"}},
        zones=["a", "b"],
    )
    swarm.advance(10)
    text = swarm.scenario(beside=tmp_path)
    (tmp_path / "steered.yaml").write_text(text)
    assert (
        simswarm.run(tmp_path / "steered.yaml").result["services"].keys() == swarm.services.keys()
    )
    inline = Cluster(1, 1, stack={"services": {"web": {"image": "nginx:1"}}})
    inline.advance(10)
    assert inline.replay(inline.scenario())[1]


def test_events_have_nanoseconds_of_their_own_that_the_clock_ignores():
    swarm = Cluster(managers=1, workers=1)
    swarm.advance(1)
    swarm.crash("w1")
    swarm.restart("w1")
    assert swarm.now == 1
    swarm.advance(4)
    swarm.crash("w1")
    assert swarm.advance(0.0001) == 5.0001
    assert [event["at"] for event in swarm.events] == ["1s1ns", "1s2ns", "5s3ns"]


def test_an_action_that_the_swarm_does_not_support_leaves_no_trace():
    swarm = Cluster(managers=1, workers=5)
    with pytest.raises(InvalidSpec, match="requires image digest pinning"):
        swarm.act(push={"web:1": {}})
    swarm.crash("random(2, workers)")
    swarm.advance(30)
    assert len(swarm.events) == 1
    assert swarm.replay(swarm.scenario())[1]


def test_a_swarm_that_has_streamed_output_has_no_scenario():
    swarm = Cluster(managers=1, workers=0)
    swarm.follow("events")
    with pytest.raises(Unsupported, match="follow"):
        swarm.scenario()


@pytest.mark.slow
@pytest.mark.parametrize("is_initial", [False, True])
def test_a_replay_assumes_nothing_about_the_default_cluster(is_initial):
    placement = {"constraints": ["node.labels.disk==ssd"]}
    stack = {"services": {"db": {"image": "db:1", "deploy": {"placement": placement}}}}
    swarm = Cluster(stack=stack if is_initial else None)
    swarm.docker("service create --name web --constraint node.labels.tier==web web:1")
    swarm.advance(5)
    assert swarm.replay(swarm.scenario())[1]


def test_events_never_coincide_with_effects_of_others():
    swarm = Cluster(managers=3, workers=2, seed=367)
    swarm.drain("w1")
    swarm.partition("m3")
    swarm.act(drain="m3")
    swarm.advance(until=15)
    swarm.heal()
    swarm.crash("m3", lose="nothing")
    swarm.partition("m3")
    swarm.advance(until=20)
    swarm.heal()
    swarm.restart("m3")
    swarm.advance(60)
    assert swarm.replay(swarm.scenario())[1]


def test_a_refused_action_is_not_recorded():
    swarm = Cluster(managers=1, workers=1)
    with pytest.raises(InvalidSpec):
        swarm.act(crash={"target": "m1", "lose": "courage"})
    with pytest.raises(UsageError):
        swarm.docker("service creat")
    assert swarm.events == []
    swarm.crash("random(workers)")
    swarm.advance(5)
    assert swarm.replay(swarm.scenario())[1]


def test_waiting_has_a_time_limit():
    swarm = Cluster(managers=1, workers=0)
    swarm.docker("service create --name web --constraint node.labels.disk==ssd nginx")
    with pytest.raises(NotConverged):
        swarm.advance("30s", until="converged")
    idle = Cluster(managers=3, workers=0)
    idle.crash(["m2", "m3"])
    with pytest.raises(NotConverged):
        idle.advance("30s", until="converged")
    assert 30 <= idle.now <= 30.001


VALUES = st.recursive(
    st.text(max_size=12) | st.integers(-1000, 1000) | st.booleans() | st.none(),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(st.text(min_size=1, max_size=6), inner, max_size=3)
    ),
    max_leaves=8,
)


@given(VALUES)
def test_every_value_reads_back(value):
    text = f"it: {format_flow_style(value)}\n"
    assert Document(text, "it.yaml").data["it"] == value


@given(st.text("abc019:-+=./ #,{}[]&*!|>'\"%@`", max_size=10))
def test_plain_strings_read_back_as_strings(value):
    data = Document(format_scenario_data({"title": value}), "it.yaml").data
    assert data["title"] == value
