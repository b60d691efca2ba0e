"""Property-based tests in which nodes join, leave and change roles during faults.

They look for bugs in role changes and Raft membership that fixed scenarios miss. Each
generates commands for a swarm of three managers and three workers, while machines are crashed,
partitioned and paused; then all faults are healed and all machines started. No invariant may be
violated. If a majority of the members is up with intact disks, a leader must eventually be elected
(two voters may split their votes for minutes).
"""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.scenario.loading.load import load_scenario
from tests.integration.swarm.storms import events

CALM = 90
NODES = ["m1", "m2", "m3", "w1", "w2", "w3"]
NEW = ["n1", "n2", "n3"]
ORDERS = st.one_of(
    st.builds(lambda node: {"promote": node}, st.sampled_from([*NODES, "workers", *NEW])),
    st.builds(lambda node: {"demote": node}, st.sampled_from([*NODES, "leader", "followers"])),
    st.builds(
        lambda node, role: {"join": {"node": node, "role": role}},
        st.sampled_from([*NEW, "w1", "m2"]),
        st.sampled_from(["manager", "worker"]),
    ),
    st.builds(lambda node: {"leave": node}, st.sampled_from(NODES)),
    st.builds(
        lambda via, node, force: {"docker": f"--host {via} node rm {force}{node}"},
        st.sampled_from(["m1", "m3", "w1"]),
        st.sampled_from([*NODES, *NEW]),
        st.sampled_from(["", "--force "]),
    ),
    st.builds(
        lambda via, count: {"docker": f"--host {via} service scale web={count}"},
        st.sampled_from(["m1", "m2", "w1"]),
        st.integers(1, 9),
    ),
)
EVENTS = events(NODES, ORDERS, ["m3", "w2"], orders_until=80, faults_until=60, max_events=12)
LEADS = "raft.leader != '' || raft.members_reachable * 2 <= raft.members"


def storm(events: list[dict[str, Any]]) -> dict[str, Any]:
    """A scenario with these events and a calm end."""
    web = {"image": "shop/web:1", "deploy": {"replicas": 4}}
    absent = set(NEW) - {event["join"]["node"] for event in events if "join" in event}
    events = [{**event, "may_fail": True} for event in events if event.get("promote") not in absent]
    return {
        "cluster": {"managers": 3, "workers": 3},
        "stack": {"services": {"web": web}},
        "events": [
            *events,
            {"at": f"{CALM}s", "heal": "all"},
            {"at": f"{CALM}s", "restart": "all"},
            {"id": "calm", "at": f"{CALM}s", "note": "all nodes are up and connected"},
        ],
        "expect": [
            {"name": "somebody leads", "eventually": LEADS, "after": "calm", "within": "10m"}
        ],
    }


def check(seed: int, events: list[dict[str, Any]]) -> None:
    scenario = load_scenario("simswarm: 1\nname: storm\n", storm(events), runnable=True)
    run = simswarm.run(scenario, seed=seed)
    assert [invariant.name for invariant in run.invariants if not invariant.holds] == []
    assert run.verdict == "pass", run.story()


DRAWN = given(st.integers(0, 2**32), EVENTS)
QUICK = settings(max_examples=8, deadline=None, suppress_health_check=[HealthCheck.too_slow])
LONG = settings(QUICK, max_examples=30)

test_whoever_comes_and_goes_no_invariant_breaks = QUICK(DRAWN(check))
test_whoever_comes_and_goes_no_invariant_breaks_at_length = pytest.mark.soak(LONG(DRAWN(check)))
