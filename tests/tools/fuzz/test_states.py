"""A run's states are read from its trace, and settings make the long timers fire."""

from __future__ import annotations

import simswarm
from tools.fuzz.states import find_all_reached_states

SWARM = """\
simswarm: 1
name: states
cluster: {managers: 1, workers: 2, gossip: on, %s}
stack: {services: {web: {image: "w:1", deploy: {mode: global}}}}
events: [%s]
until: 45s
"""
OF_LONG_TIMERS = {"certificate renewed", "gossip keys rotated", "task orphaned"}


def states(settings: str = "", events: str = "") -> set[str]:
    return set(find_all_reached_states(simswarm.run(SWARM % (settings, events)).trace))


def test_a_fault_free_run_reaches_no_state():
    assert states() == set()


def test_long_timers_fire_only_if_they_are_made_short():
    crash = "{at: 5s, crash: w1}"
    assert OF_LONG_TIMERS.isdisjoint(states(events=crash))
    assert states("long_timers: {speedup: 5000, cert_expiry: 24h}", crash) >= OF_LONG_TIMERS


def test_a_fault_can_wait_for_a_snapshot():
    settings, events = (
        "raft: {snapshot_interval: 20}",
        "{at: 5s, update: {service: web, force: true}}",
    )
    timed = states(settings, events + ", {at: 1s, pause: w1, for: 1s}")
    aimed = states(settings, events + ", {when: raft.snapshots > 0, pause: w1, for: 1s}")
    assert "snapshot made" in timed
    assert "fault during a snapshot" in aimed - timed
