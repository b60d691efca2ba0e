"""The deploy of a stack over the version given with `--against`, without other experiments."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

import pytest

import simswarm
from simswarm.audits.checks.context import Context
from simswarm.audits.checks.deploy import check_deploy, describe_moved_mounts, list_reviews
from simswarm.audits.checks.findings import Finding, build_finding
from simswarm.audits.experiments.kinds import Deploy
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.transition import plan_transition
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.one_shots import find_short_lived_services

pytestmark = pytest.mark.slow

PGDATA = "/var/lib/postgresql/data"
ROWS = f"rows:{PGDATA}"
ON_W1 = ("node.hostname == w1",)
HOST_PORT = [{"target": 80, "published": 80, "mode": "host"}]
TWO_NODES = {"managers": 1, "workers": 1, "node": {"memory": "4g"}}


class Outcome(NamedTuple):
    findings: list[Finding]
    assumptions: list[str]
    reviewed_keys: list[str]


def service(image="postgres:16", volumes=(ROWS,), on=ON_W1, deploy=(), **keys):
    placement = {"placement": {"constraints": list(on)}}
    return {"image": image, "volumes": list(volumes), "deploy": placement | dict(deploy), **keys}


def stack(db=None, rows=None, name="db", **sections):
    volumes = {"rows": rows or {}, "other": {}}
    return {"version": "3.9", "services": {name: db or service()}, "volumes": volumes} | sections


def with_db(*arguments, **keys):
    return stack(service(*arguments, **keys))


def bound_to(device):
    return {"driver_opts": {"type": "none", "o": "bind", "device": device}}


def web(**keys):
    return {"version": "3.9", "services": {"web": service("nginx:1", (), **keys)}}


def deploy(folder: Path, old: dict, new: dict, cluster=None, nodes=None) -> Outcome:
    (folder / "old.yml").write_text(format_scenario_data(old))
    (folder / "shop.yml").write_text(format_scenario_data(new))
    (folder / "on.yaml").write_text(format_scenario_data({"simswarm": 1, "cluster": cluster}))
    options = InputOptions(on=folder / "on.yaml" if cluster else None, nodes=nodes)
    versions = (
        read_audit_input([folder / "old.yml"], options, [folder / "shop.yml"]),
        read_audit_input([folder / "shop.yml"], options),
    )
    audited = (
        {spec.name for spec in version.scenario.services}
        - find_short_lived_services(version.scenario).keys()
        for version in versions
    )
    transition = plan_transition(*versions, *audited)
    observation = observe(transition.build_job())
    assert observation.refusal or not observation.incomplete_reason
    context = Context(transition.new, {Deploy(): observation}, Deploy())
    findings = [
        build_finding(context, name, weakness, transition.build_scenario(images))
        for name, weakness, _, images in check_deploy(
            transition, observation, transition.new.profiles
        )
    ]
    keys = [key for review in list_reviews(transition) for key in review.keys]
    return Outcome(findings, [*transition.assumptions, *describe_moved_mounts(transition)], keys)


def assert_reproduced(outcome: Outcome, check: str, cause: str) -> None:
    (finding,) = outcome.findings
    assert finding.check == check
    assert cause in finding.cause
    assert simswarm.run(finding.scenario).verdict == "fail"


LOSSES = {
    "renamed volume": (stack(), with_db(volumes=[f"other:{PGDATA}"]), "volume other instead of"),
    "changed name": (stack(), stack(rows={"name": "pages"}), "volume pages instead of"),
    "made external": (stack(), stack(rows={"external": True}), "instead of the volume STACK_rows"),
    "changed device": (stack(rows=bound_to("/a")), stack(rows=bound_to("/b")), "directory /b"),
    "removed volume": (with_db(on=()), with_db(volumes=(), on=()), "no longer mounted"),
    "changed source": (
        with_db(volumes=[f"./a:{PGDATA}"]),
        with_db(volumes=[f"./b:{PGDATA}"]),
        "./b instead of the directory ./a",
    ),
    "changed target": (stack(), with_db(volumes=["rows:/data"]), "no longer mounted"),
    "changed target of an unknown program": (
        with_db("app:1", ["rows:/uploads"]),
        with_db("app:1", ["rows:/files"]),
        "no longer mounted at /uploads",
    ),
    "read-only": (stack(), with_db(volumes=[f"{ROWS}:ro"]), "rows is now mounted read-only"),
    "changed PGDATA": (stack(), with_db(environment={"PGDATA": f"{PGDATA}/16"}), "data/16 instead"),
    "PostgreSQL 18": (stack(), with_db("postgres:18", ["rows:/var/lib/postgresql"]), "18/docker"),
    "PostgreSQL 18 on the old mount": (stack(), with_db("postgres:18"), "18/docker"),
    "other host name": (stack(), with_db(on=["node.hostname == w2"]), "to another node"),
    "other label": (
        with_db(on=["node.labels.a == true"]),
        with_db(on=["node.labels.b == true"]),
        "to another node",
    ),
    "other role": (
        with_db(on=["node.role == manager"]),
        with_db(on=["node.role == worker"]),
        "to another node",
    ),
    "renamed service and volume": (
        stack(),
        stack(service(volumes=[f"other:{PGDATA}"]), name="postgres"),
        "volume other instead of",
    ),
    "renamed unpinned service": (
        with_db(on=()),
        stack(service(on=()), name="postgres"),
        "a new service to Swarm",
    ),
}


@pytest.mark.parametrize("case", LOSSES)
def test_a_change_that_parts_a_service_from_its_data_is_reported(tmp_path, case):
    old, new, cause = LOSSES[case]
    assert_reproduced(deploy(tmp_path, old, new), "data-left-behind", cause)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("postgres:16.4", "postgres:17"),
        ("postgres:9.5", "postgres:9.6-alpine"),
        ("postgres:16", "pgvector/pgvector:0.8.0-pg15"),
    ],
)
def test_postgresql_refuses_the_data_of_another_major_version(tmp_path, old, new):
    outcome = deploy(tmp_path, with_db(old), with_db(new))
    assert_reproduced(outcome, "major-upgrade", "can't use the data directory")
    assert outcome.findings[0].severity == "outage"


HARMLESS = {
    "image that upgrades": (stack(), with_db("pgautoupgrade/pgautoupgrade:17-alpine")),
    "minor version of a private database": (with_db("shop/db:16.1"), with_db("shop/db:16.2")),
    "new major version of a client": (
        with_db(command="sleep infinity"),
        with_db("postgres:17", command="sleep infinity"),
    ),
    "new tag": (stack(), with_db("postgres:16.4")),
    "new tag without a pin": (with_db(on=()), with_db("postgres:16.4", on=())),
    "renamed key with the same name": (
        stack(rows={"name": "pages"}),
        with_db(volumes=[f"other:{PGDATA}"]) | {"volumes": {"other": {"name": "pages"}}},
    ),
    "added volume": (stack(), with_db(volumes=[ROWS, "other:/backups"])),
    "first volume": (with_db(volumes=()), stack()),
    "renamed cache": (
        with_db("app:1", ["rows:/app/cache"]),
        with_db("app:1", ["other:/app/cache"]),
    ),
    "target that the program is told": (
        with_db("app:1", ["rows:/uploads"]),
        with_db("app:1", ["rows:/files"], environment={"UPLOADS": "/files"}),
    ),
    "added service": (stack(), stack() | {"services": {"db": service(), **web()["services"]}}),
    "renamed service without data": (web(), stack(web()["services"]["web"], name="site")),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_a_change_that_keeps_the_data_is_not_reported(tmp_path, case):
    assert deploy(tmp_path, *HARMLESS[case])[:2] == ([], [])


ASSUMED = {
    "added pin": (
        with_db(on=()),
        with_db("postgres:16.4", on=["node.hostname == m2"]),
        "the data of db is on the node with node.hostname == m2",
    ),
    "pin within a role": (
        with_db(on=["node.role == manager"]),
        with_db(on=["node.labels.db == true"]),
        "the data of db is on the node with node.labels.db == true",
    ),
    "removed service": (stack(), web(), "db is removed on purpose"),
    "full name": (stack(), stack(rows={"name": "shop_rows"}), "deployed under the name shop"),
    "target of a new image": (
        with_db("app:1", ["rows:/uploads"]),
        with_db("app:2", ["rows:/files"]),
        "no longer expects its data at /uploads",
    ),
}


@pytest.mark.parametrize("case", ASSUMED)
def test_a_change_that_is_probably_safe_is_named_as_an_assumption(tmp_path, case):
    old, new, expected = ASSUMED[case]
    findings, (assumption,), _ = deploy(tmp_path, old, new)
    assert not findings
    assert expected in assumption


REVIEWED = {
    "version from a variable": (stack(), with_db("postgres:${TAG}"), ["image"]),
    "private build": (with_db("shop/postgres:16"), with_db("shop/postgres:17"), ["image"]),
    "digest": (stack(), with_db(f"postgres:17@sha256:{'a' * 64}"), ["image"]),
    "settings": (stack(), with_db(user="1", environment={"A": "1"}), ["environment", "user"]),
    "read-only mount": (
        with_db("app:1", ["rows:/files"]),
        with_db("app:1", ["rows:/files:ro"]),
        ["volumes"],
    ),
    "label": (stack(), with_db(labels={"a": "b"}), []),
    "no data": (web(), web(user="1"), []),
}


@pytest.mark.parametrize("case", REVIEWED)
def test_other_settings_for_a_service_with_data_are_left_to_review(tmp_path, case):
    old, new, keys = REVIEWED[case]
    outcome = deploy(tmp_path, old, new)
    assert (outcome.findings, outcome.reviewed_keys) == ([], keys)


def test_two_labels_select_the_same_node_if_there_is_only_one(tmp_path):
    old, new, _ = LOSSES["other label"]
    assert not deploy(tmp_path, old, new, nodes=1).findings


def test_a_known_cluster_decides_whether_two_pins_select_the_same_node(tmp_path):
    new = with_db(on=["node.labels.db == true"])
    same, other = ({"nodes": {node: {"labels": {"db": "true"}}}} for node in ("w1", "m1"))
    assert deploy(tmp_path, stack(), new, TWO_NODES | same) == ([], [], [])
    assert_reproduced(deploy(tmp_path, stack(), new, TWO_NODES | other), "data-left-behind", "")


def test_a_new_pin_must_match_the_declared_node_of_the_volume(tmp_path):
    old, new = (with_db(on=on) | {"volumes": {"rows": {"external": True}}} for on in ((), ON_W1))
    there, elsewhere = ({"existing": {"volumes": {"rows": [node]}}} for node in ("w1", "m1"))
    assert deploy(tmp_path, old, new, TWO_NODES | there) == ([], [], [])
    assert_reproduced(deploy(tmp_path, old, new, TWO_NODES | elsewhere), "data-left-behind", "")


def test_a_renamed_database_runs_next_to_the_old_service_on_its_volume(tmp_path):
    outcome = deploy(tmp_path, stack(), stack(name="postgres"))
    assert_reproduced(outcome, "two-writers", "Docker leaves db running")


def reserving(memory, **keys):
    return web(deploy={"resources": {"reservations": {"memory": memory}}, **keys})


def on_subnet(network, subnet="10.9.0.0/24", replicas=1):
    networks = {network: {"ipam": {"config": [{"subnet": subnet}]}}}
    return web(networks=[network], deploy={"replicas": replicas}) | {"networks": networks}


STUCK = {
    "renamed network": (on_subnet("front"), on_subnet("back"), "same subnet"),
    "renamed network with more tasks": (
        on_subnet("front"),
        on_subnet("back", replicas=3),
        "same subnet",
    ),
    "full network": (
        on_subnet("front", "10.9.0.0/29"),
        on_subnet("front", "10.9.0.0/29", replicas=8),
        "front has no free address",
    ),
    "global": (web(), web(deploy={"mode": "global"}), "mode change is not allowed"),
    "job": (web(), web(deploy={"mode": "replicated-job"}), "mode change is not allowed"),
    "no such label": (web(), web(on=["node.labels.web == true"]), "constraints not satisfied"),
    "too large": (web(), reserving("8g"), "insufficient resources"),
    "overlapping reservations": (
        reserving("2g"),
        reserving("3g", update_config={"order": "start-first"}),
        "insufficient resources",
    ),
    "overlapping host ports": (
        web(ports=HOST_PORT),
        web(ports=HOST_PORT, user="www", deploy={"update_config": {"order": "start-first"}}),
        "host-mode port already in use",
    ),
}


@pytest.mark.parametrize("case", STUCK)
def test_a_refused_or_stuck_update_is_reported(tmp_path, case):
    old, new, cause = STUCK[case]
    assert_reproduced(deploy(tmp_path, old, new, TWO_NODES), "update-stuck", cause)


def test_docker_refuses_new_content_for_a_config_with_the_same_name(tmp_path):
    (tmp_path / "a.conf").write_text("a")
    (tmp_path / "b.conf").write_text("b")
    old, new = (
        web(configs=["site"]) | {"configs": {"site": {"file": file}}}
        for file in ("a.conf", "b.conf")
    )
    assert_reproduced(deploy(tmp_path, old, new), "update-stuck", "failed to update config site")
