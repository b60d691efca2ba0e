"""Replicas of a cache or broker that don't replicate are separate servers behind one name."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.checks.replication import describe_independent_servers
from tests.analysis.audit.probed import set_up

TWO = {"image": "redis:7", "deploy": {"replicas": 2}}


@pytest.mark.parametrize(
    ("service", "state", "is_doubtful"),
    [
        (TWO, {}, True),
        (TWO | {"image": "memcached:1"}, {}, True),
        (TWO | {"environment": {"SERVERS": "tasks.cache"}}, {}, False),
        (TWO, {"state": "none"}, False),
        ({"image": "redis:7"}, {}, False),
        (TWO | {"command": "redis-server --replicaof primary 6379"}, {}, False),
        (TWO | {"deploy": {"replicas": 2, "endpoint_mode": "dnsrr"}}, {}, False),
        (TWO | {"image": "nginx:1"}, {}, False),
    ],
)
def test_unreplicated_servers_are_not_checked(tmp_path, service, state, is_doubtful):
    setup = set_up(tmp_path, {"cache": service}, applications={"cache": state})
    assert len(list(describe_independent_servers(setup))) == is_doubtful
