"""A host that is almost the name of a service is not assumed to resolve."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.assumptions import list_host_assumptions
from simswarm.analysis.audit.checks.host_names import (
    describe_loopback_hosts,
    describe_misspelled_hosts,
    describe_unusual_ports,
    list_unknown_hosts,
)
from simswarm.scenario.host_names import find_host_mentions
from tests.analysis.audit.probed import set_up


@pytest.mark.parametrize(
    ("host", "is_typo"),
    [
        ("postgress", True),
        ("postgrs", True),
        ("postgras", True),
        ("psotgres", True),
        ("postgres2", False),
        ("pstgrs", False),
    ],
)
def test_a_host_one_edit_away_from_a_service_is_not_checked(tmp_path, host, is_typo):
    services = {
        "postgres": {"image": "postgres:16"},
        "api": {"image": "shop/api:1", "environment": {"PGHOST": host}},
    }
    audit_input = set_up(tmp_path, services).audit_input
    lines = list(describe_misspelled_hosts(audit_input))
    assert ["did you mean 'postgres'?" in line for line in lines] == ([True] if is_typo else [])
    assert bool(list(list_host_assumptions(audit_input))) is not is_typo


@pytest.mark.parametrize(
    ("address", "other_image", "is_meant"),
    [
        ("postgres", None, True),
        ("database:5432", None, True),
        ("postgresql+asyncpg://app@database/shop", None, True),
        ("postgres:5432", "prometheuscommunity/postgres-exporter", True),
        ("postgres:5432", "shop/billing:1", True),
        ("legacy:5432", "shop/billing:1", False),
        ("app:pw@tcp(postgres:5432)/shop", None, True),
        ("legacy", None, False),
        ("mysql:3306", None, False),
        ("postgres.example.org:5432", None, False),
    ],
)
def test_an_address_that_fits_an_unused_server_is_not_checked(
    tmp_path, address, other_image, is_meant
):
    services = {
        "db": {"image": "postgres:16"},
        "api": {"image": "shop/api:1", "environment": {"DATABASE_URL": address}},
    }
    if other_image:
        services["other"] = {"image": other_image, "environment": {"PGHOST": "db"}}
    audit_input = set_up(tmp_path, services).audit_input
    lines = list(describe_misspelled_hosts(audit_input))
    assert ["did you mean 'db'?" in line for line in lines] == ([True] if is_meant else [])
    assert not (is_meant and list(list_host_assumptions(audit_input)))


@pytest.mark.parametrize("dsn", ["app:pw@tcp(legacy:3306)/shop?x=y", "tcp(legacy)/shop"])
def test_the_protocol_of_a_go_dsn_is_no_host(tmp_path, dsn):
    services = {"api": {"image": "shop/api:1", "environment": {"DB_DSN": dsn}}}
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


@pytest.mark.parametrize(
    ("environment", "is_doubtful"),
    [
        ({"DATABASE_URL": "postgres://app@localhost:5432/shop"}, True),
        ({"DB_HOST": "127.0.0.1"}, True),
        ({"DB_HOST": "db", "TEST_URL": "postgres://localhost/shop"}, False),
        ({"BASE_URL": "http://localhost:8000"}, False),
    ],
)
def test_localhost_next_to_an_unused_server_is_not_checked(tmp_path, environment, is_doubtful):
    services = {
        "db": {"image": "postgres:16"},
        "api": {"image": "api:1", "environment": environment},
    }
    assert len(list(describe_loopback_hosts(set_up(tmp_path, services).audit_input))) == is_doubtful


@pytest.mark.parametrize(
    ("address", "server", "is_doubtful"),
    [
        ("redis://cache:7000/0", {}, True),
        ("cache:6380", {}, True),
        ("redis://cache:6379/0", {}, False),
        ("redis://cache/0", {}, False),
        ("http://cache:9121", {}, False),
        ("redis://cache:6380/0", {"command": "redis-server --port 6380"}, False),
        ("redis://cache:6380/0", {"command": "redis-server /srv/redis.conf"}, False),
    ],
)
def test_a_port_that_a_known_server_lacks_is_not_checked(tmp_path, address, server, is_doubtful):
    services = {
        "cache": {"image": "redis:7", **server},
        "api": {"image": "api:1", "environment": {"REDIS_URL": address}},
    }
    assert len(list(describe_unusual_ports(set_up(tmp_path, services).audit_input))) == is_doubtful
