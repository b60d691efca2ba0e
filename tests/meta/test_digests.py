"""The pinned results cover every shipped scenario, and they detect a change of behavior."""

from simswarm.swarm.base.model_version import MODEL_VERSION
from simswarm.swarm.manager.dispatcher import status
from tests.digests import (
    HINT,
    STORIES,
    STORY_HINT,
    describe_changes,
    describe_story_changes,
    get_story_path,
    read_baseline,
    run_scenario,
    shipped,
)

SCENARIO = "scenarios/teaching/01-leader-crash.yaml"


def test_every_shipped_scenario_is_pinned_under_the_current_model_version():
    baseline = read_baseline()
    hint = "run `python -m tests.digests --update`"
    assert baseline.model_version == MODEL_VERSION, hint
    assert list(baseline.scenarios) == shipped(), hint
    assert set(STORIES.rglob("*.txt")) == set(map(get_story_path, shipped())), hint


def test_a_scenario_has_its_pinned_result_and_story():
    result, story = run_scenario(SCENARIO)
    assert result == read_baseline().scenarios[SCENARIO], HINT
    assert describe_story_changes({SCENARIO: story}) == [], STORY_HINT


def test_a_changed_timer_is_detected(monkeypatch):
    monkeypatch.setattr(status, "STATUS_BATCH_INTERVAL", 2 * status.STATUS_BATCH_INTERVAL)
    result, story = run_scenario(SCENARIO)
    changes = describe_changes(read_baseline(), {SCENARIO: result})
    assert changes == [f"CHANGED  {SCENARIO}: digest, trace_digest"]
    [diff] = describe_story_changes({SCENARIO: story})
    assert diff.startswith("--- tests/stories/teaching/01-leader-crash.txt")
