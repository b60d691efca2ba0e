"""A name may end in a network of the caller, as in `db.shop_default`."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.loading.load import load_data
from simswarm.scenario.programs.reachability import find_unreachable_hosts
from simswarm.scenario.programs.services import Services


def build(address, *, is_named=True, **keys):
    web = {"image": "web:1", "ports": ["80:80"], "environment": address}
    stack = {"services": {"web": web, "db": {"image": "postgres:16"}}}
    prefix = "shop_" if is_named else ""
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 1},
        "stack": {"shop": stack} if is_named else stack,
        "traffic": [{"to": f"{prefix}web", "rate": "1/s"}],
        "events": [{"at": "5s", "scale": {f"{prefix}db": 0}}],
        "until": "15s",
        "expect": [
            {"availability": {"service": f"{prefix}web", "failed_requests": 0, "during": "0s..4s"}},
            {"availability": {"service": f"{prefix}web", "failed_requests": 0}},
        ],
        **keys,
    }


@pytest.mark.parametrize(
    "data",
    [
        build({"DB_HOST": "db.shop_default"}),
        build({"DB_HOST": "tasks.shop_db.shop_default"}),
        build({"DATABASE_URL": "postgres://app:hunter2x@db.shop_default/shop"}),
        build({"DB_HOST": "db.shop_default"}, is_named=False),
        build({}, applications={"shop_web": {"calls": ["db.shop_default"]}}),
    ],
)
def test_requests_need_the_service_behind_such_a_name(data):
    run = simswarm.run(data, seed=1)
    assert [expectation.verdict for expectation in run.expectations] == ["pass", "fail"]


def test_the_network_selects_one_of_two_services_with_the_same_alias():
    def stack(network):
        return {
            "services": {"db": {"image": "postgres:16", "networks": [network]}},
            "networks": {network: {"name": network}},
        }

    web = {"image": "web:1", "networks": ["a"], "environment": {"DB_HOST": "db.b"}}
    front = {"services": {"web": web}, "networks": {"a": {"external": True}}}
    stacks = {"one": stack("a"), "two": stack("b"), "front": front}
    services = Services(load_data({"simswarm": 1, "stack": stacks}))
    caller = services.by_name["front_web"]
    assert [callee.name for callee in services.resolve_from_caller("db.a", caller)] == ["one_db"]
    assert [mention.host for mention in find_unreachable_hosts(caller, services)] == ["db.b"]
