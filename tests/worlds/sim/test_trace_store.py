"""A long trace is spilled to disk, and reads back unchanged."""

from __future__ import annotations

import tracemalloc

import pytest

import simswarm
from simswarm.swarm.base.trace.kinds import CLASSES
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim import trace_store
from tests.records import make_full_record, make_record


def test_every_class_is_read_back_from_the_disk(monkeypatch):
    monkeypatch.setattr(trace_store, "BLOCK", 2)
    monkeypatch.setattr(trace_store, "BLOCKS_IN_MEMORY", 0)
    store = trace_store.TraceStore()
    records = [make_record(-1, "", kind) for kind in CLASSES]
    records += [make_full_record(kind, 'ü"\n') for kind in CLASSES]
    for record in records:
        store.append(record)
    assert len(store._spilled) == len(CLASSES)
    assert list(store) == records


@pytest.mark.slow
def test_a_run_with_a_spilled_trace_has_the_same_records(monkeypatch):
    whole = simswarm.run("leader-crash")
    records = list(whole._records)
    monkeypatch.setattr(trace_store, "BLOCK", 7)
    monkeypatch.setattr(trace_store, "BLOCKS_IN_MEMORY", 2)
    spilled = simswarm.run("leader-crash")
    assert list(spilled._records) == records
    assert spilled.result["trace_digest"] == whole.result["trace_digest"]
    for index in (0, 14, -1, slice(10, 40, 3), slice(-9, None)):
        assert spilled._records[index] == records[index]


@pytest.mark.slow
def test_memory_does_not_grow_beyond_the_limit(monkeypatch):
    monkeypatch.setattr(trace_store, "BLOCKS_IN_MEMORY", 1)
    store, used = trace_store.TraceStore(), []
    # `make_record` evaluates type hints, whose garbage would be measured too.
    record = make_record(0, "m1", "event")
    tracemalloc.start()
    for _ in range(6):
        for t in range(trace_store.BLOCK):
            store.append(replace(record, t_ns=t, text=f"number {t}"))
        used.append(tracemalloc.get_traced_memory()[0])
    tracemalloc.stop()
    assert used[-1] < 2 * used[0]
