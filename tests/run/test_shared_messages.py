"""Simulated nodes pass objects instead of decoding frames, which must change nothing."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.hunt.draw import plan_of
from simswarm.hunt.run import play
from simswarm.raft import LeaderHeartbeat
from simswarm.wire import codec

SCENARIO = """
simswarm: 1
cluster: {managers: 3, workers: 2, gossip: on, raft: {snapshot_interval: 10}}
stack:
  services:
    web: {image: "web:1", ports: ["8000:80"], deploy: {replicas: 3}}
events:
  - {at: 5s, crash: m2, for: 20s}
  - {at: 6s, update: {service: web, image: "web:2"}}
  - {at: 10s, docker: service ps web}
  - {at: 12s, docker: service logs web}
  - {at: 30s, promote: w1}
  - {at: 35s, docker: swarm ca --rotate --detach}
  - {at: 40s, crash: leader}
until: 70s
"""


class Forgetful(dict):
    """Keeps nothing, so that every frame and proposal is really decoded."""

    def __setitem__(self, data, value):
        pass


@pytest.mark.parametrize(
    "digest",
    [lambda: simswarm.run(SCENARIO).digest, lambda: play(plan_of(3, "swarm")).digest],
    ids=["swarm", "hunt"],
)
def test_a_run_is_the_same_if_every_frame_is_decoded(digest, monkeypatch):
    shared = digest()
    monkeypatch.setattr(codec, "_under_way", Forgetful())
    monkeypatch.setattr(codec, "_proposed", Forgetful())
    assert digest() == shared


def test_every_shared_message_and_proposal_equals_its_decoded_copy(monkeypatch):
    """Unlike a digest, this notices a wrong field that changes nothing in this run."""
    seen = set()

    def compared(decode, really_decode):
        def call(data):
            shared = decode(data)
            assert repr(shared) == repr(really_decode(data))  # also tells 1 from True and an enum
            seen.add(type(shared).__name__)
            return shared

        return call

    monkeypatch.setattr(codec, "decode", compared(codec.decode, codec._decode))
    proposals = compared(codec.decode_proposal, codec._proposals.decode)
    monkeypatch.setattr(codec, "decode_proposal", proposals)
    simswarm.run(SCENARIO)
    assert {"LeaderHeartbeat", "AppendEntries", "Assignments", "FromLeader", "Proposal"} <= seen


def test_the_receiver_gets_the_senders_object_and_lost_messages_are_forgotten():
    message = LeaderHeartbeat(1, 2, 3, 4)
    frame = codec.encode_shared(message)
    assert codec.peek(frame) is codec.decode(frame) is message
    assert codec.decode(frame) is not message
    assert codec.decode(frame) == message
    for commit in range(3 * codec.FRAMES_KEPT):
        codec.encode_shared(LeaderHeartbeat(1, 2, 3, commit))
    assert len(codec._under_way) <= codec.FRAMES_KEPT
