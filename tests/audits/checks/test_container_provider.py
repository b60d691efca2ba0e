"""An audit can't pass if Traefik's provider for plain containers may not see a backend."""

from __future__ import annotations

import pytest

from simswarm.audits.api import audit
from simswarm.audits.checks.reachability import describe_unseen_backends
from tests.audits.probed import SOCKET, TWO_NODES, set_up

PROXY = {
    "image": "traefik:v3.7",
    "command": ["--providers.docker"],
    "ports": ["80:80"],
    "volumes": [SOCKET],
}
WEB = {"image": "web:1", "labels": ["traefik.enable=true"], "deploy": {"replicas": 2}}


@pytest.mark.slow
def test_an_unseen_backend_is_reported_once_and_hides_no_finding(tmp_path):
    set_up(tmp_path, {"proxy": PROXY, "web": WEB}, cluster=TWO_NODES)
    report = audit(tmp_path / "stack.yml", on=tmp_path / "on.yaml", jobs=1)
    (line,) = report.unchecked
    assert "sees only one node, where 'web' may not run; use providers.swarm" in line
    assert ("deploy-loses-requests", "web") in [entry.finding.key for entry in report.entries]


@pytest.mark.parametrize(
    ("proxy", "web", "is_reported"),
    [
        ("node.hostname == edge", "node.hostname==edge", False),
        ("node.labels.edge == true", "node.labels.edge == true", False),
        ("node.labels.edge == true", "node.labels.web == true", True),
        ("node.role == manager", "node.role == manager", True),
    ],
)
def test_on_assumed_nodes_only_a_common_pin_keeps_services_together(
    proxy, web, is_reported, tmp_path
):
    services = {
        "proxy": PROXY | {"deploy": {"placement": {"constraints": [proxy]}}},
        "web": WEB | {"deploy": {"placement": {"constraints": [web]}}},
    }
    assert any(describe_unseen_backends(set_up(tmp_path, services))) == is_reported
