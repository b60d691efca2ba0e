"""An interrupted audit classifies the findings that it has so far like a complete one."""

import pytest

from simswarm.audits import auditor
from simswarm.audits.checks.limitations import NO_ROLLBACK
from tests.audits.audited import audited


@pytest.mark.slow
@pytest.mark.parametrize("step", ["build_proposals", "try_proposals"])
def test_a_limitation_stays_one_after_ctrl_c(tmp_path, monkeypatch, step):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(auditor, step, interrupt)
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    report = audited(tmp_path, {"db": db}, cluster={"managers": 1, "workers": 0})
    (entry,) = (entry for entry in report.entries if entry.finding.check == "broken-release")
    assert report.is_interrupted
    assert (entry.is_actionable, entry.advice) == (False, NO_ROLLBACK)
