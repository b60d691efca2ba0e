"""An audit reports every check that it skips, can't trigger or can't finish as not checked."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from simswarm.audits.checks.findings import build_findings
from simswarm.audits.experiments import observation, work_limit
from simswarm.audits.experiments.evidence import ExpectedNodeFailure
from simswarm.audits.experiments.kinds import Baseline, Crash, Release, TaskExit
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.output.ci_outcomes import build_ci_outcomes
from simswarm.audits.output.page.document import render_audit_page
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.report import Threshold
from simswarm.audits.services.profiles import build_profiles
from simswarm.audits.summary import summarize
from simswarm.swarm.base.time import MINUTE
from tests.audits.audited import InProcess, audited, diagnosed, run_only, subject_of

BROKEN = Release("web", "broken")


def set_up(directory, **keys):
    services = {"web": {"image": "nginx:1", **keys}}
    audit_input = subject_of(directory, services, cluster={"managers": 1, "workers": 1})
    setup = Setup(audit_input, build_profiles(audit_input))
    return replace(setup, baseline=observe(build_job(setup, Baseline())))


@pytest.mark.parametrize(
    ("keys", "reason"),
    [
        ({"healthcheck": {"test": "true", "interval": "9999h"}}, "waits 9999h"),
        ({"deploy": {"replicas": 40_000}}, "has 40,000 replicas"),
    ],
)
def test_every_format_names_a_skipped_service(tmp_path, keys, reason):
    report = audited(tmp_path, {"app": {"image": "app:1", **keys}})
    (outcome,) = build_ci_outcomes(report, Threshold())
    assert outcome.status == "undecided"
    page = render_audit_page(report, summarize(report), Path(), InProcess()).html
    lines = "\n".join(TextReport(report, summarize(report), Path()).format_body())
    for output in (outcome.message, report.to_json()["unchecked"][0], lines, page):
        assert f"app, since it {reason}" in output


@pytest.mark.parametrize("image", ["library/nginx:1", "docker.io/nginx@sha256:" + "a" * 64])
def test_a_release_is_broken_however_the_image_is_spelt(tmp_path, image):
    setup = set_up(tmp_path, image=image)
    (finding,) = build_findings(setup, {BROKEN: observe(build_job(setup, BROKEN))})
    assert (finding.check, finding.severity) == ("broken-release", "outage")


@pytest.mark.parametrize(
    ("experiment", "instead", "incomplete_reason"),
    [
        (BROKEN, Baseline(), "no task of the new image started"),
        (Release("web", "slow", MINUTE), Release("web", "slow"), "behaved like a good one"),
        (Crash(("w1",)), Baseline(), "w1 kept running"),
    ],
)
def test_an_experiment_without_its_fault_has_no_result(
    tmp_path, experiment, instead, incomplete_reason
):
    setup = set_up(tmp_path)
    result = observe(
        replace(build_job(setup, experiment), scenario=build_job(setup, instead).scenario)
    )
    assert incomplete_reason in result.incomplete_reason
    assert not result.is_conclusive


def test_an_exit_must_find_its_container(tmp_path):
    job = build_job(set_up(tmp_path), TaskExit("web"))
    job.scenario["events"][0]["container"]["target"] = "web.2"
    result = observe(job)
    assert (result.is_conclusive, "web.2" in result.incomplete_reason) == (False, True)


def test_a_crash_must_hit_the_services_that_it_is_meant_for(tmp_path):
    job = build_job(set_up(tmp_path, deploy={"replicas": 2}), Crash(("w1",)))
    result = observe(replace(job, fault=ExpectedNodeFailure(("w1",), colocated=("web",))))
    assert result.incomplete_reason == "web could not be moved to the target nodes before the crash"


@pytest.mark.parametrize(
    ("keys", "experiment"),
    [
        ({"stop_grace_period": "9999h"}, BROKEN),
        ({"deploy": {"update_config": {"monitor": "9999h"}}}, Release("web", "good")),
        ({"deploy": {"restart_policy": {"delay": "9999h"}}}, TaskExit("web", 1, times=2)),
        ({"stop_grace_period": "9999h", "sysctls": {"vm.swappiness": 1}}, Baseline()),
    ],
)
@pytest.mark.slow
def test_no_wait_outlasts_the_time_limit(tmp_path, monkeypatch, keys, experiment):
    monkeypatch.setattr(observation, "TIME_LIMIT", MINUTE)
    setup = set_up(tmp_path, **keys)
    result = observe(build_job(setup, experiment))
    assert "limit of 1m" in result.incomplete_reason
    assert build_findings(setup, {experiment: result}) == []


def test_an_audit_stops_at_the_step_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(work_limit, "STEPS_ON_SMALL_CLUSTER", 10)
    monkeypatch.setattr(work_limit, "_STEPS_PER_SERVICE", 0)
    (reason,) = audited(tmp_path, {"web": {"image": "nginx:1"}}).unchecked
    assert "limit of 10 steps" in reason


@pytest.mark.slow
def test_an_oversized_service_with_data_is_audited_with_smaller_numbers(tmp_path):
    app = {"image": "app:1", "volumes": ["data:/x"], "deploy": {"replicas": 1000}}
    app["healthcheck"] = {"test": "true", "interval": "9999h"}
    report = audited(tmp_path, {"app": app}, cluster={"managers": 1, "workers": 1})
    assert report.findings[0].key == ("data-left-behind", "app")
    assert report.unchecked[0].startswith("app as written, since it has 1,000 replicas")
    assert report.changes.override == {}


@pytest.mark.slow
@run_only()
def test_a_service_that_stops_the_patch_hides_no_outage_of_another(tmp_path):
    pinned = {"placement": {"constraints": ["node.hostname==w1"]}}
    fragile = {"replicas": 2, "restart_policy": {"condition": "none"}}
    services = {
        "web": {"image": "nginx:1", "ports": ["80:80"], "deploy": pinned},
        "api": {"image": "api:1", "ports": ["81:81"], "deploy": fragile},
    }
    report = diagnosed(tmp_path, services, cluster={"managers": 1, "workers": 1})
    assert ("patching", "web") in [entry.finding.key for entry in report.entries]
    assert "with api restarted" in report.unchecked[0]
