"""A random password at a random place of a stack or a scenario reaches no output and no file."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from simswarm.cli.app import run
from simswarm.files.yamltext import Document
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.option_mask import mask_excerpts
from simswarm.scenario.loading.write import format_locked_scenario
from tests.searches import scale_examples
from tests.unpacking import unpack

pytestmark = pytest.mark.slow

FORMS = [
    "{}", "cli -a {} ping", "mysql -p{}", "curl -u me:{} web", "echo {} > /tmp/a", "me:{}:1001",
    "serve --clave={}", "IDENTIFIED BY {}", "redis://me:{}@db/0", "https://a.example/hook/{}",
    "https://a.example/?k={}", "user me on >{} ~*", "db:5432:*:me:{}", "a,{},b", "CLAVE={} serve",
    "addr=nas,clave={}", "<x>{}</x>", "{{a: {}}}",
]  # fmt: skip
SERVICE_KEYS = ["command", "entrypoint", "environment", "labels", "x-note"]
PLACES = [
    *SERVICE_KEYS, "script", "check", "caddy", "traefik", "logging", "volume", "config", "template",
    "env_file", "default", "env", "dotenv", "unused", "update", "flag", "arguments", "create-env",
    "mount", "own-env", "new-config", "secret-label",
]  # fmt: skip
MARKER = "qzxjvw"
"""The beginning and the end of every password. Either one alone would be a plain word."""
passwords = st.builds(
    # In `me:a@b`, the end stands where a host belongs.
    lambda before, odd, after: f"{MARKER}{before}{odd}{after}{MARKER * (odd != '@')}",
    st.text("abK7", max_size=3),
    st.sampled_from("0123456789ABCZ!#%^*+~?@:$é"),
    st.text("abK7", max_size=3),
)
texts = st.builds(str.format, st.sampled_from(FORMS), passwords)


def write_project(planted):
    """Write a scenario and its files, with each of the `planted` texts at its place."""

    def raw(place):
        return planted.get(place, "plain")

    def escaped(place):
        return raw(place).replace("$", "$$")

    def word(place):
        return shlex.quote(raw(place))

    web = {
        "image": "shop/web:1",
        "command": [escaped("command"), "sh", "-c", escaped("script")],
        "entrypoint": [escaped("entrypoint")],
        "environment": {"A": escaped("environment"), "B": "${B}", "C": "x${C}"},
        "labels": [f"a={escaped('labels')}", f"b=${{D:-{raw('default').replace('}', '')}}}"],
        "x-note": escaped("x-note"),
        "healthcheck": {"test": escaped("check")},
        "logging": {"driver": "journald", "options": {"env": escaped("logging")}},
        "deploy": {"labels": {"caddy.header": escaped("caddy"), "traefik.a.b": escaped("traefik")}},
        "env_file": "web.env",
        "configs": ["app", "template"],
    }
    configs = {"app": {"file": "app.conf"}, "template": {"file": "t", "template_driver": "golang"}}
    volumes = {"share": {"driver_opts": {"o": escaped("volume")}}}
    stack = {"services": {"web": web}, "configs": configs, "volumes": volumes}
    mount = shlex.quote(f'type=volume,dst=/a,"volume-opt=o={raw("mount")}"')
    commands = [
        f"service update -d --health-cmd {word('flag')} web",
        f"service create -d --env-file job.env --mount {mount} job:1 {word('arguments')}",
        {"command": "service update -d --env-add E web", "env": {"E": raw("own-env")}},
        "config create new new.conf",
        f"secret create --label a={word('secret-label')} pin new.conf",
    ]
    events = [{"update": {"service": "web", "env": {"F": raw("update")}}}]
    events += [{"docker": command, "may_fail": True} for command in commands]
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 1},
        "stack": "stack.yml",
        "env": {"B": raw("env"), "UNUSED": raw("unused")},
        "env_file": "project.env",
        "events": [{"at": f"{second}s", **event} for second, event in enumerate(events, 1)],
        "until": "8s",
    }
    files = {
        "s.yaml": json.dumps(scenario, indent=1),
        "stack.yml": json.dumps({"version": "3.8", **stack}),  # Every excerpt has all of it.
        "app.conf": raw("config"),
        "new.conf": raw("new-config"),
        "t": f"{{{{.Task.Slot}}}} {raw('template')}",
        "web.env": f"G={raw('env_file')}\n",
        "job.env": f"J={raw('create-env')}\n",
        "project.env": f"C={word('dotenv')}\n",
    }
    for name, text in files.items():
        Path(name).write_text(text, "utf-8")
    return set(files)


def find_leak(data):
    """Return some context of a part of a password, or an empty string."""
    content = b"\n".join(unpack(data)).decode(errors="replace")
    position = content.find(MARKER)
    return content[max(position - 40, 0) : position + 40] if position >= 0 else ""


@settings(max_examples=scale_examples(400))
@given(st.dictionaries(st.sampled_from(PLACES), texts, min_size=4))
def test_no_locked_scenario_has_a_password(tmp_path_factory, planted):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("project"))
        write_project(planted)
        scenario = load_scenario("s.yaml")
    lock = format_locked_scenario(scenario)
    assert not find_leak((lock + repr(scenario.services)).encode())
    assert format_locked_scenario(load_locked(lock)) == lock


@settings(max_examples=scale_examples(4), suppress_health_check=list(HealthCheck))
@given(st.fixed_dictionaries(dict.fromkeys([*PLACES, "--env", "--set", "--with"], texts)))
def test_no_command_prints_or_saves_a_password(tmp_path_factory, capsys, planted):
    setting = json.dumps(planted["--set"].replace("$", "$$"))
    event = json.dumps({"service": "web", "command": [planted["--with"]]})
    options = [
        "--env",
        f"B={planted['--env']}",
        "--set",
        f"stack.services.web.labels={{c: {setting}}}",
    ]
    fork = ["--fork-at", "1s", "--with", f"update: {event}"]
    commands = [
        ["run", "s.yaml", *options, *fork, "-v", "--trace", "trace.ndjson"],
        ["run", "last", *options, *fork, "--format", "json"],
        ["view", "last", "--out", "page.html"],
        ["replay", "last", "--verify"],
        ["check", "s.yaml", *options[:2]],
        ["sweep", "s.yaml", *options, "--seeds", "1", "-j1"],
        ["audit", "stack.yml", *options[:2], "--nodes", "2", "-j1", "-v", "--save", "audit.html"],
    ]
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("project"))
        inputs = write_project(planted)
        for command in commands:
            code = run(command)
            output = "".join(capsys.readouterr())
            assert code in (0, 1, 3), output
            assert not find_leak(output.encode()), command
        for path in Path().rglob("*"):
            if path.is_file() and str(path) not in inputs:
                assert not find_leak(path.read_bytes()), path


@pytest.mark.parametrize("symbol", "!#%^*+~?:$é")
def test_an_excerpt_hides_the_rest_of_a_password_whose_start_looks_secret(symbol):
    for form in (*FORMS, "serve --password {}", "DB_PASSWORD={}"):
        command = form.format(f"{MARKER}K7a{symbol}{MARKER}").replace("$", "$$")
        document = Document(json.dumps({"services": {"web": {"command": [command]}}}), "stack.yml")
        (problem,) = mask_excerpts([document.problem("", "", ("services",))], [document])
        ((_, line),) = problem.excerpt
        assert line.startswith('{"services": {"web": {"command": ["')
        assert MARKER not in line


@pytest.mark.parametrize("symbol", "!#%^*+~?")
def test_a_syntax_error_hides_a_whole_password_with_a_symbol(tmp_path, capsys, symbol):
    path = tmp_path / "stack.yml"
    path.write_text(f"services: {{web: {{command: cli -a {MARKER}K7a{symbol}{MARKER} ping]")
    assert run(["check", str(path)]) != 0
    output = "".join(capsys.readouterr())
    assert "cli -a ***" in output
    assert not find_leak(output.encode())


@pytest.mark.parametrize("password", ["red-tulip", "12345"])
def test_an_audit_hides_a_plain_value_that_its_use_marks_as_a_password(
    tmp_path, monkeypatch, capsys, password
):
    monkeypatch.chdir(tmp_path)
    database = {
        "image": "postgres:16",
        "environment": {"POSTGRES_PASSWORD": "${DBPW}"},
        "volumes": ["data:/var/lib/postgresql/data"],
    }
    stack = {"version": "3.8", "services": {"db": database}, "volumes": {"data": {}}}
    Path("stack.yml").write_text(json.dumps(stack))
    run(["audit", "stack.yml", "--env", f"DBPW={password}", "-j1"])
    output = "".join(capsys.readouterr())
    assert "--env DBPW=hidden-" in output
    assert password not in output
