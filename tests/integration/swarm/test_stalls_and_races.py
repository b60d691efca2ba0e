"""Frozen managers, demotions and failed updates have the effects that were measured on Docker."""

from __future__ import annotations

from typing import Any

import pytest

import simswarm
from simswarm.swarm.base.trace.committed import NodeRoleChanged, NodeStateChanged

pytestmark = pytest.mark.slow

QUIRK = "known Docker behavior: frozen manager takes nodes down"


def run(managers: int, events: list[dict[str, Any]], **keys: Any) -> simswarm.Run:
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": managers, "workers": 2},
        "stack": {"services": {"web": {"image": "web:1", "deploy": {"mode": "global"}}}},
        "events": events,
    }
    done = simswarm.run(scenario | keys)
    assert done.verdict == "pass"
    return done


def list_down_workers(done: simswarm.Run) -> list[str]:
    down = (
        record.subject for record in done.trace.records(NodeStateChanged) if record.to == "down"
    )
    return sorted(name for name in down if name.startswith("w"))


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize(("length", "down"), [("8s", []), ("17s", ["w1", "w2"])])
def test_a_freeze_of_the_only_manager_takes_down_the_nodes_whose_deadline_passes(
    length, down, seed
):
    done = run(1, [{"at": "3s", "pause": "m1", "for": length}], seed=seed)
    assert list_down_workers(done) == down
    assert str(done.story()).count(QUIRK) == bool(down)


def test_a_freeze_between_the_earliest_and_the_latest_deadline_takes_down_only_some_nodes():
    freeze = [{"at": "3s", "pause": "m1", "for": "13s"}]
    counts = {len(list_down_workers(run(1, freeze, seed=seed))) for seed in range(1, 9)}
    assert len(counts) > 1


def test_a_frozen_leader_that_is_replaced_takes_no_worker_down():
    done = run(3, [{"at": "3s", "pause": "leader", "for": "25s"}])
    assert list_down_workers(done) == []
    assert QUIRK not in str(done.story())


def test_the_story_does_not_blame_a_freeze_for_a_node_that_has_crashed():
    events = [{"at": "3s", "pause": "m1", "for": "20s"}, {"at": "4s", "crash": "w1"}]
    lines = run(1, events).story()
    (crashed,), (healthy,) = (
        [line for line in lines if f"{name} is down" in line] for name in ("w1", "w2")
    )
    assert "although it is running" not in crashed
    assert "although it is running" in healthy


@pytest.mark.parametrize("at", [1, 3, 4])
def test_a_demotion_takes_effect_without_waiting_for_the_leaders_next_retry(at):
    done = run(3, [{"at": f"{at}s", "demote": "m3"}], until="15s")
    (change,) = (record for record in done.trace.records(NodeRoleChanged) if record.t > 0)
    assert change.t - at < 1


@pytest.mark.parametrize(
    ("broken", "most"), [({"pull": "missing"}, 7), ({"exit": {"after": "2s", "code": 1}}, 3)]
)
def test_the_rollback_comes_before_the_restart_in_some_of_eight_runs(broken, most):
    web = {"image": "web:1", "deploy": {"update_config": {"failure_action": "rollback"}}}
    keys = {
        "stack": {"services": {"web": web}},
        "images": {"web:2": broken},
        "expect": [{"availability": {"service": "web", "max_downtime": "1m"}}],
        "until": "20s",
    }
    update = [{"at": "1s", "update": {"service": "web", "image": "web:2"}, "may_fail": True}]
    outages = [run(1, update, seed=seed, **keys).expectations[0].measured for seed in range(1, 9)]
    # If the rollback comes first, the old version waits for the restart delay of 5 s.
    delayed = [outage for outage in outages if outage > min(outages) + 2]
    assert 0 < len(delayed) <= most
