"""The actions `backup` and `restore`, and `input` of a `docker` event."""

from __future__ import annotations

import pytest

import simswarm
from tests.paths import DATA


@pytest.mark.slow
@pytest.mark.parametrize("name", ["only-manager", "three-managers", "locked"])
def test_a_restore_ends_as_recorded_on_docker(name):
    run = simswarm.run(DATA / "restores" / f"{name}.yaml", seed=1)
    assert run.verdict == "pass"
