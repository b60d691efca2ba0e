"""The pytest plugin reports every swarm of a failed test or example."""

from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.testing import hooks
from simswarm.testing.failures import get_runs, save_if_test_fails


def test_every_swarm_of_a_test_is_saved(new_swarm, request, monkeypatch, tmp_path):
    monkeypatch.setattr(request.config.option, "simswarm_runs", str(tmp_path))
    new_swarm(1, 0).advance(1)
    new_swarm(1, 1).advance(1)
    lines, _ = hooks._build_report_lines(request.node, AssertionError())
    assert {"swarm 1 of 2", "swarm 2 of 2"} <= set(lines)
    assert len(list(tmp_path.glob("*.swarm.yaml"))) == 2


@given(st.integers())
@settings(max_examples=3, database=None, deadline=None)
def test_only_the_runs_of_the_latest_example_are_kept(number):
    runs = [object(), object()]
    for run in runs:
        save_if_test_fails(run)
    assert get_runs() == runs
