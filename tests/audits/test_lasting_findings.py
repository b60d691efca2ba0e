"""A finding of the deploy doesn't hide a new finding of the stack that has the same check."""

from __future__ import annotations

import pytest

from simswarm.audits.auditor import Auditor
from tests.audits.audited import InProcess, subject_of


@pytest.mark.slow
def test_a_loss_in_the_deploy_also_names_the_volume_that_stays_unused(tmp_path):
    versions = []
    for image in ("postgres:18", "postgres:16"):
        (folder := tmp_path / image[-2:]).mkdir()
        db = {"image": image, "volumes": ["data:/var/lib/postgresql/data"]}
        versions.append(subject_of(folder, {"db": db}, cluster={"managers": 1, "workers": 0}))

    report = Auditor(InProcess()).audit(*versions)

    (entry,) = (entry for entry in report.entries if entry.finding.severity == "data")
    assert entry.finding.message.startswith("this deploy")
    assert "since its volume is at /var/lib/postgresql/data" in entry.finding.cause
    assert entry.advice.startswith("keep the old version, or dump the data")
    assert "a volume at /var/lib/postgresql " in entry.advice
