"""Disk, clock, speed and link faults in scenarios take effect, and end."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.runner.events.handlers.machines import MachineFaults
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model.actions import ClockFault, DiskFault, Slow
from simswarm.swarm.base.time import MILLISECOND
from simswarm.worlds.sim.machine import preallocation
from simswarm.worlds.sim.machine.disk import DiskFault as Bad
from simswarm.worlds.sim.world import SimulatedWorld

HEAD = "simswarm: 1\nname: x\ncluster: {managers: 3, workers: 1}\nuntil: 60s\n"


def story_of(*events: str, seed: int = 1) -> list[str]:
    """Run a scenario with these events; return the lines of its story about nodes and disks."""
    run = simswarm.run(
        HEAD + "events:\n" + "".join(f"- {{{event}}}\n" for event in events), seed=seed
    )
    assert all(not invariant["violations"] for invariant in run.result["invariants"])
    return [
        line.split("s  ", 1)[1].split("  (")[0].strip() for line in run.story() if "s  " in line
    ]


def calls(run: simswarm.Run) -> list[float]:
    """Return the durations of the client commands, in seconds."""
    return [record.get("duration") for record in run.trace.records("call")]


BACK = "m2 is back, now follower"

# ── disks ────────────────────────────────────────────────────────────────────────────────────


@pytest.fixture
def used_up_log(monkeypatch):
    """Leave a manager no preallocated space, so that a full disk fails its next write."""
    monkeypatch.setattr(preallocation, "LOG_FILE_BYTES", 1)


@pytest.mark.usefixtures("used_up_log")
@pytest.mark.parametrize(
    ("bad", "words", "reason"),
    [
        ("full: true", "is full", "No space left on device"),
        ("error: 100%", "fails every write", "Input/output error"),
    ],
)
def test_a_node_whose_disk_refuses_writes_stops_and_boots_when_that_is_over(bad, words, reason):
    told = story_of(f"at: 5s, disk: {{target: m2, {bad}}}, for: 20s", "at: 6s, label: {w1: {a: b}}")
    assert told[1] == f"disk of m2 {words}"
    stopped = next(line for line in told if line.startswith("m2 stops"))
    assert stopped.startswith("m2 stops: ")
    assert stopped.endswith(reason)
    assert "disk of m2 is healthy" in told
    assert told.index(BACK) > told.index("disk of m2 is healthy")


@pytest.mark.usefixtures("used_up_log")
def test_a_node_boots_only_when_no_fault_of_its_disk_is_left():
    told = story_of(
        "at: 5s, disk: {target: m2, full: true}, for: 10s",
        "at: 8s, disk: {target: m2, error: 100%}, for: 20s",
        "at: 6s, label: {w1: {a: b}}",
    )
    assert told.count(BACK) == 1
    assert told.index(BACK) > told.index("disk of m2 is healthy")


def test_a_slow_disk_makes_commits_slow():
    text = HEAD + "events: [{at: 10s, label: {w1: {a: b}}}]\n"
    slow = text.replace("events: [", "events: [{at: 1s, disk: {target: managers, slow: 700ms}}, ")
    assert calls(simswarm.run(text))[0] < 0.1
    assert 0.7 < calls(simswarm.run(slow))[0] < 2


def test_damage_is_found_at_the_next_boot_and_stays():
    run = simswarm.run(
        HEAD + "events: [{at: 5s, disk: {target: m2, corrupt: 1%}}, {at: 9s, crash: m2, for: 5s}]\n"
    )
    told = "\n".join(run.story())
    assert "disk of m2 is damaged: wal/" in told
    assert "m2 can't rejoin: wal/" in told
    assert run.result["nodes"]["m2"]["status"] == "down"


def test_a_worker_that_lost_its_disk_rejoins_as_a_new_node():
    run = simswarm.run(
        HEAD.replace("until: 60s", "until: 90s")
        + 'stack: {services: {web: {image: "web:1"}}}\n'
        + "events: [{id: fire, at: 5s, crash: {target: w1, lose: disk}, for: 9s}]\n"
        "expect: [{converged: {after: fire + 9s, within: 60s}}]\n"
    )
    assert run.verdict == "pass"
    states = [
        record.get("to")
        for record in run.trace.records("node.state")
        if record.get("subject") == "w1"
    ]
    assert states[-1] == "down"  # what it was
    assert states[-2] == "ready"  # what it is


@pytest.mark.parametrize("change", ["swarm join-token --rotate worker", "swarm ca --rotate"])
def test_a_node_rejoins_with_the_currently_valid_token(change):
    run = simswarm.run(
        HEAD.replace("until: 60s", "until: 90s")
        + 'stack: {services: {web: {image: "web:1"}}}\n'
        + f"events: [{{at: 1s, docker: {change}}}, "
        + "{id: fire, at: 20s, crash: {target: w1, lose: disk}, for: 9s}]\n"
        "expect: [{converged: {after: fire + 9s, within: 60s}}]\n"
    )
    assert run.verdict == "pass"


def test_a_node_without_a_raft_log_has_none_to_damage():
    run = simswarm.run(HEAD + "events: [{at: 5s, disk: {target: w1, corrupt: 1%}}]\n")
    assert any("w1 has no Raft log" in warning for warning in run.result["warnings"])


# ── clocks and speeds ────────────────────────────────────────────────────────────────────────


def test_clocks_go_wrong_and_are_set_right():
    told = story_of(
        "at: 5s, clock: {target: m1, jump: 1h}, for: 10s",
        "at: 6s, clock: {target: m2, skew: -30s, drift: 1000ppm}, for: 3s",
    )
    assert told[1:] == [
        "clock of m1 is set forward by 60m00s",
        "clock of m2 is set back by 30.0 s and is running 0.1% too fast",
        "clock of m2 is set forward by 30.0 s and is running at normal speed",
        "clock of m1 is set back by 60m00s",
    ]


def test_an_open_session_loses_no_assignment_while_the_clock_is_before_the_certificate():
    run = simswarm.run("""
        simswarm: 1
        cluster: {managers: 1, workers: 1}
        stack: {services: {web: {image: "web:1", deploy: {mode: global}}}}
        events:
          - {at: 6s, clock: {target: w1, jump: -10m}, for: 1s}
          - {at: 6s, docker: service rm web}
        until: 20s
    """)
    assert not list(run.trace.records("net.refused"))
    stops = [
        record for record in run.trace.records("engine.container") if record.get("action") == "stop"
    ]
    assert {stop.node for stop in stops} == {"m1", "w1"}


def test_a_leader_whose_clock_runs_fast_is_not_replaced_but_a_fast_follower_campaigns():
    text = HEAD + "events: [{at: 1s, clock: {target: NODE, drift: 900000ppm}}]\n"
    convergence = simswarm.run(text.replace("NODE", "m1"))
    assert convergence.result["raft"]["leader"] == "m1"
    # nineteen tenths of its time: ten ticks of a follower go by in 5.3 s, still longer than a beat
    assert simswarm.run(text.replace("NODE", "m2")).result["raft"]["leader"] == "m1"


def test_a_slow_node_takes_its_time_for_every_step():
    text = HEAD + "events: [{at: 10s, label: {w1: {a: b}}}]\n"
    slow = text.replace(
        "events: [", "events: [{at: 1s, slow: {target: managers, service_time: 50ms}}, "
    )
    assert calls(simswarm.run(slow))[0] > 4 * 0.05 > calls(simswarm.run(text))[0]


# ── links ────────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("bad", ["drop: LeaderHeartbeat", "mtu: 1b", "hold: true", "loss: 100%"])
def test_a_leader_that_can_send_nothing_is_replaced(bad):
    run = simswarm.run(HEAD + f"events: [{{at: 1s, link: {{from: m1, oneway: true, {bad}}}}}]\n")
    assert run.result["raft"]["leader"] in ("m2", "m3")


def test_appends_that_vanish_stop_commits_while_heartbeats_keep_the_leader():
    run = simswarm.run(
        HEAD + "events:\n- {at: 1s, link: {from: m1, drop: AppendEntries}, for: 30s}\n"
        "- {at: 5s, label: {w1: {a: b}}}\n- {at: 33s, label: {w1: {c: d}}}\n"
    )
    assert run.result["raft"]["leader_changes"][-1]["leader"] == "m1"
    errors = [record.get("error") or "" for record in run.trace.records("call")]
    assert ["DeadlineExceeded" in error for error in errors] == [True, False]


# ── every fault ends ─────────────────────────────────────────────────────────────────────────


class Workshop(SimulatedWorld):
    """A world that remembers how its machines are."""

    def __init__(self) -> None:
        self.disks: dict[str, Any] = {}
        self.walls: dict[str, int] = {}
        self.drifts: dict[str, int] = {}
        self.late: dict[str, Any] = {}
        self.service_times: dict[str, int] = {}

    def set_disk_fault(self, name, fault):
        self.disks[name] = fault

    def inject_clock_fault(self, name, *, skew=0, drift=None, jump=0):
        self.walls[name] = self.walls.get(name, 0) + skew + jump
        if drift is not None:
            self.drifts[name] = drift

    def set_timer_lateness(self, name, lateness):
        self.late[name] = lateness

    def set_service_time(self, name, service_time):
        self.service_times[name] = service_time


SET_UP = load_scenario(
    "simswarm: 1\ncluster: {managers: 3, nodes: {m2: {clock: {drift: 70ppm}, service_time: 2ms}}}\n"
).cluster.machines

wrongs = st.one_of(
    st.sampled_from(
        ({"full": True}, {"slow": "9ms"}, {"slow": "1ms..9ms"}, {"error": "5%"}, {"error": "100%"})
    ).map(lambda bad: DiskFault.model_validate({"target": "m1", **bad})),
    st.sampled_from(
        ({"jump": "1h"}, {"skew": "-3s", "drift": "5ppm"}, {"drift": "9ppm"}, {"late": "0s..9ms"})
    ).map(lambda bad: ClockFault.model_validate({"target": "m1", **bad})),
    st.sampled_from(("1ms", "9ms")).map(
        lambda time: Slow.model_validate({"target": "m1", "service_time": time})
    ),
)
nodes = st.lists(st.sampled_from(("m1", "m2", "m3")), min_size=1, unique=True).map(tuple)


@pytest.mark.slow
@settings(max_examples=200)
@given(st.lists(st.tuples(wrongs, nodes), max_size=8), st.randoms(use_true_random=False))
def test_when_all_faults_are_over_machines_are_as_they_were_set_up(faults, order):
    world = Workshop()
    machines = MachineFaults(world, SET_UP)
    begun = []
    for fault, names in faults:
        begun.append(machines.begin(names, fault))
    order.shuffle(begun)
    for id in begun:
        machines.end(id)
    assert set(world.disks.values()) <= {Bad()}
    assert set(world.walls.values()) <= {0}
    assert set(world.late.values()) <= {None}
    for name in world.drifts:
        assert world.drifts[name] == (70_000 if name == "m2" else 0)
    for name in world.service_times:
        assert world.service_times[name] == (2 * MILLISECOND if name == "m2" else 0)
    assert machines.describe_active_faults() == []
