"""The results for CI include the caveats of the verdict, and the places of skipped services."""

from dataclasses import replace

from simswarm.audits.output.ci_outcomes import build_ci_outcomes
from simswarm.audits.report import Threshold
from tests.audits.audited import audited

OVERSIZED = {"app": {"image": "app:1", "deploy": {"replicas": 1000}}}


def test_caveats_are_warnings_except_for_the_list_of_old_files(tmp_path):
    caveats = ("scaled to 0 replicas: db",)
    report = audited(tmp_path, OVERSIZED)
    report = replace(report, unchecked=(), caveats=caveats, compared_files=("old.yml",))
    assert report.verdict_notes == ("compared with old.yml: only new findings fail", *caveats)
    (outcome,) = build_ci_outcomes(report, Threshold())
    assert (outcome.status, outcome.message) == ("warning", caveats[0])


def test_a_skipped_service_has_its_file_and_line(tmp_path):
    (outcome,) = build_ci_outcomes(audited(tmp_path, OVERSIZED), Threshold())
    lines = (tmp_path / "stack.yml").read_text().splitlines()
    assert outcome.place.file.endswith("stack.yml")
    assert "app:" in lines[outcome.place.line - 1]
