"""Services with data next to drained nodes, readers and jobs."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.readers import describe_unpinned_jobs, list_reader_probes
from simswarm.audits.experiments.kinds import Partition, Release
from simswarm.audits.experiments.planning import list_experiments
from simswarm.audits.experiments.scenarios import build_scenario
from simswarm.audits.output.override_file import format_override_file
from tests.audits.audited import audited
from tests.audits.probed import TWO_NODES, run_experiments, set_up, with_baseline

APP = {"image": "shop/gitea:1.22", "volumes": ["data:/data"]}
DB = {"image": "mariadb:11.4", "volumes": ["data:/var/lib/mysql"]}
DRAINED = {"cluster": {"managers": 1, "workers": 2}, "events": [{"at": "0s", "drain": "w2"}]}


def placed(service, constraint):
    return service | {"deploy": {"placement": {"constraints": [constraint]}}}


@pytest.mark.slow
def test_a_drained_node_does_not_hide_two_writers(tmp_path):
    services = {"db": placed(DB, "node.role == worker")}
    setup = with_baseline(set_up(tmp_path, services, audit={"shared": ["data"]}, **DRAINED))
    partitions = [item for item in list_experiments(setup) if isinstance(item, Partition)]
    assert "two-writers" in [finding.check for finding in run_experiments(setup, partitions)]


@pytest.mark.slow
def test_a_drained_node_does_not_keep_a_reader_with_its_data(tmp_path):
    reader = placed({"image": "app:1", "volumes": ["data:/data:ro"]}, "node.role == worker")
    services = {"db": placed(APP, "node.hostname == w1"), "reader": reader}
    setup = with_baseline(set_up(tmp_path, services, **DRAINED))
    (finding,) = run_experiments(setup, list(list_reader_probes(setup)))
    assert finding.key == ("data-left-behind", "reader")


@pytest.mark.slow
def test_an_override_lists_the_data_findings_that_it_does_not_fix(tmp_path):
    limited = {"restart_policy": {"condition": "on-failure", "max_attempts": 3}}
    chat = {"image": "chat:1", "volumes": ["data:/data"], "deploy": limited}
    report = audited(tmp_path, {"chat": chat}, cluster={"managers": 1, "workers": 2})
    text = format_override_file(report, report.origins[0], "deploy", {})
    assert "#   chat can restart on another node" in text
    assert "one_shot" in text


@pytest.mark.slow
def test_a_release_keeps_the_data_directories_of_the_images_variant(tmp_path):
    service = {"image": "gitea/gitea:1.22-rootless", "volumes": ["data:/var/lib/gitea"]}
    setup = with_baseline(set_up(tmp_path, {"git": service}))
    images = build_scenario(setup, Release("git", "good"))["images"]
    assert any("/var/lib/gitea" in image.get("volumes", ()) for image in images.values())


@pytest.mark.parametrize(
    ("deploy", "is_doubtful"),
    [
        ({"mode": "replicated-job"}, True),
        ({"replicas": 0, "labels": {"swarm.cronjob.enable": "true"}}, True),
        ({"replicas": 0}, False),
        ({"mode": "replicated-job", "placement": {"constraints": ["node.hostname == w1"]}}, False),
    ],
)
def test_a_job_must_run_on_the_node_with_the_data_that_it_uses(tmp_path, deploy, is_doubtful):
    job = {"image": "backup:1", "volumes": ["data:/source:ro"], "deploy": deploy}
    setup = set_up(tmp_path, {"app": placed(APP, "node.hostname == w1"), "job": job})
    assert len(list(describe_unpinned_jobs(setup, setup.audit_input))) == is_doubtful


@pytest.mark.slow
def test_a_reader_with_data_of_its_own_is_not_pinned_apart_from_the_writer(tmp_path):
    backup = {"image": "backup:1", "volumes": ["data:/source:ro", "/srv/archive:/archive"]}
    report = audited(tmp_path, {"app": APP, "backup": backup}, cluster=TWO_NODES)
    entries = {entry.finding.key: entry for entry in report.entries}
    assert [pin.services for pin in report.changes.pins] == [("app",)]
    assert "pin app to one node" in entries["data-left-behind", "backup"].advice
