"""The `simswarm audit` command, and the output formats for CI pipelines."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from concurrent.futures import Future
from pathlib import Path
from textwrap import indent
from xml.etree import ElementTree

import pytest

import simswarm
from simswarm.audits.experiments import jobs
from simswarm.audits.output.saving import save_generated_file
from simswarm.cli.app import run
from simswarm.scenario.shipped import get_shipped_directory
from tests.audits.audited import share_runs
from tests.serve.served import served

DB = """\
version: "3.9"
services:
  db:
    image: postgres:16
    volumes: ["data:/var/lib/postgresql/data"]
volumes: {data: {}}
"""
ON = "simswarm: 1\ncluster: {managers: 3, workers: 0}\n"
AUDIT = ["audit", "stack.yml", "--on", "on.yaml", "-j", "1"]


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("stack.yml").write_text(DB)
    Path("on.yaml").write_text(ON)


def answer(capsys, *words):
    code = run([*words, "--format", "json"])
    return code, json.loads(capsys.readouterr().out)


def keys(said):
    return [(finding["check"], finding["service"]) for finding in said["findings"]]


@pytest.mark.slow
def test_the_shop_has_its_five_findings_and_fewer_with_the_fixes(capsys, monkeypatch):
    share_runs(monkeypatch)
    shutil.copy(get_shipped_directory() / "teaching" / "shop.yml", "shop.yml")
    code, said = answer(capsys, "audit", "shop.yml", "--fix", "fixes.yml")
    five = [
        ("data-left-behind", "db"),
        ("single-node", "proxy"),
        ("broken-release", "web"),
        ("never-restarted", "web"),
        ("deploy-loses-requests", "web"),
    ]
    assert (code, [key for key in keys(said) if key in five]) == (1, five)
    assert [one["line"] for one in said["findings"][:2]] == [19, 9]
    findings = dict(zip(keys(said), said["findings"], strict=True))
    fixes = {key: finding["fix"] for key, finding in findings.items() if finding["fix"]}
    rollback = ("broken-release", "proxy")
    assert list(fixes) == [five[0], five[2], rollback, five[3]]
    assert [key for key, finding in findings.items() if finding["actionable"]] == [*fixes, five[4]]
    assert findings[five[4]]["advice"].startswith("add a health check")
    # Without a health check, a rollback only shortens the downtime.
    assert [key for key, fix in fixes.items() if not fix["holds"]] == [five[2], rollback]
    assert fixes[rollback]["left"].startswith("a broken release of proxy takes it down for ")
    for finding in said["findings"]:
        assert simswarm.run(finding["scenario"]).verdict == "fail"
    _, again = answer(capsys, "audit", "shop.yml,fixes.yml")
    assert len(again["findings"]) < len(said["findings"])
    assert all(Path(finding["scenario"]).exists() for finding in said["findings"])


@pytest.mark.slow
def test_the_report_is_the_same_with_any_number_of_processes(capsys):
    _, said = answer(capsys, *AUDIT)
    report = simswarm.audit("stack.yml", on="on.yaml", jobs=2)
    (folder,) = Path(".simswarm/audit").glob("stack-*")
    assert report.to_json(folder) == said


@pytest.mark.slow
def test_only_new_findings_that_are_not_accepted_fail(capsys, monkeypatch):
    share_runs(monkeypatch)
    assert run([*AUDIT, "--against", "stack.yml"]) == 0
    pinned = "    deploy: {placement: {constraints: [node.hostname == m1]}}\n    volumes"
    Path("old.yml").write_text(DB.replace("    volumes", pinned))
    capsys.readouterr()
    assert run([*AUDIT, "--against", "old.yml", "--format", "github"]) == 1
    errors = [line for line in capsys.readouterr().out.splitlines() if line.startswith("::error")]
    assert [line.split("::")[1] for line in errors] == [
        "error file=stack.yml,line=5,title=data-left-behind of db"
    ]
    Path("on.yaml").write_text(ON + "audit: {accept: [{check: data-left-behind, reason: a cache}]}")
    assert run([*AUDIT, "--fail-on", "data", "--format", "junit"]) == 0
    suite = ElementTree.fromstring(capsys.readouterr().out)
    skipped = {
        case.get("name"): skip.text
        for case in suite.iter("testcase")
        for skip in case.iter("skipped")
    }
    assert skipped.pop("data-left-behind of db") == "accepted: a cache"
    assert list(skipped) == ["broken-release of db", "single-replica of db"]
    assert all(text.startswith("limitation: ") for text in skipped.values())


@pytest.mark.slow
def test_ctrl_c_prints_what_was_found_and_writes_no_fix(capsys, monkeypatch):
    results = []

    def result_of(job: Future):
        if len(results) == 2:  # the baseline and the patch
            raise KeyboardInterrupt
        results.append(job.result())
        return results[-1]

    monkeypatch.setattr(jobs, "get_job_result", result_of)
    monkeypatch.setattr(jobs, "as_completed", iter)
    code, said = answer(capsys, *AUDIT, "--fix", "fixes.yml")
    assert (code, said["interrupted"], keys(said)) == (130, True, [("data-left-behind", "db")])
    assert not Path("fixes.yml").exists()


@pytest.mark.slow
def test_a_closed_pipe_changes_neither_the_exit_code_nor_the_files():
    command = [sys.executable, "-m", "simswarm", *AUDIT, "--fix", "fixes.yml"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        process.stdout.close()
    assert (process.returncode, Path("fixes.yml").exists()) == (1, True)


@pytest.mark.slow
def test_a_constraint_that_no_node_can_satisfy_is_a_finding(capsys):
    placement = "    deploy: {placement: {constraints: [node.role == nobody]}}\n    volumes"
    Path("stack.yml").write_text(DB.replace("    volumes", placement))
    code, said = answer(capsys, "audit", "stack.yml", "-j", "1")
    assert (code, said["verdict"]) == (1, "fail")
    (finding,) = said["findings"]
    assert finding["check"] == "never-starts"
    assert "no node can ever satisfy 'node.role == nobody'" in str(finding)


@pytest.mark.parametrize("target", ["stack.yml", "on.yaml", "mine.yml"])
def test_no_file_of_the_user_is_overwritten(target, capsys):
    Path("mine.yml").write_text("services: {}\n")
    before = Path(target).read_text()
    assert run([*AUDIT, "--fix", target]) == 2
    assert target in capsys.readouterr().err
    assert Path(target).read_text() == before


@pytest.mark.slow
def test_a_running_swarm_gives_its_nodes_and_names_the_one_with_the_data(capsys, monkeypatch):
    nodes = "{managers: 1, workers: 1, nodes: {m1: {hostname: alpha}, w1: {hostname: beta}}}"
    Path("swarm.yaml").write_text(f"simswarm: 1\nstack: stack.yml\ncluster: {nodes}\n")
    with served("swarm.yaml") as server:
        server.converge()
        (task,) = server.get("/tasks")
        host = server.get(f"/nodes/{task['NodeID']}")["Description"]["Hostname"]
        monkeypatch.setenv("DOCKER_HOST", server.host())
        _, said = answer(
            capsys, "audit", "stack.yml", "--from-swarm", "-j", "1", "--fix", "fixes.yml"
        )
    assert ("managers", None) in keys(said)
    (label,) = said["findings"][0]["fix"]["labels"]
    assert f"--label-add {label}=true {host}\n" in Path("fixes.yml").read_text()


@pytest.mark.slow
def test_several_stacks_are_audited_on_the_nodes_of_a_running_swarm(capsys, monkeypatch):
    Path("swarm.yaml").write_text("simswarm: 1\ncluster: {managers: 1, workers: 1}\n")
    with served("swarm.yaml") as server:
        monkeypatch.setenv("DOCKER_HOST", server.host())
        _, said = answer(capsys, "audit", "a=stack.yml", "b=stack.yml", "--from-swarm", "-j", "1")
    assert {("managers", None), ("data-left-behind", "a_db"), ("data-left-behind", "b_db")} <= set(
        keys(said)
    )


def test_run_and_check_write_the_formats_of_pipelines(capsys):
    expect = "expect:\n- {name: 'a, b', at_end: raft.term == 0}\n- {at_end: raft.term > 0}\n"
    Path("x.yaml").write_text(f"simswarm: 1\ncluster: {{managers: 1, workers: 0}}\n{expect}")
    assert run(["run", "x.yaml", "--format", "junit"]) == 1
    assert ElementTree.fromstring(capsys.readouterr().out).attrib == {
        "tests": "2",
        "failures": "1",
        "errors": "0",
        "skipped": "0",
    }
    assert run(["run", "x.yaml", "--format", "github"]) == 1
    assert capsys.readouterr().out.startswith("::error file=x.yaml,line=4,title=a%2C b::")
    Path("x.yaml").write_text("simswarm: 1\nclustr: {}\n")
    for command in ("check", "run"):
        assert run([command, "x.yaml", "--format", "github"]) == 2
        (line,) = capsys.readouterr().out.splitlines()
        assert line.startswith("::error file=x.yaml,line=2,")
        assert line.endswith("%0Adid you mean 'cluster'?")
    assert run(["init", "stack.yml", "--format", "junit"]) == 2
    assert "is supported only by audit, run, sweep and check" in capsys.readouterr().err


def test_a_service_that_is_scaled_to_zero_does_not_lose_its_pin(capsys):
    pin = "    deploy: {placement: {constraints: [node.labels.db-data-1 == true]}}\n"
    save_generated_file(Path("fixes.yml"), f"services:\n  db:\n{pin}")
    Path("stack.yml").write_text(DB.replace("    image", "    deploy: {replicas: 0}\n    image"))
    assert run([*AUDIT, "--fix", "fixes.yml"]) == 2
    assert "db-data-1" in capsys.readouterr().err
    assert pin in Path("fixes.yml").read_text()


@pytest.mark.slow
def test_the_printed_command_writes_the_fixes_of_a_stack_inside_a_scenario(capsys):
    Path("site.yaml").write_text(f"{ON}stack:\n{indent(DB, '  ')}")
    run(["audit", "site.yaml", "-j", "1"])
    (command,) = re.findall(r"Write the fixes: +simswarm (.*)", capsys.readouterr().out)
    assert run([*command.split(), "-j", "1"]) == 1
    assert "docker stack deploy -c STACK_FILE -c fixes.yml" in "".join(capsys.readouterr())
