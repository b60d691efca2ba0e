"""Hunts of the correct code are counted and reported, and continue after an interruption."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from simswarm.hunt.mutants import planted
from simswarm.parallel.executor import Workers
from tools.benchmarks import alarms


@pytest.mark.slow
def test_alarms_are_reported_once_and_finished_hunts_not_repeated(tmp_path):
    told: list[str] = []
    with ThreadPoolExecutor(1) as pool:
        workers = Workers(pool, 1)
        assert alarms.hunt("consensus", 10, tmp_path, workers, told.append) == 0
        assert "10 of 10 hunts, 0 alarms" in told.pop()
        with planted("D03"):  # the code is wrong
            assert alarms.hunt("consensus", 10, tmp_path, workers, told.append) == 0
            count = alarms.hunt("consensus", 20, tmp_path, workers, told.append)
    found = [line for line in told if line.startswith("ALARM")]
    assert len(found) == count > 0
    assert "simswarm hunt --seeds" in found[0]
