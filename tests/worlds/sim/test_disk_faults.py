"""Each disk fault has its specified effect, and a disabled fault consumes no randomness."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import recover
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.worlds.sim.distributions import Draws, Fixed, Uniform, sampler
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.disk import Disk, DiskFault

FSYNC = MILLISECOND
APPEND, REPLACE, REMOVE = WriteMode.APPEND, WriteMode.REPLACE, WriteMode.REMOVE


class Counted(Draws):
    """Draws, counted."""

    def __init__(self, seed):
        super().__init__(Entropy(seed))
        self.count = 0

    def next(self):
        self.count += 1
        return super().next()


class Bench:
    """A disk, and what it told."""

    def __init__(self, seed=1, fault=None):
        self.env = SimEnvironment()
        self.told = {}
        self.took = []
        self.token = 0
        self.draws = Counted(seed)
        self.disk = Disk(self.env, self.draws, sampler(Fixed(FSYNC)), self)
        if fault is not None:
            self.disk.fault = fault

    def on_write_completed(self, write, error):
        self.told[write.token] = error

    def write(self, *records, file="wal", mode=APPEND):
        """Write and wait; how long it took."""
        self.token += 1
        self.disk.write(Write(file, mode, records, self.token))
        begun = self.env.now
        while self.token not in self.told:
            self.env.step()
        self.took.append(self.env.now - begun)
        return self.told[self.token]

    def pend(self, *records, file="wal", mode=APPEND):
        """Write, and don't wait."""
        self.token += 1
        self.disk.write(Write(file, mode, records, self.token))

    def records(self, file="wal"):
        image = self.disk.load()
        return recover(image[file], file).records if file in image else None


def numbered(count):
    return [number.to_bytes(4, "big") for number in range(count)]


def test_a_sound_disk_takes_no_draw_for_faults():
    bench = Bench()
    for record in numbered(50):
        bench.write(record)
    assert bench.draws.count == 0
    bench.disk.fault = DiskFault()
    bench.write(b"x")
    assert bench.draws.count == 0


def test_an_ended_fault_has_no_effect():
    bench = Bench(fault=DiskFault(failing=1_000_000, slow=SECOND))
    bench.disk.fault = DiskFault()
    assert bench.write(b"x") is None
    assert bench.took == [FSYNC]


@pytest.mark.parametrize("share", [20_000, 300_000, 1_000_000])
@pytest.mark.slow
def test_the_configured_share_of_fsyncs_fails(share):
    bench = Bench(fault=DiskFault(failing=share))
    errors = [bench.write(b"x", file=f"f{number}") for number in range(8000)]
    failed = [error for error in errors if error is not None]
    assert abs(len(failed) / 8000 - share / 1_000_000) < 0.03
    assert all("Input/output error" in error for error in failed)


def test_a_file_whose_fsync_failed_once_fails_until_the_next_boot():
    bench = Bench(fault=DiskFault(failing=1_000_000))
    assert bench.write(b"a") == "wal: Input/output error"
    bench.disk.fault = DiskFault()
    assert bench.write(b"b") == "wal: Input/output error"
    bench.disk.crash("nothing")
    bench.disk.load()
    assert bench.write(b"c") is None


def test_a_drawn_slowness_lies_in_its_range_and_fills_it():
    bench = Bench(fault=DiskFault(slower=Uniform(20 * MILLISECOND, 50 * MILLISECOND)))
    for record in numbered(1000):
        bench.write(record)
    extra = [took - FSYNC for took in bench.took]
    assert 20 * MILLISECOND <= min(extra) < 21 * MILLISECOND
    assert 49 * MILLISECOND < max(extra) <= 50 * MILLISECOND
    assert abs(sum(extra) / 1000 - 35 * MILLISECOND) < MILLISECOND


# ── damage ──────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("seed", range(10))
def test_damage_is_always_detected_because_it_cannot_look_like_a_torn_write(seed):
    bench = Bench(seed)
    for record in numbered(100):
        bench.write(record, file="wal/1")
    bench.write(b"one", file="other")
    hit = bench.disk.damage(1, ["wal/"])
    assert len(hit) == 1
    with pytest.raises(StorageCorrupt, match="wal/1: record"):
        bench.records("wal/1")
    assert bench.records("other") == (b"one",)


def test_damage_hits_its_share_and_never_the_last_record():
    bench = Bench()
    for record in numbered(2000):
        bench.write(record)
    hit = bench.disk.damage(250_000, [""])
    assert abs(len(hit) / 2000 - 0.25) < 0.03
    assert "wal, record 2000" not in hit
    assert bench.disk.damage(1_000_000, ["wal"])[-1] == "wal, record 1999"


def test_damage_has_no_effect_on_a_file_with_at_most_one_record():
    bench = Bench()
    bench.write(b"only")
    assert bench.disk.damage(1_000_000, [""]) == []
    assert bench.records() == (b"only",)
