"""The wheel has the package and its scenarios, and neither tools nor doors."""

from __future__ import annotations

from pathlib import Path

from hatchling.builders.wheel import WheelBuilder

ROOT = Path(__file__).resolve().parents[2]


def test_the_wheel_has_no_tools_and_no_doors():
    included = WheelBuilder(str(ROOT)).recurse_included_files()
    files = [Path(file.distribution_path) for file in included]
    assert Path("simswarm/scenarios/teaching/01-leader-crash.yaml") in files
    assert {file.parts[0] for file in files} == {"simswarm"}
    assert [file for file in files if {"door.py", "doors", "benchmarks"} & {*file.parts}] == []
