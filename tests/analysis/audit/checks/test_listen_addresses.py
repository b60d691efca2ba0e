"""A server doesn't pass the audit if it listens where its clients don't connect."""

import pytest

from simswarm.analysis.audit.checks.listen_addresses import (
    describe_loopback_servers,
    describe_moved_ports,
)
from tests.analysis.audit.audited import audited
from tests.analysis.audit.probed import set_up

CLIENT = {"image": "worker:1", "environment": {"SERVER_URL": "http://server:8000"}}


@pytest.mark.parametrize(
    ("command", "is_doubtful"),
    [
        ("redis-server --bind 127.0.0.1", True),
        ("redis-server --bind 127.0.0.1 -::1", True),
        ("redis-server --bind 127.0.0.1 10.0.0.5", False),
        ("postgres -c listen_addresses=localhost", True),
        ("postgres -c listen_addresses=*", False),
        ("mongod --bind_ip localhost,server", False),
        ("mysqld --bind-address=127.0.0.1", True),
        ("gunicorn -b 127.0.0.1:8000 app", True),
        ("gunicorn -b 127.0.0.1:8000 -b :8001 app", False),
        ("uvicorn app --host localhost", True),
        ("uvicorn app --host 0.0.0.0", False),
        ("server --metrics-bind-address 127.0.0.1:9000", False),
    ],
)
def test_only_loopback_addresses_are_doubtful(tmp_path, command, is_doubtful):
    services = {"client": CLIENT, "server": {"image": "server:1", "command": command}}
    assert any(describe_loopback_servers(set_up(tmp_path, services))) == is_doubtful


def test_a_server_without_clients_may_listen_on_localhost(tmp_path):
    services = {"server": {"image": "server:1", "command": "server --bind 127.0.0.1"}}
    assert list(describe_loopback_servers(set_up(tmp_path, services))) == []


@pytest.mark.slow
def test_the_report_lists_a_published_server_on_localhost(tmp_path):
    web = {"image": "web:1", "command": "uvicorn app --host 127.0.0.1", "ports": ["80:8000"]}
    report = audited(tmp_path, {"web": web}, cluster={"managers": 1, "workers": 0})
    (line,) = report.unchecked
    assert line.startswith("whether clients reach web: with --host 127.0.0.1")


@pytest.mark.parametrize(
    ("command", "variables", "is_doubtful"),
    [
        ("postgres -p 5433", {"DATABASE_URL": "postgres://db:5432/shop"}, True),
        ("postgres -p 5433", {"DATABASE_URL": "postgres://db:5432/shop", "ID": "5433"}, True),
        ("postgres -c port=5433", {"DB_HOST": "db"}, True),
        ("postgres -p 5433", {"DATABASE_URL": "postgres://db:5433/shop"}, False),
        ("postgres -p 5433", {"DB_HOST": "db", "DB_PORT": "5433"}, False),
        ("postgres -p 5432", {"DB_HOST": "db"}, False),
    ],
)
def test_a_client_must_name_the_custom_port_of_a_server(tmp_path, command, variables, is_doubtful):
    services = {
        "api": {"image": "api:1", "environment": variables},
        "db": {"image": "postgres:16", "command": command},
    }
    assert any(describe_moved_ports(set_up(tmp_path, services))) == is_doubtful
