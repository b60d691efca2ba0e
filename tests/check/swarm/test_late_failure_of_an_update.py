"""An update ignores a failure that is older than `monitor` when its last slot is done."""

import pytest

from simswarm.scenario.loading.load import load_scenario
from tests.paths import DATA
from tools.fuzz.target import build_target

SCENARIO = DATA / "late-update-failure.yaml"


@pytest.mark.slow
def test_a_start_first_update_may_complete_beside_an_old_task():
    outcome = build_target().play(load_scenario(SCENARIO))
    assert outcome.failures == ()
    records = [record for record in outcome.run.trace if record.get("service", None) == "s9"]
    completed = next(record.t_ns for record in records if record.get("to", None) == "completed")
    assert any(
        record.t_ns > completed and record.get("image", None) == "good:1" for record in records
    )
