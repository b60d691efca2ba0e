"""The services that the audit treats as members of one replica set."""

from __future__ import annotations

import pytest

from simswarm.audits.services.profiles import build_profiles
from tests.audits.audited import audited, subject_of

NAMES = ("red", "green", "blue")
MONGO = {"image": "mongo:7", "command": "mongod --replSet rs", "volumes": ["data:/data/db"]}


def find_members(folder, services):
    return set(build_profiles(subject_of(folder, services))[next(iter(services))].quorum)


def pin_members(names):
    return {
        name: {**MONGO, "deploy": {"placement": {"constraints": [f"node.hostname == m{number}"]}}}
        for number, name in enumerate(names, 1)
    }


@pytest.mark.parametrize(
    ("image", "keys"),
    [
        ("mongo:7", {"command": "mongod --replSet=rs"}),
        ("bitnami/mongodb:7.0", {"environment": ["MONGODB_REPLICA_SET_MODE=secondary"]}),
        ("bitnami/etcd:3.5", {"environment": ["ETCD_INITIAL_CLUSTER=a=http://a,b=http://b"]}),
        ("zookeeper:3.9", {"environment": ["ZOO_SERVERS=server.1=a:2888:3888"]}),
        ("hashicorp/consul:1.19", {"command": "agent -server -bootstrap-expect 3"}),
        ("mariadb:11", {"command": "--wsrep-cluster-address=gcomm://a,b,c"}),
        ("apache/kafka:3.8.0", {"environment": ["KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1"]}),
        ("elasticsearch:8.15.0", {"environment": ["cluster.initial_master_nodes=a,b,c"]}),
        ("redis:7", {"command": "redis-sentinel /etc/sentinel.conf"}),
        ("bitnami/redis-sentinel:7.2", {}),
        ("minio/minio:1", {"command": "server http://minio{1...3}/data{1...2}"}),
        ("shop/patroni:3", {"environment": ["PATRONI_SCOPE=main"]}),
    ],
)
def test_servers_that_join_one_cluster_form_a_quorum(tmp_path, image, keys):
    services = {name: {"image": image, **keys} for name in NAMES}
    assert find_members(tmp_path, services) == set(NAMES)


@pytest.mark.parametrize(
    "services",
    [
        dict.fromkeys(NAMES[:2], MONGO),
        {f"db{number}": {"image": "mongo:7"} for number in range(3)},
        {f"db{n}": {"image": "mongo:7", "command": f"--replSet shard{n}"} for n in range(3)},
        {name: {"image": "shop/app:1", "environment": ["CLUSTER_NAME=a"]} for name in NAMES},
    ],
    ids=["two members", "no replica set", "three replica sets", "unknown program"],
)
def test_other_similar_services_form_no_quorum(tmp_path, services):
    assert not find_members(tmp_path, services)


@pytest.mark.slow
def test_a_replica_set_survives_a_node_but_not_a_new_image(tmp_path):
    report = audited(tmp_path, pin_members(NAMES), cluster={"managers": 3, "workers": 0})
    found = {(finding.check, finding.severity) for finding in report.findings}
    assert found == {("quorum", "blip"), ("broken-release", "outage")}


@pytest.mark.slow
def test_members_that_use_one_volume_name_are_not_pinned_to_one_node(tmp_path):
    report = audited(tmp_path, dict.fromkeys(NAMES, MONGO), cluster={"managers": 3, "workers": 0})
    assert any(finding.check == "data-left-behind" for finding in report.findings)
    assert not report.changes.pins
