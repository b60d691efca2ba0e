"""A report claims no more than its experiments have shown."""

from __future__ import annotations

import pytest

from simswarm.audits.output.page.table import render_table
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.summary import summarize
from tests.audits.audited import audited

pytestmark = pytest.mark.slow
SMALL = {"managers": 1, "workers": 1}
APP = {"image": "app:1", "ports": ["80:80"]}


def format_body(report):
    return list(
        TextReport(report, summarize(report), None, width=1000, is_verbose=True).format_body()
    )


def test_a_cell_is_unknown_if_one_of_its_experiments_has_no_result(tmp_path):
    deploy = {"restart_policy": {"delay": "2h"}}
    deploy["placement"] = {"constraints": ["node.hostname == box1"]}
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"], "deploy": deploy}
    report = audited(tmp_path, {"db": db})
    assert any("the failure of w1" in line for line in report.unchecked)
    assert any(line.split()[:3] == ["db", "not", "checked"] for line in format_body(report))
    assert 'db</th><td><span class="muted">not checked' in render_table(report, summarize(report))


def test_a_partial_fix_says_what_remains(tmp_path):
    report = audited(tmp_path, {"app": APP}, cluster=SMALL)
    (fix,) = [entry.fix for entry in report.entries if entry.finding.check == "broken-release"]
    text = " ".join(" ".join(format_body(report)).split())
    assert f"With the fix, app was down for {fix.left.seconds:.0f} s." in text
