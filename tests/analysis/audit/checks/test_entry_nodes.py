"""The audit says that its experiments on nodes don't test a user's load balancer."""

from __future__ import annotations

import pytest

from tests.analysis.audit.audited import audited

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"entry": "w1"}, "all enter at w1"),
        ({"balancer": "dns"}, "DNS"),
        ({"entry": "workers"}, ""),
    ],
)
def test_a_flow_without_failover_is_not_checked(tmp_path, settings, reason):
    report = audited(
        tmp_path,
        {"web": {"image": "web:1", "ports": ["80:80"], "deploy": {"replicas": 2}}},
        cluster={"managers": 1, "workers": 2},
        traffic=[{"name": "users", "to": "web", "rate": "10/s", **settings}],
    )

    unchecked = [line for line in report.unchecked if "entry node" in line]
    assert [reason in line for line in unchecked] == ([True] if reason else [])
    assert any("load balancer of 'users'" in line for line in report.input_assumptions) != bool(
        reason
    )
