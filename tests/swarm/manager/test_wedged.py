"""A leader whose store is stuck transfers leadership, even though its heartbeats succeed."""

from __future__ import annotations

import simswarm
from simswarm.scenario.shipped import list_shipped_scenarios
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import Service
from simswarm.swarm.store import Store
from tests.swarm.manager.manager_group import ManagerGroup, create


def test_mgr05_a_leader_whose_writes_reach_too_few_hands_over_and_nothing_is_lost():
    run = simswarm.run(list_shipped_scenarios()["wedged-leader"])
    assert run.verdict == "pass"
    story = run.story()
    told = next(
        number
        for number, line in enumerate(story)
        if "m1's store has been stalled for 30 s: it tries to transfer leadership to m2" in line
    )
    after = "\n".join(story[told:])
    assert "m2 is leader, term 2" in after
    assert "all 4 web tasks are running" in after


def test_a_wedged_leader_that_does_not_step_down_is_detected(monkeypatch):
    """The planted bug: nobody looks for how long the store has stood still."""
    monkeypatch.setattr(Store, "is_wedged", lambda _: False)
    run = simswarm.run(list_shipped_scenarios()["wedged-leader"])
    assert run.verdict == "fail"
    broken = {
        expectation["name"]
        for expectation in run.result["expectations"]
        if expectation["verdict"] == "fail"
    }
    assert broken == {"the leader hands over", "the change is made all the same"}


def test_mgr05_a_transfer_is_retried_once_a_minute_while_no_member_can_take_over():
    """Followers whose disks stand still answer heartbeats, but hold nothing that is new."""
    managers = ManagerGroup()
    managers["m2"].held = managers["m3"].held = True
    managers.call("m1", create())
    managers.advance(30 * SECOND)
    assert not managers["m1"].records("store.wedged")
    managers.advance(60 * SECOND)
    assert managers["m1"].records("store.wedged") == [{"successor": "m2"}]
    managers.advance(20 * SECOND)
    assert managers["m1"].records("store.wedged") == [{"successor": "m2"}] * 2
    assert not managers.manager("m1").store.find(Service)
    managers["m2"].held = managers["m3"].held = False
    managers.settle()
    assert managers.leader == "m1"
    assert managers.manager("m1").store.find(Service)
    managers.advance(120 * SECOND)
    assert len(managers["m1"].records("store.wedged")) == 2
