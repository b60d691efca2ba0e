"""A finding is a limitation only if no safe change to the stack file removes it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.fixes.proposing import build_proposals
from simswarm.audits.services.profiles import build_profiles
from tests.audits.audited import HEALTH, subject_of

DB = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
WEB = {"image": "nginx:1", "ports": ["80:80"]}
EDGE = WEB | {"ports": [{"target": 80, "published": 80, "mode": "host"}]}
UPLOADS = {"image": "app:1", "ports": ["80:80"], "volumes": ["data:/uploads"]}
PIN = {"placement": {"constraints": ["node.hostname == m1"]}}
PINNED = {"deploy": PIN}


def propose(tmp_path, service, check, severity, **scenario):
    """Return the proposal for a finding about a service, without running an experiment."""
    audit_input = subject_of(tmp_path, {"app": service}, **scenario)
    profiles = build_profiles(audit_input)
    name = None if check == "managers" else "app"
    finding = SimpleNamespace(
        check=check,
        service=name,
        key=(check, name),
        severity=severity,
        alternatives=(),
        experiment=Crash(("m1",)),
        cause="",
        obstacle=None,
    )
    setup = Setup(audit_input, profiles, SimpleNamespace(services=profiles))
    return build_proposals(setup, [finding])[finding.key]


@pytest.mark.parametrize(
    ("service", "check", "severity", "is_limitation"),
    [
        (DB | PINNED, "single-node", "outage", True),
        (DB | PINNED, "patching", "outage", True),
        (EDGE | PINNED, "single-node", "outage", True),
        (WEB | PINNED | {"volumes": ["/srv/site:/site:ro"]}, "single-node", "outage", True),
        (WEB | PINNED, "single-node", "outage", False),
        (WEB | PINNED | {"image": "app:1"}, "single-node", "outage", False),
        (DB | PINNED, "broken-release", "outage", True),
        (WEB, "broken-release", "outage", False),
        ({"image": "worker:1"}, "broken-release", "outage", False),
        (DB, "single-replica", "blip", True),
        (WEB, "single-replica", "blip", False),
        (DB, "data-left-behind", "data", False),
        (DB | PINNED, "no-room", "outage", False),
    ],
)
def test_a_limitation_needs_a_reason_in_the_service(
    tmp_path, service, check, severity, is_limitation
):
    assert propose(tmp_path, service, check, severity).is_limitation is is_limitation


@pytest.mark.parametrize(("workers", "is_limitation"), [(0, True), (1, True), (2, False)])
def test_a_single_manager_is_actionable_on_three_nodes_or_more(tmp_path, workers, is_limitation):
    cluster = {"managers": 1, "workers": workers}
    proposal = propose(tmp_path, WEB, "managers", "outage", cluster=cluster)
    assert proposal.is_limitation is is_limitation


def test_all_findings_about_the_only_node_have_one_explanation(tmp_path):
    cluster = {"managers": 1, "workers": 0}
    proposals = [
        propose(tmp_path, WEB, check, "outage", cluster=cluster)
        for check in ("managers", "single-node", "patching")
    ]
    assert proposals[0].is_limitation
    assert proposals[0] == proposals[1] == proposals[2]


def test_replicas_with_data_stop_a_broken_release_without_a_rollback(tmp_path):
    deploy = PIN | {"replicas": 2, "update_config": {"failure_action": "continue"}}
    service = UPLOADS | {"healthcheck": HEALTH, "deploy": deploy}
    proposal = propose(tmp_path, service, "broken-release", "outage")
    assert proposal.description == "failure_action: pause, monitor: 30s"


def test_a_rollback_remains_if_the_cluster_has_no_room_for_start_first(tmp_path):
    fallback = propose(tmp_path, WEB | {"healthcheck": HEALTH}, "broken-release", "outage").fallback
    assert "rollback" in fallback.keys.values()
    assert not fallback.needs_capacity
