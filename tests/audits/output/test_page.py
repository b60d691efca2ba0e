"""The HTML page of an audit: its order, its links, and the moments at which its runs open."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from simswarm.audits.experiments.weakness import INDEFINITE
from simswarm.audits.output.page import document
from simswarm.audits.output.page.replay import replay_finding
from simswarm.audits.output.page.sections import Sections
from simswarm.audits.output.page.table import render_table
from simswarm.audits.report import Cell, Report
from simswarm.audits.summary import summarize
from simswarm.swarm.base.time import SECOND
from tests.audits.audited import InProcess, audited

pytestmark = pytest.mark.slow

ATTACK = '"></script><img src=x>'
SCENARIO = """\
simswarm: 1
begin: converged
until: 30s
cluster: {managers: 1, workers: 0}
stack:
  services:
    web: {image: "web:1", deploy: {restart_policy: {max_attempts: 1, delay: 1s}}}
"""


@pytest.fixture(scope="module")
def report(tmp_path_factory) -> Report:
    database = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    cluster = {"managers": 1, "workers": 2}
    return audited(tmp_path_factory.mktemp("page"), {"db": database}, cluster=cluster)


def render_body(report: Report) -> str:
    return Sections(report, summarize(report), Path("out"), {}).render()


def test_the_verdict_and_its_scope_come_first_and_the_table_follows_the_findings(report):
    body = render_body(report)
    assert body.index('class="badge fail"') < body.index("run your images") < body.index("<article")
    headings = re.findall(r"<h2>(.*?)</h2>", body)
    assert headings == [
        "Findings",
        "Own downtime of each service",
        "Other downtimes",
        "Assumptions",
    ]


def test_every_finding_occurs_once_and_the_cells_link_to_findings(report):
    body = render_body(report)
    anchors = re.findall(r'class="finding" id="(.*?)"', body)
    assert sorted(anchors) == sorted(e.file_name.removesuffix(".yaml") for e in report.entries)
    links = set(re.findall(r'href="#(.*?)"', body))
    assert {"data-left-behind-db"} <= links <= set(anchors)


def test_a_cell_without_data_loss_links_to_the_finding_of_its_column(report):
    effects = {"db": {"deploy": Cell(0, False), "broken release": Cell(INDEFINITE, False)}}
    table = render_table(replace(report, effects=effects), summarize(report))
    assert '<td class="pass"><span>keeps a task' in table
    assert '<td class="warning"><a href="#broken-release-db">until you roll back' in table
    assert table.count("not checked") == 2


def test_a_finding_has_its_line_its_fix_as_yaml_and_the_label_that_accepts_it(report):
    card = render_body(report).split("<article")[1]
    assert re.search(r"stack\.yml:\d+", card)
    assert "deploy:\n  placement: {constraints: [" in card
    assert "docker node update --label-add" in card
    assert "simswarm.accept.data-left-behind: YOUR REASON" in card


def test_text_from_a_stack_is_never_markup(report):
    first, *others = report.entries
    place = first.finding.place._replace(file=ATTACK)
    finding = replace(first.finding, impact=ATTACK, cause=ATTACK, place=place)
    entries = (replace(first, finding=finding), *(replace(e, accepted=ATTACK) for e in others))
    body = render_body(replace(report, name=ATTACK, entries=entries, unchecked=(ATTACK,)))
    assert "<img" not in body
    assert "&lt;img" in body.split("<dt>accepted</dt>")[1]


def test_a_data_finding_opens_at_the_loss_and_shows_where_the_data_is(report):
    finding = report.findings[0]
    replay = replay_finding(finding.scenario, finding.at_ns, None)
    data = json.loads(re.search(r'id="data">(.*?)</script>', replay.html)[1])
    (run,) = data["runs"]

    def list_warnings(time: int) -> set[str]:
        states = ([state for t, state in track if t <= time][-1] for _, track in run["nodes"])
        return {warning for state in states for _, warning in run["states"][state]["data"]}

    assert replay.opens_at > finding.at_ns
    assert finding.at == finding.at_ns / 1e9
    assert list_warnings(data["opening"] - 1) == {""}
    assert list_warnings(data["opening"]) == {"left behind", "empty or outdated"}


def test_a_task_that_is_never_replaced_opens_at_its_last_exit():
    exits = ", ".join(f"{{at: {at}s, container: {{target: web.1, exit: 1}}}}" for at in (3, 15))
    expectation = "{running: {service: web, at_least: 1, during: end}}"
    scenario = f"{SCENARIO}events: [{exits}]\nexpect: [{expectation}]\n"
    assert round(replay_finding(scenario, 3 * SECOND, None).opens_at / SECOND) == 15


def test_the_page_has_a_limited_number_of_runs_which_share_the_viewer(report, monkeypatch):
    monkeypatch.setattr(document, "MAX_REPLAYS", 2)
    html = document.render_audit_page(report, summarize(report), Path("out"), InProcess()).html
    assert html.count("watch at ") == 2
    assert html.count("simswarm view out/") == len(report.entries) - 2
    assert html.count("class RunView") == 1


def test_brief_downtimes_have_runs_too(report):
    entries = summarize(report).tabulated[-1].entries[:1]
    brief = replace(report, entries=entries)
    html = document.render_audit_page(brief, summarize(brief), Path("out"), InProcess()).html
    assert html.count("watch at ") == 1


def test_failed_requests_open_at_the_first_failure():
    stack = SCENARIO.replace('image: "web:1"', 'image: "web:1", ports: ["80:80"]')
    scenario = (
        f"{stack}traffic: [{{to: web, rate: 10/s}}]\n"
        "events: [{at: 12s, container: {target: web.1, exit: 1}}]\n"
        "expect: [{availability: {service: web, failed_requests: 0}}]\n"
    )
    assert round(replay_finding(scenario, 3 * SECOND, None).opens_at / SECOND) == 12
