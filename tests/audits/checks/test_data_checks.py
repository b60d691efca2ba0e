"""The findings about two writers, misplaced volumes and databases without a version."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.auditor import Auditor
from simswarm.audits.checks.findings import build_findings
from simswarm.audits.experiments.kinds import Baseline, Partition, Release
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.planning import list_experiments
from simswarm.audits.experiments.scenarios import build_job
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.services.profiles import build_profiles
from tests.audits.audited import InProcess, subject_of

DATA = "/var/lib/postgresql/data"
DB = {"image": "postgres:16", "volumes": [f"data:{DATA}"]}
PINNED = {"placement": {"constraints": ["node.hostname == m1"]}}
TWO_NODES = {"managers": 1, "workers": 1}
SHARED = {"cluster": TWO_NODES, "audit": {"shared": ["data"]}}

pytestmark = pytest.mark.slow


def prepare(folder, services, **scenario):
    subject = subject_of(folder, services, **scenario)
    profiles = build_profiles(subject)
    return Setup(subject, profiles, observe(build_job(Setup(subject, profiles), Baseline())))


def run(setup, experiment):
    findings = build_findings(setup, {experiment: observe(build_job(setup, experiment))})
    return {finding.check: finding for finding in findings}


def list_partitions(setup):
    return [entry for entry in list_experiments(setup) if isinstance(entry, Partition)]


def fails(finding):
    return simswarm.run(finding.scenario).verdict == "fail"


@pytest.mark.parametrize("cluster", [TWO_NODES, {"managers": 3, "workers": 0}])
def test_a_partition_leaves_two_writers_on_shared_storage(tmp_path, cluster):
    setup = prepare(tmp_path, {"db": DB}, **SHARED | {"cluster": cluster})
    (partition,) = list_partitions(setup)
    finding = run(setup, partition)["two-writers"]
    assert finding.severity == "data"
    assert "still reaches the storage" in finding.assumptions[0]
    assert fails(finding)


@pytest.mark.parametrize(
    ("service", "scenario"),
    [
        ({**DB, "deploy": PINNED}, SHARED),
        (DB, SHARED | {"cluster": {"managers": 1, "workers": 0}}),
        (DB, {"cluster": TWO_NODES}),
        ({**DB, "volumes": [f"data:{DATA}:ro"]}, SHARED),
        ({"image": "wordpress:6", "volumes": ["data:/var/www/html"]}, SHARED),
    ],
    ids=["pinned", "one node", "local volume", "read-only", "plain files"],
)
def test_no_partition_is_simulated_where_two_writers_are_impossible(tmp_path, service, scenario):
    assert not list_partitions(prepare(tmp_path, {"db": service}, **scenario))


def test_a_long_restart_delay_only_postpones_the_second_writer(tmp_path):
    service = {**DB, "deploy": {"restart_policy": {"delay": "5m"}}}
    setup = prepare(tmp_path, {"db": service}, **SHARED)
    assert "two-writers" in run(setup, Partition("db", "w1"))


def test_a_partition_of_a_node_without_the_task_is_inconclusive(tmp_path):
    setup = prepare(tmp_path, {"db": {**DB, "deploy": PINNED}}, **SHARED)
    assert not observe(build_job(setup, Partition("db", "w1"))).is_conclusive


def test_stop_first_is_proposed_although_a_partition_still_leaves_two_writers(tmp_path):
    service = {**DB, "deploy": {"update_config": {"order": "start-first"}}}
    report = Auditor(InProcess()).audit(subject_of(tmp_path, {"db": service}, **SHARED))
    assert report.changes.override["db"]["deploy"]["update_config"] == {"order": "stop-first"}


@pytest.mark.parametrize(("directory", "writers"), [(DATA, ["new", "old"]), (f"{DATA}/new", [])])
def test_two_services_in_one_directory_are_two_writers(tmp_path, directory, writers):
    old = {**DB, "deploy": PINNED}
    services = {"old": old, "new": {**old, "environment": {"PGDATA": directory}}}
    report = Auditor(InProcess()).audit(subject_of(tmp_path, services, cluster=TWO_NODES))
    findings = [finding for finding in report.findings if finding.check == "two-writers"]
    assert sorted(finding.service for finding in findings) == writers
    assert all(map(fails, findings))


def test_a_volume_at_an_unused_path_is_reported_with_both_paths(tmp_path):
    setup = prepare(tmp_path, {"db": {**DB, "volumes": ["data:/pgdata"]}}, cluster=TWO_NODES)
    message = run(setup, Release("db", "good"))["data-left-behind"].message
    assert message == f"db can lose its data in {DATA}, since its volume is at /pgdata"


@pytest.mark.parametrize(
    ("keys", "is_reported"),
    [
        ({"image": "postgres"}, True),
        ({"image": "docker.io/library/postgres:alpine"}, True),
        ({"image": "postgres:16-alpine"}, False),
        ({"image": f"postgres:latest@sha256:{'a' * 64}"}, False),
        ({"image": "postgres:${UNSET}"}, False),
        ({"image": "shop/postgres"}, False),
        ({"image": "postgres", "volumes": []}, False),
        ({"image": "redis", "volumes": ["data:/data"]}, False),
    ],
)
def test_only_a_database_with_data_needs_a_version(tmp_path, keys, is_reported):
    setup = prepare(tmp_path, {"db": {**DB, **keys}}, cluster={"managers": 1, "workers": 0})
    finding = run(setup, Release("db", "broken")).get("untagged-image")
    assert (finding is not None) is is_reported
    assert finding is None or (finding.severity == "outage" and fails(finding))


GLOBAL = {"mode": "global"}
THREE_NODES = {"managers": 1, "workers": 2}


def mount(image, target, **keys):
    return {"image": image, "volumes": [f"data:{target}"], "deploy": GLOBAL, **keys}


@pytest.mark.parametrize(
    "service",
    [
        {**DB, "deploy": GLOBAL},
        {**DB, "deploy": {"replicas": 3, "placement": {"max_replicas_per_node": 1}}},
        {**DB, "volumes": [f"/srv/db:{DATA}"], "deploy": GLOBAL},
        mount("mongo:7", "/data/db", environment=["MONGO_HOST=db"]),
        mount("shop/mysql:8", "/var/lib/mysql"),
        mount("cockroachdb/cockroach:v24.1.0", "/cockroach", command="start-single-node"),
    ],
)
def test_tasks_of_a_database_with_local_data_are_separate_databases(tmp_path, service):
    setup = prepare(tmp_path, {"db": service}, cluster=THREE_NODES)
    finding = run(setup, Release("db", "good"))["two-writers"]
    assert finding.severity == "data"
    assert "separate databases" in finding.message
    assert fails(finding)


@pytest.mark.parametrize(
    ("service", "scenario"),
    [
        ({**DB, "deploy": GLOBAL | PINNED}, {}),
        ({**DB, "deploy": GLOBAL | {"endpoint_mode": "dnsrr"}}, {}),
        ({**DB, "deploy": GLOBAL}, {"applications": {"db": {"state": "quorum"}}}),
        ({**DB, "deploy": GLOBAL}, {"applications": {"db": {"state": "none"}}}),
        ({**DB, "deploy": GLOBAL, "command": "sh /backup.sh"}, {}),
        (mount("redis:7", "/data"), {}),
        (mount("shop/agent:1", "/state"), {}),
        (mount("mongo:7", "/data/db", command="--replSet shop"), {}),
        (mount("cockroachdb/cockroach:v24.1.0", "/cockroach/cockroach-data"), {}),
        (mount("cassandra:4", "/var/lib/cassandra", environment=["CASSANDRA_SEEDS=seed"]), {}),
        (mount("couchdb:3", "/opt/couchdb/data", environment=["PEERS=tasks.db"]), {}),
    ],
)
def test_clusters_caches_agents_and_single_tasks_are_not_separate_databases(
    tmp_path, service, scenario
):
    setup = prepare(tmp_path, {"db": service}, cluster=THREE_NODES, **scenario)
    assert "two-writers" not in run(setup, Release("db", "good"))
