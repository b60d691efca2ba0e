"""A report names what it has guessed, and its advice and figures claim only what is known."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.releases import advise_on_stuck_update
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.summary import summarize
from tests.audits.audited import diagnosed, run_only, subject_of

WEB = {"image": "nginx:1.27"}
FILES = {"image": "shop:1", "volumes": ["data:/files"]}
LARGE = {"resources": {"reservations": {"memory": "6g"}}}
ONE_LARGE_NODE = {"node": {"memory": "4g"}, "nodes": {"m1": {"memory": "16g"}}}
ONE_NODE = {"managers": 1, "workers": 0}


@pytest.mark.parametrize(
    ("cluster", "keys"),
    [
        ({"managers": 3}, ["cluster.workers"]),
        ({"zones": ["a"]}, ["cluster.managers", "cluster.workers"]),
        ({"managers": 3, "workers": 3}, []),
        (None, []),
    ],
)
def test_only_the_counts_that_a_described_cluster_omits_are_assumed(tmp_path, cluster, keys):
    scenario = {"cluster": cluster} if cluster else {}
    subject = subject_of(tmp_path, {"web": WEB}, **scenario)
    assert [count.key for count in subject.default_node_counts] == keys


@pytest.mark.slow
def test_a_default_node_count_is_named_by_the_verdict(tmp_path):
    report = diagnosed(tmp_path, {"web": WEB}, cluster={"workers": 0})
    assert any("cluster.managers=3" in caveat for caveat in report.caveats)


@pytest.mark.slow
@run_only(Crash)
def test_more_room_is_advised_only_after_a_pin_for_local_data(tmp_path):
    cluster = {"managers": 3, "workers": 0, **ONE_LARGE_NODE}
    report = diagnosed(tmp_path, {"app": FILES | {"deploy": LARGE}}, cluster=cluster)
    (entry,) = (entry for entry in report.entries if entry.finding.check == "no-room")
    assert "first pin app" in entry.advice


@pytest.mark.parametrize(
    ("service", "needs_pin"),
    [
        (FILES, True),
        (WEB, False),
        (FILES | {"deploy": {"placement": {"constraints": ["node.hostname == a"]}}}, False),
        (FILES | {"deploy": {"mode": "global"}}, False),
    ],
)
def test_only_a_task_that_can_leave_its_data_needs_a_pin_first(tmp_path, service, needs_pin):
    profile = build_setup(subject_of(tmp_path, {"app": service})).profiles["app"]
    assert ("first pin app" in advise_on_stuck_update(profile)) == needs_pin


@pytest.mark.slow
def test_a_lost_quorum_is_not_called_the_only_cause_of_a_downtime(tmp_path):
    cluster = {"managers": 1, "workers": 1, **ONE_LARGE_NODE}
    report = diagnosed(tmp_path, {"app": FILES | {"deploy": LARGE}}, cluster=cluster)
    lines = TextReport(report, summarize(report), None, is_verbose=True).format_body()
    (line,) = (line for line in lines if line.startswith("Swarm can't move app"))
    assert "only" not in line


@pytest.mark.slow
def test_failed_requests_of_a_running_service_are_not_called_a_period(tmp_path):
    web = WEB | {"ports": ["80:80"], "deploy": {"replicas": 3}}
    report = diagnosed(tmp_path, {"web": web}, cluster=ONE_NODE)
    (finding,) = (item for item in report.findings if item.check == "deploy-loses-requests")
    assert "fails as many requests as it gets in " in finding.message


@pytest.mark.slow
def test_the_advice_for_a_missing_bind_source_mentions_folders(tmp_path):
    web = WEB | {"volumes": ["/etc/localtime:/etc/localtime:ro"]}
    cluster = ONE_NODE | {"nodes": {"m1": {"folders": ["/srv"]}}}
    report = diagnosed(tmp_path, {"web": web}, cluster=cluster)
    (entry,) = report.entries
    assert "/etc/localtime to cluster.nodes.m1.folders" in entry.advice
