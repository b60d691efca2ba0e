"""A live run shows what a failing program printed: once, masked, and only in the terminal."""

import json
import zipfile
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.live.program_output import show_program_output
from simswarm.live.startup import find_services_without_clients
from simswarm.scenario.loading.load import load_scenario, read_scenario, require_valid
from simswarm.scenario.programs.inference import infer_applications
from simswarm.worlds.live.guest.commands import ProgramFailed

SECRETS = """\
simswarm: 1
env: {DATABASE_URL: "postgres://me:tulip%21url@db/shop", PIN_PASSWORD: "4711"}
stack:
  services:
    web:
      image: web:1
      environment: ["URL=${DATABASE_URL}", "PIN=${PIN_PASSWORD}", "DB_PASSWORD=tulip written"]
      secrets: [key]
      configs: [app]
  secrets: {key: {file: ./key}}
  configs: {app: {file: ./app.conf}}
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("key").write_text("tulip-first-line\nsmtp_password=tulip-inner\n")
    Path("app.conf").write_text("password = tulip-config\n")


def show(*outputs, code=1):
    scenario = require_valid(*read_scenario(SECRETS, {}, keep_secrets=True)).scenario
    lines, shown = [], set()
    for output in outputs:
        failure = ProgramFailed("web", "web:1", False, code, output)
        show_program_output(failure, scenario, shown, lines.append)
    return lines


@pytest.mark.parametrize(
    "form", ["{}", "login with {} failed", "\x1b[31m{}\x1b[0m", "{}" + "x" * 295]
)
@pytest.mark.parametrize(
    "secret",
    [
        "tulip written",
        "tulip%20written",
        "tulip!url",
        "tulip-first-line",
        "tulip-inner",
        "tulip-config",
        "password=tulip-built-in",
    ],
)
def test_a_printed_secret_is_masked(secret, form):
    _, line = show(form.format(secret) + "\n")
    assert "tulip" not in line
    assert secret[-5:] not in line


def test_a_short_secret_is_masked_as_a_word():
    _, line = show("pin 4711 on port 47110")
    assert " 4711 " not in line
    assert line.endswith("port 47110")


def test_only_the_last_lines_are_shown_once():
    log = "x" * 400_000 + "".join(f"line {number}\n" for number in range(30)) + "y" * 4000
    lines = show(log, "again")
    assert lines[:2] == ["web (web:1) exited with code 1; its log ends with:", "  | line 26"]
    assert len(lines) == 6
    assert len(lines[-1]) < 400


def test_only_a_real_program_without_clients_needs_no_port():
    scenario = load_scenario("""
simswarm: 1
stack:
  services:
    web: {image: app, ports: ["80:80"]}
    db: {image: app}
    watched: {image: app}
    worker: {image: app}
    stub: {image: other}
applications: {worker: {calls: [db]}}
expect: [{availability: {service: watched, max_downtime: 0s}}]
""")
    found = find_services_without_clients(scenario, infer_applications(scenario), ["app:latest"])
    assert found == {"worker"}


@pytest.mark.parametrize("swarm", ["simswarm", "docker"])
def test_real_programs_explain_their_failures(machine, images, capsys, swarm):
    def service(script, **more):
        deploy = {"endpoint_mode": "dnsrr", "restart_policy": {"delay": "1s"}}
        command = ["/bin/busybox", "sh", "-c", script]
        return {"image": images["web"], "entrypoint": command, "deploy": deploy, **more}

    flood = "/bin/busybox yes filler | /bin/busybox head -c 3000000"
    farewell = r'/bin/busybox printf "$$DB_PASSWORD\n\033]0;title\007 no data""base\n"; exit 3'
    check = {"test": ["CMD", "/bin/busybox", "wget", "-qO-", "127.0.0.1:9"], "interval": "1s"}
    sleep = "exec /bin/busybox sleep 999"
    services = {
        "app": service(f"{flood}; {farewell}", environment={"DB_PASSWORD": "tulip-7"}),
        "checked": service(sleep, healthcheck=check | {"retries": 1}, stop_grace_period="1s"),
    }
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 0},
        "stack": {"services": {"worker": service(sleep, stop_grace_period="1s")}},
        "events": [{"at": "0s", "deploy": {"services": services}}],
        "until": "10s",
    }
    Path("a.yaml").write_text(json.dumps(scenario))
    run(["live", "run", "a.yaml", "--swarm", swarm, "--out", "runs", "--format", "json"])
    out, err = capsys.readouterr()
    assert json.loads(out)["services"]["worker"]["running"] == 1
    assert err.count("exited with code 3; its log ends with") == err.count("no database") == 1
    assert err.count("Connection refused") == 1
    assert "tulip" not in out + err
    assert "\x1b" not in err
    with zipfile.ZipFile(next(Path("runs").glob("*.swrun"))) as bundle:
        saved = b"".join(map(bundle.read, bundle.namelist()))
    assert "no database" not in out
    assert b"no database" not in saved
