"""The default report has one block per cause, and only actionable findings decide the verdict."""

from __future__ import annotations

from dataclasses import replace

import pytest

from simswarm.analysis.audit.output.ci_outcomes import build_ci_outcomes
from simswarm.analysis.audit.output.text_report import TextReport
from simswarm.analysis.audit.report import Threshold
from simswarm.analysis.audit.summary import summarize
from tests.analysis.audit.audited import audited

pytestmark = pytest.mark.slow
SERVICES = {
    "web": {"image": "nginx:1", "ports": ["80:80"]},
    "mail": {"image": "mail:1"},
    "queue": {"image": "queue:1", "ports": ["81:80"]}
    | {"deploy": {"restart_policy": {"condition": "on-failure"}}},
    "db": {
        "image": "postgres:16",
        "volumes": ["data:/var/lib/postgresql/data"],
        "deploy": {"placement": {"constraints": ["node.hostname == m1"]}},
    },
}


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    cluster = {"managers": 3, "workers": 0}
    return audited(tmp_path_factory.mktemp("stack"), SERVICES, cluster=cluster)


def only(report, service):
    entries = tuple(entry for entry in report.entries if entry.finding.service == service)
    return replace(report, entries=entries)


def test_the_table_comes_first_and_the_defaults_come_once_and_last(report):
    lines = list(TextReport(report, summarize(report), None).format_short())
    text = "\n".join(lines)
    assert lines[0].startswith("downtime")
    assert text.count("by default, a broken release") == 1
    assert text.index("[never-restarted]") < text.index("by default, a broken release")
    assert text.count("failure_action: rollback") == 1
    assert all(finding.check in text for finding in report.findings)
    (line,) = [line for line in lines if "single-node" in line]
    assert line == "limit   db: down while the node with the data is down [single-node, patching]"


def test_brief_downtimes_share_a_line_unless_they_fail_the_audit(report):
    brief = summarize(report).brief_downtimes
    assert set(brief.services) == {"queue", "mail"}
    assert summarize(report, Threshold("blip", is_strict=True)).brief_downtimes is None


def test_the_default_report_says_that_it_omits_assumptions(report):
    def format_short(*omitted):
        changed = replace(report, routine_assumptions=omitted)
        return "\n".join(TextReport(changed, summarize(changed), None).format_short())

    assert "-v lists 2 further assumptions" in format_short("one", "two")
    assert "further assumption" not in format_short()


def test_the_verbose_report_has_every_finding_and_assumption(report):
    text = TextReport(report, summarize(report), None, width=10_000)
    lines = "\n".join(text.format_verbose())
    assert all(finding.message in lines for finding in report.findings)
    assert all(assumption in lines for assumption in report.assumptions)


def test_limitations_fail_only_a_strict_audit(report):
    limited, strict = only(report, "db"), Threshold(is_strict=True)
    assert {finding["actionable"] for finding in limited.to_json()["findings"]} == {False}
    assert summarize(limited, Threshold("blip")).verdict == "pass"
    assert summarize(limited, strict).verdict == "fail"
    assert summarize(only(report, "web")).verdict == "fail"
    assert "failed" not in {outcome.status for outcome in build_ci_outcomes(limited, Threshold())}
    assert "failed" in {outcome.status for outcome in build_ci_outcomes(limited, strict)}


def test_an_unchecked_part_makes_a_passing_audit_undecided(report):
    assert summarize(replace(only(report, "db"), unchecked=("x",))).verdict == "undecided"
    assert summarize(replace(report, unchecked=("x",))).verdict == "fail"


def test_verbose_headlines_mark_the_limitations(report):
    lines = TextReport(report, summarize(report), None, width=10_000).format_verbose()
    outages = [line for line in lines if line.startswith("OUTAGE")]
    assert any("[single-node] (limitation)" in line for line in outages)
    assert all("(limitation)" not in line for line in outages if "[never-restarted]" in line)


def test_ci_results_mark_the_findings_that_are_not_new(report):
    first, *others = report.entries
    compared = replace(report, entries=(replace(first, is_new=False), *others))
    old, new, *_ = build_ci_outcomes(compared, Threshold())
    assert "(not new)" in old.message
    assert "(not new)" not in new.message
