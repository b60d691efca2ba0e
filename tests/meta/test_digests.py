"""The pinned results cover every shipped scenario, and they detect a change of behavior."""

from simswarm.swarm.base.model_version import MODEL_VERSION
from simswarm.swarm.manager.dispatcher import status
from tests.digests import HINT, describe_changes, read_baseline, run_scenario, shipped

SCENARIO = "scenarios/teaching/01-leader-crash.yaml"


def test_every_shipped_scenario_is_pinned_under_the_current_model_version():
    baseline = read_baseline()
    hint = "run `python -m tests.digests --update`"
    assert baseline.model_version == MODEL_VERSION, hint
    assert list(baseline.scenarios) == shipped(), hint


def test_a_scenario_has_its_pinned_result():
    assert run_scenario(SCENARIO) == read_baseline().scenarios[SCENARIO], HINT


def test_a_changed_timer_is_detected(monkeypatch):
    monkeypatch.setattr(status, "STATUS_BATCH_INTERVAL", 2 * status.STATUS_BATCH_INTERVAL)
    changes = describe_changes(read_baseline(), {SCENARIO: run_scenario(SCENARIO)})
    assert changes == [f"CHANGED  {SCENARIO}: digest, trace_digest"]
