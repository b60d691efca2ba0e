"""Calls to the virtual IP of a service whose last task the caller's node has forgotten.

The expected errors are those of the recordings of Engine 28 in `results/mesh.md`.
"""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.worlds.sim.traffic.requests import REFUSED, TIMED_OUT, UNKNOWN_HOST
from tests.integration.traffic.harness import failures, on, run
from tests.paths import DATA
from tests.searches import scale_examples

pytestmark = pytest.mark.slow

SERVICES = {"web": on("m1", ports=["80:80"]), "cache": on("w2", ports=["81:80"])}
CRASH = {"at": "2s", "crash": "w2"}
DIRECT = {"to": "cache", "via": "vip", "from": "m1", "entry": None, "balancer": None}


def call_cache(events, until, timeout="5s", **call):
    """Run `web`, which resolves the name of `cache` once, and calls it twice a second."""
    web = {"resolve": "once", "calls": [{"to": "cache", **call}]}
    flow = {"rate": "2/s", "timeout": timeout}
    return run(SERVICES, flow, applications={"web": web}, events=events, until=until)


def sent_between(done, start, end):
    return [failure for failure in failures(done) if start <= failure["sent"] < end]


def errors(done, start, end):
    return {failure["error"] for failure in sent_between(done, start, end)}


@given(
    loss=st.sampled_from([{"crash": "w2"}, {"partition": [["w2"]]}, {"scale": {"cache": 0}}]),
    connections=st.sampled_from(["new", "kept"]),
    at=st.integers(1000, 5000),
    timeout=st.integers(1, 8),
)
@settings(max_examples=scale_examples(12))
def test_an_optional_call_uses_up_the_time_of_its_request(loss, connections, at, timeout):
    events = [{"at": f"{at}ms", **loss}]
    done = call_cache(events, "30s", f"{timeout}s", optional=True, connections=connections)
    assert [failure["error"] for failure in sent_between(done, 15, 20)] == [TIMED_OUT] * 10


def test_the_loss_of_an_optional_cache_fails_all_requests():
    (expectation,) = simswarm.run(DATA / "optional-cache.yaml").result["expectations"]
    assert (expectation["verdict"], expectation["measured"]) == ("fail", 40)


def test_an_optional_call_with_its_own_timeout_fails_no_request():
    timeout = {"applications.web.calls.0.timeout": "200ms"}
    done = play(load_scenario(DATA / "optional-cache.yaml", timeout))
    assert done.result["verdict"] == "pass"


def test_calls_fail_after_three_seconds_once_the_arp_entry_has_expired():
    done = call_cache([CRASH], "65s")
    assert errors(done, 2, 45) == {TIMED_OUT}
    late = sent_between(done, 55, 60)
    assert [failure["duration"] for failure in late] == pytest.approx([3] * 10, abs=0.1)
    assert {failure["cause"] for failure in late} == {"cache is down"}


@pytest.mark.parametrize("connections", ["new", "kept"])
def test_calls_under_way_time_out_and_later_lookups_fail(connections):
    flow = DIRECT | {"rate": "2/s", "timeout": "10s", "connections": connections}
    done = run(SERVICES, flow, events=[CRASH], until="25s")
    assert errors(done, 2, 6) == {TIMED_OUT}
    assert errors(done, 15, 25) == {UNKNOWN_HOST}


def test_a_published_port_refuses():
    done = run(SERVICES, {"to": "cache"}, events=[CRASH], until="20s")
    assert errors(done, 12, 20) == {REFUSED}


def test_the_address_refuses_while_its_last_task_is_stopping():
    done = call_cache([{"at": "2s", "scale": {"cache": 0}}], "15s")
    assert {round(failure["duration"]) for failure in sent_between(done, 3.5, 5)} == {0}
    assert errors(done, 6, 10) == {TIMED_OUT}


def test_only_new_connections_succeed_when_the_address_returns():
    events = [{"at": "2s", "scale": {"cache": 0}}, {"at": "10s", "scale": {"cache": 1}}]
    done = call_cache(events, "25s", "10s")
    assert [failure["error"] for failure in sent_between(done, 7, 10)] == [TIMED_OUT] * 6
    assert errors(done, 14, 25) == set()
