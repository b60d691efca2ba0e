"""A stack from a fresh checkout is audited with placeholders, which never enter a fix."""

from __future__ import annotations

from copy import deepcopy
from pathlib import Path

import pytest

import simswarm
from simswarm.audits.auditor import Auditor
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.report import Report
from simswarm.audits.services.profiles import build_profiles
from simswarm.cli.variables import build_variable_overrides
from simswarm.scenario.loading.load import check
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.errors import ScenarioError
from tests.audits.audited import InProcess, diagnose, subject_of

STACK = Path("stack.yml")
DATABASE = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
UPDATE = {"parallelism": 1, "delay": "1s", "order": "stop-first", "max_failure_ratio": 0.5}
EVERY_KEY = {
    "services": {
        "web": {
            "image": "web:1",
            "command": "serve",
            "entrypoint": ["run"],
            "environment": {"A": "b"},
            "env_file": ["web.env"],
            "labels": ["a=b"],
            "hostname": "web",
            "user": "web",
            "init": True,
            "dns": ["10.0.0.1"],
            "extra_hosts": ["a:10.0.0.1"],
            "stop_signal": "SIGINT",
            "stop_grace_period": "1s",
            "ulimits": {"nofile": {"soft": 1, "hard": 2}},
            "logging": {"driver": "json-file", "options": {"max-size": "1m"}},
            "healthcheck": {"test": ["CMD", "ready"], "interval": "1s", "retries": 1},
            "ports": ["80:80", {"target": 81, "published": 81, "mode": "host", "protocol": "tcp"}],
            "networks": ["front"],
            "secrets": ["key", {"source": "outer", "target": "b", "mode": 256}],
            "configs": [{"source": "site", "target": "/c"}],
            "volumes": ["data:/a", {"type": "bind", "source": "/b", "target": "/b"}],
            "deploy": {
                "mode": "replicated",
                "replicas": 1,
                "endpoint_mode": "vip",
                "update_config": UPDATE,
                "restart_policy": {"condition": "any", "max_attempts": 1, "window": "1s"},
                "resources": {"limits": {"cpus": "1"}, "reservations": {"memory": "1g"}},
                "placement": {
                    "constraints": ["node.role == worker"],
                    "preferences": [{"spread": "node.labels.a"}],
                    "max_replicas_per_node": 1,
                },
            },
        }
    },
    "networks": {
        "front": {
            "name": "a",
            "driver": "overlay",
            "attachable": True,
            "ipam": {"config": [{"subnet": "10.9.0.0/24"}]},
        }
    },
    "volumes": {"data": {"driver": "local", "driver_opts": {"type": "nfs", "device": ":/a"}}},
    "secrets": {"key": {"file": "key"}, "outer": {"external": True, "name": "b"}},
    "configs": {"site": {"file": "site", "name": "c"}},
}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "project/.git").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "project")


def read(services: dict, *env: str, nodes: int | None = None, **sections) -> AuditInput:
    STACK.write_text(
        format_scenario_data({"services": services, "volumes": {"data": {}}} | sections)
    )
    options = InputOptions(nodes=nodes, variables=build_variable_overrides(env, None))
    return read_audit_input([STACK], options)


def audit(services: dict) -> Report:
    return Auditor(InProcess()).audit(read(services, nodes=2))


def list_leaves(value, path=()):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield from list_leaves(value[key], (*path, key))
    else:
        yield path


@pytest.mark.slow
@pytest.mark.parametrize("path", list(list_leaves(EVERY_KEY)), ids=str)
def test_a_required_variable_gets_a_placeholder_in_any_position(path):
    stack = parent = deepcopy(EVERY_KEY)
    for key in path[:-1]:
        parent = parent[key]
    parent[path[-1]] = "${VALUE:?set it}"
    audit_input = read(**stack)
    assert "variables: VALUE;" in next(audit_input.missing.list_assumptions())
    assert not audit_input.warnings
    assert [spec.name for spec in audit_input.scenario.services] == ["web"]


@pytest.mark.parametrize(
    ("image", "used", "is_known"),
    [
        ("${REGISTRY}/worker:${TAG}", "unset-registry/worker:unset-tag", True),
        ("${HOST}:${PORT}/${TEAM}/worker:1", "unset-host/unset-team/worker:1", True),
        ("${REGISTRY}postgres:16", "postgres:16", True),
        ("${A:-a.io:5000/b}/worker:v$TAG", "a.io:5000/b/worker:unset-tag", True),
        ("worker@sha256:${DIGEST}", "worker:unset-digest", True),
        ("${IMAGE:-worker:1}", "worker:1", True),
        ("${IMAGE}", "unset-image", False),
        ("${IMAGE}:1", "unset-image:1", False),
        ("reg/${NAME}:1", "reg/unset-name:1", False),
        ("${PREFIX}worker", "unset-prefix", False),
    ],
)
def test_only_a_variable_in_its_name_makes_an_image_unknown(image, used, is_known):
    audit_input = read({"web": {"image": image}})
    assert audit_input.scenario.services[0].task.container.image == used
    assert (
        any("unknown image" in line for line in audit_input.missing.list_assumptions()) != is_known
    )


@pytest.mark.parametrize(
    ("volume", "local"),
    [
        ({"driver_opts": {"type": "none", "o": "bind", "device": "${A}"}}, ["directory /unset-A"]),
        ({"driver_opts": {"type": "${TYPE}", "device": "/a"}}, ["volume data"]),
        ({"driver": "${DRIVER}"}, ["volume data"]),
        ({"driver_opts": {"type": "nfs", "o": "addr=${SERVER}", "device": ":${DIR}"}}, []),
        ({"driver_opts": {"type": "nfs", "o": "addr=a", "device": "${DIR}"}}, []),
        ({"name": "${A}_data"}, ["volume unset-a_data"]),
        ({"external": {"name": "${A}"}}, ["volume unset-a"]),
    ],
)
def test_a_volume_with_a_variable_is_local_unless_its_type_says_otherwise(volume, local):
    (profile,) = build_profiles(read({"db": DATABASE}, volumes={"data": volume})).values()
    assert list(map(str, profile.storage.local)) == local


@pytest.mark.parametrize(
    ("mount", "local"),
    [
        ("${A}:/data", ["directory /unset-A"]),
        ("${NFS_DIR}/a:/data:${MODE}", ["directory /unset-NFS_DIR/a"]),
        ("./${A}:/data", ["directory ./unset-A"]),
        ("${B:-b}_${A}:/data", ["directory /b_unset-A"]),
        ("${A}", ["directory /unset-A"]),
        ("data${A}:/data", ["volume data"]),
        ("data:${A}", ["volume data"]),
        ("${A}:/var/run/docker.sock", []),
        ({"type": "bind", "source": "$A", "target": "/data"}, ["directory /unset-A"]),
        ({"type": "volume", "source": "$A", "target": "/data"}, ["directory /unset-A"]),
        ({"type": "$A", "source": "data", "target": "/data", "read_only": "$B"}, ["volume data"]),
    ],
)
def test_a_mount_with_a_variable_is_on_the_node(mount, local):
    (profile,) = build_profiles(read({"web": {"image": "web:1", "volumes": [mount]}})).values()
    assert list(map(str, profile.storage.local)) == local


@pytest.mark.parametrize(
    ("constraint", "nodes"),
    [
        ("node.hostname == $A", ("w1",)),
        ("node.ip==${B:-10}.${A}", ("w1",)),
        ("node.labels.zone == $A", ("w2",)),
        ("node.hostname != $A", ("w1", "w2")),
        ("node.platform.os == $A", ("w1", "w2")),
        ("$A", ("w1", "w2")),
    ],
)
def test_a_constraint_with_a_variable_fits_a_known_cluster(constraint, nodes):
    placement = {"constraints": ["node.role == worker", constraint]}
    services = {"web": {"image": "web:1", "deploy": {"placement": placement}}}
    cluster = {"managers": 1, "workers": 2, "nodes": {"w2": {"labels": {"zone": "b"}}}}
    (profile,) = build_profiles(subject_of(Path(), services, cluster=cluster)).values()
    assert tuple(profile.nodes) == nodes


@pytest.mark.parametrize(
    "port", ["${A}:80", "${A}", "${IP}:80:80", "${IP:-0.0.0.0}:$A:$A", "80:80/$A", "$A:80-81"]
)
def test_a_port_with_a_placeholder_is_still_published(port):
    (spec,) = read({"web": {"image": "web:1", "ports": [port]}}).scenario.services
    assert spec.endpoint.ports


def test_variables_with_a_value_or_a_default_are_not_missing():
    command = "$A$B ${C:-c} ${D-} $$E"
    audit_input = read({"web": {"image": "web:1", "command": command}}, "A=a")
    assert [use.name for use in audit_input.missing.variables] == ["B"]
    assert audit_input.scenario.services[0].task.container.args == ("aunset-b", "c", "$E")
    assert audit_input.scenario.variables == {"A": "a"}  # which the label of a pin depends on


def test_missing_and_empty_files_are_listed_even_outside_the_project():
    Path("empty").touch()
    missing = read(
        {"web": {"image": "web:1", "env_file": "../absent.env"}},
        secrets={"a": {"file": "/absent/a"}, "b": {"file": "empty"}},
        configs={"c": {"file": "c.conf"}},
    ).missing
    assert list(missing.list_assumptions()) == [
        "placeholders for missing secret files: /absent/a, empty",
        "placeholders for missing config files: c.conf",
    ]
    (caveat,) = missing.list_caveats(["web"])
    assert caveat.endswith("../absent.env")


def test_the_hint_names_a_dotenv_file_without_reading_it():
    Path(".env").write_text("IMAGE=web:1")
    line = next(read({"web": {"image": "$IMAGE"}}).missing.list_assumptions())
    assert line.endswith(": IMAGE; pass --env NAME=VALUE or --env-file .env")


def test_other_commands_still_refuse_missing_input():
    read({"web": {"image": "web:${TAG:?}"}})
    assert any(problem.is_error for problem in check(STACK))
    read({"web": {"image": "web:1", "env_file": "absent.env"}})
    with pytest.raises(ScenarioError, match=r"absent\.env"):
        simswarm.load_scenario("{simswarm: 1, stack: stack.yml}")


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-8"])
def test_a_byte_order_mark_selects_the_encoding(encoding):
    STACK.write_bytes("\ufeffservices:\r\n  web: {image: 'web:1'}  # é\r\n".encode(encoding))
    assert read_audit_input([STACK], InputOptions()).scenario.services[0].name == "web"
    assert check(STACK) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "loses_data"),
    [
        ({"volumes": ["$X:/var/lib/postgresql/data"]}, True),
        ({"deploy": {"placement": {"constraints": ["node.hostname == $X"]}}}, False),
    ],
)
def test_a_service_with_a_placeholder_has_its_findings_and_fixes(keys, loses_data):
    report = audit({"db": DATABASE | keys})
    assert any(finding.check == "data-left-behind" for finding in report.findings) == loses_data
    assert bool(report.changes.pins) == loses_data
    assert "unset" not in str(report.changes.override)
    assert (list(report.effects), report.unchecked) == (["db"], ())


@pytest.mark.slow
def test_a_finding_with_a_default_for_an_unset_variable_is_reported():
    deploy = {"replicas": "$N", "update_config": {"failure_action": "$ACTION"}}
    report = diagnose(
        read({"web": {"image": "nginx:1", "ports": ["80:80"], "deploy": deploy}}, nodes=1)
    )
    assert "broken-release" in [finding.check for finding in report.findings]
    assert not report.unchecked
    assert "N (replicas of web), ACTION (failure_action of web)" in report.caveats[0]


@pytest.mark.slow
def test_a_service_with_unknown_replicas_keeps_its_data_finding_but_gets_no_pin():
    report = audit({"db": DATABASE | {"deploy": {"replicas": "$N"}}})
    assert report.entries[0].finding.check == "data-left-behind"
    assert report.entries[0].advice.startswith("set N ")
    assert not report.changes.override
