"""A scale-down keeps the same slots as a real swarm."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.tasks import (
    Slot,
    find_free_slot_numbers,
    group_tasks_by,
    has_node_bound_tasks,
    is_global,
    is_job,
    is_replicated,
    sort_by_age,
    sort_slots_by_priority,
)
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Global, GlobalJob, Replicated, ReplicatedJob
from tests.swarm.manager.orchestrator.harness import service, task

RUNNING = TaskState.RUNNING
WEB = service()


def slot(number: int, node_id: str = "", state: TaskState = RUNNING, tasks: int = 1) -> Slot:
    return tuple(
        task(f"t{number}.{n}", WEB, number, node_id=node_id, state=state) for n in range(tasks)
    )


def numbers(slots: list[Slot]) -> list[int]:
    return [one[0].slot for one in slots]


@st.composite
def some_slots(draw: st.DrawFn) -> list[Slot]:
    count = draw(st.integers(0, 14))
    return [
        slot(
            number,
            draw(st.sampled_from(["", "a", "b", "c"])),
            draw(st.sampled_from([TaskState.NEW, TaskState.STARTING, RUNNING])),
            draw(st.sampled_from([1, 1, 1, 2])),
        )
        for number in range(1, count + 1)
    ]


def test_recorded_scale_down_from_eight_to_four():
    """Six nodes; slot 4 was the second task of its node: 1, 2, 3 and 5 stayed."""
    places = {1: "a", 2: "b", 3: "c", 4: "a", 5: "d", 6: "e", 7: "f", 8: "b"}
    order = sort_slots_by_priority([slot(number, where) for number, where in places.items()])
    assert numbers(order)[:4] == [1, 2, 3, 5]


@given(some_slots(), st.randoms(use_true_random=False))
@pytest.mark.slow
def test_the_order_does_not_depend_on_how_slots_are_listed(slots, random):
    shuffled = list(slots)
    random.shuffle(shuffled)
    assert sort_slots_by_priority(shuffled) == sort_slots_by_priority(slots)


@given(some_slots())
@pytest.mark.slow
def test_every_slot_is_ordered_once(slots):
    assert sorted(numbers(sort_slots_by_priority(slots))) == numbers(slots)


@given(some_slots(), st.integers(0, 14))
@pytest.mark.slow
def test_kept_slots_are_spread_as_evenly_as_possible_over_nodes(slots, keep):
    """No node keeps two more than another that had one more to give."""
    whole = [one for one in slots if len(one) == 1 and one[0].node_id]
    kept = [one for one in sort_slots_by_priority(slots)[:keep] if one in whole]
    had: dict[str, int] = {}
    has: dict[str, int] = {}
    for one in whole:
        had[one[0].node_id] = had.get(one[0].node_id, 0) + 1
        has.setdefault(one[0].node_id, 0)
    for one in kept:
        has[one[0].node_id] += 1
    for node_id, count in has.items():
        if count < had[node_id]:
            assert all(other <= count + 1 for other in has.values())


@given(some_slots())
@pytest.mark.slow
def test_unassigned_and_doubled_slots_go_first(slots):
    flags = [len(one) == 1 and one[0].node_id != "" for one in sort_slots_by_priority(slots)]
    assert flags == sorted(flags, reverse=True)


@given(st.sets(st.integers(1, 30)), st.integers(0, 20))
def test_free_numbers_are_the_lowest_that_are_not_taken(taken, count):
    free = find_free_slot_numbers(sorted(taken), count)
    assert len(free) == count
    assert free == sorted(set(free))
    assert not taken.intersection(free)
    assert all(number in taken or number in free for number in range(1, max(free, default=0)))


def test_tasks_are_grouped_by_slot_number_lowest_first():
    tasks = [task("c", WEB, 2), task("a", WEB, 3), task("b", WEB, 2)]
    grouped = group_tasks_by(lambda task: task.slot, tasks)
    assert [(n, [t.id for t in ts]) for n, ts in grouped.items()] == [
        (2, ["c", "b"]), (3, ["a"]),
    ]  # fmt: skip


def test_upd11_tasks_are_ordered_by_when_a_manager_took_their_status_else_by_its_own_time():
    def at(id: str, timestamp: int, applied_at: int | None) -> Task:
        made = task(id, WEB)
        return replace(
            made, status=replace(made.status, timestamp=timestamp, applied_at=applied_at)
        )

    tasks = [at("d", 1, 9), at("a", 7, None), at("c", 99, 3), at("b", 3, None), at("e", 0, None)]
    assert [one.id for one in sort_by_age(tasks)] == ["e", "b", "c", "a", "d"]


def test_upd12_a_service_is_a_job_of_one_kind_or_of_none():
    modes = {Replicated(): False, Global(): False, ReplicatedJob(): True, GlobalJob(): True}
    for mode, job in modes.items():
        one = service(mode=mode)
        assert is_job(one) == job
        assert has_node_bound_tasks(one) == isinstance(mode, Global | GlobalJob)
        assert [is_replicated(one), is_global(one), is_job(one)].count(True) == 1
    assert not is_job(None)
