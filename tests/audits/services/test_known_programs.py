"""The audit recognizes private database images, stores without a volume, and clients."""

from __future__ import annotations

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.services.profiles import build_profiles
from tests.audits.audited import subject_of

ROWS = "data:/var/lib/postgresql/data"


def infer(folder, image, others=(), **keys):
    services = {"app": {"image": image, **keys}, **dict(others)}
    return build_profiles(subject_of(folder, services))["app"].storage


@pytest.mark.parametrize(
    ("image", "mount", "command", "is_database"),
    [
        ("shop/store:3", ROWS, [], True),
        ("shop/store:3", "data:/var/lib/postgresql", [], True),
        ("shop/store:3", "data:/var/lib/mysql/", ["mysqld"], True),
        ("shop/store:3", "data:/data/db", ["/start.sh"], True),
        ("shop/store:3", "data:/data", [], False),
        ("shop/store:3", "data:/var/lib", [], False),
        ("shop/store:3", f"{ROWS}:ro", [], False),
        ("shop/store:3", ROWS, ["chown", "-R", "999", "/var/lib/postgresql"], False),
        ("shop/pg-backup:3", ROWS, [], False),
        ("alpine:3", ROWS, [], False),
    ],
)
def test_a_mount_can_reveal_a_database(tmp_path, image, mount, command, is_database):
    storage = infer(tmp_path, image, volumes=[mount], command=command)
    assert (storage.is_database, storage.is_exclusive) == (is_database, is_database)
    assert not storage.is_volume_missing


@pytest.mark.parametrize(("command", "is_sidecar"), [([], True), (["pg_dump"], False)])
def test_an_unknown_image_on_the_volume_of_a_server_is_a_sidecar(tmp_path, command, is_sidecar):
    others = {"pg": {"image": "postgres:16", "volumes": [ROWS], "command": command}}
    assert infer(tmp_path, "shop/keeper:1", others, volumes=[ROWS]).is_database is not is_sidecar


@pytest.mark.parametrize(
    ("image", "keys", "is_missing"),
    [
        ("registry:2", {}, True),
        ("registry:2", {"environment": ["REGISTRY_STORAGE_DELETE_ENABLED=true"]}, True),
        ("registry:2", {"environment": ["REGISTRY_STORAGE=s3"]}, False),
        ("registry:2", {"environment": ["REGISTRY_PROXY_REMOTEURL=https://hub.example"]}, False),
        ("registry:2", {"volumes": ["./c.yml:/etc/docker/registry/config.yml"]}, False),
        ("portainer/portainer-ce:2.21.0", {}, True),
        ("portainer/agent:2.21.0", {}, False),
        ("docker.n8n.io/n8nio/n8n:1.60.0", {}, True),
        ("n8nio/n8n:1.60.0", {"volumes": ["data:/home/node/.n8n"]}, False),
        ("n8nio/n8n:1.60.0", {"environment": ["DB_TYPE=postgresdb"]}, False),
        ("grafana/grafana:11.1.0", {}, True),
        ("grafana/grafana:11.1.0", {"environment": ["GF_DATABASE_TYPE=mysql"]}, False),
        ("grafana/grafana:11.1.0", {"volumes": ["./p:/etc/grafana/provisioning:ro"]}, False),
        ("shop/grafana:1", {}, False),
        ("rabbitmq:3.13", {}, False),
    ],
)
def test_state_that_is_not_disposable_needs_a_volume(tmp_path, image, keys, is_missing):
    assert infer(tmp_path, image, **keys).is_volume_missing is is_missing


def test_provisioning_through_a_config_makes_grafana_disposable(tmp_path):
    (tmp_path / "stack.yml").write_text(
        "services:\n"
        "  app:\n"
        "    image: grafana/grafana:11.1.0\n"
        "    configs: [{source: s, target: /etc/grafana/provisioning/datasources/s.yml}]\n"
        "configs: {s: {external: true}}\n"
    )
    audit_input = read_audit_input([tmp_path / "stack.yml"], InputOptions())
    assert not build_profiles(audit_input)["app"].storage.is_volume_missing


@pytest.mark.parametrize(("is_master", "needs_volume"), [("true", True), ("false", False)])
def test_a_coordinating_node_of_elasticsearch_needs_no_volume(tmp_path, is_master, needs_volume):
    roles = {"node.master": is_master, "node.data": "false"}
    storage = infer(tmp_path, "elasticsearch:7.3.1", environment=roles)
    assert storage.is_volume_missing is needs_volume
