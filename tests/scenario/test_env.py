"""Variables of stack files: their sources, and the redaction of secrets in bundles."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.files.problems import ScenarioErrors
from simswarm.files.secret_values import is_secret
from simswarm.scenario.loading.load import check, load_locked, load_scenario, read_scenario
from simswarm.scenario.loading.stacks import parse_docker_action
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.text.env_files import EnvFileSyntaxError, parse_env_file
from simswarm.scenario.text.files import NamedFiles
from simswarm.swarm.base.errors import Unsupported

STACK = """
stack:
  services:
    web: {image: "nginx:${TAG:-1}", environment: {DB: "${DB_PASSWORD}"}}
"""


def web(text: str, **settings) -> tuple[str, tuple[str, ...]]:
    """The image and the environment of the service web."""
    (service,) = load_scenario(f"simswarm: 1\n{text}{STACK}", settings).services
    return service.task.container.image, service.task.container.env


def test_values_come_from_the_scenario_its_files_and_settings(tmp_path):
    (tmp_path / "a.env").write_text("TAG=2\nDB_PASSWORD=x\n")
    (tmp_path / "b.env").write_text("TAG=3\n")
    scenario = tmp_path / "s.yaml"
    for given, tag in (
        ("", "1"),
        ("env_file: a.env", "2"),
        ("env_file: [a.env, b.env]", "3"),
        ("env_file: a.env\nenv: {TAG: 1.10}", "1.10"),
        ("env: {TAG: true}", "true"),
        ('env: {TAG: ""}', "1"),
    ):
        scenario.write_text(f"simswarm: 1\n{given}{STACK}")
        (service,) = load_scenario(scenario).services
        assert service.task.container.image == f"nginx:{tag}"
    assert web("env: {TAG: 4}", **{"env.TAG": "5"})[0] == "nginx:5"


def test_a_locked_run_is_the_same_run_and_holds_no_secret():
    run = simswarm.run(f"simswarm: 1\nenv: {{DB_PASSWORD: hunter2, TAG: 7}}{STACK}")
    text = run.lock()
    assert "hunter2" not in text
    assert 'env: {DB_PASSWORD: {sha256: fd5b2c}, TAG: "7"}' in text
    again = simswarm.run(load_locked(text))
    assert (again.digest, again.lock()) == (run.digest, text)
    other = simswarm.run(f"simswarm: 1\nenv: {{DB_PASSWORD: hunter3, TAG: 7}}{STACK}")
    assert other.digest != run.digest


def test_live_runs_use_the_value_of_a_secret_and_lock_its_fingerprint():
    reading, _ = read_scenario(
        f"simswarm: 1\nenv: {{DB_PASSWORD: hunter2}}{STACK}", {}, keep_secrets=True
    )
    assert reading is not None
    assert reading.scenario.services[0].task.container.env == ("DB=hunter2",)
    assert "hunter2" not in format_locked_scenario(reading.scenario)


@pytest.mark.parametrize(("is_live", "password"), [(False, b"fd5b2c"), (True, b"hunter2")])
def test_no_password_in_the_env_file_of_a_command_is_locked(tmp_path, is_live, password):
    (tmp_path / ".env").write_text("MODE=prod\nDB_PASSWORD=hunter2\n")
    scenario = tmp_path / "s.yaml"
    scenario.write_text(
        "simswarm: 1\nevents: [{at: 0s, docker: service create --name a --env-file .env a:1}]\n"
    )
    reading, _ = read_scenario(scenario, {}, keep_secrets=is_live)
    assert reading is not None
    assert reading.scenario.events[0].docker.payload.data.endswith(b"=%b\n" % password)
    (again,) = load_locked(format_locked_scenario(reading.scenario)).events
    assert again.docker.payload.data == b"MODE=prod\nDB_PASSWORD=fd5b2c\n"


def test_live_runs_lock_no_value_of_a_service_env_file(tmp_path):
    (tmp_path / "web.env").write_text("# hunter1\nDB_PASSWORD=hunter2\n")
    scenario = tmp_path / "s.yaml"
    scenario.write_text(
        "simswarm: 1\nstack: {services: {web: {image: 'x:1', env_file: web.env}}}\n"
    )
    reading, _ = read_scenario(scenario, {}, keep_secrets=True)
    assert reading is not None
    assert reading.scenario.services[0].task.container.env == ("DB_PASSWORD=hunter2",)
    (again,) = load_locked(format_locked_scenario(reading.scenario)).services
    assert again.task.container.env == ("DB_PASSWORD=fd5b2c",)
    assert format_locked_scenario(reading.scenario) == format_locked_scenario(
        load_scenario(scenario)
    )


@pytest.mark.parametrize(
    ("given", "code", "text"),
    [
        ("env_file: none.env", "E002", "there is no file none.env"),
        ("env_file: 3", "E002", "there is no file 3"),
        ("env_file: {a: 1}", "E103", "expected a string, found a mapping"),
        ("env: {TAG: [1]}", "E103", "the value of a variable must be a string, not a list"),
        ("env: {TAG: }", "E103", "the value of a variable must be a string, not nothing"),
        ("env: [TAG=1]", "E103", "expected"),
    ],
)
def test_wrong_variables_are_errors_at_their_location(given, code, text):
    with pytest.raises(ScenarioErrors) as error:
        load_scenario(f"simswarm: 1\n{given}{STACK}")
    (problem,) = (one for one in error.value.problems if one.is_error)
    assert (problem.code, problem.line) == (code, 2)
    assert text in problem.message


def scenario_with(name: str, value: str, service: str, rest: str = "") -> str:
    """A scenario with one variable, which is `$V` in the parts of the stack."""
    stack = f"stack:\n  services:\n    web: {{{service}}}\n{rest}".replace("$V", f"${{{name}}}")
    return f"simswarm: 1\nenv: {{{name}: {json.dumps(value)}}}\n{stack}"


X = "image: 'x:1', "


@pytest.mark.parametrize("name", ["SECRETS", "KEYS", "SSL_KEY", "AUTH", "DB_PASSWORD"])
@pytest.mark.parametrize(
    ("value", "service", "rest"),
    [
        ("/srv/shop", X + "volumes: ['$V/html:/html']", ""),
        ("./keys", X + "volumes: ['$V:/keys']", ""),
        ("keys", X + "secrets: [key]", "  secrets: {key: {file: '$V/key.pem'}}"),
        ("keys/web.env", X + "env_file: '$V'", ""),
        ("8443", X + "ports: ['$V:443']", ""),
        ("3", X + "deploy: {replicas: '$V'}", ""),
        ("y", X + "read_only: '$V'", ""),
        ("2.1", "image: 'x:$V'", ""),
        ("ssd", X + "deploy: {placement: {constraints: ['node.labels.disk == $V']}}", ""),
        ("7s", X + "healthcheck: {test: [CMD, x], interval: '$V'}", ""),
        ("shop", X + "volumes: ['v:/v']", "  volumes: {v: {name: '$V'}}"),
        ("/a", X + "volumes: ['v:/v']", "  volumes: {v: {driver_opts: {o: bind, device: '$V'}}}"),
    ],
)
@pytest.mark.slow
def test_a_value_that_swarm_acts_on_is_not_hidden(tmp_path, name, value, service, rest):
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys/key.pem").write_text("key")
    (tmp_path / "keys/web.env").write_text("A=1")
    file = tmp_path / "s.yaml"
    file.write_text(scenario_with("PLAIN", value, service, rest))
    plain = load_scenario(file)
    file.write_text(scenario_with(name, value, service, rest))
    found = load_scenario(file)
    assert found.services == plain.services == load_locked(format_locked_scenario(found)).services
    assert any(
        f"the value of {name} will be in the run's bundle" in warning for warning in found.warnings
    )


def test_the_shells_directory_is_no_password(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text('version: "3.9"\nservices: {web: {image: "x:1", volumes: ["${PWD}/a:/a"]}}')
    assert check(stack, {"env.PWD": "/srv/shop"}) == []
    assert not is_secret("PWD", "/srv/shop")
    assert is_secret("PWD", "hunter2")
    assert is_secret("DB_PWD", "/srv/shop")


def test_a_stack_file_alone_gets_the_paths_that_look_like_secrets(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text('version: "3.9"\nservices: {web: {image: "x:1", volumes: ["${KEYS}:/a:ro"]}}')
    assert check(stack, {"env.KEYS": "./keys"}) == []


@pytest.mark.parametrize("value", ["/hunter2", "./hunter2", "hun/ter2+x=", "8443217"])
@pytest.mark.parametrize(
    ("service", "rest"),
    [
        (X + "environment: {A: '$V'}", ""),
        (X + "command: 'serve --key $V'", ""),
        (X + "healthcheck: {test: 'ping -a $V'}", ""),
        (X + "deploy: {labels: {users: 'me:$V'}}", ""),
        (X + "logging: {driver: splunk, options: {token: '$V'}}", ""),
        (X + "volumes: ['v:/v']", "  volumes: {v: {driver_opts: {o: 'password=$V'}}}"),
        (X + "volumes: ['v:/v']", "  volumes: {v: {driver_opts: {device: '//me:$V@host'}}}"),
        (X, "  x-shared: {web: {image: '$V'}}"),
        (X, ""),
    ],
)
@pytest.mark.slow
def test_a_secret_that_is_only_handed_on_is_hidden_whatever_its_shape(value, service, rest):
    found = load_scenario(scenario_with("API_KEY", value, service, rest))
    assert value not in format_locked_scenario(found) + repr(found.services)


@pytest.mark.parametrize("environment", ["{A: '$V'}", "[DB_PASSWORD]", "{DB_PASSWORD: null}"])
def test_a_password_stays_hidden_if_it_also_makes_a_name(environment):
    service = f"{X}environment: {environment}, hostname: 'h$V'"
    text = scenario_with("DB_PASSWORD", "hunter2", service)
    found = load_scenario(text)
    assert "hunter2" not in format_locked_scenario(found) + repr(found.services)
    note = "DB_PASSWORD is a password, so services.web.hostname gets only its fingerprint"
    assert note in found.warnings


def test_a_password_that_is_also_a_number_is_explained():
    text = scenario_with("DB_PASS", "3", X + "environment: {A: '$V'}, deploy: {replicas: '$V'}")
    hints = [problem.hint for problem in check(text) if problem.is_error]
    assert hints == ["'86be19' stands for DB_PASS, which looks like a secret: rename it"]


@pytest.mark.parametrize(
    ("value", "part"), [("hun'ter2", "command: 'serve $V'"), ("{{hunter2", "environment: ['A=$V']")]
)
def test_hiding_a_secret_does_not_make_docker_accept_it(value, part):
    (problem,) = (one for one in check(scenario_with("TOKEN", value, X + part)) if one.is_error)
    assert problem.message == "docker refuses this setting because of the value of TOKEN"


def test_a_stack_deployed_later_gets_a_hint_that_a_value_was_hidden():
    scenario = load_scenario("simswarm: 1\nenv: {KEYS: /keys}")
    stack = 'version: "3.9"\nservices: {web: {image: "x:1", volumes: ["${KEYS}:/a"]}}'
    with pytest.raises(Unsupported, match="volumes needs the value of KEYS, which was hidden"):
        parse_docker_action("stack deploy -c - shop", stack, scenario, NamedFiles(None))


def test_one_warning_for_each_variable_without_a_value(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text(
        'version: "3.8"\nservices: {web: {image: "x:1", command: "$A $B", environment: {A: "$A"}}}'
    )
    codes = [problem.message for problem in check(stack) if problem.code == "W212"]
    assert len(codes) == 2
    assert [problem.code for problem in check(stack, {"env.A": 1, "env.B": ""})] == []


def test_files_of_variables_are_read_like_a_shell_reads_them():
    text = """# comment
A=1
export B="x y\\n\\"z\\""   # comment
C='$literal'
D=a b  # comment
E=

F=p#w
G="two
lines"
H=last"""
    assert dict(parse_env_file(text)) == {
        "A": "1",
        "B": 'x y\\n"z"',
        "C": "$$literal",
        "D": "a b",
        "E": "",
        "F": "p#w",
        "G": "two\nlines",
        "H": "last",
    }
    with pytest.raises(EnvFileSyntaxError, match="line 2 is not NAME=value"):
        parse_env_file("A=1\nB\n")


@pytest.mark.parametrize(
    ("names", "secret"),
    [
        (
            "DB_PASSWORD dbPassword PASSWORD2 API_KEY SECRET_KEY_BASE JWT_SECRET SSHKEY DB_PASS",
            True,
        ),
        ("TAG KEYCLOAK_VERSION DB_PASSWORD_FILE TOKEN_TTL SECRET_VERSION COMPOSE_PROJECT", False),
    ],
)
def test_secrets_are_known_by_their_names(names, secret):
    assert [name for name in names.split() if is_secret(name, "x") is not secret] == []
    assert not is_secret("DB_PASSWORD", "")
    assert is_secret("DATABASE_URL", "postgres://me:pw@db/x")


def test_docker_commands_pass_variables_of_the_scenario_on():
    run = simswarm.run("""
simswarm: 1
env: {A: 1, DB_PASSWORD: hunter2}
events:
  - {at: 1s, docker: service create --name x --env A --env DB_PASSWORD nginx:1}
  - {at: 2s, docker: "service inspect x --format {{.Spec.TaskTemplate.ContainerSpec.Env}}"}
""")
    assert run.trace.records("call")[-1].get("result") == "[A=1 DB_PASSWORD=fd5b2c]"


def test_the_client_decides_on_the_rules_of_stack_files():
    assert web("cluster: {client: 28}")[0] == "nginx:1"
    with pytest.raises(ScenarioErrors, match="unsupported Compose file version"):
        web("cluster: {client: 20.10}")
    with pytest.raises(ScenarioErrors, match="'new' is not a Docker version"):
        web("cluster: {client: new}")


@pytest.mark.parametrize(("name", "count"), [("TAG", 0), ("TAH", 1)])
def test_a_run_warns_about_a_variable_that_nothing_uses(name, count):
    scenario = load_scenario(f"simswarm: 1\n{STACK}", {f"env.{name}": "2"})

    warnings = [text for text in scenario.warnings if "uses the variable" in text]

    assert ["did you mean 'TAG'?" in text for text in warnings] == [True] * count
