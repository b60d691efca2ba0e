"""Stack files give the same errors, warnings and values as in docker's client.

`tests/data/stack-files.jsonl` was recorded with the clients 20.10.24 and 28.2.2 in `<folder>`.
"""

from __future__ import annotations

import json
import posixpath
from pathlib import Path

import pytest

from simswarm.docker.compose.loader import ComposeFile, load
from simswarm.docker.compose.model import ServiceNetworkConfig, StackRefusal, UpdateConfig

RECORDED = [
    json.loads(line) for line in Path("tests/data/stack-files.jsonl").read_text().splitlines()
]
OLD, NEW = "20.10.24", "28.2.2"


def read_files(files, client=NEW, environment=None, order=("s.yml",)):
    def read(_, path):
        name = posixpath.normpath(path)
        if name == ".":
            raise IsADirectoryError(21, "Is a directory")
        if name not in files:
            raise FileNotFoundError(2, "No such file or directory")
        return files[name].encode()

    found = [ComposeFile(name, files[name]) for name in order]
    return load(found, {"HOME": "<home>", **(environment or {})}, client, read, "/<folder>")


def printed(case, client):
    """Return everything that docker's client prints until it has read all files."""
    try:
        config = read_files(
            case["files"], client, case.get("environment"), case.get("order", ["s.yml"])
        )
    except StackRefusal as refusal:
        lines = [*(remark.text for remark in refusal.remarks), refusal.message]
    else:
        lines = [remark.text for remark in config.remarks]
        lines += [one.unreadable for _, one in config.secrets + config.configs if one.unreadable]
    lines = "\n".join(lines).replace("/<folder>", "<folder>").split("\n")
    return "\n".join(line.rstrip() for line in lines).strip()


@pytest.mark.parametrize("client", [OLD, NEW])
def test_refusals_and_warnings_are_those_of_docker(client):
    wrong = {}
    for case in RECORDED:
        said = case["says"] if isinstance(case["says"], str) else case["says"].get(client)
        if said is not None and printed(case, client) != said:
            wrong[json.dumps(case["files"])] = (said, printed(case, client))
    assert wrong == {}


def service(text, client=NEW, **environment):
    content = f"version: '3.8'\nservices: {{web: {{image: nginx, {text}}}}}"
    return read_files({"s.yml": content}, client, environment).services[0]


def test_variables_become_numbers_and_switches_where_compose_wants_them():
    found = service("tty: $T, deploy: {replicas: '${N:-3}'}, user: $N", T="on", N="")
    assert (found.tty, found.deploy.replicas, found.user) == (True, 3, "")


def test_numbers_in_the_environment_are_printed_as_go_prints_them():
    found = service("environment: {A: 1.50, B: 0755, C: 1e6, D: , E: 2020-01-01}")
    assert dict(found.environment) == {
        "A": "1.5",
        "B": "493",
        "C": "1e+06",
        "D": None,
        "E": "2020-01-01 00:00:00 +0000 UTC",
    }


def test_clients_before_28_read_yaml_1_1():
    text = "environment: {X: yes}, labels: &l {a: b}, command: [1], command: sleep 5"
    with pytest.raises(StackRefusal, match="X must be a string, number or null"):
        service(text, OLD)
    with pytest.raises(StackRefusal, match='mapping key "command" already defined'):
        service(text)


MERGED = {
    "a.yml": """
version: '3.8'
services:
  web:
    image: nginx
    command: sleep 1
    dns: [1.1.1.1]
    environment: {A: 1, B: 2}
    networks: {back: {aliases: [one], ipv4_address: 10.0.0.2}}
    ports: ['80:80', '81:81']
    deploy: {replicas: 2, update_config: {parallelism: 2, delay: 5s}}
""",
    "b.yml": """
version: '3.8'
services:
  api: {image: api}
  web:
    command: sleep 2
    dns: [8.8.8.8]
    environment: {B: 3, C: 4}
    networks: {back: {aliases: [two]}}
    ports: ['81:8081']
    deploy: {replicas: 0, update_config: {parallelism: 4}}
""",
}


def test_a_second_file_changes_what_it_sets():
    config = read_files(MERGED, NEW, order=("a.yml", "b.yml"))
    assert [one.name for one in config.services] == ["api", "web"]
    web = config.services[1]
    assert web.command == ("sleep", "2")
    assert web.dns == ("1.1.1.1", "8.8.8.8")
    assert dict(web.environment) == {"A": "1", "B": "3", "C": "4"}
    assert dict(web.networks) == {"back": ServiceNetworkConfig(("two",), ipv4_address="10.0.0.2")}
    assert [(port.published, port.target) for port in web.ports] == [(80, 80), (81, 8081)]
    assert web.deploy.update_config == UpdateConfig(4, 5_000_000_000)
    assert web.deploy.replicas == 0


def test_in_old_clients_a_second_file_appends_commands_and_cannot_say_0():
    web = read_files(MERGED, OLD, order=("a.yml", "b.yml")).services[1]
    assert web.command == ("sleep", "1", "sleep", "2")
    assert web.deploy.replicas == 2


def test_a_refusal_names_its_place_and_further_errors():
    with pytest.raises(StackRefusal) as refused:
        service("tty: 5, user: 7, ports: {}")
    every = [refused.value, *refused.value.others]
    assert {one.path for one in every} == {
        ("services", "web", "tty"),
        ("services", "web", "user"),
        ("services", "web", "ports"),
    }


def test_ranges_of_ports_cannot_fill_the_memory():
    ports = ", ".join(["'1-65535:1-65535'"] * 1000)
    with pytest.raises(StackRefusal, match="more than 400,000 published ports"):
        service(f"ports: [{ports}]")


def test_non_finite_numbers_are_printed_as_in_go():
    with pytest.raises(StackRefusal, match=r"Non-string key .* NaN"):
        service("environment: {.nan: 1}", OLD)
    with pytest.raises(StackRefusal, match=r"unsupported value: .Inf"):
        service("environment: {A: .inf}")
