"""Changes that endanger the data in a directory that the new version still mounts."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.analysis.audit.checks.data_risks import Caveat, Doubt, Loss
from simswarm.analysis.audit.checks.deploy import find_data_risks
from simswarm.analysis.audit.experiments.transition import pair_services
from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.reading import read_audit_input
from simswarm.analysis.audit.services.profiles import build_profiles
from simswarm.scenario.loading.write import format_scenario_data
from tests.analysis.audit.test_comparison import compare

MYSQL = "/var/lib/mysql"
AOF, OFF = "--appendonly yes", '--appendonly no --save ""'


def stack(image, target="/data", volume=None, mounts=(), **keys):
    service = {"image": image, "volumes": [f"rows:{target}", *mounts], **keys}
    return {"services": {"db": service}, "volumes": {"rows": volume or {}, "other": {}}}


def redis(flags=""):
    return stack("redis:7", command=f"redis-server {flags}")


def postgres(**keys):
    return stack("postgres:16", "/var/lib/postgresql/data", **keys)


def app(**environment):
    return stack("app:1", environment=environment)


def nfs(options):
    return {"driver_opts": {"type": "nfs", "o": f"addr=nas,{options}", "device": ":/rows"}}


def disk(device):
    return {"driver_opts": {"type": "ext4", "device": device}}


def plugin(driver, **options):
    return stack("app:1", volume={"driver": driver, "driver_opts": options})


def prometheus(retention):
    flag = f"--storage.tsdb.retention.time={retention}"
    return stack("prom/prometheus:v3.0.0", "/prometheus", command=[flag])


def find_risks(folder, old, new):
    profiles = []
    for version in (old, new):
        (folder / "stack.yml").write_text(format_scenario_data(version))
        profiles.append(build_profiles(read_audit_input([folder / "stack.yml"], InputOptions())))
    return find_data_risks(pair_services(*profiles)["db"])


RISKS = {
    "persistence off": (redis(AOF), redis(OFF), Loss, "turns persistence off"),
    "snapshots off": (redis(), redis("--save ''"), Loss, "turns persistence off"),
    "KeyDB": (
        stack("eqalpha/keydb", command=f"keydb-server {AOF}"),
        stack("eqalpha/keydb", command=f"keydb-server {OFF}"),
        Loss,
        "persistence off",
    ),
    "log on": (redis(), redis(AOF), Loss, "only the append-only file"),
    "only file off": (redis(f"{AOF} --save ''"), redis(), Loss, "wrote no snapshots"),
    "log off": (redis(AOF), redis(), Caveat, "since its last snapshot"),
    "snapshot name": (redis(), redis("--dbfilename a.rdb"), Loss, "a.rdb"),
    "configuration file": (redis(AOF), redis("/etc/redis.conf"), Doubt, "persistence may change"),
    "Bitnami": (
        stack("bitnami/redis:7", "/bitnami/redis/data"),
        stack("bitnami/redis:7", "/bitnami/redis/data", environment={"REDIS_AOF_ENABLED": "no"}),
        Doubt,
        "REDIS_AOF_ENABLED",
    ),
    "development mode": (
        stack("hashicorp/vault:1", "/vault/file", command="server"),
        stack("hashicorp/vault:1", "/vault/file", command="server -dev"),
        Loss,
        "only in memory",
    ),
    "JetStream off": (
        stack("nats:2", command="-js -sd /data"),
        stack("nats:2", command="-sd /data"),
        Doubt,
        "JetStream",
    ),
    "replica": (redis(), redis("--replicaof main 6379"), Doubt, "becomes a replica"),
    "eviction": (redis(), redis("--maxmemory-policy allkeys-lru"), Caveat, "evict"),
    "relative directory": (redis(), redis("--dir new"), Doubt, "still keeps its data in /data"),
    "other command": (postgres(), postgres(command="sleep 1d"), Caveat, "new program"),
    "collation": (
        postgres(),
        stack("postgres:16-alpine", "/var/lib/postgresql/data"),
        Doubt,
        "REINDEX",
    ),
    "dropped relative path": (
        stack("prom/prometheus:v3.0.0", "/prometheus", command=["--storage.tsdb.path=tsdb"]),
        prometheus("1y"),
        Doubt,
        "tsdb.path",
    ),
    "working directory": (stack("app:1", working_dir="/data"), app(), Doubt, "no longer name"),
    "fewer slots": (
        stack("app:1", volume={"name": "rows{{.Task.Slot}}"}, deploy={"replicas": 3}),
        stack("app:1", volume={"name": "rows{{.Task.Slot}}"}, deploy={"replicas": 2}),
        Caveat,
        "removed replicas",
    ),
    "fsync off": (postgres(), postgres(command="-c fsync=off"), Loss, "fsync=off"),
    "shorter retention": (prometheus("1y"), prometheus("30d"), Caveat, "retention"),
    "external database": (
        stack("grafana/grafana:11", "/var/lib/grafana"),
        stack("grafana/grafana:11", "/var/lib/grafana", environment={"GF_DATABASE_TYPE": "mysql"}),
        Doubt,
        "an external database",
    ),
    "node name": (
        stack("rabbitmq:4", "/var/lib/rabbitmq", environment={"RABBITMQ_NODENAME": "a"}),
        stack("rabbitmq:4", "/var/lib/rabbitmq", environment={"RABBITMQ_NODENAME": "b"}),
        Doubt,
        "RABBITMQ_NODENAME",
    ),
    "database name": (
        postgres(environment={"POSTGRES_DB": "a"}),
        postgres(environment={"POSTGRES_DB": "b"}),
        Caveat,
        "POSTGRES_DB",
    ),
    "read-only mount": (app(), stack("app:1", "/data:ro"), Doubt, "mounted read-only"),
    "read-only mount of replicas": (
        stack("app:1", ports=["80:80"], deploy={"replicas": 3}),
        stack("app:1", "/data:ro", ports=["80:80"], deploy={"replicas": 3}),
        Doubt,
        "mounted read-only",
    ),
    "read-only settings": (
        stack("app:1", "/config"),
        stack("app:1", "/config:ro"),
        Caveat,
        "write",
    ),
    "read-only export of a database": (
        stack("mariadb:11", MYSQL, nfs("rw")),
        stack("mariadb:11", MYSQL, nfs("ro")),
        Loss,
        "mount option ro",
    ),
    "read-only export": (
        stack("app:1", volume=nfs("rw")),
        stack("app:1", volume=nfs("ro")),
        Doubt,
        "mount option ro",
    ),
    "device": (postgres(volume=disk("/dev/a")), postgres(volume=disk("/dev/b")), Doubt, "device"),
    "driver": (plugin("ebs"), plugin("pxd"), Doubt, "new driver"),
    "driver option": (plugin("s3", bucket="a"), plugin("s3", bucket="b"), Doubt, "bucket"),
    "tuned export": (
        postgres(volume=nfs("rw")),
        postgres(volume=nfs("rw,nfsvers=4,noatime")),
        Caveat,
        "keeps the old options",
    ),
    "larger volume": (plugin("ebs", size="1"), plugin("ebs", size="2"), Caveat, "size"),
    "covering mount": (app(), stack("app:1", mounts=["other:/data/files"]), Doubt, "hides"),
    "user id": (postgres(), postgres(user="1000:1000"), Doubt, "user 1000"),
    "own account": (postgres(), postgres(user="postgres"), Caveat, "user postgres"),
    "changed variable": (app(STORE="/data/a"), app(STORE="/data/b"), Doubt, "/data/a"),
    "changed URL": (app(DB="sqlite:////data/a.db"), app(DB="mysql://db/a"), Doubt, "/data/a.db"),
    "added variable": (app(), app(DATA_DIR="/srv/files"), Doubt, "DATA_DIR"),
    "changed argument": (
        stack("minio/minio:1", command="server /data"),
        stack("minio/minio:1", command="server /export"),
        Doubt,
        "no longer name /data",
    ),
}


@pytest.mark.parametrize("case", RISKS)
@pytest.mark.slow
def test_a_change_that_endangers_mounted_data_is_a_risk(tmp_path, case):
    old, new, kind, text = RISKS[case]
    (risk,) = find_risks(tmp_path, old, new)
    assert isinstance(risk, kind)
    assert text in str(risk)


HARMLESS = {
    "memory limit": (redis(AOF), redis(f"{AOF} --maxmemory 1g")),
    "snapshots off beside a log": (redis(AOF), redis(f"{AOF} --save ''")),
    "cache that becomes persistent": (redis(OFF), redis(AOF)),
    "longer retention": (prometheus("30d"), prometheus("1y")),
    "read-only pages": (stack("nginx:1", "/srv/www"), stack("nginx:1", "/srv/www:ro")),
    "read-only backup": (
        stack("app:1", command="backup /data"),
        stack("app:1", "/data:ro", command="backup /data"),
    ),
    "mount for a cache": (app(), stack("app:1", mounts=["other:/data/cache"])),
    "root": (postgres(user="999"), postgres(user="root")),
    "moved log": (app(LOG_DIR="/data/a"), app(LOG_DIR="/var/log")),
    "renamed variable": (app(STORE="/data/a"), app(DATA_DIR="/data/a/")),
    "mount moved with its variable": (
        app(DATA_DIR="/data/a"),
        stack("app:1", "/files", environment={"DATA_DIR": "/files/a"}),
    ),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_an_ordinary_change_is_no_risk(tmp_path, case):
    assert find_risks(tmp_path, *HARMLESS[case]) == []


@pytest.mark.slow
def test_turning_persistence_off_fails_with_a_scenario_that_fails(tmp_path):
    report = compare(tmp_path, redis(AOF)["services"], redis(OFF)["services"])
    (entry,) = (entry for entry in report.entries if entry.is_caused_by_deploy)
    assert entry.finding.severity == "data"
    assert report.decide_verdict() == "fail"
    assert simswarm.run(entry.finding.scenario).verdict == "fail"


@pytest.mark.slow
def test_a_doubt_is_not_checked_and_a_caveat_is_next_to_the_verdict(tmp_path):
    old, new = stack("app:1", user="1000"), stack("app:1", "/data:ro", user="1000")
    (line,) = compare(tmp_path, old["services"], new["services"]).unchecked
    assert "read-only" in line
    report = compare(tmp_path, redis(AOF)["services"], redis()["services"])
    assert report.decide_verdict() == "pass"
    assert any("last snapshot" in caveat for caveat in report.caveats)
