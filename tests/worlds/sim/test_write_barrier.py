"""Persist before send: effects wait for the writes that they depend on."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Channel, Reply, Send
from simswarm.worlds.sim.machine.write_barrier import WriteBarrier


def send(number, target="b", channel=Channel.CONTROL, after=0):
    return Send(target, b"%d" % number, channel, after)


def test_an_effect_waits_for_its_write_and_others_of_its_stream_behind_it():
    holding = WriteBarrier()
    holding.on_write_started(1)
    first, second = send(1, after=1), send(2)
    other = send(3, channel=Channel.HEARTBEAT)
    assert holding.hold_if_blocked(first)
    assert holding.hold_if_blocked(second)
    assert not holding.hold_if_blocked(other)
    assert holding.release(1, failed=False) == [first, second]
    assert not holding.held
    assert not holding.hold_if_blocked(send(4, after=1))


def test_a_failed_write_drops_the_waiting_effects_and_releases_the_rest():
    holding = WriteBarrier()
    holding.on_write_started(1)
    holding.hold_if_blocked(send(1, after=1))
    rest = send(2)
    holding.hold_if_blocked(rest)
    assert holding.release(1, failed=True) == [rest]


def test_responses_of_one_call_stay_in_order():
    holding = WriteBarrier()
    holding.on_write_started(1)
    first, second, other = Reply(7, b"a", False, 1), Reply(7, b"b"), Reply(8, b"c")
    assert holding.hold_if_blocked(first)
    assert holding.hold_if_blocked(second)
    assert not holding.hold_if_blocked(other)
    assert holding.release(1, failed=False) == [first, second]


@given(
    st.lists(st.tuples(st.sampled_from("abc"), st.integers(0, 4)), max_size=30),
    st.permutations([1, 2, 3, 4]),
)
@pytest.mark.slow
def test_streams_stay_in_order_and_nothing_leaves_before_its_write(asked, settling):
    holding = WriteBarrier()
    for token in settling:
        holding.on_write_started(token)
    durable, left = {0}, []

    def leave(effect):
        assert effect.after in durable
        left.append(effect)

    effects = [send(n, target, after=after) for n, (target, after) in enumerate(asked)]
    for effect in effects:
        if not holding.hold_if_blocked(effect):
            leave(effect)
    for token in settling:
        durable.add(token)
        for effect in holding.release(token, failed=False):
            leave(effect)
    assert sorted(left, key=effects.index) == effects
    for target in "abc":
        of_target = [effect for effect in left if effect.target == target]
        assert of_target == [effect for effect in effects if effect.target == target]
