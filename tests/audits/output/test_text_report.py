"""The default report shows diagnostics and a table, and its errors decide the verdict."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from textwrap import dedent

import pytest

import simswarm
from simswarm.audits.output.ci_outcomes import build_ci_outcomes
from simswarm.audits.output.content import CONTRACT
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.report import Threshold
from simswarm.audits.summary import describe_entry, summarize
from simswarm.files.yamltext import Document
from tests.audits.audited import audited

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


def format_text(report, threshold=None, *, is_verbose=False):
    text = TextReport(report, summarize(report, threshold), None, is_verbose=is_verbose)
    return "\n".join((*text.format_body(), *text.format_verdict()))


def test_a_finding_has_its_source_line_its_evidence_and_its_fix(report):
    blocks = format_text(report, is_verbose=True).split("\n\n")
    assert "on the described swarm of 3 managers and 0 workers." in " ".join(blocks[0].split())
    (block,) = [block for block in blocks if "[never-restarted]" in block]
    headline, source, *_ = block.splitlines()
    file, number, rest = headline.split(":", 2)
    risk = "a task of queue is not replaced if it exits with code 0"
    assert rest == f" error[never-restarted]: {risk}"
    assert source == f"{number:>5} | {Path(file).read_text().splitlines()[int(number) - 1]}"
    assert "simulated: after a task exited with code 0, queue was left with 0 running" in block
    keys = {"deploy": {"restart_policy": {"condition": "any"}}}
    snippet = block.split("set for queue:\n")[1].split("   trade-off")[0]
    assert Document(dedent(snippet), "").data == keys


def test_services_with_the_same_problem_share_a_finding(report):
    (group,) = [group for group in summarize(report).shown if "new image" in group.risk]
    assert len(group.entries) == 3
    assert format_text(report).count("failure_action: rollback") == 1


@pytest.mark.parametrize(
    "threshold", [Threshold("data"), Threshold(), Threshold("blip", is_strict=True)]
)
def test_the_errors_are_the_findings_that_fail(report, threshold):
    groups = summarize(report, threshold).shown
    errors = [entry for group in groups if group.level == "error" for entry in group.entries]
    assert {entry.file_name for entry in errors} == {
        entry.file_name for entry in report.entries if threshold.is_exceeded_by(entry)
    }


def test_a_pass_shows_limitations_in_the_table_and_states_its_scope(report):
    details = format_text(only(report, "db"), is_verbose=True)
    assert re.search(r"^db +until it returns +\d+ s +\d s +until you roll back$", details, re.M)
    text = format_text(only(report, "db"))
    assert "[single-node]" not in text
    assert " - if its node fails, down until it returns: db" in text
    assert " - after a broken release, down until you roll back: db" in text
    verdict = text.partition("\nPASS  ")[2].splitlines()
    assert verdict[0] == f"0 errors, 0 warnings. {CONTRACT}"
    assert verdict[1].strip().startswith("a guess: queue needs db, which nothing calls")


def test_only_the_verbose_report_has_every_finding_and_assumption(report):
    text = " ".join(format_text(report, is_verbose=True).split())
    assert all(f"[{finding.check}]" in text for finding in report.findings)
    assert all(assumption in text for assumption in report.assumptions)
    assert "warning[single-node]" in text
    assert "no safe fix: down while the node with the data is down" in text
    assert "assumed:" not in format_text(report)


def test_a_source_line_shows_no_value_of_a_variable(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text("services: {db: {image: 'postgres:16', environment: {PASSWORD: hunter2}}}")
    text = format_text(simswarm.audit(stack, nodes=1, jobs=1), is_verbose=True)
    assert "    1 | services: {db: {image: 'postgres:16', environment…\n" in text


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


def test_a_comparison_lists_and_counts_each_new_finding_before_the_old_ones(report):
    tabulated = [entry for group in summarize(report).tabulated for entry in group.entries]
    assert {entry.finding.severity for entry in tabulated} == {"blip", "outage"}
    for new in tabulated:
        entries = tuple(replace(entry, is_new=entry is new) for entry in report.entries)
        compared = replace(report, entries=entries, is_comparison=True)
        text = format_text(compared)
        assert re.findall(r": warning\[(.*?)\]", text) == [new.finding.check]
        assert "Not new: " in text
        details = format_text(compared, is_verbose=True)
        first, *old = [
            block
            for block in details.split("\n\n")
            if "not new: " in block or ": warning[" in block
        ]
        assert f"warning[{new.finding.check}]" in first
        assert "not new: " not in first
        assert old
        assert all("not new: " in block for block in old)
        shown = [entry for group in summarize(compared).shown for entry in group.entries]
        assert f"Not new: {len(shown) - 1} findings" in text
        risks = {(entry.finding.check, describe_entry(entry, ""), entry.is_new) for entry in shown}
        assert all(f"PASS  0 errors, {len(risks)} warnings." in own for own in (text, details))


def test_ci_results_mark_the_findings_that_are_not_new(report):
    first, *others = report.entries
    compared = replace(report, entries=(replace(first, is_new=False), *others))
    old, new, *_ = build_ci_outcomes(compared, Threshold())
    assert "not new: " in old.message
    assert "not new: " not in new.message
