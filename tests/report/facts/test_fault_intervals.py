"""Plots and the viewer show each fault from when it began until it stopped having an effect."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.viewer import RunDataBuilder
from simswarm.swarm.base.time import SECOND

END = 60
HEAD = f"""simswarm: 1
cluster:
  managers: 1
  workers: 2
  digests: on
  node: {{boot: 1s}}
  nodes: {{w2: {{service_time: 1ms, clock: {{drift: 100ppm}}}}}}
until: {END}s
"""
CASES = {
    "a crash ends a pause": (
        ["at: 5s, pause: w1", "at: 10s, crash: w1, for: 5s"],
        [(5, 10), (10, 16)],
    ),
    "a partition outlasts a partial heal": (
        ["at: 5s, partition: [[w1], [w2]]", "at: 10s, heal: w1", "at: 40s, heal: all"],
        [(5, 40)],
    ),
    "full disk": (["at: 5s, disk: {target: w1, full: true}, for: 20s"], [(5, 25)]),
    "a partition ends with its last link": (
        ["at: 5s, partition: [[w1], [w2]]", "at: 10s, heal: w1", "at: 20s, heal: w2"],
        [(5, 20)],
    ),
    "a heal ends only the faults of its node": (
        [
            "at: 5s, link: {from: w1, to: m1, loss: 5%, oneway: true}",
            "at: 6s, link: {from: w2, to: m1, latency: 5ms}, for: 30s",
            "at: 10s, heal: w1",
        ],
        [(5, 10), (6, 36)],
    ),
    "overlapping network faults": (
        ["at: 5s, link: {from: w1, loss: 5%}", "at: 6s, partition: [w2], for: 2s"],
        [(5, END), (6, 8)],
    ),
    "a link to itself": (["at: 5s, link: {from: w1, to: w1, loss: 5%}"], []),
    "the same disk fault twice": (
        [f"at: {at}s, disk: {{target: w1, full: true}}, for: 20s" for at in (5, 10)],
        [(5, 30)],
    ),
    "a disk fault outlasts a crash": (
        ["at: 5s, disk: {target: w1, slow: 1ms}, for: 20s", "at: 10s, crash: w1, for: 5s"],
        [(5, 25), (10, 16)],
    ),
    "a newer slowdown replaces an older one": (
        [
            "at: 5s, slow: {target: w1, service_time: 2ms}, for: 20s",
            "at: 10s, slow: {target: w1, service_time: 3ms}, for: 5s",
        ],
        [(5, 10), (10, 15), (15, 25)],
    ),
    "a slow machine returns to its own speed": (
        ["at: 5s, slow: {target: w2, service_time: 2ms}, for: 20s"],
        [(5, 25)],
    ),
    "a clock returns to its own drift": (
        ["at: 5s, clock: {target: w2, drift: 200ppm}, for: 20s"],
        [(5, 25)],
    ),
    "overlapping skews": (
        [f"at: {at}s, clock: {{target: w1, skew: 2s}}, for: 20s" for at in (5, 10)],
        [(5, 30)],
    ),
    "a clock stays wrong after a jump": (["at: 5s, clock: {target: w1, jump: 2s}"], [(5, END)]),
    "late timers": (["at: 5s, clock: {target: w1, late: 5ms}, for: 20s"], [(5, 25)]),
    "memory": (["at: 5s, memory: {target: w1, used: 1g}, for: 20s"], [(5, 25)]),
    "overlapping registry outages": (
        [f"at: {at}s, registry: {{down: true}}, for: 20s" for at in (5, 10)],
        [(5, 30)],
    ),
}


def list_shaded_intervals(run):
    axes = run.plot("requests").figure.axes[0]
    return [(patch.get_x(), patch.get_x() + patch.get_width()) for patch in axes.patches]


def list_viewer_intervals(run):
    builder = RunDataBuilder(run.scenario)
    builder.add(run.trace)
    faults = builder.build(END * SECOND)["faults"]
    return [(start / 1000, END if end is None else end / 1000) for start, end, _ in faults]


def run_events(events, head=HEAD):
    return simswarm.run(head + "events:\n" + "".join(f"  - {{{event}}}\n" for event in events))


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(case, marks=[pytest.mark.slow] if number >= 3 else [])
        for number, case in enumerate(CASES)
    ],
)
def test_plots_and_the_viewer_show_the_same_intervals(case):
    events, expected = CASES[case]
    run = run_events(events)
    assert (list_shaded_intervals(run), list_viewer_intervals(run)) == (expected, expected)


@pytest.mark.slow
def test_a_node_that_halts_itself_is_down_until_it_boots():
    events = ["at: 5s, disk: {target: m1, error: 100%}, for: 20s", "at: 6s, drain: w1"]
    run = run_events(events)
    (_, (halted, booted)) = list_shaded_intervals(run)
    assert (halted, booted) == pytest.approx((6, 25), abs=1.1)
    assert list_viewer_intervals(run)[1] == pytest.approx((halted, booted), abs=0.001)


@pytest.mark.slow
def test_a_demoted_manager_has_no_role_in_the_plot():
    run = run_events(["at: 5s, demote: m3"], "simswarm: 1\nuntil: 60s\n")
    assert max(row["end"] for row in run.plot("roles").rows if row["node"] == "m3") < 30


def test_the_viewer_labels_each_fault_with_its_sentence():
    run = run_events(["at: 1s, pause: w1", "at: 2s, crash: w1", "at: 3s, partition: [w2]"])
    builder = RunDataBuilder(run.scenario)
    builder.add(run.trace)
    assert builder.build(END * SECOND)["faults"] == [
        (1000, 2000, "dockerd on w1 hangs; its containers keep running"),
        (2000, None, "w1 loses power"),
        (3000, None, "the network splits: w2 | m1 w1"),
    ]
