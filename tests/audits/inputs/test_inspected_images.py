"""`--inspect-images`, against a fake Docker engine on a Unix socket."""

from __future__ import annotations

import json
import socketserver
import tempfile
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from urllib.parse import unquote

import pytest

import simswarm
from simswarm.audits.auditor import Auditor
from simswarm.audits.inputs.inspected_images import add_inspected_images
from simswarm.audits.services.profiles import build_profiles
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND
from tests.audits.audited import InProcess, subject_of

pytest.importorskip("docker")

IMAGE = "shop/web:1"
CHECK = {"Test": ["CMD", "probe", "--token=s3cret"], "Interval": 2 * SECOND, "Retries": 2}


@dataclass
class Engine:
    configs: dict[str, dict] = field(default_factory=dict)
    requests: list[str] = field(default_factory=list)


@pytest.fixture
def engine(monkeypatch):
    fake = Engine()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            name = unquote(self.path).partition("/images/")[2].removesuffix("/json")
            status, body = 404, {"message": f"No such image: {name}"}
            if self.path.endswith("/version"):
                status, body = 200, {"ApiVersion": "1.44"}
            elif name in fake.configs:
                status, body = 200, {"Config": fake.configs[name]}
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def log_message(self, *arguments):
            fake.requests.append(self.requestline)

    # The path of a Unix socket must be short.
    with (
        tempfile.TemporaryDirectory() as folder,
        socketserver.UnixStreamServer(f"{folder}/docker.sock", Handler) as server,
    ):
        monkeypatch.setenv("DOCKER_HOST", f"unix://{folder}/docker.sock")
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield fake
        server.shutdown()
        thread.join()


def inspect(folder, keys=None, version="3.9", **scenario):
    services = {"web": {"image": IMAGE, **(keys or {})}}
    return add_inspected_images(subject_of(folder, services, version, **scenario))


def get_health(audit_input):
    return audit_input.scenario.services[0].task.container.health


def test_inspection_only_reads_images(engine, tmp_path):
    inspect(tmp_path)
    assert [line.split()[:2] for line in engine.requests] == [
        ["GET", "/version"],
        ["GET", f"/v1.44/images/{IMAGE}/json"],
    ]


def test_a_missing_engine_is_an_error(monkeypatch, tmp_path):
    monkeypatch.setenv("DOCKER_HOST", "unix:///nonexistent.sock")
    with pytest.raises(Unavailable, match="no Docker engine"):
        inspect(tmp_path)


@pytest.mark.parametrize(
    ("volume", "mounts", "is_missing"),
    [("/store", [], True), ("/store", ["data:/store"], False), ("/tmp", [], False)],
)
def test_an_unmounted_volume_of_the_image_is_lost_data(
    engine, tmp_path, volume, mounts, is_missing
):
    engine.configs[IMAGE] = {"Volumes": {volume: {}}}
    profile = build_profiles(inspect(tmp_path, {"volumes": mounts}))["web"]
    assert profile.storage.is_volume_missing is is_missing


def test_declared_facts_take_precedence_over_the_image(engine, tmp_path):
    engine.configs[IMAGE] = {"Volumes": {"/store": {}}, "StopSignal": "SIGQUIT"}
    inspected = inspect(tmp_path, images={IMAGE: {"holds": "nothing", "sigterm": "ignore"}})
    assert not build_profiles(inspected)["web"].storage.is_volume_missing
    assert inspected.scenario.image(IMAGE).sigterm == "ignore"


def test_the_variables_of_the_image_show_where_its_data_is(engine, tmp_path):
    engine.configs["postgres:latest"] = {
        "Volumes": {"/var/lib/postgresql": {}},
        "Env": ["PGDATA=/var/lib/postgresql/18/docker"],
    }
    keys = {"image": "postgres:latest", "volumes": ["data:/var/lib/postgresql/data"]}
    assert build_profiles(inspect(tmp_path, keys))["web"].storage.is_volume_missing


@pytest.mark.parametrize(("keys", "reaction"), [({}, "finish"), ({"stop_signal": "SIGTERM"}, None)])
def test_a_graceful_stop_signal_finishes_open_requests(engine, tmp_path, keys, reaction):
    engine.configs[IMAGE] = {"StopSignal": "SIGQUIT"}
    assert inspect(tmp_path, keys).scenario.image(IMAGE).sigterm == reaction


def test_a_service_inherits_each_health_setting_that_it_leaves_out(engine, tmp_path):
    engine.configs[IMAGE] = {"Healthcheck": {**CHECK, "StartPeriod": 40 * SECOND}}
    health = get_health(inspect(tmp_path, {"healthcheck": {"retries": 7}}))
    assert health.test
    assert (health.interval, health.retries, health.start_period) == (2 * SECOND, 7, 40 * SECOND)


def test_an_old_file_format_gets_the_start_period_as_retries(engine, tmp_path):
    engine.configs[IMAGE] = {"Healthcheck": {**CHECK, "StartPeriod": 40 * SECOND}}
    inspected = inspect(tmp_path, version="3.2")
    assert (inspected.stacks[""]["version"], get_health(inspected).retries) == ("3.2", 22)


@pytest.mark.parametrize(
    ("check", "keys"),
    [
        (CHECK, {"healthcheck": {"disable": True}}),
        (CHECK, {"healthcheck": {"test": ["NONE"]}}),
        ({"Test": ["NONE"]}, {}),
    ],
)
def test_a_disabled_health_check_stays_disabled(engine, tmp_path, check, keys):
    engine.configs[IMAGE] = {"Healthcheck": check}
    assert not build_profiles(inspect(tmp_path, keys))["web"].has_health_check


@pytest.mark.slow
def test_an_impatient_check_of_the_image_is_a_self_contained_finding(engine, tmp_path):
    engine.configs[IMAGE] = {"Healthcheck": CHECK}
    services = {"web": {"image": IMAGE}, "other": {"image": "shop/other:1"}}
    subject = subject_of(tmp_path, services, cluster={"managers": 1, "workers": 0})
    report = Auditor(InProcess()).audit(add_inspected_images(subject))
    (finding,) = [finding for finding in report.findings if finding.check == "slow-start"]
    assert "s3cret" not in finding.scenario
    assert simswarm.run(finding.scenario).verdict == "fail"
    assert any(
        "not on the local engine" in line and line.endswith(": shop/other:1")
        for line in report.to_json()["assumptions"]
    )
