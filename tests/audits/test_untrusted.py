"""An audit of an untrusted pull request leaks no secret and no private file."""

from __future__ import annotations

import base64
import re
from pathlib import Path

import pytest

import simswarm
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.inputs.untrusted import find_project_root
from simswarm.audits.services.profiles import build_profiles
from simswarm.cli.app import run
from simswarm.cli.variables import build_variable_overrides
from simswarm.scenario.programs.inference import find_service_references
from simswarm.scenario.programs.services import Services
from simswarm.swarm.base.errors import ScenarioError

STACK = Path("stack.yml")


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "project/.git").mkdir(parents=True)
    (tmp_path / "private").write_text("A=hunter2\n")
    monkeypatch.chdir(tmp_path / "project")
    Path("link").symlink_to("../private")
    Path("up").symlink_to("..")


def write_stack(keys="", rest="", image="w:1"):
    STACK.write_text(f"version: '3.9'\nservices:\n  web: {{image: '{image}', {keys}}}\n{rest}\n")


def exposed(*env, **options) -> str:
    """Return all that an audit could print or save: its error, or the input of its experiments."""
    try:
        audit_input = read_audit_input(
            [STACK], InputOptions(variables=build_variable_overrides(env, None), **options)
        )
    except ScenarioError as error:
        return f"error: {error} {getattr(error, 'problems', '')}"
    text = f"{audit_input.scenario_data} {audit_input.scenario.services} {audit_input.warnings}"
    return text + str([base64.b64decode(data) for data in re.findall("'base64': '(.*?)'", text)])


@pytest.mark.parametrize(
    "variable", ["DB_PASSWORD=hunter2", "API_KEY=/hunter2", "REPO=https://hunter2hunter2hunter2@a"]
)
@pytest.mark.parametrize(
    "keys",
    [
        "deploy: {replicas: '$V'}",
        "deploy: {placement: {constraints: ['node.labels.a == $V']}}",
        "volumes: ['/srv/$V:/data']",
        "ports: ['$V']",
        "env_file: '$V'",
    ],
)
def test_a_secret_is_masked_wherever_it_is_interpolated(variable, keys):
    write_stack(keys.replace("V", variable.partition("=")[0]))
    found = exposed(variable)
    assert "looks like a secret" in found
    assert "hunter2" not in found


GUESS = "{{if eq (slice `$V` 0 1) `Z`}}{{.Nope}}{{end}}"
"""A template that fails only if the variable begins with Z, which no fingerprint does."""
GUESSING = f"{{services: {{web: {{image: 'w:1', environment: {{X: '{GUESS}'}}}}}}}}"


@pytest.mark.parametrize("name", ["DB_PASSWORD", "STRIPE"])
@pytest.mark.parametrize(
    "text",
    [
        GUESSING,
        f"{{services: {{web: {{image: 'w:1', hostname: '{GUESS}'}}}}}}",
        "{services: {web: {image: 'w:1', command: 'run $V'}}}",
        f"simswarm: 1\nstack: {GUESSING}",
        f"simswarm: 1\nstack: {GUESSING}\nsweep: {{grid: {{cluster.workers: [1]}}}}",
        "simswarm: 1\nstack: {services: {a: {image: 'w:1'}}}\n"
        f"events: [{{at: 1s, deploy: {GUESSING}}}]",
        "simswarm: 1\nenv: &all {A: b}\nstack: {services: {a: {image: 'w:1', environment: *all}}}",
    ],
    ids=["environment", "hostname", "command", "scenario", "grid", "event", "alias"],
)
def test_a_stack_cannot_test_guesses_of_a_secret(text, name):
    STACK.write_text(text.replace("$V", f"${name}"))
    values = ["Zq7x9Lm2pW", "Yq7x9Lm2pW"]
    if name == "DB_PASSWORD":
        values += ['Zq7"9Lm2pW', "Zq7{{Lm2pW"]
    for value in values:
        found = exposed(f"{name}={value}")
        assert not found.startswith("error")
        assert "Lm2pW" not in found


@pytest.mark.parametrize("value", ["q8Zr-x1Tb/7w", "9f86d081884c7d659a2feaa0c55ad015"])
@pytest.mark.parametrize("keys", ["environment: [STRIPE]", "volumes: ['/srv/$STRIPE:/data']"])
def test_a_generated_value_is_masked_under_any_name(keys, value):
    write_stack(keys)
    found = exposed(f"STRIPE={value}")
    assert not found.startswith("error")
    assert value not in found


def test_an_error_names_a_variable_instead_of_its_value():
    write_stack("deploy: {replicas: '$FOO'}")
    found = exposed("FOO=hunter2")
    assert 'parsing "${FOO}"' in found
    assert "hunter2" not in found


def test_settings_that_resemble_secrets_keep_their_values():
    write_stack("deploy: {replicas: '$TOKEN_REPLICAS'}", image="$TOKEN_DB_IMAGE@sha256:$DIGEST")
    digest = "a1" * 32
    found = exposed("TOKEN_REPLICAS=2", "TOKEN_DB_IMAGE=postgres:16", f"DIGEST={digest}")
    assert f"postgres:16@sha256:{digest}" in found


def test_a_masked_path_still_works():
    Path("hunter2").mkdir()
    Path("hunter2/key").write_text("x")
    write_stack("volumes: ['$KEYS:/keys']", "secrets: {key: {file: $KEYS/key}}")
    found = exposed("KEYS=./hunter2")
    assert not found.startswith("error")
    assert "KEYS looks like a secret" in found
    assert "hunter2" not in found


@pytest.mark.parametrize(
    "content", ["hunter2", "hunter2==", "=hunter2", "a hunter2 = b", "hunter2: [", "hunter2: 1"]
)
@pytest.mark.parametrize("use", ["config", "env_file", "stack", "link"])
def test_a_private_file_of_the_project_is_neither_kept_nor_quoted(content, use):
    Path(".git/config").write_text(content)
    match use:
        case "config":
            write_stack(rest="configs: {a: {file: .git/config}}")
        case "env_file":
            write_stack("env_file: .git/config")
        case "stack":
            STACK.write_text("simswarm: 1\nstack: .git/config")
        case "link":
            STACK.symlink_to(".git/config")
    assert "hunter2" not in exposed()


@pytest.mark.parametrize("path", ["../private", "link", "up/private"])
@pytest.mark.parametrize("use", ["configs", "secrets", "env_file", "scenario"])
def test_a_reference_out_of_the_project_needs_permission(path, use):
    if use == "scenario":
        STACK.write_text(f"simswarm: 1\nenv_file: {path}\nstack: {{services: {{a: {{image: a}}}}}}")
    elif use == "env_file":
        write_stack(f"env_file: {path}")
    else:
        write_stack(rest=f"{use}: {{a: {{file: {path}}}}}")
    assert "--allow-outside-files" in exposed()
    allowed = exposed(allow_outside_files=True)
    assert not allowed.startswith("error")
    assert "hunter2" not in allowed


@pytest.mark.parametrize("path", ["link", "up/private"])
@pytest.mark.parametrize(
    "before", ["", "stack.yml,", "stack.yml --against ", "stack.yml --on ", "stack.yml --env-file "]
)
def test_a_link_on_the_command_line_needs_permission(capsys, before, path):
    write_stack()
    assert run(f"audit {before}{path}".split()) == 2
    assert "--allow-outside-files" in capsys.readouterr().err


def test_python_needs_permission_too():
    with pytest.raises(ScenarioError, match="outside the project"):
        simswarm.audit("link")
    with pytest.raises(ScenarioError, match="expected a stack file"):
        simswarm.audit("link", allow_outside_files=True)


def test_a_path_on_the_command_line_gives_no_access_to_its_neighbors():
    Path("../ci.env").write_text("TAG=1")
    variables = build_variable_overrides(None, [Path("../ci.env")])
    write_stack()
    assert read_audit_input([STACK], InputOptions(variables=variables)).name == "stack"
    write_stack("env_file: ../private")
    with pytest.raises(ScenarioError, match="outside the project"):
        read_audit_input([STACK], InputOptions(variables=variables))


def test_the_project_is_the_checkout_or_the_current_directory_but_not_home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert find_project_root(Path("project/deploy/stack.yml")) == tmp_path / "project"
    assert find_project_root(Path("deploy/stack.yml")) == tmp_path
    monkeypatch.setenv("HOME", str(tmp_path))
    assert find_project_root(Path("deploy/stack.yml")) == tmp_path / "deploy"


def test_pgdata_in_an_env_file_is_analyzed():
    Path("db.env").write_text("PGDATA=/pgdata\n")
    write_stack("env_file: db.env, volumes: ['/a:/var/lib/postgresql/data']", image="postgres:16")
    assert build_profiles(read_audit_input([STACK], InputOptions()))[
        "web"
    ].storage.is_volume_missing


def test_a_secret_of_the_cluster_scenario_keeps_its_hosts():
    Path("on.yaml").write_text("simswarm: 1\nenv: {DSN: 'postgres://me:hunter2@db/app'}")
    write_stack("environment: [DSN]", "  db: {image: 'd:1'}")
    services = Services(read_audit_input([STACK], InputOptions(on=Path("on.yaml"))).scenario)
    assert [
        found.host for found in find_service_references(services.by_name["web"].spec, services)
    ] == ["db"]


@pytest.mark.slow
def test_no_output_of_an_audit_has_a_secret_or_an_injected_line(capsys, monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "hunter2")
    Path(".git/config").write_text("hunter2")
    mount = r'{type: bind, source: "/srv/$DB_PASSWORD\n::stop-commands::x\n", target: /data}'
    write_stack(f"volumes: [{mount}], configs: [a]", "configs: {a: {file: .git/config}}")
    options = "--env DB_PASSWORD --format github --fix out/a.yml --save out/a.html --out out -j 1"
    assert run(["audit", "stack.yml", "--nodes", "2", *options.split()]) == 1
    printed = "".join(capsys.readouterr())
    assert re.search("/srv/hidden-[0-9a-f]{6}", printed)
    assert not re.search(r"^\s*::stop", printed, re.MULTILINE)
    saved = [file for file in Path("out").rglob("*") if file.is_file()]
    assert {file.suffix for file in saved} >= {".yml", ".html", ".yaml"}
    for text in (printed, *(file.read_text() for file in saved)):
        assert "hunter2" not in text
        assert base64.b64encode(b"hunter2").decode() not in text
