"""Commands verify a bundle's contents instead of trusting its recorded verdict."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.runner.results.bundle import Bundle
from tests.cli.bundles import edit_bundle

FAILING = """\
simswarm: 1
cluster: {managers: 1, workers: 2}
until: 3s
events: [{at: 1s, crash: random(workers)}, {when: time > 50, crash: m1}]
expect: [{at_end: time > 99}]
"""


def claim_pass(data: bytes) -> bytes:
    return data.replace(b'"fail"', b'"pass"')


@pytest.fixture
def original(tmp_path, monkeypatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return simswarm.run(FAILING).save("original.swrun")


@pytest.mark.parametrize(
    ("part", "change", "words"),
    [
        ("result.json", claim_pass, 'result.json: verdict: "pass" in the bundle, "fail" in the'),
        ("result.json", lambda data: data.replace(b"99", b"98"), "expectations.0.name"),
        ("trace.ndjson.gz", lambda data: data.replace(b"w1", b"w7"), "w7"),
        ("trace.ndjson.gz", lambda data: data[: data.rindex(b'{"t"')], "(no more records) became"),
        ("trace.ndjson.gz", lambda data: data + data, "became (no more records)"),
        ("views/0000.json", lambda data: data.replace(b"ready", b"down"), "0.nodes.m1.status"),
        ("scenario.lock.yaml", lambda data: data.replace(b"> 99", b"> 1"), '"pass" in the replay'),
        ("meta.json", lambda data: data.replace(b'"seed": 1', b'"seed": 2'), "meta.json: seed"),
    ],
)
@pytest.mark.slow
def test_a_replay_exposes_a_forgery(original, capsys, monkeypatch, part, change, words):
    edited = edit_bundle(original, part, change)
    assert bool(Bundle(Path(edited)).edited_parts) == (part != "meta.json")
    monkeypatch.setattr(Bundle, "edited_parts", ())  # A forger computes new checksums.
    assert run(["replay", edited, "--verify"]) == 5
    assert words in capsys.readouterr().out


def test_the_replay_of_a_real_run_cannot_be_verified(original, capsys):
    real = edit_bundle(
        original, "result.json", lambda data: json.dumps(json.loads(data) | {"live": {}}).encode()
    )
    assert run(["replay", real, "--verify"]) == 2
    assert "--verify can't check it" in capsys.readouterr().err


def test_reformatting_does_not_count_as_an_edit(original, capsys):
    edited = edit_bundle(
        original, "result.json", lambda data: json.dumps(json.loads(data), sort_keys=True).encode()
    )
    assert run(["replay", edited, "--verify"]) == 0
    assert "changed" not in capsys.readouterr().err


def test_no_command_presents_an_edited_verdict_as_true(original, capsys):
    edited = edit_bundle(original, "result.json", claim_pass)
    for code, words, expected in (
        (1, ["replay", edited], "the bundle's verdict is 'pass'"),
        (0, ["diff", str(original), edited], "fail -> pass"),
        (0, ["view", edited, "--out", "page.html"], "page.html"),
    ):
        assert run(words) == code
        output = "".join(capsys.readouterr())
        assert "result.json changed after the run" in output
        assert expected in output
    assert "result.json changed after the run" in Path("page.html").read_text()
