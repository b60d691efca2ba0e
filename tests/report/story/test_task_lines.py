"""The story reports waiting and killed tasks, and identifies the task that stopped an update."""

from __future__ import annotations

import pytest

from simswarm.report.story.lines import MAX_REPEATS
from tests.report.story.harness import task, told, waits


def container(number: int, action: str) -> tuple:
    fields = {"task": f"t{number}", "service": "web", "slot": number, "action": action}
    return "w1", "engine.container", fields


@pytest.mark.parametrize(("desired", "is_reported"), [("running", True), ("shutdown", False)])
def test_a_task_keeps_waiting_when_only_its_desired_state_advances(desired, is_reported):
    lines = told(
        (*task(1, "pending", "ready"), 1.0),
        (*waits(1, "no suitable node"), 1.0),
        (*task(1, "pending", desired), 2.0),
        (*task(1, "assigned", desired), 60.0),
    )
    assert ("web has waiting tasks: no suitable node" in lines) is is_reported


def test_kills_at_the_end_of_the_grace_period_are_reported_up_to_a_limit():
    actions = ("kill", "die", "stop")
    lines = told(*(container(number, action) for number in range(1, 9) for action in actions))
    assert lines[0] == "web.1 is killed on w1: it didn't exit within its stop grace period"
    assert len(lines) == MAX_REPEATS


@pytest.mark.parametrize("actions", [("die", "stop"), ("kill", "die", "remove")])
def test_a_clean_stop_or_a_forced_removal_is_not_blamed_on_the_grace_period(actions):
    assert told(*(container(1, action) for action in actions)) == []


@pytest.mark.parametrize(
    ("slot", "description"),
    [(1, "web.1 on w1 (id t1, an earlier task of this slot)"), (None, "web on w1 (id t1)")],
)
def test_an_update_identifies_a_culprit_that_is_not_the_newest_task(slot, description):
    lines = told(
        task(1, "assigned", slot=slot),
        task(2, "running", slot=slot, assigned="w2"),
        task(1, "shutdown", "shutdown", slot=slot),
        ("m1", "service.update", {"service": "web", "to": "paused", "message": "task t1"}),
    )
    assert f"update of web is paused: task {description}" in lines


ROLLBACK = "m1", "service.update", {"service": "web", "to": "rollback_started", "message": "t1"}


def test_a_culprit_is_not_called_earlier_than_a_replacement_that_has_not_started():
    lines = told(task(1, "failed"), task(2, "pending", "ready", slot=1), ROLLBACK)
    assert "rollback of web begins: web.1 on w1 (id t1)" in lines


def test_a_polled_failure_is_reported_as_a_failure_before_the_rollback_that_it_caused():
    lines = told(
        (*task(1, "starting"), 1.0),
        (*ROLLBACK, 2.0),
        (*task(1, "failed", "shutdown", exit_code=1), 2.02),
    )
    assert lines[:2] == [
        "web.1 fails on w1: exit 1",
        "rollback of web begins: web.1 on w1 (id t1)",
    ]
