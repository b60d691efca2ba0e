"""The report explains its table, and its hints can be followed."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from simswarm.audits.experiments.kinds import Release
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.output.content import HEADINGS, describe_cell
from simswarm.audits.output.saving import save_generated_file, suggest_override_name
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.report import Cell
from simswarm.audits.services.profiles import build_profiles
from simswarm.audits.summary import summarize
from tests.audits.audited import CAREFUL, HEALTH, diagnosed, run_only, subject_of

ONE_NODE = {"managers": 1, "workers": 0}
CACHE = {"image": "redis:7", "command": "redis-server --save ''", "volumes": ["data:/data"]}
TRAEFIK = {
    "image": "traefik:v3.6",
    "command": ["--providers.swarm"],
    "ports": ["80:80"],
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
}
PORT_LABEL = "traefik.http.services.web.loadbalancer.server.port=80"
GAP = "the old task stops before the new one listens"
POLL = "the proxy sends requests to a stopped task until it polls the managers again"


@pytest.mark.slow
def test_the_data_loss_of_a_cache_with_a_volume_is_in_the_table(tmp_path):
    report = diagnosed(tmp_path, {"cache": CACHE}, cluster=ONE_NODE)
    assert report.effects["cache"]["deploy"].has_lost_data


@pytest.mark.slow
def test_declared_data_that_is_never_written_is_a_finding(tmp_path):
    declared = {"cache": {"state": "volume"}}
    report = diagnosed(tmp_path, {"cache": CACHE}, cluster=ONE_NODE, applications=declared)
    assert report.findings[0].cause == "its command turns persistence off"


@pytest.mark.slow
def test_the_table_says_that_no_requests_were_sent(tmp_path):
    worker = {"image": "worker:1", "deploy": {"replicas": 2, "update_config": {"delay": "30s"}}}
    report = diagnosed(tmp_path, {"worker": worker}, cluster=ONE_NODE)
    lines = list(TextReport(report, summarize(report), None, is_verbose=True).format_body())
    assert "No requests were sent to worker, so a deploy may still fail some." in lines
    assert describe_cell(report, "worker", "deploy") == "keeps a task"


@pytest.mark.slow
def test_a_cell_says_none_only_if_requests_were_sent(tmp_path):
    deploy = {"mode": "global", "update_config": CAREFUL}
    web = {"image": "web:1", "ports": ["80:80"], "healthcheck": HEALTH, "deploy": deploy}
    report = diagnosed(tmp_path, {"web": web}, cluster={"managers": 3, "workers": 0})
    cells = [describe_cell(report, "web", column) for column in HEADINGS]
    assert cells == ["keeps a task", "keeps a task", "none", "none"]


@pytest.mark.slow
def test_a_member_of_a_quorum_is_not_said_to_keep_its_only_task(tmp_path):
    names = ["a", "b", "c"]
    services = {name: {"image": "app:1"} for name in names}
    quorum = {"a": {"state": {"quorum": names}}}
    report = replace(
        diagnosed(tmp_path, {"a": services["a"]}, cluster=ONE_NODE),
        profiles=build_profiles(subject_of(tmp_path, services, applications=quorum)),
        effects={"a": {"node failure": Cell(0, False)}},
    )
    assert describe_cell(report, "a", "node failure") == "keeps quorum"


def find_cause_of_lost_requests(report):
    (finding,) = (
        finding
        for finding in report.findings
        if (finding.check, finding.service) == ("deploy-loses-requests", "web")
    )
    return finding.cause


@pytest.mark.slow
@pytest.mark.parametrize("deploy", [{"update_config": CAREFUL}, {"replicas": 2}])
@run_only(Release)
def test_a_poll_is_not_reported_as_a_gap_between_tasks(tmp_path, deploy):
    web = {"image": "web:1", "healthcheck": HEALTH, "deploy": deploy | {"labels": [PORT_LABEL]}}
    report = diagnosed(tmp_path, {"proxy": TRAEFIK, "web": web}, cluster=ONE_NODE)
    assert find_cause_of_lost_requests(report) == POLL
    assert describe_cell(report, "web", "deploy").endswith(" s of requests")


@pytest.mark.slow
def test_start_first_without_a_health_check_is_not_said_to_stop_first(tmp_path):
    web = {"image": "web:1", "ports": ["80:80"], "deploy": {"update_config": CAREFUL}}
    images = {"web:1": {"listen": "10s"}}
    report = diagnosed(tmp_path, {"web": web}, cluster=ONE_NODE, images=images)
    assert find_cause_of_lost_requests(report).startswith("without a health check")


@pytest.mark.slow
def test_a_host_port_has_a_gap_although_other_tasks_listen(tmp_path):
    ports = [{"published": 80, "target": 80, "mode": "host"}]
    web = {"image": "web:1", "ports": ports, "healthcheck": HEALTH, "deploy": {"mode": "global"}}
    report = diagnosed(tmp_path, {"web": web}, cluster={"managers": 1, "workers": 1})
    assert find_cause_of_lost_requests(report) == GAP


@pytest.mark.slow
def test_a_volume_of_one_letter_is_to_be_renamed(tmp_path):
    report = diagnosed(tmp_path, {"cache": CACHE | {"volumes": ["s:/data"]}})
    assert report.entries[0].advice.startswith("rename the volume s")
    assert "--on" not in report.unchecked[0]


def test_the_suggested_override_is_no_file_of_the_user(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    origins = subject_of(tmp_path, {"cache": CACHE}).origins
    save_generated_file(Path("fixes.yml"), 'version: "3.9"\nservices: {}')
    assert suggest_override_name(origins) == "fixes.yml"
    as_input = read_audit_input([Path("stack.yml"), Path("fixes.yml")], InputOptions()).origins
    assert suggest_override_name(as_input) == "fixes2.yml"
    Path("fixes.yml").write_text("edited")
    Path("fixes2.yml").write_text("edited")
    assert suggest_override_name(origins) == "fixes3.yml"
