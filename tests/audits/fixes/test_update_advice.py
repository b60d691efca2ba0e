"""The advice on updates names the setting that causes a finding, and only changes that work."""

from __future__ import annotations

import pytest

from simswarm.audits.output.text_report import TextReport
from simswarm.audits.summary import summarize
from tests.audits.audited import HEALTH, audited
from tests.audits.checks.test_limitations import DB, EDGE, WEB, propose

ALL_AT_ONCE = {"replicas": 2, "update_config": {"parallelism": 0}}
BLOG = {
    "image": "wordpress:6",
    "ports": ["80:80"],
    "healthcheck": HEALTH,
    "volumes": ["/srv/blog:/var/www/html"],
    "deploy": ALL_AT_ONCE,
}
SHARED = {"shared": ["/srv/blog"]}


def test_replicas_that_share_plain_files_can_outlast_a_broken_release(tmp_path):
    proposal = propose(tmp_path, BLOG, "broken-release", "outage", audit=SHARED)
    assert not proposal.is_limitation
    assert "parallelism: 1" in proposal.description


@pytest.mark.parametrize("service", [DB, BLOG | {"volumes": ["data:/var/www/html"]}])
def test_replicas_of_a_store_with_separate_data_are_not_equivalent(tmp_path, service):
    service = service | {"deploy": ALL_AT_ONCE}
    assert propose(tmp_path, service, "broken-release", "outage").is_limitation


@pytest.mark.parametrize(
    ("settings", "has_delay"),
    [({}, True), ({"healthcheck": HEALTH}, False), ({"volumes": []}, False)],
)
def test_a_delay_is_proposed_only_without_a_health_check_or_rollback(tmp_path, settings, has_delay):
    worker = {"image": "worker:1", "volumes": ["data:/data"], "deploy": {"replicas": 2}}
    proposal = propose(tmp_path, worker | settings, "broken-release", "outage")
    assert ("delay: 30s" in proposal.description) is has_delay


@pytest.mark.parametrize(
    ("service", "mode", "helps"),
    [(EDGE, "global", False), (EDGE, "replicated", False), (WEB, "global", True)],
)
def test_capacity_is_not_advised_for_a_host_port(tmp_path, service, mode, helps):
    proposal = propose(tmp_path, service | {"deploy": {"mode": mode}}, "update-stuck", "outage")
    assert ("capacity" in proposal.description) is helps


@pytest.mark.slow
def test_an_explicit_parallelism_is_not_blamed_on_a_default(tmp_path):
    report = audited(tmp_path, {"blog": BLOG}, audit=SHARED, cluster={"managers": 1, "workers": 0})
    text = "\n".join(TextReport(report, summarize(report), None, is_verbose=True).format_body())
    assert "by default" not in text
    assert "parallelism: 0" in text
