"""Outputs overwrite neither inputs nor each other, and a by-product never blocks a result."""

from __future__ import annotations

import errno
import json
import os
import shutil
from dataclasses import replace
from pathlib import Path
from pkgutil import resolve_name
from typing import get_type_hints

import pytest
import typer

import simswarm
from simswarm.audits.auditor import Auditor
from simswarm.audits.output.saving import save_generated_file, save_scenarios
from simswarm.cli.app import COMMANDS, run
from simswarm.files import userfiles
from simswarm.runner.results.journal import Journal
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.errors import FailedPrecondition

TINY = "simswarm: 1\nname: tiny\ncluster: {managers: 1, workers: 0}\nuntil: 1s\n"
STACK = """\
version: "3.9"
services:
  web: {image: nginx, env_file: web.env, configs: [page, table], secrets: [key]}
configs: {page: {file: index.html}, table: {file: runs.csv}}
secrets: {key: {file: key.txt}}
"""
BROKEN_NODE = """\
class Node:
    def __init__(self, setup):
        raise RuntimeError("broken")
"""
FILES = {
    "tiny.yaml": TINY,
    "failing.yaml": TINY + "expect: [{at_end: 'false'}]\n",
    "shop.yaml": TINY + "stack: stack.yml\n",
    "stack.yml": STACK,
    "web.env": "A=1\n",
    "prod.env": "B=1\n",
    "index.html": "<p>hello</p>",
    "runs.csv": "a,b\n",
    "key.txt": "key",
    "stages.json": "[]",
    "ada/node.py": BROKEN_NODE,
    "ada/settings.json": "{}",
}
OUTPUT_OPTIONS = {
    "audit --fix": "web.env stack.yml",
    "audit --save": "index.html stack.yml",
    "audit --out": "key.txt stack.yml",
    "run --out": "stack.yml shop.yaml",
    "run --trace": "prod.env shop.yaml --env-file prod.env",
    "view --out": "index.html shop.yaml",
    "sweep --out": ". shop.yaml",
    "plot --out": "runs shop.yaml --kind topology",
    "hunt --out": "tiny.yaml tiny.yaml",
    "shrink --out": "bundle.yaml bundle.yaml",
    "validate --out": "key.txt shop.yaml --columns simulated",
    "validate --calibrate": "stack.yml shop.yaml",
    "lab hunt --out": "ada/node.py ada/node.py:Node",
    "lab grade --results": "stages.json ada/node.py:Node --stages stages.json",
    "serve --record": "stack.yml shop.yaml",
    "serve --socket": "key.txt shop.yaml",
    "serve --socket-dir": "key.txt shop.yaml",
    "init --out": "index.html stack.yml --force",
    "live run --out": "tiny.yaml tiny.yaml --engine none",
    "live run --trace": "tiny.yaml tiny.yaml --engine none",
}
"""For each output option: a value that would overwrite an input, and the other arguments."""
OTHER_PATH_OPTIONS = {
    "--env-file",
    "--files",
    "--on",
    "--stages",
    "--tls-cert",
    "--tls-key",
    "--tls-ca",
    "--dir",
}
"""Inputs, and `--dir`, in which a live swarm gets a new directory."""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("ada").mkdir()
    for name, text in FILES.items():
        Path(name).write_text(text)
    yield
    assert {name: (tmp_path / name).read_text() for name in FILES} == FILES


@pytest.fixture(scope="module")
def bundle(tmp_path_factory):
    return simswarm.run(FILES["failing.yaml"]).save(folder=tmp_path_factory.mktemp("bundle"))


@pytest.fixture(scope="module")
def audit_report(tmp_path_factory):
    folder = tmp_path_factory.mktemp("audit")
    (folder / "shop.yaml").write_text(TINY + "stack: {services: {web: {image: nginx}}}\n")
    report = simswarm.audit(folder / "shop.yaml", jobs=1)
    failing = next(entry for entry in report.entries if entry.is_actionable)
    return replace(report, entries=(failing,))


@pytest.fixture
def instant_audit(audit_report, monkeypatch):
    monkeypatch.setattr(Auditor, "audit", lambda *_: audit_report)


def run_json(capsys, line):
    code = run([*line.split(), "--format", "json"])
    out, err = capsys.readouterr()
    return code, json.loads(out), err


def list_path_options(command, words):
    """Yield the options of a command or group that take a path."""
    if isinstance(command, typer.Typer):
        for entry in command.registered_commands:
            yield from list_path_options(entry.callback, (*words, entry.callback.__name__))
        return
    for name, hint in get_type_hints(command, include_extras=True).items():
        if "Path" in str(hint) and "ArgumentInfo" not in str(hint):
            yield (*words, "--" + name.replace("_", "-"))


def test_every_output_option_is_listed():
    options = [
        words
        for name, home in COMMANDS.items()
        for words in list_path_options(resolve_name(f"simswarm.cli.{home}"), (name,))
    ]
    outputs = {" ".join(words) for words in options if words[-1] not in OTHER_PATH_OPTIONS}
    assert outputs == set(OUTPUT_OPTIONS)


@pytest.mark.parametrize(
    "line",
    [
        *map(" ".join, OUTPUT_OPTIONS.items()),
        "validate tiny.yaml --bundle bundle.yaml --calibrate bundle.yaml",
        "lab grade ada:node.Node --results ada/settings.json",
        "serve --tcp :0 --tls-cert web.env --tls-ca web.env --tls-key key.txt --record key.txt",
    ],
)
@pytest.mark.slow
def test_no_output_option_overwrites_an_input(line, bundle, capsys, monkeypatch):
    shutil.copy(bundle, "bundle.yaml")
    monkeypatch.delattr(Auditor, "audit")  # The refusal must come before the work.
    monkeypatch.delattr(ScenarioRunner, "form")
    assert run(line.split()) == 2
    assert "refusing to overwrite the input file" in capsys.readouterr().err


@pytest.mark.parametrize("name", ["symbolic", "hard", "here/key.txt", "new/../key.txt"])
def test_an_input_is_recognized_under_any_name(name):
    os.symlink("key.txt", "symbolic")
    os.link("key.txt", "hard")
    os.symlink(".", "here")
    with userfiles.protecting_inputs():
        userfiles.read_file(Path("symbolic"), 100)
        for write in (userfiles.check_writable, userfiles.open_for_append, userfiles.remove_file):
            with pytest.raises(OSError, match="the input file"):
                write(Path(name))


def test_python_saves_nothing_over_an_input():
    done, cluster = simswarm.run("shop.yaml"), simswarm.Cluster(managers=1, workers=0)
    cluster.docker("config create page index.html")
    for save, name in (
        (done.save, "shop.yaml"),
        (done.view().save, "index.html"),
        (done.plot("topology").save, "runs"),
        (cluster.view().save, "index.html"),
        (lambda out: simswarm.sweep(done.scenario, 1, out=out), "."),
    ):
        with pytest.raises(OSError, match="the input file"):
            save(name)
    assert not Path("runs.png").exists()


@pytest.mark.parametrize(
    "line",
    [
        "audit stack.yml --fix out --save ada/../out",
        "audit stack.yml --fix out --out out/scenarios",
        "run tiny.yaml --out out --trace out",
        "serve --record out --socket out",
    ],
)
def test_two_outputs_cannot_share_a_path(line, capsys):
    assert run(line.split()) == 2
    assert "need this path" in capsys.readouterr().err
    assert not Path("out").exists()


@pytest.mark.parametrize("edit", ["# mine\n{}", "{}  db: null\n", "services: null\n", ""])
def test_only_an_unedited_override_is_replaced(edit):
    path = Path("fixes.yml")
    save_generated_file(path, "services:\n")
    path.write_bytes(path.read_bytes().replace(b"\n", b"\r\n"))
    save_generated_file(path, "services:\n  web: null\n")
    path.write_text(edit.format(path.read_text()))
    with pytest.raises(FailedPrecondition, match="it was edited"):
        save_generated_file(path, "services:\n")


def test_audit_keeps_the_scenarios_that_a_user_has_edited_or_copied():
    folder = save_scenarios({"fixed.yaml": TINY, "edited.yaml": TINY}, Path("out"))
    shutil.copy("out/fixed.yaml", "out/copy.yaml")
    Path("out/edited.yaml").write_text("mine")
    assert save_scenarios({"edited.yaml": TINY}, folder) == Path("out-2")
    save_scenarios({}, folder)
    assert sorted(os.listdir("out")) == ["copy.yaml", "edited.yaml", "fixed.yaml"]
    assert Path("out/edited.yaml").read_text() == "mine"


@pytest.mark.parametrize("later", [{"b.yaml": TINY}, {"a.yaml": TINY + "seed: 2\n"}])
def test_an_audit_with_other_findings_keeps_the_earlier_scenarios(later):
    first = save_scenarios({"a.yaml": TINY}, Path("out"))
    saved = (first / "a.yaml").read_text()
    assert [save_scenarios(later, first) for _ in range(2)] == [Path("out-2")] * 2
    assert {path.name: path.read_text() for path in first.iterdir()} == {"a.yaml": saved}
    assert save_scenarios({"a.yaml": TINY}, first) == first


def test_run_refuses_the_name_of_a_bundle_as_its_directory(capsys):
    assert run(["run", "tiny.yaml", "--out", "x.swrun"]) == 2
    assert "expected a directory" in capsys.readouterr().err
    assert not os.path.exists("x.swrun")


@pytest.mark.slow
def test_fix_can_be_repeated_until_the_override_is_edited(instant_audit, capsys):
    line = "audit stack.yml -j 1 --fix fixes.yml"
    assert [run_json(capsys, line)[0] for _ in range(2)] == [1, 1]
    Path("fixes.yml").write_text(Path("fixes.yml").read_text() + "# mine\n")
    assert "it was edited" in run_json(capsys, line)[1]["error"]


@pytest.mark.slow
def test_stacks_with_the_same_file_name_keep_their_scenarios(instant_audit, capsys, tmp_path):
    saved = set()
    for name in ("a", "b", "a"):
        (tmp_path / name).mkdir(exist_ok=True)
        os.chdir(tmp_path / name)
        Path("stack.yml").write_text("services: {web: {image: nginx}}\n")
        _, report, _ = run_json(capsys, "audit stack.yml -j 1 --out ../out")
        saved.add(Path(report["findings"][0]["scenario"]))
    assert [path.exists() for path in saved] == [True, True]


@pytest.mark.slow
def test_bundles_with_the_same_name_are_shrunk_to_different_files(capsys):
    for number in (1, 2):
        simswarm.run(TINY + f"expect: [{{at_end: '{number} == 0'}}]\n").save("cell0-seed1.swrun")
        assert run_json(capsys, "shrink cell0-seed1.swrun")[0] == 0
    assert len(os.listdir(".simswarm/shrunk")) == 2


@pytest.mark.slow
def test_a_dot_in_a_name_is_kept_in_the_name_of_its_plot():
    shutil.copy("tiny.yaml", "shop.v1.yaml")
    assert run(["plot", "shop.v1.yaml", "--kind", "topology"]) == 0
    assert Path("shop.v1-topology.png").exists()


def fill_disk(monkeypatch):
    """Let no new file be written. Directories and empty lock files still fit."""
    real_open = os.open

    def open_on_full_disk(path, *arguments, **options):
        if str(path).endswith(".part"):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return real_open(path, *arguments, **options)

    monkeypatch.setattr(os, "open", open_on_full_disk)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "code", "key", "is_full"),
    [
        ("audit stack.yml -j 1", 1, "findings", True),
        ("audit stack.yml -j 1", 1, "findings", False),
        ("audit stack.yml -j 1 --fix fixes.yml", 2, "findings", True),
        ("run failing.yaml", 1, "verdict", False),
        ("run failing.yaml --trace trace.ndjson", 2, "verdict", True),
        ("sweep failing.yaml --seeds 1..1 -j 1", 1, "cells", False),
        ("sweep tiny.yaml --seeds 1..1 -j 1 --out out", 2, "cells", True),
        ("hunt --mutant d01 -j 1", 1, "text", True),
        ("shrink bundle.swrun", 0, "scenario", True),
    ],
)
def test_the_result_is_printed_if_nothing_can_be_saved(
    line, code, key, is_full, bundle, instant_audit, capsys, monkeypatch
):
    shutil.copy(bundle, "bundle.swrun")
    if is_full:
        fill_disk(monkeypatch)
    else:
        Path(".simswarm").touch()  # Unlike permissions, this also stops root.
    actual_code, result, errors = run_json(capsys, line)
    assert (actual_code, bool(result[key])) == (code, True)
    assert "warning: not saved: " in errors


def test_a_journal_that_could_not_be_started_does_not_block_the_next_attempt(monkeypatch):
    with monkeypatch.context() as patch:
        fill_disk(patch)
        journal = Journal(Path("out"))
        with pytest.warns(userfiles.NotSavedWarning, match="No space left"):
            journal.open({"scenario": "a"})
        journal.add([{"seed": 1}])
    assert Journal(Path("out")).open({"scenario": "a"}) == []


@pytest.mark.slow
def test_the_lab_keeps_the_findings_and_the_source_of_each_program(capsys, monkeypatch):
    # Pinning a hash seed would start an interpreter for each finding.
    monkeypatch.setattr("simswarm.lab.run.run_in_subprocess", lambda play, *_: play())
    tests = []
    for script in ("main.py", "ada/main.py", "main.py"):
        Path(script).write_text("raise RuntimeError('broken')\n")
        tests.append(
            run_json(
                capsys,
                f"lab hunt {script} --seeds 1 --members 1 --max-election-timeout 400ms",
            )[1]["findings"][0]["test"]
        )
    assert tests[0] == tests[2] != tests[1]
    report = simswarm.lab.hunt(
        simswarm.lab.maelstrom("main.py"),
        seeds=1,
        members=1,
        max_election_timeout="400ms",
    )
    for save in (report.save_page, report.save_test):
        with pytest.raises(OSError, match="the input file"):
            save("main.py")
