"""TLC accepts the traces of managers, and refuses steps that the Raft specification forbids."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path

import pytest

from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import Entry, EntryKind
from tests.searches import sample
from tools.tla.__main__ import main
from tools.tla.export import record_raft_events
from tools.tla.module import EntryPayloadIds, Event

HEAD = """
simswarm: 1
name: formal
cluster: {managers: 3, workers: 1}
until: 45s
stack: {services: {web: {image: nginx, deploy: {replicas: 2}}}}
events:
"""
RUNS = {
    "a leader that is cut off and written to": """
  - {at: 5s, partition: m1, for: 22s}
  - {at: 6s, docker: --host m1 service create --name lost nginx}
  - {at: 25s, docker: --host m2 service create --name kept nginx}
""",
    "crashes": """
  - {at: 5s, crash: m1}
  - {at: 35s, restart: m1}
""",
    "slow disks and lost writes": """
  - {at: 2s, disk: {target: all, slow: 800ms}}
  - {at: 6s, docker: service create --name late nginx}
  - {at: 6400ms, crash: {target: m2, lose: unsynced}}
  - {at: 12s, restart: m2}
  - {at: 20s, crash: {target: m1, lose: unsynced}}
  - {at: 40s, restart: m1}
""",
    "a bad network": """
  - {at: 1s, link: {loss: 20%, duplicate: 10%, reorder: 10%}, for: 40s}
  - {at: 5s, docker: service create --name late nginx}
""",
    "snapshots": """
  - {at: 1s, partition: m3, for: 7s}
  - {at: 2s, docker: service create --name many --replicas 8 nginx}
  - {at: 8100ms, crash: {target: m3, lose: unsynced}, for: 1s}
  - {at: 12s, scale: {web: 5}}
  - {at: 20s, crash: all, for: 1s}
""",
}
ANYTHING = """  - {every: 7s, docker: service update --force web}
nemesis:
  {between: 5s..40s, every: 2s..8s, for: 1s..15s, pick: [crash, pause, slow, partition, link]}
"""
TINY = "raft: {snapshot_interval: 10, log_entries_for_slow_followers: 2}"
SHORT = "a leader that is cut off and written to"
"""Belongs to the quick suite; every run of TLC takes seconds."""


def slow(value: object) -> object:
    return pytest.param(value, marks=pytest.mark.slow)


Judge = Callable[[Sequence[Event]], tuple[bool, str]]


@cache
def events_of(name: str) -> tuple[Event, ...]:
    text = HEAD + RUNS[name]
    if name == "snapshots":
        text = text.replace("workers: 1}", f"workers: 1, {TINY}}}")
    return tuple(record_raft_events(load_scenario(text)).events)


def shortened(events: Sequence[Event]) -> list[int]:
    """Return the steps in which a member's log lost entries."""
    begun = dict(events[0].fields)["log"].count("<<") - 1
    lengths = dict.fromkeys(("m1", "m2", "m3"), begun)
    found = []
    for at, event in enumerate(events):
        fields = dict(event.fields)
        if "tail" in fields and int(fields["tail"][2:].split(",")[0]) <= lengths[event.member]:
            found.append(at)
        if "see" in fields:
            lengths[event.member] = int(fields["see"].split(", ")[-2])
    return found


@pytest.mark.slow
def test_the_runs_contain_the_intended_events() -> None:
    assert shortened(events_of("a leader that is cut off and written to"))
    actions = [event.action for event in events_of("snapshots")]
    assert "install" in actions
    assert any(
        "|-> 0" not in dict(event.fields)["d"].split("base")[0][-9:]
        for event in events_of("snapshots")
        if event.action == "restart"
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", sample(RUNS))
def test_a_run_follows_the_specification(name: str, judge: Judge) -> None:
    events = events_of(name)
    accepted, said = judge(events)
    assert accepted, said[-3000:]
    assert f"{len(events) + 1} distinct states found" in said


def test_observing_changes_nothing() -> None:
    from simswarm.runner.runner import play

    scenario = load_scenario(HEAD + RUNS["crashes"])
    assert record_raft_events(scenario).digest == play(scenario).digest


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample([3, 4]))
def test_runs_with_random_faults_follow_the_specification(seed: int, judge: Judge) -> None:
    text = (HEAD + ANYTHING).replace("workers: 1}", f"workers: 1, {TINY}}}")
    accepted, said = judge(record_raft_events(load_scenario(text, {"seed": seed})).events)
    assert accepted, said[-3000:]


def test_events_outside_the_specification_are_refused() -> None:
    lost = "  - {at: 5s, crash: {target: w1, lose: disk}, for: 2s}\n"
    assert record_raft_events(load_scenario(HEAD + lost)).events
    contents = EntryPayloadIds()
    assert contents.encode_entry(Entry(1, 2, b"x")) == (1, 1)
    with pytest.raises(Unsupported, match="the managers changed"):
        contents.encode_entry(Entry(1, 3, b"y", EntryKind.CONFIG))


@pytest.mark.slow
def test_the_tool_writes_a_run_as_modules(tmp_path: Path) -> None:
    file, folder = tmp_path / "crashes.yaml", tmp_path / "tla"
    file.write_text(HEAD + RUNS["crashes"])
    assert main([str(file), str(folder)]) == 0
    assert sorted(path.name for path in folder.iterdir()) == [
        "RaftTrace.cfg",
        "RaftTrace.tla",
        "RunTrace.tla",
        "SwarmRaft.tla",
    ]
    events = events_of("crashes")
    assert (folder / "RunTrace.tla").read_text().count("[a |-> ") == len(events)


# ── planted lies ──────────────────────────────────────────────────────────────────────────────


def with_field(event: Event, name: str, value: str) -> Event:
    fields = tuple((key, value if key == name else old) for key, old in event.fields)
    return replace(event, fields=fields)


def place(events: Sequence[Event], action: str, which: int = 0) -> int:
    return [at for at, event in enumerate(events) if event.action == action][which]


def closing(events: Sequence[Event], at: int) -> int:
    """Return the event that ends the step of this one, with the member's state."""
    member = events[at].member
    return next(
        later
        for later in range(at, len(events))
        if events[later].member == member and "see" in dict(events[later].fields)
    )


def another_vote(events: list[Event]) -> int:
    at = closing(events, place(events, "grant", -1))
    see = dict(events[at].fields)["see"]
    (voted,) = re.findall(r'"(m\d)"', see)
    other = next(name for name in ("m1", "m2", "m3") if name not in (voted, events[at].member))
    events[at] = with_field(events[at], "see", see.replace(f'"{voted}"', f'"{other}"'))
    return at


def early_commit(events: list[Event]) -> int:
    at = place(events, "commit", 5)
    number = int(dict(events[at].fields)["n"])
    events[at] = with_field(events[at], "n", str(number + 1))
    return at


def kept_too_much(events: list[Event]) -> int:
    """Keep entries that a new leader has overwritten."""
    at = shortened(events)[0]
    tail = dict(events[at].fields)["tail"]
    start = int(tail[2:].split(",")[0])
    events[at] = with_field(events[at], "tail", tail.replace(f"<<{start},", f"<<{start + 1},", 1))
    return at


def second_leader(events: list[Event]) -> int:
    at = place(events, "lead", -1)
    rival = next(name for name in ("m2", "m3") if name != events[at].member)
    events.insert(at + 1, Event(events[at].at, "lead", rival))
    return at + 1


def forgotten_promise(events: list[Event]) -> int:
    """Send an acknowledgement before the entries are on disk."""
    member = "m2"
    synced = [at for at, e in enumerate(events) if e.action == "synced" and e.member == member]
    at = next(
        at for at in synced if events[at + 1].action == "send" and '"ack"' in events[at + 1].message
    )
    events[at], events[at + 1] = events[at + 1], events[at]
    return at


@pytest.mark.slow
@pytest.mark.parametrize(
    "lie",
    [
        kept_too_much,
        *map(slow, (another_vote, early_commit, second_leader, forgotten_promise)),
    ],
)
def test_a_changed_event_is_refused_at_its_location(
    lie: Callable[[list[Event]], int], judge: Judge
) -> None:
    events = list(events_of(SHORT))
    at = lie(events)
    accepted, said = judge(events)
    assert not accepted
    assert "Deadlock reached" in said
    assert f"{at + 1} distinct states found" in said
