"""A redacted value gives the same inference as an inline value, and stays out of the bundle."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.programs.inference import infer_applications
from simswarm.scenario.redaction import redact
from simswarm.scenario.secret_key import SecretKey

URL = "postgres://me:hunter2@db:5432/app"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def load(web, **keys):
    services = {name: {"image": "d:1"} for name in ("db", "zk1", "zk2")}
    services["web"] = {"image": "w:1", "ports": ["80:80"], **web}
    data = {"stack": {"services": services}, "traffic": [{"to": "web", "rate": "1/s"}]}
    return load_scenario(json.dumps({"simswarm": 1, **data, **keys}))


def assert_same_inference(redacted, inline):
    locked = load_locked(format_locked_scenario(redacted))
    assert (
        infer_applications(redacted).applications
        == infer_applications(locked).applications
        == infer_applications(inline).applications
    )
    assert "hunter2" not in format_locked_scenario(redacted) + repr(locked.services)


@pytest.mark.parametrize(
    ("line", "calls"),
    [
        (f"DATABASE_URL={URL}", 1),
        (f'ANYTHING="{URL}"', 1),
        ("DSN=host=db password=hunter2", 1),
        ("STORE=me:hunter2@tcp(db:3306)/app", 1),
        ("ZK1=zk1", 1),
        ("TOKEN_SERVICE_ADDR=db:8080", 1),
        (f"BROKER_KEY={URL}", 1),
        ("MEMBERS=tasks.db", 1),
        ("HOSTS=zk1:2181,zk2:2181", 1),
        ("WAIT_HOSTS=zk1:2181,zk2:2181", 2),
        ("JAVA_OPTS=-Da.host=zk1 -Db.host=zk2 -Dpassword=hunter2", 2),
        ("HOOK_URL=https://hunter2.example.com/hunter2", 0),
        ("POSTGRES_USER=db", 0),
        ("CORS_ORIGINS=http://db", 0),
    ],
)
def test_a_value_in_an_env_file_gives_the_calls_of_an_inline_value(tmp_path, line, calls):
    (tmp_path / "web.env").write_text(f"{line}\r\n")
    inline = load({"environment": [line]})
    assert (
        sum(len(found.calls) for found in infer_applications(inline).applications.values()) == calls
    )
    assert_same_inference(load({"env_file": "web.env"}), inline)


@pytest.mark.parametrize("name", ["DATABASE_URL", "DB_SECRET"])
@pytest.mark.parametrize(
    ("key", "text"),
    [("environment", "STORE=%s"), ("environment", "A=jdbc:%s?ssl=1"), ("command", "--db=%s")],
)
def test_a_secret_variable_gives_the_calls_of_an_inline_value(name, key, text):
    inline = load({key: [text % URL]})
    assert any(found.calls for found in infer_applications(inline).applications.values())
    assert_same_inference(load({key: [text % f"${{{name}}}"]}, env={name: URL}), inline)


def test_settings_that_are_analyzed_stay_readable():
    assert redact("PGDATA", b"/pgdata", SecretKey()) == "/pgdata"
    assert redact("TRAEFIK_PROVIDERS_SWARM_EXPOSEDBYDEFAULT", b"false", SecretKey()) == "false"


@pytest.mark.parametrize("name", ["DB_PASSWORD", "EMAIL_HOST_PW", "SSH_HOST_KEY", "REDIS_AUTH"])
@pytest.mark.parametrize("value", [b"otter52b", b"hunter:2024", b"tasks.db"])
def test_no_part_of_a_password_gets_its_own_fingerprint(name, value):
    assert len(redact(name, value, SecretKey())) == 6


def test_requests_fail_without_a_database_that_only_a_secret_names():
    scenario = load(
        {"environment": ["DATABASE_URL"]},
        env={"DATABASE_URL": URL},
        cluster={"managers": 1, "workers": 0},
        begin="converged",
        until="8s",
        events=[{"at": "1s", "docker": "service scale db=0"}],
        expect=[{"availability": {"service": "web", "failed_requests": 0}}],
    )
    run = simswarm.run(scenario)
    assert run.verdict == "fail"
    assert simswarm.run(load_locked(run.lock())).digest == run.digest


@pytest.mark.parametrize(
    ("proxy_image", "network", "callees"),
    [
        ("nginx:1", "front", {"web"}),
        ("nginx:1", "default", {"web", "db", "cache"}),
        ("shop/nginx:1", "front", {"web", "db", "cache"}),
    ],
)
def test_a_shared_env_file_does_not_make_every_service_a_client(
    tmp_path, proxy_image, network, callees
):
    (tmp_path / ".env").write_text(f"DATABASE_URL={URL}\nREDIS_HOST=cache\nUPSTREAM=web\n")
    images = {"proxy": proxy_image, "web": "w:1", "db": "postgres:16", "cache": "redis:7"}
    services = {name: {"image": image, "env_file": ".env"} for name, image in images.items()}
    services["proxy"] |= {"ports": ["80:80"], "networks": [network]}
    services["web"]["networks"] = ["front", "default"]
    services["replica"] = {"image": "redis:7", "environment": ["MASTER_HOST=cache"]}
    stack = {"services": services, "networks": {"front": {}}}
    scenario = load({}, stack=stack, traffic=[{"to": "proxy", "rate": "1/s"}])
    applications = infer_applications(scenario).applications
    callers = {name: found.calls for name, found in applications.items() if found.calls}
    assert {name: {call.to for call in calls} for name, calls in callers.items()} == {
        "proxy": callees,
        "web": {"db", "cache"},
        "replica": {"cache"},
    }
