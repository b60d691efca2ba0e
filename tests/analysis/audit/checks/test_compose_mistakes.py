"""Mistakes that are typical of a move from Compose to Swarm."""

from __future__ import annotations

import pytest
from simswarm.analysis.audit.checks.required_files import (
    describe_missing_secrets,
    describe_read_only_databases,
)

from simswarm.analysis.audit.experiments.setup import build_setup
from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.reading import read_audit_input
from simswarm.scenario.loading.write import format_scenario_data


def read(folder, service):
    stack = {
        "services": {"app": {"image": "app:1", **service}},
        "secrets": {"key": {"external": True}},
    }
    (folder / "stack.yml").write_text(format_scenario_data({"version": "3.9", **stack}))
    return read_audit_input([folder / "stack.yml"], InputOptions())


@pytest.mark.parametrize(
    ("keys", "is_missing"),
    [
        ({}, True),
        ({"secrets": [{"source": "key", "target": "other"}]}, True),
        ({"secrets": ["key"]}, False),
        ({"secrets": [{"source": "key", "target": "/run/secrets/key"}]}, False),
        ({"volumes": ["/srv/secrets:/run/secrets:ro"]}, False),
    ],
)
def test_a_variable_must_name_a_secret_that_the_service_has(tmp_path, keys, is_missing):
    audit_input = read(tmp_path, {"environment": {"PASSWORD_FILE": "/run/secrets/key"}, **keys})
    assert len(list(describe_missing_secrets(build_setup(audit_input)))) == is_missing


def test_a_port_on_localhost_gets_dockers_warning(tmp_path):
    (warning,) = read(tmp_path, {"ports": ["127.0.0.1:8081:80"]}).warnings
    assert "will listen on '0.0.0.0'" in warning


def test_a_declared_image_without_its_tag_gets_a_warning(tmp_path):
    stack = {
        "services": {"app": {"image": "app:1"}},
        "x-simswarm": {"images": {"app": {"listen": "9s"}}},
    }
    (tmp_path / "stack.yml").write_text(format_scenario_data({"version": "3.9", **stack}))
    (warning,) = read_audit_input([tmp_path / "stack.yml"], InputOptions()).warnings
    assert "doesn't apply to app:1" in warning


@pytest.mark.parametrize(
    ("keys", "is_doubtful"),
    [
        ({}, True),
        ({"tmpfs": ["/run"]}, True),  # docker stack deploy ignores this key
        ({"volumes": [{"type": "tmpfs", "target": "/var/run/postgresql"}]}, False),
        ({"volumes": [{"type": "tmpfs", "target": "/run"}]}, False),
        ({"volumes": [{"type": "tmpfs", "target": "/tmp"}]}, True),
        ({"volumes": [{"type": "tmpfs", "target": "/tmp"}], "image": "mongo:7"}, False),
        ({"command": "postgres -c unix_socket_directories="}, False),
        ({"image": "bitnami/postgresql:16"}, False),
        ({"read_only": False}, False),
        ({"image": "redis:7"}, False),
    ],
)
def test_a_read_only_database_needs_a_mount_for_its_socket(tmp_path, keys, is_doubtful):
    audit_input = read(tmp_path, {"image": "postgres:16", "read_only": True} | keys)
    assert any(describe_read_only_databases(build_setup(audit_input))) == is_doubtful
