"""The parts of a connection string that count as a host."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.host_names import (
    list_unknown_hosts,
)
from simswarm.scenario.host_names import find_host_mentions
from tests.audits.probed import set_up


@pytest.mark.parametrize("dsn", ["app:pw@tcp(legacy:3306)/shop?x=y", "tcp(legacy)/shop"])
def test_the_protocol_of_a_go_dsn_is_no_host(tmp_path, dsn):
    services = {"api": {"image": "shop/api:1", "environment": {"DB_ADDRESS": dsn}}}
    unknown = list_unknown_hosts(set_up(tmp_path, services).audit_input)
    assert [mention.host for _, mention in unknown] == ["legacy"]


@pytest.mark.parametrize(
    ("settings", "hosts"),
    [
        ({"environment": {"CONNECTION": "Host=legacy;Database=shop;Username=app"}}, ["legacy"]),
        ({"environment": {"CONNECTION": "Server=tcp:legacy,1433;Database=shop"}}, ["legacy"]),
        ({"environment": {"DB_HOST": "legacy", "DATABASE": "shop"}}, ["legacy"]),
        ({"command": "api --db-host legacy --database shop"}, ["legacy"]),
        ({"environment": {"DATABASE": "legacy"}}, ["legacy"]),
    ],
)
def test_the_name_of_a_database_next_to_its_host_is_no_host(tmp_path, settings, hosts):
    setup = set_up(tmp_path, {"api": {"image": "api:1", **settings}})
    mentions = find_host_mentions(setup.profiles["api"].spec.task.container)
    assert [mention.host for mention in mentions] == hosts
