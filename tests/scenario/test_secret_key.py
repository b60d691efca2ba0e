"""The fingerprints of secrets are keyed for each user, and nothing else depends on the key."""

from __future__ import annotations

import json
import os
import pickle
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import simswarm
from simswarm.audits.inputs.untrusted import read_untrusted_scenario
from simswarm.cli.app import run
from simswarm.interpreter import python_command
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.confinement import Confinement
from simswarm.swarm.model.secrets_configs import fingerprint
from tests.paths import DATA

SAME_PASSWORD = "update: {service: shop_web, env: {DB_PASSWORD: tulip-written}}"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(DATA / "unkeyed", tmp_path / "project"))


@pytest.fixture
def become(tmp_path, monkeypatch):
    """Return a function that switches to a user's key, and returns the path of its file."""

    def switch(user):
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / user))
        return tmp_path / user / "simswarm" / "key"

    return switch


@pytest.fixture
def cli(capsys):
    def call(*words):
        code = run([*map(str, words), "--format", "json"])
        out, err = capsys.readouterr()
        return code, json.loads(out), err

    return call


def count_tasks(scenario):
    runner = ScenarioRunner(scenario)
    runner.run()
    return len(runner.simulation.view.committed.services_by_name["shop_web"].tasks)


def test_the_first_uses_agree_on_one_private_key(become):
    path = become("ann")
    with ThreadPoolExecutor(8) as pool:
        assert len(set(pool.map(lambda _: SecretKey().id, range(8)))) == 1
    assert list(path.parent.iterdir()) == [path]
    assert sys.platform == "win32" or path.stat().st_mode & 0o077 == 0


def test_a_platform_without_hard_links_keeps_its_key(become, monkeypatch):
    become("ann")
    monkeypatch.delattr(os, "link")
    assert SecretKey().id == SecretKey().id


@pytest.mark.parametrize("content", [b"", b"secret_key: 12", b"\xff" * 64])
def test_a_damaged_key_is_reported_and_kept(become, cli, content):
    path = become("ann")
    path.parent.mkdir(parents=True)
    path.write_bytes(content)
    code, result, _ = cli("run", "scenario.yaml")
    assert code == 2
    assert "restore the file, or delete it" in json.dumps(result)
    assert path.read_bytes() == content


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("form", ["secret_key: {}\r\n", "{}"])
def test_a_key_is_read_as_users_save_it(become, form, encoding):
    path = become("ann")
    before = SecretKey().id
    path.write_text(form.format(path.read_text().split()[1]), encoding)
    assert SecretKey().id == before


def test_a_sweep_names_the_key_that_keeps_it_from_being_extended(become, cli):
    for user, expected in (("ann", 0), ("bob", 2), ("ann", 0)):
        become(user)
        code, result, _ = cli("sweep", "scenario.yaml", "--out", "nightly", "--seeds", "1", "-j1")
        assert code == expected
        assert ("another key for secrets: copy" in json.dumps(result)) == (user == "bob")


def test_a_scenario_without_secrets_needs_no_key(become):
    path = become("ann")
    assert "x-key" not in simswarm.run("leader-crash", until="1s").lock()
    assert not path.exists()


def test_without_a_home_one_command_has_one_key(become, cli):
    become("nobody").parents[1].write_text("not a directory")
    assert SecretKey().id != SecretKey().id
    _, result, _ = cli("run", "scenario.yaml", "--fork-at", "3s", "--with", SAME_PASSWORD)
    bundle = Bundle(Path(result["bundle"]))
    assert len(set(re.findall(r"DB_PASSWORD: hidden-\w+", bundle.lock + repr(bundle.meta)))) == 1


def test_only_the_digest_depends_on_the_key(become):
    become("ann")
    first, again = (simswarm.run("scenario.yaml") for _ in range(2))
    path = become("bob")
    assert simswarm.run(load_locked(first.lock())).digest == first.digest == again.digest
    assert not path.exists()
    other = simswarm.run("scenario.yaml")
    assert other.digest != first.digest
    assert other.result["services"] == first.result["services"]
    assert [(record.t, record.kind) for record in other.trace] == [
        (record.t, record.kind) for record in first.trace
    ]
    assert f"x-key: {SecretKey().id}" in other.lock().replace('"', "")
    assert path.read_text().split()[1] not in other.lock()


def test_a_fork_compares_passwords_only_under_the_key_of_its_run(become, cli):
    become("ann")
    saved = simswarm.run("scenario.yaml").save("ann.swrun")

    def fork(bundle, event):
        return cli("run", bundle, "--fork-at", "3s", "--with", event)

    for password, tasks in (("tulip-written", 1), ("cedar", 2)):
        event = SAME_PASSWORD.replace("tulip-written", password)
        bundle = Bundle(Path(fork(saved, f"{{{event}, may_fail: true}}")[1]["bundle"]))
        assert count_tasks(bundle.load_scenario()) == tasks
    become("bob")
    for bundle in (saved, "run.swrun"):
        code, result, _ = fork(bundle, SAME_PASSWORD)
        assert code == 2
        assert "fork the scenario file" in result["error"]
        assert fork(bundle, "update: {service: shop_web, env: {MODE: test}}")[0] == 0


@pytest.mark.slow
@pytest.mark.parametrize(("file", "count"), [("session.yaml", 1), ("scenario.yaml", 0)])
def test_the_playground_says_once_that_a_password_counts_as_changed(file, count):
    line = "docker service update -d --env-add DB_PASSWORD=tulip-written shop_web\n"
    command = python_command("-m", "simswarm", "play", file, "--terminal")
    done = subprocess.run(command, input=line * 2, capture_output=True, text=True, check=True)
    assert (done.stdout + done.stderr).count("counts as changed") == count


def test_a_recording_states_the_key_of_its_first_secret():
    cluster = simswarm.Cluster(managers=1, workers=0)
    cluster.docker("service create -d --name a a:1")
    assert "x-key" not in cluster._runner.recording()
    cluster.docker("service update -d --env-add DB_PASSWORD=tulip a")
    assert load_locked(cluster._runner.recording()).x_key == SecretKey().id


def test_what_0_4_0_stored_keeps_its_digest(become, cli):
    become("ann")
    stored = Bundle(Path("run.swrun")).result["digest"]
    assert cli("run", "run.swrun")[1]["digest"] == stored
    recorded = load_scenario("session.yaml")
    assert simswarm.run(recorded).digest == recorded.x_digest


@pytest.mark.parametrize(
    ("settings", "tasks"),
    [({}, 1), ({"env.API_KEY": "cedar"}, 2), ({"env.CACHE_PASSWORD": "cedar"}, 2)],
)
def test_a_copy_of_0_4_0_matches_its_stack_files_under_any_key(become, settings, tasks):
    become("ann")
    variables = {
        "API_KEY": "tulip-variable",
        "CACHE_PASSWORD": "tulip-cache",
        "SLACK_URL": "https://hooks.slack.com/services/tulip-hook",
    }
    deploy = {
        "at": "1s",
        "docker": f"stack deploy -c {Path('stack.yml').resolve().as_posix()} shop",
    }
    changes = {"events": [deploy], "env": variables, "until": "20s", **settings}
    scenario = load_scenario("copy/scenario.yaml", changes)
    assert count_tasks(scenario) == tasks
    lock = format_locked_scenario(scenario)
    for name in ("written", "variable", "host", "json"):
        assert fingerprint(f"tulip-{name}".encode()) not in lock
    path = become("bob")
    assert count_tasks(load_locked(lock)) == tasks
    assert not path.exists()


def test_the_private_files_of_a_copy_cause_no_warning():
    for path in Path("copy").rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)
    assert not load_scenario("copy/scenario.yaml").origin.file_warnings


def test_an_audit_gives_no_guess_the_fingerprint_of_a_secret():
    Path("secret").write_text("tulip")
    environment = {"A": "${REAL_PASSWORD}", "B": "${GUESS_PASSWORD}", "PASSWORD": "tulip"}
    stack = {
        "services": {"a": {"image": "a:1", "environment": environment, "secrets": ["s"]}},
        "secrets": {"s": {"file": "secret"}},
    }
    text = json.dumps({"simswarm": 1, "stack": stack, "env": {"GUESS_PASSWORD": "tulip"}})
    settings = {"env.REAL_PASSWORD": "tulip"}
    audited = read_untrusted_scenario(text, settings, Confinement(None)).scenario
    for scenario, count in ((audited, 4), (load_scenario(text, settings), 1)):
        digits = {entry[-6:] for entry in scenario.services[0].task.container.env}
        digits.add(fingerprint(scenario.stack[0].config.secrets[0][1].data))
        assert len(digits) == count


def test_a_loaded_key_needs_no_file(become):
    become("ann")
    key = SecretKey()
    sent = pickle.dumps(key.load())
    become("worker")
    assert pickle.loads(sent).id == key.id != SecretKey().id


@pytest.mark.slow
def test_the_workers_of_a_sweep_use_the_key_of_its_command(become, cli):
    distributed = pytest.importorskip("distributed")
    Path("swept.yaml").write_text("simswarm: 1\nuntil: 3s\nstack: {services: {a: {image: a}}}\n")
    Path("other.yml").write_text("services: {a: {image: a, environment: {PASSWORD: tulip}}}\n")

    def sweep(out, *options):
        grid = ("--grid", "stack=other.yml", "--seeds", "1..2", "--out", out)
        assert cli("sweep", "swept.yaml", *grid, *options)[0] == 0
        return set(re.findall(r"sha256:\w+", next(Path(out).rglob("runs.csv")).read_text()))

    path = become("worker")
    with distributed.LocalCluster(
        n_workers=1, threads_per_worker=1, host="127.0.0.1", dashboard_address=None
    ) as cluster:
        become("ann")
        remote = sweep("dask", "--executor", "dask", "--scheduler", cluster.scheduler_address)
    assert not path.exists()
    assert remote == sweep("one", "-j", "1") == sweep("two", "-j", "2")
    assert len(remote) == 2
