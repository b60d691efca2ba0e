"""Control characters from untrusted files never reach the terminal."""

from __future__ import annotations

import gzip
import json
import re
import zipfile
from xml.etree import ElementTree

import pytest

import simswarm
from simswarm.check.history.__main__ import main as check_history
from simswarm.cli.app import run
from simswarm.cli.show import format_run_command
from simswarm.cli.state import print_status, print_text, put, state, warn
from simswarm.files.problems import ScenarioErrors
from simswarm.runner.results.bundle import Bundle

CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
EVIL = "\x1b]0;owned\x07\x1b[2J\r\x7f\x9b2J\u202ehi"
QUOTED = json.dumps(EVIL)
SCENARIO = f"""\
simswarm: 1
name: t
title: {QUOTED}
cluster: {{managers: 1, workers: 0}}
until: 3s
events:
  - {{at: 1s, note: {QUOTED}}}
  - {{at: 1s, docker: {json.dumps("node inspect '" + EVIL + "'")}}}
expect: [{{name: {QUOTED}, always: time < 1}}]
"""


@pytest.fixture
def printed(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def call(*words):
        code = run([str(word) for word in words])
        out, err = capsys.readouterr()
        assert not CONTROL.search(out + err)
        return code, out, err

    return call


@pytest.mark.parametrize("format", ["text", "json", "ndjson"])
def test_texts_of_a_scenario_are_escaped(printed, tmp_path, format):
    (tmp_path / "t.yaml").write_text(SCENARIO)
    code, out, err = printed("--format", format, "run", "t.yaml", "--out", "kept")
    assert code == 1
    assert r"\u001b]0;owned\u0007" in (out if format == "text" else err)
    assert "owned" in out
    (bundle,) = tmp_path.glob("kept/*.swrun")
    code, out, _ = printed("--format", format, "trace", bundle)
    assert code == 0
    assert "owned" in out
    if format == "json":
        records = json.loads(out)["records"]
        assert any(EVIL in record.values() for record in records), (
            "escaped JSON means the same text"
        )


def test_texts_of_errors_are_escaped(printed, tmp_path):
    (tmp_path / "t.yaml").write_text(SCENARIO + f"{QUOTED}: 1\n")
    for command in ("check", "run"):
        code, out, err = printed(command, "t.yaml")
        assert code == 2
        assert "unknown key" in out + err
    with pytest.raises(ScenarioErrors) as caught:
        simswarm.run(tmp_path / "t.yaml")
    assert not CONTROL.search(str(caught.value))


def test_names_of_files_and_records_of_bundles_are_escaped(printed, tmp_path):
    bundle = simswarm.run("simswarm: 1\nname: t\nuntil: 1s\n").save(tmp_path / f"{EVIL}.swrun")
    other = tmp_path / "other.swrun"
    with zipfile.ZipFile(bundle) as source, zipfile.ZipFile(other, "w") as target:
        for name in source.namelist():
            line = json.dumps({"t": 1, "node": EVIL, "kind": EVIL}, ensure_ascii=False).encode()
            is_trace = name == "trace.ndjson.gz"
            target.writestr(name, gzip.compress(line) if is_trace else source.read(name))
    assert printed("replay", "--verify", bundle)[0] == 0
    assert json.loads(printed("trace", other)[1])["kind"] == EVIL
    assert printed("trace", f"{EVIL}.swrum")[0] == 2


def test_keys_of_a_history_are_escaped(tmp_path, capsys):
    file = tmp_path / "h.ndjson"
    read = {"client": 1, "op": "read", "key": EVIL, "output": 3, "start": 0, "end": 1}
    file.write_text(json.dumps(read))
    assert check_history([str(file)]) == 1
    out = capsys.readouterr().out
    assert "hi" in out
    assert not CONTROL.search(out)


INJECTED = "a\n::stop-commands::x\nforged ##[error] ##vso[task.complete]\u2028forged"


def assert_inert(output: str) -> None:
    assert "stop-commands" in output
    assert not re.search(r"##\w*\[", output)
    assert not [line for line in output.splitlines() if re.match(r"\s*(::stop|forged)", line)]


@pytest.mark.parametrize("write", [put, print_text, print_status, warn])
def test_a_value_cannot_begin_a_line_or_be_a_workflow_command(capsys, write):
    state.reset()
    write(INJECTED, "  ::stop-commands::x")
    assert_inert("".join(capsys.readouterr()))


def test_wrapping_makes_no_workflow_command(capsys, monkeypatch):
    state.reset()
    monkeypatch.setenv("COLUMNS", "40")
    print_text("a" * 39 + " ::stop-commands::x")
    assert_inert(capsys.readouterr().out)


@pytest.mark.parametrize("format", ["text", "json", "junit", "github"])
@pytest.mark.parametrize("rest", ["", f"{QUOTED}: 1"], ids=["report", "error"])
def test_no_format_lets_a_scenario_inject_lines(printed, tmp_path, format, rest):
    (tmp_path / "t.yaml").write_text((SCENARIO + rest).replace(QUOTED, json.dumps(INJECTED)))
    _, out, err = printed("--format", format, "run", "t.yaml")
    assert_inert(out + err)
    assert out.startswith("::error ") == (format == "github")


@pytest.mark.parametrize("character", ["\ufffe", "\uffff", "\ud800"], ids=ascii)
def test_no_character_makes_a_junit_report_ill_formed(printed, tmp_path, character):
    (tmp_path / "t.yaml").write_text(SCENARIO.replace(QUOTED, json.dumps(f"a{character}")))
    _, out, _ = printed("--format", "junit", "run", "t.yaml")
    assert ElementTree.fromstring(out).findall(".//testcase")


def test_a_bundle_cannot_suggest_a_command(printed, tmp_path):
    bundle = simswarm.run("simswarm: 1\nuntil: 1s\n").save(tmp_path / "a.swrun")

    def forge(**fields):
        forged = tmp_path / "forged.swrun"
        with zipfile.ZipFile(bundle) as source, zipfile.ZipFile(forged, "w") as target:
            meta = json.dumps(json.loads(source.read("meta.json")) | fields)
            for name in source.namelist():
                target.writestr(name, meta if name == "meta.json" else source.read(name))
        return forged

    for field in ("simswarm", "model_version", "format", "live"):
        code, out, err = printed("replay", forge(**{field: "0.1.0; touch owned"}))
        assert code == 2
        assert field in err
        assert "owned" not in out + err
    assert "install" not in printed("replay", forge(model_version=1))[2]
    honest = format_run_command("it's; here.yaml", "--set", "title=a\n'b")
    assert Bundle(forge(command=honest)).command == honest
    for command in ("touch owned", "simswarm run a; touch owned", "simswarm run $(touch owned)"):
        assert Bundle(forge(command=command)).command == "simswarm replay forged.swrun"
