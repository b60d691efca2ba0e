"""The directories that hold a service's data, and the warnings of `check` about them."""

from __future__ import annotations

import json

import pytest

from simswarm.scenario.loading.load import check
from simswarm.scenario.programs.service_data import find_service_data
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import ContainerSpec, Mount

DATA = "/var/lib/postgresql/data"
KAFKA = "apache/kafka:3.9.0"
NATIVE_KAFKA = "apache/kafka-native:3.9.0"
ROOT_HOME = "/root"
AS_ROOT = {"options": replace(ContainerSpec("").options, user="0:0")}


@pytest.mark.parametrize(
    ("image", "target", "keys", "is_kept"),
    [
        ("postgres:16", f"{DATA}/", {}, True),
        ("postgres:16", "/var/lib/postgresql", {}, False),
        ("postgres:18", "/var/lib/postgresql", {}, True),
        ("postgres:18", DATA, {}, False),
        ("postgres:18", DATA, {"env": (f"PGDATA={DATA}",)}, True),
        ("postgres", DATA, {}, True),
        ("postgres", "/var/lib/postgresql", {}, True),
        ("postgres:16", DATA, {"env": ("PGDATA=/pgdata",)}, False),
        ("mongo:7", "/data", {}, False),
        ("mongo:7", "/data", {"args": ("mongod", "--dbpath", "/data/rows")}, True),
        ("mysql:8", "/rows", {"args": ("--datadir=/rows",)}, True),
        ("redis:7", "/rows", {}, False),
        ("redis:7", "/rows", {"args": ("redis-server", "/etc/redis.conf")}, True),
        ("shop/postgres:16", "/rows", {}, True),
        ("postgres:16", "/var/lib/postgresql", {"args": ("-c", "config_file=/pg.conf")}, False),
        ("confluentinc/cp-zookeeper:7.6.0", "/var/lib/zookeeper", {}, False),
        (KAFKA, "/var/lib/kafka/data", {}, False),
        (KAFKA, "/var/lib/kafka/data", {"env": ("KAFKA_LOG_DIRS=/var/lib/kafka/data",)}, True),
        (KAFKA, "/var/lib/kafka", {"env": ("KAFKA_LOG_DIRS=/var/lib/kafka/data",)}, False),
        (KAFKA, "/var/lib/kafka", {"env": ("KAFKA_LOG_DIR=/var/lib/kafka/data",)}, False),
        (KAFKA, "/rows", {"env": ("KAFKA_LOG_DIR=/rows", "KAFKA_NODE_ID=1")}, True),
        (KAFKA, "/tmp/kraft-combined-logs", {}, True),
        (KAFKA, "/var/lib/kafka/data", {"env": ("KAFKA_NODE_ID=1",)}, False),
        (KAFKA, "/tmp/kafka-logs", {"env": ("KAFKA_NODE_ID=1",)}, True),
        (NATIVE_KAFKA, "/var/lib/kafka/data", {}, False),
        (NATIVE_KAFKA, "/tmp/kafka-logs", {"env": ("KAFKA_NODE_ID=1",)}, True),
        (NATIVE_KAFKA, "/var/lib/kafka", {"env": ("KAFKA_LOG_DIRS=/var/lib/kafka/data",)}, True),
        ("nats:2", "/data", {"args": ("-js",)}, False),
        ("nats:2", "/data", {"args": ("nats-server", "--jetstream", "-m", "8222")}, False),
        ("nats:2", "/data", {"args": ("-js",), "env": ("TMPDIR=/data",)}, True),
        ("nats:2", "/data", {}, True),
        ("nats:2", "/data", {"args": ("--name", "no-js")}, True),
        ("nats:2", "/data", {"args": ("-js", "-sd", "/data")}, True),
        ("nats:2", "/data", {"args": ("-js", "--sd=/data")}, True),
        ("nats:2", "/data", {"args": ("-c", "/etc/nats.conf")}, True),
        ("nats:2", "/tmp/nats", {"args": ("-js",)}, True),
        ("n8nio/n8n:1.60.0", f"{ROOT_HOME}/.n8n", {}, False),
        ("n8nio/n8n", f"{ROOT_HOME}/.n8n", {}, False),
        ("n8nio/n8n:0.236.0", f"{ROOT_HOME}/.n8n", {}, True),
        ("n8nio/n8n:1.60.0", "/home/node/.n8n", {}, True),
        ("n8nio/n8n:1.60.0", f"{ROOT_HOME}/.n8n", AS_ROOT, True),
        ("n8nio/n8n:1.60.0", "/home/node/.n8n", AS_ROOT, False),
        ("n8nio/n8n:1.60.0", "/rows", {"env": ("N8N_USER_FOLDER=/rows",), **AS_ROOT}, True),
        ("n8nio/n8n:1.60.0", "/home/node/.n8n", {"env": ("N8N_USER_FOLDER=/rows",)}, False),
        ("n8nio/n8n:1.60.0", "/files", {"env": ("DB_TYPE=postgresdb",)}, False),
        ("n8nio/n8n:1.60.0", "/files", {"env": ("N8N_ENCRYPTION_KEY=k",)}, False),
        ("n8nio/n8n", "/files", {"env": ("DB_TYPE=postgresdb", "N8N_ENCRYPTION_KEY=k")}, True),
        ("eclipse-mosquitto:2", "/mosquitto", {}, False),
        ("eclipse-mosquitto:2", "/mosquitto", {"args": ("mosquitto", "-c", "/a.conf")}, False),
        ("eclipse-mosquitto:2", "/mosquitto/data", {}, True),
    ],
)
def test_a_volume_must_hold_the_programs_data_directory(image, target, keys, is_kept):
    container = ContainerSpec(image, mounts=(Mount("volume", "v", target),), **keys)
    data = find_service_data("app", container, None)
    assert (bool(data.persistent), not data.unmounted) == (True, is_kept)


@pytest.mark.parametrize(
    ("image", "configuration", "target", "is_kept"),
    [
        ("eclipse-mosquitto:2", "/mosquitto/config/mosquitto.conf", "/mosquitto", False),
        ("eclipse-mosquitto:2", "/mosquitto/config", "/mosquitto/data", True),
        ("eclipse-mosquitto:2", "/mosquitto/config", "/var/lib/mosquitto", True),
        (KAFKA, "/mnt/shared/config", "/var/lib/kafka", False),
        (KAFKA, "/mnt/shared/config", "/var/lib/kafka/data", True),
        ("nats:2", "/etc/nats/nats-server.conf", "/data", True),
    ],
)
def test_a_mounted_configuration_may_move_data_to_a_mount_above_no_volume_of_the_image(
    image, configuration, target, is_kept
):
    mounts = (Mount("bind", "/srv/settings", configuration), Mount("volume", "v", target))
    data = find_service_data("app", ContainerSpec(image, mounts=mounts), None)
    assert (bool(data.persistent), not data.unmounted) == (True, is_kept)


def test_zookeeper_keeps_its_data_with_a_volume_for_each_directory():
    mounts = tuple(Mount("volume", name, f"/var/lib/zookeeper/{name}") for name in ("data", "log"))
    data = find_service_data("app", ContainerSpec("confluentinc/cp-zookeeper", mounts=mounts), None)
    assert data.persistent == list(data.directories) != []


@pytest.mark.parametrize(
    ("command", "runs_server"),
    [
        ("", True),
        ("-c max_connections=200", True),
        ("postgres -c max_connections=200", True),
        ("bash -c chown -R 999 /x && exec docker-entrypoint.sh postgres", True),
        ("sh -c while true; do pg_dump -U postgres; sleep 1h; done", False),
        ("/backup.sh", False),
        ("sleep infinity", False),
    ],
)
def test_a_client_is_distinguished_from_the_server(command, runs_server):
    container = ContainerSpec("postgres:16", args=tuple(command.split()))
    assert find_service_data("app", container, None).runs_server is runs_server


def list_codes(services: dict, **sections) -> list[str]:
    stack = {"services": services, "volumes": {"pg": {}, "slot": {"name": "pg-{{.Task.Slot}}"}}}
    scenario = {"simswarm": 1, "cluster": {"managers": 1, "workers": 2}, "stack": stack}
    return [problem.code for problem in check(json.dumps(scenario | sections, indent=1))]


def postgres(volume: str = f"pg:{DATA}", **deploy) -> dict:
    return {"image": "postgres:16", "volumes": [volume], "deploy": deploy}


VISUALIZER = {
    "image": "dockersamples/visualizer:stable",
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock"],
}
ON_MANAGERS = {"deploy": {"placement": {"constraints": ["node.role == manager"]}}}


@pytest.mark.parametrize(
    ("services", "codes"),
    [
        ({"db": postgres()}, []),
        ({"db": postgres(update_config={"order": "start-first"})}, ["W250"]),
        ({"db": postgres(replicas=3)}, []),
        ({"db": postgres(replicas=4)}, ["W250"]),
        ({"db": postgres(f"slot:{DATA}", replicas=4)}, []),
        ({"db": postgres(f"/mnt/nfs/db:{DATA}", replicas=2)}, ["W250"]),
        ({"a": postgres(), "b": postgres()}, ["W250"]),
        ({"a": postgres(), "b": postgres(f"pg:{DATA}:ro")}, []),
        ({"db": postgres("pg:/data")}, ["W251"]),
        ({"ui": VISUALIZER}, ["W252"]),
        ({"ui": VISUALIZER | ON_MANAGERS}, []),
    ],
)
def test_check_warns_about_endangered_data_and_missing_managers(services, codes):
    assert list_codes(services) == codes


@pytest.mark.parametrize(
    ("keys", "code"),
    [
        ({"data": "var/lib"}, "E110"),
        ({"holds": "databse"}, "E104"),
        ({"holds": "nothing", "data": "/x"}, "E125"),
    ],
)
def test_invalid_facts_are_errors(keys, code):
    assert list_codes({"db": postgres()}, images={"postgres:16": keys}) == [code]


@pytest.mark.parametrize(
    ("image", "target", "variable", "is_kept"),
    [
        ("gitea/gitea:1.22.3", "/data", "", True),
        ("gitea/gitea:1.22.3", "/var/lib/gitea", "", False),
        ("gitea/gitea", "/var/lib/gitea", "", False),
        ("gitea/gitea:1.22.3-rootless", "/data", "", False),
        ("docker.gitea.com/gitea:latest-rootless", "/data", "", False),
        ("codeberg.org/forgejo/forgejo:9-rootless", "/var/lib/gitea", "", True),
        ("codeberg.org/forgejo/forgejo:9", "/var/lib/gitea", "", False),
        ("registry.example/gitea:3", "/var/lib/gitea", "", True),
        ("gitea/gitea@sha256:" + "0" * 64, "/var/lib/gitea", "", True),
        ("gitea/gitea:1.22.3-rootless", "/data", "GITEA_WORK_DIR=/data", True),
        ("forgejo/forgejo:9", "/repos", "FORGEJO__repository__ROOT=/repos", True),
        ("gogs/gogs:0.13", "/gogs", "", False),
        ("getmeili/meilisearch:v1.9", "/meili_data", "", True),
        ("getmeili/meilisearch:v1.9", "/data.ms", "", False),
        ("getmeili/meilisearch:v0.25", "/data.ms", "", True),
        ("mattermost/mattermost-team-edition:9", "/mattermost", "", False),
        ("mattermost/mattermost-team-edition:9", "/x", "MM_FILESETTINGS_DRIVERNAME=amazons3", True),
    ],
)
def test_variant_and_settings_select_the_data_directories(image, target, variable, is_kept):
    container = ContainerSpec(image, mounts=(Mount("volume", "v", target),), env=(variable,))
    assert (not find_service_data("app", container, None).unmounted) is is_kept


def test_a_configuration_file_may_move_the_data_of_gitea():
    mounts = Mount("volume", "v", "/repos"), Mount("bind", "/app.ini", "/data/gitea/conf/app.ini")
    data = find_service_data("app", ContainerSpec("gitea/gitea:1.22", mounts=mounts), None)
    assert not data.unmounted
