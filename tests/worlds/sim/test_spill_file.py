"""A disk's records are the same whether they are in memory or spilled to a file."""

from __future__ import annotations

import gc
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.worlds.sim.machine import spill_file
from simswarm.worlds.sim.machine.spill_file import LARGE, Records, SpillFile

SIZES = st.sampled_from([0, 1, 100, LARGE - 1, LARGE, LARGE + 1, 3 * LARGE])
written = st.lists(st.lists(st.tuples(SIZES, st.integers(0, 255)), max_size=3), max_size=4)


@given(written, written)
def test_added_records_read_back(one, other):
    """Two files of one disk, written in turns."""
    common = SpillFile()
    files, expected = (Records(common), Records(common)), ([], [])
    for appends in (one, other, one):
        for number, append in enumerate(appends):
            records = [bytes([value]) * size for size, value in append]
            before = files[number % 2].copy()
            files[number % 2].add(records)
            assert list(before) == expected[number % 2]
            expected[number % 2].extend(records)
    for file, wanted in zip(files, expected, strict=True):
        assert len(file) == len(wanted)
        assert list(file) == wanted
        assert [file[number] for number in range(len(file))] == wanted


def test_without_disk_space_records_stay_in_memory(monkeypatch: pytest.MonkeyPatch):
    def refuse() -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(spill_file, "_create_temporary_file", refuse)
    records = [b"a" * LARGE, b"b"]
    assert list(Records(SpillFile(), records)) == records


@pytest.mark.slow
def test_a_file_in_a_cycle_of_garbage_is_closed_without_a_warning(monkeypatch):
    warned = []
    monkeypatch.setattr(sys, "unraisablehook", warned.append)
    file = spill_file._create_temporary_file()  # the collector finalizes older objects first
    monkeypatch.setattr(spill_file, "_create_temporary_file", [file].pop)
    disk = SpillFile()
    disk.store(bytes(LARGE))
    cycle = [disk]
    cycle.append(cycle)
    monkeypatch.setattr(spill_file, "_create_temporary_file", None)
    del file, disk, cycle
    gc.collect()
    assert warned == []
