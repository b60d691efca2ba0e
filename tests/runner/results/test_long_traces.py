"""Commands write and read a long trace without holding all of its records."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable
from dataclasses import replace
from random import Random

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.files import userfiles
from simswarm.runner.results.bundle import Bundle
from simswarm.worlds.sim import trace_store
from tests.records import make_record

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 1}
until: 4s
stack: {services: {web: {image: "n:1", deploy: {replicas: 2}}}}
events: [{at: 3s, crash: w1}]
"""
RECORDS, SIZE = 1_000, 10_000


@pytest.fixture(scope="module")
def short():
    return simswarm.run(SCENARIO)


def padded(done, texts):
    records = [make_record(4 * 10**9, "m1", "live.host_fault", (("text", text),)) for text in texts]
    return replace(done, _records=[*done.trace, *records])


def peak_of(work: Callable[[], object]) -> int:
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "written"),
    [("plot --out figure.csv", "figure.csv"), ("view --out page.html", "page.html")],
)
def test_a_command_holds_a_part_of_the_trace(short, tmp_path, monkeypatch, words, written):
    monkeypatch.chdir(tmp_path)
    short.save("run.swrun")
    assert run([*words.split(), "run.swrun"]) == 0
    expected = (tmp_path / written).read_bytes()
    (tmp_path / written).unlink()
    padded(short, ["a" * SIZE] * RECORDS).save("run.swrun")
    monkeypatch.setattr(trace_store, "BLOCK", 10)
    monkeypatch.setattr(trace_store, "BLOCKS_IN_MEMORY", 1)
    assert peak_of(lambda: run([*words.split(), "run.swrun"])) < RECORDS * SIZE / 2
    assert (tmp_path / written).read_bytes() == expected


@pytest.mark.slow
def test_saving_does_not_hold_the_packed_trace(short, tmp_path):
    random = Random(1)
    long = padded(short, [random.randbytes(SIZE // 2).hex() for _ in range(RECORDS // 2)])
    path = tmp_path / "run.swrun"
    assert peak_of(lambda: long.save(path)) < path.stat().st_size / 2
    assert Bundle(path).trace() == list(long.trace)


def test_a_large_bundle_may_hold_more_records_than_a_small_one(short, tmp_path, monkeypatch):
    bundle = Bundle(short.save(tmp_path / "run.swrun"))
    monkeypatch.setattr(userfiles, "MAX_UNPACKED_LINES", 10)
    monkeypatch.setattr(userfiles, "MAX_UNPACKED_BYTES", 3_000)
    monkeypatch.setattr(userfiles, "PACKED_STEP", 100)
    assert len(list(bundle.lines())) == len(short.trace) > 10
