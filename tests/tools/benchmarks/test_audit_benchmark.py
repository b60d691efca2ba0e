"""The audit's benchmark measures only complete audits, and fails above its limit."""

import pytest

from tools.benchmarks import audit


@pytest.mark.parametrize(("seconds", "code"), [(69.0, 0), (71.0, 1)])
def test_the_benchmark_fails_above_a_ratio_of_seven(monkeypatch, capsys, seconds, code):
    costs = {"stack-8.yml": audit.Cost(10.0, 60), "stack-40.yml": audit.Cost(seconds, 260)}
    monkeypatch.setattr(audit, "measure", lambda stack: costs[stack.name])
    assert audit.main([]) == code
    assert f"ratio: {seconds / 10}" in capsys.readouterr().out


@pytest.mark.slow
def test_an_audit_that_ends_with_an_error_is_not_measured(tmp_path):
    with pytest.raises(SystemExit, match="ended with code 2"):
        audit.measure(tmp_path / "missing.yml")
