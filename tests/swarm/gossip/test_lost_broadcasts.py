"""A message that the queue has lost affects later ones only if broadcasts are named."""

from __future__ import annotations

import pytest

from simswarm.swarm.gossip.broadcasts import BroadcastQueue


@pytest.mark.parametrize(("is_named", "left"), [(False, ["d", "b again"]), (True, ["d"])])
def test_only_named_broadcasts_remember_a_lost_message(is_named, left):
    queue: BroadcastQueue[str] = BroadcastQueue(is_named=is_named)
    for message in ("b", "b", "a", "c"):  # Replacing b resets the numbers, so c takes b's place.
        queue.add(message, 10, message)
    assert queue.messages == ["c", "a"]
    while queue:
        queue.take(3, 0, 100)
    queue.add("b again", 10, "b")
    queue.add("d", 10, "d")
    assert queue.messages == left
