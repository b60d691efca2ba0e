"""A fix whose trial can't be loaded or run is dropped; its finding and the other fixes stay."""

from dataclasses import replace

import pytest

from simswarm.audits import auditor
from simswarm.audits.experiments import jobs
from simswarm.audits.experiments.kinds import TaskExit
from tests.audits.audited import audited, run_only

BROKEN = ("never-restarted", "a")


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{("no_such_key",): 1}, {("hostname",): "fails-to-run"}])
@run_only(TaskExit)
def test_only_the_fix_whose_trial_fails_is_dropped(tmp_path, monkeypatch, keys):
    build_proposals, observe = auditor.build_proposals, jobs.observe

    def spoil_proposal(*arguments):
        proposals = build_proposals(*arguments)
        return proposals | {BROKEN: replace(proposals[BROKEN], keys=keys)}

    def fail_to_run(job):
        if "fails-to-run" in repr(job):
            raise RuntimeError("a bug")
        return observe(job)

    monkeypatch.setattr(auditor, "build_proposals", spoil_proposal)
    monkeypatch.setattr(jobs, "observe", fail_to_run)
    server = {"image": "nginx:1", "deploy": {"restart_policy": {"condition": "none"}}}
    services = {"a": server | {"ports": ["80:80"]}, "b": server | {"ports": ["81:80"]}}
    report = audited(tmp_path, services, cluster={"managers": 1, "workers": 0})
    entries = {entry.finding.key: entry for entry in report.entries}
    assert entries[BROKEN].fix is None
    assert "could not be tested" in entries[BROKEN].advice
    assert entries["never-restarted", "b"].fix.holds
