"""Random crashes, cuts, slow disks and calls: nothing acknowledged is lost, and all end equal."""

from __future__ import annotations

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.config import RaftSettings
from simswarm.swarm.model.objects import Service
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire.control import ServiceResult
from tests.searches import scale_examples
from tests.swarm.manager.manager_group import ManagerGroup, create

NAMES = ["m1", "m2", "m3"]
names = st.sampled_from(NAMES)
links = st.tuples(names, names)
actions = st.one_of(
    st.tuples(st.just("call"), names),
    st.tuples(st.just("wait"), st.integers(1, 15_000)),
    st.tuples(st.just("act"), st.integers(1, 20)),
    st.tuples(st.just("crash"), names, st.integers(0, 3)),
    st.tuples(st.just("scatter"), names, st.lists(st.integers(0, 3), min_size=3, max_size=3)),
    st.tuples(st.just("rotate"), names),
    st.tuples(st.just("boot"), names),
    st.tuples(st.just("cut"), links),
    st.tuples(st.just("heal"), links),
    st.tuples(st.just("hold"), names),
    st.tuples(st.just("free"), names),
)
logs = st.one_of(
    st.just(RaftSettings()),
    st.builds(
        RaftSettings,
        snapshot_interval=st.integers(1, 6),
        snapshot_keep=st.integers(0, 4),
        segment_bytes=st.sampled_from([100, 600]),
    ),
)
"""Managers that keep their log whole, and such that make snapshots all the time."""


class Chaos:
    """Carries a script out and remembers what clients were told."""

    def __init__(self, seed: int, raft: RaftSettings) -> None:
        self.managers = ManagerGroup(seed=seed, raft=raft)
        self.asked: dict[int, tuple[str, str, int, int]] = {}
        """Call → (manager, service, its boot, when)."""
        self.applied: dict[int, object] = {}
        self.watched: dict[str, int] = {}
        self.watch()

    def watch(self) -> None:
        for name, host in self.managers.hosts.items():
            if host.manager is not None and self.watched.get(name) != host.boots:
                self.watched[name] = host.boots
                host.manager.store.watch(Watcher(self, host.manager.store))

    def applied_there(self, changes, index: int) -> None:
        assert self.applied.setdefault(index, changes) == changes, "two managers, two histories"

    def run(self, script) -> None:
        for action, *arguments in script:
            getattr(self, f"do_{action}")(*arguments)
            self.watch()

    def do_call(self, name: str) -> None:
        if self.managers[name].manager is not None:
            service = f"s{len(self.asked)}"
            boots = self.managers[name].boots
            number = self.managers.call(name, create(service))
            self.asked[number] = (name, service, boots, self.managers.now)

    def do_wait(self, span: int) -> None:
        self.managers.advance(span * MILLISECOND)

    def do_act(self, times: int) -> None:
        for _ in range(times):
            self.managers.process_next()

    def do_crash(self, name: str, kept: int) -> None:
        self.managers.crash(name, kept=kept)

    def do_scatter(self, name: str, kept: list[int]) -> None:
        """A crash that keeps so many of the oldest pending writes of each file, keys, log,
        snapshots: files don't wait for each other."""
        host = self.managers[name]
        left = dict(zip(("keys", "wal", "snap"), kept, strict=True))
        for write in host.unsynced:
            kind = write.file.split("/")[0]
            if left[kind]:
                left[kind] -= 1
                self.managers._store(host, write)
        self.managers.crash(name)

    def do_rotate(self, name: str) -> None:
        if self.managers[name].manager is not None:
            self.managers.step(
                name,
                lambda m: (m.replica.consensus.keys.rotate(), m.replica.consensus.process_ready()),
            )

    def do_boot(self, name: str) -> None:
        if self.managers[name].manager is None:
            self.managers.boot(name)

    def do_cut(self, link: tuple[str, str]) -> None:
        self.managers.cut.add(link)

    def do_heal(self, link: tuple[str, str]) -> None:
        self.managers.cut.discard(link)

    def do_hold(self, name: str) -> None:
        self.managers[name].held = True

    def do_free(self, name: str) -> None:
        self.managers[name].held = False

    def finish(self) -> None:
        self.managers.cut.clear()
        for name in NAMES:
            self.do_free(name)
            self.do_boot(name)
        self.watch()
        self.managers.advance(90 * SECOND)


class Watcher:
    """Tells what one manager applies; taking over a snapshot is no entry."""

    def __init__(self, chaos: Chaos, store) -> None:
        self.chaos = chaos
        self.store = store

    def on_changes(self, changes, index: int) -> None:
        if not self.store.restoring:
            self.chaos.applied_there(changes, index)


@pytest.mark.slow
@settings(max_examples=scale_examples(160))
@given(st.integers(0, 1000), logs, st.lists(actions, max_size=40))
@example(0, RaftSettings(), [("call", "m2"), ("cut", ("m1", "m2")), ("wait", 1)])
def test_mgr13_nothing_acknowledged_is_lost_and_all_managers_end_equal(seed, raft, script):
    chaos = Chaos(seed, raft)
    chaos.run(script)
    chaos.finish()
    managers = chaos.managers
    states = [
        (manager.store.index, [manager.store.find(kind) for kind in KINDS.values()])
        for manager in map(managers.manager, NAMES)
    ]
    assert states[0] == states[1] == states[2]
    stored = {service.spec.name for service in managers.manager("m1").store.find(Service)}
    for number, (name, service, boots, _) in chaos.asked.items():
        answer = managers[name].replies.get(number)
        if isinstance(answer, ServiceResult):
            assert service in stored
        if managers[name].boots == boots:
            assert answer is not None, "a manager that lives answers every call"
    # and the swarm works
    assert isinstance(managers.request(managers.followers[0], create("after")), ServiceResult)
