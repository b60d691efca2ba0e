"""A stack from a fresh checkout is audited with placeholders, which never decide the verdict."""

from __future__ import annotations

from copy import deepcopy
from pathlib import Path

import pytest

import simswarm
from simswarm.analysis.audit.auditor import Auditor
from simswarm.analysis.audit.inputs.audit_input import AuditInput
from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.reading import read_audit_input
from simswarm.analysis.audit.report import Report
from simswarm.cli.variables import build_variable_overrides
from simswarm.scenario.loading.load import check
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.errors import ScenarioError
from tests.analysis.audit.audited import InProcess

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


def read(services: dict, *env: str, **sections) -> AuditInput:
    STACK.write_text(
        format_scenario_data({"services": services, "volumes": {"data": {}}} | sections)
    )
    return read_audit_input([STACK], InputOptions(variables=build_variable_overrides(env, None)))


def audit(services: dict, **sections) -> Report:
    return Auditor(InProcess()).audit(read(services, **sections))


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
    ("image", "used", "is_checked"),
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
def test_only_the_name_of_an_image_is_needed_to_check_a_service(image, used, is_checked):
    audit_input = read({"web": {"image": image}})
    assert audit_input.scenario.services[0].task.container.image == used
    assert ("web" not in audit_input.missing.unchecked_services) == is_checked


@pytest.mark.parametrize(
    ("options", "is_checked"),
    [
        ({"type": "none", "o": "bind", "device": "${DIR}"}, False),
        ({"type": "${TYPE}", "device": "/a"}, False),
        ({"type": "nfs", "o": "addr=${SERVER}", "device": ":${DIR}"}, False),
        ({"type": "nfs", "o": "addr=${SERVER}", "device": ":/a"}, True),
    ],
)
def test_a_volume_at_an_unknown_place_counts_as_an_unknown_mount(options, is_checked):
    missing = read({"db": DATABASE}, volumes={"data": {"driver_opts": options}}).missing
    assert ("db" not in missing.unchecked_services) == is_checked


@pytest.mark.parametrize("volume", [{"name": "${A}_data"}, {"external": {"name": "${A}"}}])
def test_a_volume_with_an_unknown_name_counts_as_an_unknown_mount(volume):
    assert "db" in read({"db": DATABASE}, volumes={"data": volume}).missing.unchecked_services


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
    (line,) = read({"web": {"image": "$IMAGE"}}).missing.describe_unchecked(["web"])
    assert line.endswith("without IMAGE; pass --env NAME=VALUE or --env-file .env")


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
    "keys",
    [
        {"image": "$X"},
        {"volumes": ["$X:/var/lib/postgresql/data"]},
        {"deploy": {"placement": {"constraints": ["node.hostname == $X"]}}},
    ],
)
def test_nothing_is_concluded_about_a_service_with_an_unknown_part(keys):
    report = audit({"db": DATABASE | keys})
    assert not report.findings
    assert not report.effects
    (line,) = report.unchecked
    assert line.startswith("db, since")


@pytest.mark.slow
def test_a_finding_that_depends_on_an_unset_variable_is_not_checked():
    deploy = {"replicas": "$N", "update_config": {"failure_action": "$ACTION"}}
    report = audit({"web": {"image": "nginx:1", "ports": ["80:80"], "deploy": deploy}})
    assert not report.findings
    assert report.unchecked[0].startswith("broken-release for web, since it depends on N")
    assert "N (replicas of web), ACTION (failure_action of web)" in report.caveats[0]


@pytest.mark.slow
def test_a_service_with_unknown_replicas_keeps_its_data_finding_but_gets_no_pin():
    report = audit({"db": DATABASE | {"deploy": {"replicas": "$N"}}})
    assert report.entries[0].finding.check == "data-left-behind"
    assert report.entries[0].advice.startswith("set N ")
    assert not report.changes.override


@pytest.mark.parametrize(
    ("label", "variable"), [("traefik.docker.network=$X", "X"), ("traefik.rule=Host($X)", None)]
)
def test_only_an_unknown_network_name_puts_reachability_in_doubt(label, variable):
    missing = read({"web": {"image": "web:1", "deploy": {"labels": [label]}}}).missing
    assert missing.find_deciding_variable("unreachable", "web") == variable
