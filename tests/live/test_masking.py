"""No output of a live swarm contains a secret value, and masking changes no name or verdict."""

from __future__ import annotations

import base64
import contextlib
import gzip
import json
import re
import zipfile
import zlib
from pathlib import Path

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live import session
from simswarm.live.masking import build_masker
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.scenario.loading.load import read_scenario, require_valid
from simswarm.scenario.masking import SecretMasker
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.trace.committed import TaskStateChanged
from simswarm.swarm.base.trace.kinds import CLASSES
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.traces import Observed
from tests.records import make_full_record

MARK = "Zq7-hunter"
"""The part of the password that no escaping changes."""
PASSWORD = f'{MARK}"2\\x'
MIGRATION = """\
simswarm: 1
cluster: {managers: 1, workers: 0, raft: {tick: 100ms}}
stack:
  services:
    postgres:
      image: postgres
      command: ["migrate --password ${DB_PASSWORD}"]
      deploy: {restart_policy: {condition: none}}
"""
IN_MEMORY = ["--engine", "none", "--until", "1s"]


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(MIGRATION)
    Path("out").mkdir()


def run_live(*options, password=PASSWORD):
    files = ["--out", "out", "--trace", "out/trace.ndjson"]
    return simswarm(["live", "run", "s.yaml", "--env", f"DB_PASSWORD={password}", *files, *options])


def decode(data: bytes) -> bytes:
    """Return data, followed by everything that is compressed or Base64-encoded in it."""
    parts = [data]
    for decompress in (gzip.decompress, zlib.decompress):
        with contextlib.suppress(OSError, zlib.error, EOFError):
            parts.append(decode(decompress(data)) if data else b"")
    for word in re.findall(rb"[A-Za-z0-9+/]{12,}=*", data):
        with contextlib.suppress(ValueError):
            parts.append(decode(base64.b64decode(word)))
    return b"\n".join(parts)


def read_outputs(capsys) -> dict[str, str]:
    """Return the terminal's output, the trace file and the members of the bundle, decoded."""
    outputs = {"terminal": "".join(capsys.readouterr()).encode()}
    outputs["trace"] = Path("out/trace.ndjson").read_bytes()
    (path,) = Path("out").glob("*.swrun")
    with zipfile.ZipFile(path) as bundle:
        outputs |= {name: bundle.read(name) for name in bundle.namelist()}
    return {name: decode(data).decode(errors="replace") for name, data in outputs.items()}


def quote_in_task_records(monkeypatch, password):
    """Make the in-memory engine's records quote the command, as a real engine's do."""
    add_entry = RealTimeWorld.add_entry

    def add_quoting_entry(world, node, entry):
        if isinstance(entry, Observed) and isinstance(entry.record, TaskStateChanged):
            error = "exec: " + json.dumps(f"migrate --password {password}")
            record = replace(entry.record, error=error)
            if record.to == "running":  # The story quotes only the error of a failed task.
                record = replace(record, to="failed")
            entry = Observed(entry.at, record)
        add_entry(world, node, entry)

    monkeypatch.setattr(RealTimeWorld, "add_entry", add_quoting_entry)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("kind", ["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def test_a_real_engines_error_reaches_no_output_with_its_password(machine, images, capsys, kind):
    window = "30s" if kind == "docker" else "12s"
    Path("s.yaml").write_text(f"""{MIGRATION}
x-live: {{images: {{postgres: "{images["web"]}"}}}}
expect: [{{eventually: "services.postgres.last_error.contains('hunter')", within: {window}}}]
""")
    assert run_live("--swarm", kind) == 0  # The expectation sees the original error.
    outputs = read_outputs(capsys)
    for name in ("terminal", "trace", "result.json"):
        assert "migrate --password" in outputs[name]
    assert [name for name, text in outputs.items() if MARK in text] == []


@pytest.mark.slow
def test_a_password_that_is_a_name_changes_no_name_image_or_verdict(capsys, monkeypatch):
    quote_in_task_records(monkeypatch, "postgres")
    expect = "expect: [{eventually: services.postgres.desired == 1, within: 1s}]"
    Path("s.yaml").write_text(MIGRATION + expect)
    assert run_live(*IN_MEMORY, "--format", "json", password="postgres") == 0
    result = json.loads(capsys.readouterr().out)
    assert result["services"]["postgres"]["image"].startswith("postgres")
    assert "services.postgres.desired" in result["expectations"][0]["name"]
    trace = Path("out/trace.ndjson").read_text()
    assert '"service":"postgres"' in trace
    assert "--password" in trace
    assert "--password postgres" not in trace


@pytest.mark.slow
def test_the_story_and_watch_mask_the_secrets_of_a_run(capsys, monkeypatch):
    quote_in_task_records(monkeypatch, PASSWORD)
    try:
        run_live("--engine", "none", "--until", "2s", "--keep")
        outputs = read_outputs(capsys)
        assert MARK not in Path(".simswarm/live/default/swarm.json").read_text()
        for format in ("text", "ndjson"):
            assert simswarm(["live", "watch", "--for", "100ms", "--format", format]) == 0
            outputs[format] = capsys.readouterr().out
    finally:
        simswarm(["live", "down"])
    for name in ("terminal", "text", "ndjson"):
        assert "migrate --password" in outputs[name]
    assert [name for name, text in outputs.items() if MARK in text] == []


def test_every_text_of_every_class_of_record_is_masked():
    mask = SecretMasker([PASSWORD], (), (), SecretKey()).mask
    message = f"bad password {PASSWORD}"
    assert MARK not in mask(message)
    records = [make_full_record(kind, message) for kind in CLASSES]
    expected = [make_full_record(kind, mask(message)) for kind in CLASSES]
    keyed = SecretKey().apply(message)
    assert mask(records) == [
        replace(record, sha256=keyed) if hasattr(record, "sha256") else record
        for record in expected
    ]
    assert [record.kind for record in mask(records) if MARK.encode() in record.line()] == []


@pytest.mark.parametrize("error", [Unavailable, RuntimeError])
def test_errors_and_progress_messages_are_masked(capsys, monkeypatch, error):
    def fail(folder, scenario, options, say):
        say(f"the log has {PASSWORD}")
        raise error(f"the engine has exited: {PASSWORD!r}") from OSError(f"bad {PASSWORD}")

    monkeypatch.setattr(session, "start_swarm", fail)
    assert run_live(*IN_MEMORY, "-v") != 0
    printed = "".join(capsys.readouterr())
    assert "the log has" in printed
    assert "the engine has exited" in printed
    assert MARK not in printed


def test_an_error_in_the_stack_does_not_quote_a_password(capsys):
    Path("s.yaml").write_text(MIGRATION + "      tty: ${DB_PASSWORD}\n")
    assert run_live(*IN_MEMORY) == 2
    assert MARK not in "".join(capsys.readouterr())


def test_secrets_come_from_variables_env_files_secret_files_and_commands():
    Path("app.env").write_text("API_TOKEN=from-env-file\nMODE=production\n")
    Path("key").write_text("from-stack-secret\n")
    Path("other").write_text("from-created-secret")
    Path("s.yaml").write_text("""\
simswarm: 1
env: {DB_PASSWORD: from-variable, TAG: harmless}
stack:
  services: {web: {image: "web:${TAG}", command: "${DB_PASSWORD}", env_file: app.env}}
  secrets: {key: {file: key}}
events:
  - {at: 1s, docker: secret create other other}
  - {at: 2s, docker: {command: service update --env-add PW web, env: {PW: from-command}}}
""")
    scenario = require_valid(*read_scenario("s.yaml", {}, keep_secrets=True)).scenario
    sources = ["command", "created-secret", "env-file", "stack-secret", "variable"]
    assert build_masker(scenario).values == [f"from-{source}" for source in sources]
