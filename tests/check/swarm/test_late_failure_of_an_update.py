"""An update ignores a failure that is older than `monitor` when its last slot is done."""

import pytest

from simswarm.hunt.swarm.failures import run_scenario
from tools.benchmarks.catalogues import CONTROLS


@pytest.mark.slow
def test_a_start_first_update_may_complete_beside_an_old_task():
    target = CONTROLS["control-plane"].control["control-plane"]
    outcome = run_scenario(target.scenario(55002478))
    assert outcome.failures == ()
    records = [one for one in outcome.run.trace if one.get("service", None) == "s9"]
    completed = next(one.t for one in records if one.get("to", None) == "completed")
    assert any(one.t > completed and one.get("image", None) == "good:1" for one in records)
