"""The lines around the verdict of `simswarm audit`, which say what it covers and what to do."""

import json
from pathlib import Path

import pytest

from simswarm.cli.app import run

pytestmark = pytest.mark.slow
WEB = "services:\n  web: {image: 'nginx:1', ports: ['80:80']}\n"
DB = "services:\n  db: {image: 'postgres:16', volumes: ['/db:/var/lib/postgresql/data']}\n"
IDLE = "services:\n  web: {image: 'nginx:1', deploy: {replicas: 0}}\n"


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in (("web.yml", WEB), ("db.yml", DB), ("idle.yml", IDLE)):
        Path(name).write_text(text)


@pytest.fixture
def audit(capsys):
    def call(line):
        code = run(["audit", *line.split(), "--nodes", "1", "-j", "1"])
        return code, capsys.readouterr().out

    return call


def test_services_that_no_longer_run_are_named_after_the_verdict(audit):
    Path("more.yml").write_text("services: {mail: {image: 'mail:1'}}")
    _, text = audit("idle.yml --against web.yml,more.yml")
    after = text.partition("PASS")[2]
    assert "scales to 0 replicas: web" in after
    assert "no longer in the stack: mail" in after


def test_new_limitations_are_listed_if_the_old_file_is_empty(audit):
    Path("empty.yml").touch()
    code, text = audit("db.yml --against empty.yml")
    assert code == 0
    assert "warning[broken-release]" in text
    assert "PASS  0 errors, 4 warnings." in text


def test_old_limitations_pass_under_strict(audit):
    code, text = audit("db.yml --against db.yml --strict")
    after = text.partition("PASS")[2]
    assert code == 0
    assert after.startswith("  0 errors, 0 warnings. The audit simulates Swarm")
    assert "compared with db.yml" in after
    assert "Accept a risk" not in after


def test_a_failing_limitation_can_be_accepted_and_is_not_called_a_fix(audit):
    assert "Accept a risk:" in audit("db.yml --strict")[1]
    _, annotations = audit("db.yml --strict --format github")
    assert "%0Ano safe fix: " in annotations
    assert "%0Afix: " not in annotations


@pytest.mark.parametrize(("option", "verdict"), [("", "pass"), ("--strict", "fail")])
def test_the_verdict_in_json_follows_the_options(audit, option, verdict):
    assert json.loads(audit(f"db.yml --format json {option}")[1])["verdict"] == verdict


def test_the_command_that_writes_the_fixes_has_the_same_options(audit):
    _, text = audit("web.yml -v")
    assert "  simswarm audit web.yml --nodes 1 --fix fixes.yml\n" in text


def test_fix_prints_the_next_audit(audit):
    _, text = audit("web.yml --fix fixes.yml")
    assert text.endswith("  simswarm audit web.yml,fixes.yml --nodes 1\n")


def test_the_next_audit_has_the_same_options_without_secret_values(audit):
    Path("vars").write_text("TAG=1")
    options = "--env-file vars --env A=1 --env DB_PASSWORD{} --fail-on data --strict"
    _, text = audit(f"web.yml --fix fixes.yml {options.format('=hunter2')}")
    assert text.endswith(f" web.yml,fixes.yml --nodes 1 {options.format('')}\n")


def test_the_first_line_has_the_given_name_of_the_stack(audit):
    assert audit("saas=web.yml")[1].startswith("Auditing saas=web.yml on a swarm of 1 manager")


def test_an_audit_without_fixes_keeps_those_for_another_stack(audit):
    audit("web.yml --fix fixes.yml")
    fixes = Path("fixes.yml").read_text()
    assert "failure_action" in fixes
    assert audit("idle.yml --fix fixes.yml")[0] != 0
    assert Path("fixes.yml").read_text() == fixes


def test_an_override_without_fixes_says_so(audit):
    _, text = audit("web=web.yml idle=idle.yml --fix fixes.yml")
    assert "wrote fixes.idle.yml, without any fix" in text
    assert "contains no fix" in Path("fixes.idle.yml").read_text()
