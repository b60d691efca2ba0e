"""Exhaustive fault injection: a manager is killed, or its disk fails, at each effect in turn.

No acknowledged write may be lost, and no invariant violated. The script has three managers, writes,
snapshots every few entries, a follower that needs the leader's snapshot, a rotation of the data key
and a leader change. The fault hits effect n, counted over all managers, including boots and
excluding observations. The loop ends when a run finishes without reaching n.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from simswarm.check.raft.durability import PROMISE_TAGS, DurableBeforeAcknowledged
from simswarm.check.raft.safety import RaftSafety, decode_record_headers
from simswarm.swarm.base.effects import Effect, Observe, Send, Write, WriteMode, Written
from simswarm.swarm.base.records import frame, frame_file
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.config import RaftSettings
from simswarm.swarm.model.objects import Service
from simswarm.swarm.raftmember.wal import is_segment_file
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import ServiceResult
from tests.searches import sample
from tests.swarm.manager.manager_group import Host, ManagerGroup, create

TINY = RaftSettings(snapshot_interval=4, snapshot_keep=1, segment_bytes=400)
Kept = Callable[[Write], bool]
CRASHES: dict[str, Kept] = {
    "nothing pending is kept": lambda write: False,
    "all that is pending is kept": lambda write: True,
    "only the log is kept": lambda write: is_segment_file(write.file),
    "all but the log is kept": lambda write: not is_segment_file(write.file),
}
"""Name → True for the pending writes that survive the crash; files are independent."""
WRITES = ("fails and is lost", "fails and is there", "is torn")
ENOUGH = 5000


class Anomaly(ManagerGroup):
    """Managers of which one meets with something at the n-th effect, or the n-th write."""

    def __init__(self, variant: str, n: int) -> None:
        self.variant = variant
        self.n = n
        self.effects = self.writes = 0
        self.met = False
        self.pending: list[Write] = []
        """The writes that were not yet on the disk when the manager was killed."""
        self.acknowledged: list[str] = []
        self.safety = RaftSafety(lambda: self.now)
        self.durability = DurableBeforeAcknowledged(lambda: self.now)
        for invariant in (*self.safety.invariants, self.durability):
            invariant.announce = self._broken
        super().__init__(raft=TINY)

    @staticmethod
    def _broken(invariant, violation) -> None:
        raise AssertionError(f"{invariant.name}: {violation.message}")

    # ── what is watched, and what is done ────────────────────────────────────────────────────

    def boot(self, name: str) -> None:
        host = self.hosts[name]
        self._fresh = name
        super().boot(name)
        assert host.boots

    def _perform(self, host: Host) -> None:
        assert host.out is not None
        manager = host.manager
        if manager is not None and self._fresh == host.name:
            self._fresh = ""
            records = manager.replica.consensus.recovered
            self.safety.on_boot(host.name, records)
            self.durability.on_boot(host.name, records)
        effects = host.out.drain()
        if manager is not None:
            self._watch(host.name, manager.replica, effects)
        for effect in effects:
            if not isinstance(effect, Observe):
                self.effects += 1
                if self.variant in CRASHES and self.effects == self.n:
                    self._kill(host, effect)
                    return
            self._perform_effect(host, effect)

    def _watch(self, name: str, replica, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Write):
                write = replica.consensus.wal.get_plaintext_write(effect)
                if write is not None:
                    heads = decode_record_headers(write.records)
                    self.safety.on_write_requested(name, write, heads)
                    self.durability.on_write_requested(name, write, heads)
            elif isinstance(effect, Send) and codec.peek_tag(effect.frame) in PROMISE_TAGS:
                self.durability.on_send(name, effect)
        if not replica.consensus.wal.is_deferring:
            self.safety.on_step(name, replica.consensus.raw.raft)

    def _kill(self, host: Host, effect: Effect) -> None:
        """It happens before the effect or, in every second run, after it."""
        self.met = True
        if self.n % 2:
            self._perform_effect(host, effect)
        kept = CRASHES[self.variant]
        self.pending = list(host.unsynced)
        for write in self.pending:
            if kept(write):
                self._store(host, write)
        self.crash(host.name)

    def _write(self, host: Host) -> None:
        self.writes += 1
        write = host.unsynced[0]
        if self.variant in WRITES and self.writes == self.n:
            self.met = True
            if self.variant == "is torn":
                self._tear(host, write)
                self.crash(host.name)
                return
            if self.variant == "fails and is there":
                self._store(host, write)
            host.failing = "EIO"
            self.durability.on_write_completed(host.name, Written(write.token, "EIO"))
            super()._write(host)
            host.failing = None
            # where the manager half doesn't stop itself, its node does
            self.crash(host.name)
            return
        self.durability.on_write_completed(host.name, Written(write.token))
        super()._write(host)

    @staticmethod
    def _tear(host: Host, write: Write) -> None:
        """A part of it gets to the disk: of an APPEND only, anything else is atomic."""
        if write.mode is WriteMode.APPEND:
            content = b"".join(frame(record) for record in write.records)
            image = host.read_disk()
            begun = image.get(write.file) or frame_file(())
            image[write.file] = begun + content[: len(content) // 2]
            host.image = image

    # ── the script ───────────────────────────────────────────────────────────────────────────

    def play(self) -> None:
        self.put(3)
        behind = next((name for name in reversed(self.hosts) if name != self.leading()), "m3")
        self.stop(behind)
        self.put(5)
        self.start()
        self.rest(3)
        self.change_key()
        self.put(2)
        self.stop(self.leading())
        self.start()
        self.put(2)
        self.start()
        self.rest(5)
        self.n = 0  # All later effects would only repeat these rounds of heartbeats.
        self.rest(20)  # Long enough to replace a leader that was killed.

    def put(self, count: int) -> None:
        for _ in range(count):
            name = f"s{len(self.calls_made)}"
            self.calls_made.append(name)
            number = self.call(self.leading(), create(name))
            self.settle()
            answers = [host.replies.get(number) for host in self.hosts.values()]
            if any(isinstance(answer, ServiceResult) for answer in answers):
                self.acknowledged.append(name)

    @property
    def calls_made(self) -> list[str]:
        return self.__dict__.setdefault("_made", [])

    def change_key(self) -> None:
        name = self.leading()
        self.step(
            name, lambda m: (m.replica.consensus.keys.rotate(), m.replica.consensus.process_ready())
        )
        self.settle()

    def leading(self) -> str:
        """Wait for a leader and return its name; restart killed managers if that takes long."""
        for _ in range(12):
            for host in self.hosts.values():
                if host.manager is not None and host.manager.is_leader:
                    return host.name
            self.advance(10 * SECOND)
            self.start()
        raise AssertionError("nobody leads")

    def stop(self, name: str) -> None:
        if self.hosts[name].manager is not None:
            self.crash(name)

    def start(self) -> None:
        for host in self.hosts.values():
            if host.manager is None:
                self.boot(host.name)
        self.settle()

    def rest(self, seconds: int) -> None:
        self.advance(seconds * SECOND)

    # ── afterwards ───────────────────────────────────────────────────────────────────────────

    def judge(self) -> None:
        self.start()
        self.leading()
        self.rest(5)
        states = {
            name: [self.manager(name).store.find(kind) for kind in KINDS.values()]
            for name in self.hosts
        }
        assert states["m1"] == states["m2"] == states["m3"]
        names = [service.spec.name for service in self.manager("m1").store.find(Service)]
        lost = [name for name in self.acknowledged if name not in names]
        assert not lost
        assert len(names) == len(set(names))


def happen(variant: str, n: int) -> Anomaly:
    anomaly = Anomaly(variant, n)
    anomaly.play()
    anomaly.judge()
    return anomaly


def test_without_an_anomaly_the_script_covers_all_intended_steps():
    anomaly = happen("nothing pending is kept", ENOUGH)
    assert not anomaly.met
    assert len(anomaly.acknowledged) == 12
    records = [
        record for host in anomaly.hosts.values() for record in host.records("raft.snapshot")
    ]
    actions = {record["action"] for record in records}
    assert actions == {"made", "installed"}
    terms = [
        host.manager.replica.consensus.raw.raft.term
        for host in anomaly.hosts.values()
        if host.manager
    ]
    assert max(terms) > 1
    assert 300 < anomaly.effects < ENOUGH


def kill_in_every_way(n: int) -> bool:
    """Kill at the n-th effect, once for each different choice of writes that `CRASHES` keep.

    Return False if the script has fewer effects.
    """
    first = happen("nothing pending is kept", n)
    variants = {tuple(map(kept, first.pending)): name for name, kept in CRASHES.items()}
    for choice, variant in variants.items():
        if any(choice):
            assert happen(variant, n).met
    return first.met


@pytest.mark.slow
@pytest.mark.parametrize("start", sample([1, 2, 3, 4]))
def test_whatever_effect_a_manager_is_killed_at_nothing_acknowledged_is_lost(start):
    n = start
    while kill_in_every_way(n):
        n += 4
    assert n > 300


@pytest.mark.slow
@pytest.mark.parametrize("start", sample([1, 2, 3, 4]))
@pytest.mark.parametrize("variant", WRITES)
def test_whatever_write_fails_nothing_acknowledged_is_lost(variant, start):
    n = start
    while happen(variant, n).met:
        n += 4
    assert n - 4 >= 90  # the last write that has failed
