"""The faults of a nemesis depend only on the seed, stay in its window, and spare a quorum."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import combinations
from zipfile import ZipFile

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.runner.faults import budget, expand
from simswarm.runner.faults.budget import (
    count_peak_faulty_managers,
    count_tolerated_failures,
    find_outages,
    keeps_quorum,
)
from simswarm.runner.faults.forms import FORMS
from simswarm.runner.fork import fork_scenario
from simswarm.scenario.grammar.quantities import WHOLE
from simswarm.scenario.grammar.targets import Group, Named, Target
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.swarm.base.time import SECOND
from tests.searches import scale_examples, sizes

KINDS = tuple(FORMS)
STACK = "stack: {services: {web: {image: nginx, deploy: {replicas: 4}}}}"


def scenario_of(
    pick: tuple[str, ...] = KINDS,
    *,
    managers: int = 5,
    workers: int = 3,
    quorum: bool = True,
    every: str = "1s..8s",
    events: str = "",
) -> Scenario:
    events = events if workers else events.replace(", w1", "")
    nemesis = f"{{between: 20s..120s, every: {every}, pick: [{', '.join(pick)}], for: 500ms..20s"
    return load_scenario(
        f"simswarm: 1\nname: x\n{STACK}\nevents: [{events}]\n"
        f"cluster: {{managers: {managers}, workers: {workers}, zones: [a, b, c]}}\n"
        f"nemesis: {nemesis}, keep_quorum: {str(quorum).lower()}}}\n"
    )


scenarios = st.builds(
    scenario_of,
    st.lists(st.sampled_from(KINDS), min_size=1, unique=True).map(tuple),
    managers=st.integers(1, 7),
    workers=st.integers(0, 4),
    quorum=st.booleans(),
    events=st.sampled_from(
        ("", "{at: 30s, crash: m1, for: 40s}", "{at: 50s, partition: [[m1, w1]], for: 20s}")
    ),
)


# ── an observer of its own: who is up and hears whom, from the events alone ──────────────────


def is_lost(event: Event) -> bool:
    """Return True if a manager never recovers from this event."""
    action = event.action
    if isinstance(action, actions.DiskFault):
        return action.corrupt is not None
    return isinstance(action, actions.Crash) and action.lose == "disk"


def in_force(event: Event, at: int) -> bool:
    if event.at is None or event.at > at:
        return False
    return is_lost(event) or (event.undo_after is not None and at < event.at + event.undo_after)


def names(scenario: Scenario, targets: Iterable[Target]) -> set[str]:
    cluster, found = scenario.cluster, set()
    for target in targets:
        match target:
            case Named(name):
                found.add(name)
            case Group.MANAGERS:
                found.update(cluster.manager_names)
            case Group.ALL:
                found.update((*cluster.manager_names, *cluster.worker_names))
            case _:
                raise AssertionError(f"a nemesis names whom it means, not {target}")
    return found


def disturb(scenario: Scenario, event: Event, down: set[str], cut: set[tuple[str, str]]) -> None:
    """Add the nodes that an event stops to `down`, and the links that it cuts to `cut`."""
    everybody = names(scenario, (Group.ALL,))
    match event.action:
        case actions.Crash(target=targets) | actions.Pause(target=targets):
            down |= names(scenario, targets)
        case actions.DiskFault(target=targets) as disk if disk.full or disk.error or disk.corrupt:
            down |= names(scenario, targets)
        case actions.Partition(groups=groups):
            sides = [names(scenario, group) for group in groups]
            sides.append(everybody.difference(*sides))
            for one, other in combinations(sides, 2):
                cut |= {(a, b) for a in one for b in other}
        case actions.LinkFault() as link:
            if (link.loss or 0) >= WHOLE // 2 or link.hold or link.mtu or link.drop:
                for source in names(scenario, link.source):
                    cut |= {(source, target) for target in names(scenario, link.target)}


def has_quorum(scenario: Scenario, at: int) -> bool:
    """Return True if a majority of the managers is up and fully connected."""
    down: set[str] = set()
    cut: set[tuple[str, str]] = set()
    for event in scenario.events:
        if in_force(event, at):
            disturb(scenario, event, down, cut)
    managers = scenario.cluster.manager_names
    up = [name for name in managers if name not in down]
    return any(
        all((a, b) not in cut and (b, a) not in cut for a, b in combinations(core, 2))
        for core in combinations(up, len(managers) // 2 + 1)
    )


def instants(scenario: Scenario) -> list[int]:
    starts = [event.at for event in scenario.events if event.at is not None]
    return sorted({*starts, *(at + SECOND // 2 for at in starts)})


# ── what is drawn ────────────────────────────────────────────────────────────────────────────


@pytest.mark.slow
@settings(max_examples=scale_examples(60))
@given(scenarios, st.integers(0, 2**32))
def test_a_majority_is_always_up_and_connected(scenario, seed):
    drawn = expand(scenario, seed)
    if scenario.nemesis.keep_quorum and keeps_quorum(scenario):
        assert all(has_quorum(drawn, at) for at in instants(drawn))
        assert keeps_quorum(drawn)
    lost = {
        name
        for event in drawn.events
        if is_lost(event)
        for name in names(drawn, event.action.target)
        if name in drawn.cluster.manager_names
    }
    assert len(lost) <= count_tolerated_failures(scenario.cluster.managers)


def test_link_faults_that_the_budget_treats_as_harmless_can_cost_the_quorum(monkeypatch):
    monkeypatch.setattr(budget, "blocks_messages", lambda action: False)
    scenario = scenario_of(("link",), managers=3, every="1s")
    drawn = [expand(scenario, seed) for seed in range(5)]
    assert not all(has_quorum(one, at) for one in drawn for at in instants(one))


@pytest.mark.parametrize("kind", KINDS)
def test_faults_of_every_kind_can_be_run(kind):
    drawn = expand(scenario_of((kind,)), 1)
    assert drawn.drawn_events
    assert load_locked(format_locked_scenario(drawn)) == drawn  # which refuses what can't be run


@settings(max_examples=40)
@given(scenarios, st.integers(0, 2**32))
@pytest.mark.slow
def test_faults_end_within_the_window(scenario, seed):
    drawn = expand(scenario, seed)
    assert drawn.events[: len(scenario.events)] == scenario.events
    window = scenario.nemesis.between
    for event in drawn.drawn_events:
        assert window.start <= event.at <= window.end
        assert event.at + (event.undo_after or 0) <= window.end


@settings(max_examples=25)
@given(scenarios, st.integers(0, 2**32))
@pytest.mark.slow
def test_a_drawn_nemesis_is_drawn_once(scenario, seed):
    drawn = expand(scenario, seed)
    assert expand(scenario, seed) == drawn
    assert expand(drawn, seed + 1) is drawn


@pytest.mark.slow
def test_another_seed_draws_other_faults_and_in_time_every_form():
    scenario = scenario_of(every="1s")
    found = [expand(scenario, seed).events for seed in range(40)]
    assert len({str(events) for events in found}) == 40
    verbs = {event.verb for events in found for event in events}
    assert verbs >= {"crash", "pause", "slow", "partition", "link", "disk", "clock", "scale"}
    # a run has some kinds and does without others
    assert min(len({event.verb for event in events}) for events in found) <= 2


@pytest.mark.slow
def test_without_a_quorum_to_keep_more_is_broken():
    scenarios = [scenario_of(managers=3, quorum=False, every="1s"), scenario_of(managers=3)]
    free, kept = (
        [keeps_quorum(expand(scenario, seed)) for seed in range(15)] for scenario in scenarios
    )
    assert all(kept)
    assert not all(free)


def test_a_quorum_that_the_scenario_breaks_itself_is_not_broken_further():
    own = "{at: 0s, crash: [m1, m2]}"
    for seed in range(9):
        drawn = expand(scenario_of(events=own), seed).drawn_events
        hurt = {
            name
            for event in drawn
            if isinstance(event.action, actions.Crash | actions.Pause)
            for name in names(scenario_of(), event.action.target)
        }
        assert not hurt & {"m3", "m4", "m5"}


# ── what events are known to do ──────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("events", "most"),
    [
        ("{at: 1s, crash: m1, for: 5s}, {at: 3s, pause: m2, for: 5s}", 2),
        ("{at: 1s, crash: m1, for: 5s}, {at: 9s, pause: m2, for: 5s}", 2),
        ("{at: 1s, crash: m1, for: 5s}, {at: 14s, pause: m2, for: 5s}", 1),
        ("{at: 1s, crash: m1}, {at: 90s, pause: m2, for: 5s}", 2),
        ("{at: 1s, crash: m1}, {at: 9s, restart: m1}, {at: 90s, pause: m2, for: 5s}", 1),
        ("{at: 1s, crash: leader, for: 5s}, {at: 3s, pause: m2, for: 5s}", 2),
        ("{id: a, at: 1s, note: x}, {after: a + 2s, crash: 'random(2, managers)', for: 1s}", 2),
        ("{at: 1s, partition: [[m1, w1], [m2, m3]], for: 1s}", 1),
        ("{at: 1s, partition: [[m1], [m2]], for: 1s}", 2),
        ("{at: 1s, partition: leader, for: 1s}", 1),
        ("{at: 1s, partition: [[leader, m1, m2]], for: 1s}", 1),
        ("{at: 1s, link: {from: m1, loss: 100%, oneway: true}, for: 1s}", 1),
        ("{at: 1s, link: {from: m1, hold: true}, for: 1s}", 1),
        ("{at: 1s, link: {from: workers, loss: 100%}, for: 1s}", 0),
        ("{at: 1s, link: {loss: 5%}, for: 1s}", 0),
        ("{at: 1s, crash: workers, for: 1s}", 0),
        ("{at: 1s, disk: {target: m1, slow: 1s}, for: 1s}", 0),
        ("{at: 1s, disk: {target: m1, error: 1%}, for: 1s}", 1),
        ("{when: 'time > 5', crash: m1, for: 1s}, {at: 99s, crash: m2, for: 1s}", 2),
        ("{every: 30s, crash: m1, for: 1s}, {at: 99s, crash: m2, for: 1s}", 2),
        ("{at: 1s, crash: {target: m1, lose: disk}, for: 1s}, {at: 99s, crash: m2, for: 1s}", 2),
    ],
)
def test_simultaneously_faulty_nodes_are_counted(events, most):
    scenario = load_scenario(f"simswarm: 1\nname: x\nevents: [{events}]\n")
    assert count_peak_faulty_managers(find_outages(scenario, scenario.events)) == most
    assert keeps_quorum(scenario) == (most <= 1)


# ── whole runs ───────────────────────────────────────────────────────────────────────────────

CALM = "expect: [{converged: {after: nemesis, within: 3m}}, {leader_elected: {after: nemesis}}]"


def text(managers: int, quorum: str = "true") -> str:
    return (
        f"simswarm: 1\nname: x\n{STACK}\ncluster: {{managers: {managers}, workers: 3}}\n"
        "nemesis: {between: 20s..80s, every: 2s..9s, for: 1s..15s,\n"
        f"  pick: [crash, pause, slow, partition, link, disk, clock], keep_quorum: {quorum}}}\n"
        f"{CALM}\n"
    )


@pytest.mark.slow
@pytest.mark.parametrize("managers", [3, 5])
@pytest.mark.parametrize("seeds", sizes(6))
def test_swarms_recover_from_every_nemesis_that_leaves_them_a_quorum(seeds, managers):
    for seed in range(1, seeds + 1):
        run = simswarm.run(text(managers), seed=seed)
        assert run.verdict == "pass", (seed, run.result["expectations"])
        assert run.result["marks"]["nemesis"] == 80.0


def test_a_bundle_replays_the_same_run(tmp_path):
    run = simswarm.run(text(3), seed=5)
    with ZipFile(run.save(tmp_path / "x.swrun")) as bundle:
        locked = bundle.read("scenario.lock.yaml").decode()
    assert locked.count("id: nemesis-") == len(expand(load_scenario(text(3)), 5).drawn_events)
    # whatever the seed: its faults are written out
    assert simswarm.run(locked, seed=5).digest == run.digest
    again = load_scenario(locked)
    assert expand(again, 6).drawn_events == again.drawn_events


def test_a_fork_has_the_same_faults_up_to_its_moment_and_after():
    scenario = load_scenario(text(3))
    fork = simswarm.run(fork_scenario(scenario, 70 * SECOND, ["crash: w1"], 5), seed=5)
    told = [
        [(record.t_ns, record.get("text")) for record in run.trace if record.kind == "event"]
        for run in (simswarm.run(scenario, seed=5), fork)
    ]
    assert [one for one in told[1] if one not in told[0]] == [(70 * SECOND, "crash w1")]
    assert len(told[0]) > 9
