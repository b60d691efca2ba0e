"""The mounts that the audit treats as data, and the data that a rollback could damage."""

from __future__ import annotations

import pytest

from simswarm.audits.services.profiles import build_profiles
from tests.audits.audited import subject_of


def infer(folder, image, *volumes, **keys):
    services = {"app": {"image": image, "volumes": list(volumes), **keys}}
    return build_profiles(subject_of(folder, services))["app"].storage


@pytest.mark.parametrize(
    "mount",
    [
        "/etc/hostname:/etc/nodename",
        "/proc:/host/proc",
        "/:/rootfs",
        "/var/lib/docker:/host/docker",
        "/var/run/docker.sock:/tmp/docker.sock",
        "/srv/app/settings.json:/app/settings.json",
        "./agent.yml:/agent",
        ".:/app",
        "./src:/var/www/src",
        "./certs:/certs",
        "data:/var/log/app",
    ],
)
def test_system_files_configuration_sources_and_logs_are_not_data(tmp_path, mount):
    storage = infer(tmp_path, "shop/app:1", mount)
    assert not storage.local
    assert not storage.has_versioned_data


@pytest.mark.parametrize(
    "mount",
    [
        "/srv/app:/config",
        "/srv/app:/app",
        "./uploads:/app/uploads",
        "./db.sqlite3:/app/db.sqlite3",
        "./db.json:/app/db.json",
        "/var/lib/docker/volumes/old/_data:/data",
        "/var/www/shop/shared/uploads:/uploads",
    ],
)
def test_any_other_writable_mount_is_data(tmp_path, mount):
    storage = infer(tmp_path, "shop/app:1", mount)
    assert storage.local
    assert storage.has_versioned_data


@pytest.mark.parametrize(
    ("image", "mount"),
    [
        ("traefik:v3", "data:/letsencrypt"),
        ("traefik:v3", "./acme.json:/acme.json"),
        ("caddy:2", "data:/data"),
        ("shop/proxy:1", "data:/certs"),
    ],
)
def test_issued_certificates_stay_behind_but_survive_a_rollback(tmp_path, image, mount):
    storage = infer(tmp_path, image, mount)
    assert storage.local
    assert not storage.has_versioned_data


def test_a_plain_web_server_only_reads_its_pages(tmp_path):
    storage = infer(tmp_path, "nginx:1.27", "./site:/usr/share/nginx/html")
    assert storage.read
    assert not storage.local


@pytest.mark.parametrize("directory", ["/mnt/nas/app", "/mnt/shared/app", "/share/app"])
def test_a_directory_named_like_shared_storage_is_assumed_to_be_shared(tmp_path, directory):
    storage = infer(tmp_path, "shop/app:1", f"{directory}:/data")
    assert storage.seems_shared
    assert not storage.local


@pytest.mark.parametrize(
    ("volumes", "command", "can_lose_data"),
    [
        ([], "redis-server", False),
        (["data:/data"], "redis-server --save ''", False),
        (["data:/data"], "redis-server", True),
        ([], "redis-server --appendonly yes", True),
    ],
)
def test_only_a_persistent_redis_can_lose_data(tmp_path, volumes, command, can_lose_data):
    storage = infer(tmp_path, "redis:7", *volumes, command=command)
    assert bool(storage.local or storage.is_volume_missing) is can_lose_data


@pytest.mark.parametrize(("flag", "is_missing"), [("--configsvr", False), ("--shardsvr", True)])
def test_only_a_config_server_stores_its_data_in_configdb(tmp_path, flag, is_missing):
    storage = infer(tmp_path, "mongo:7", "data:/data/configdb", command=f"mongod {flag}")
    assert storage.is_volume_missing is is_missing


@pytest.mark.parametrize(
    ("environment", "is_exclusive"), [({}, True), ({"GF_DATABASE_TYPE": "postgres"}, False)]
)
def test_only_an_embedded_database_is_exclusive(tmp_path, environment, is_exclusive):
    mount = "data:/var/lib/grafana"
    storage = infer(tmp_path, "grafana/grafana:11.0.0", mount, environment=environment)
    assert storage.is_exclusive is is_exclusive
