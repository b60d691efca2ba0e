"""Accepting findings and describing services in the stack file itself."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

import simswarm
from simswarm.audits.auditor import Auditor
from simswarm.audits.checks.acceptance import describe_unused_rules, find_acceptance_reason
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.services.profiles import build_profiles
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import check, load_locked
from simswarm.scenario.loading.stacks import NamespacedFiles
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.one_shots import find_short_lived_services, infer_one_shots
from simswarm.scenario.secrets_configs import Namespace
from tests.audits.audited import InProcess

STACK = """\
version: "3.9"
services:
  web: {image: "shop/web:1", ports: ["80:80"]}
  db:
    image: postgres:16
    volumes: [data:/var/lib/postgresql/data]
    deploy:
      placement: {constraints: [node.hostname == w1]}
      labels: LABELS
volumes: {data: {}}
x-simswarm: SETTINGS
"""
MIGRATION = """\
version: "3.9"
services:
  migrate: {image: "shop/web:1", command: migrate, deploy: {restart_policy: {condition: none}}}
"""


@pytest.fixture(autouse=True)
def work_in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_stack(labels: str = "{}", settings: str = "{}", name: str = "stack.yml") -> Path:
    Path(name).write_text(STACK.replace("LABELS", labels).replace("SETTINGS", settings))
    return Path(name)


def read(*files: Path) -> AuditInput:
    return read_audit_input(files, InputOptions())


def make_finding(check: str, service: str | None, cause: str = "") -> SimpleNamespace:
    return SimpleNamespace(check=check, service=service, cause=cause)


def find_reason(audit_input: AuditInput, check: str, service: str | None) -> str:
    finding = make_finding(check, service)
    return find_acceptance_reason(finding, [finding], audit_input.acceptance_rules)


@pytest.mark.parametrize(
    "labels",
    ["{simswarm.accept.single-node: costs $$5}", "[simswarm.accept.single-node=costs $$5]"],
)
def test_a_label_accepts_one_check_of_its_own_service(labels):
    audit_input = read(write_stack(labels))
    assert find_reason(audit_input, "single-node", "db") == "costs $5"
    assert find_reason(audit_input, "single-node", "web") == ""
    assert find_reason(audit_input, "data-left-behind", "db") == ""


def test_the_acceptances_of_merged_files_add_up_and_the_most_specific_gives_the_reason():
    first = write_stack(
        "{simswarm.accept.patching: label}", "{audit: {accept: [{check: managers, reason: a}]}}"
    )
    Path("b.yml").write_text(
        "version: '3.9'\nx-simswarm: {audit: {accept: [{check: patching, reason: b}]}}"
    )
    audit_input = read(first, Path("b.yml"))
    assert find_reason(audit_input, "managers", None) == "a"
    assert find_reason(audit_input, "patching", "web") == "b"
    assert find_reason(audit_input, "patching", "db") == "label"


def test_declarations_concern_only_their_own_stack():
    accept = "accept: [{check: patching, reason: at night}]"
    write_stack(settings=f"{{one_shot: [], audit: {{{accept}, shared: [data]}}}}", name="a.yml")
    write_stack(name="b.yml")
    Path("c.yml").write_text(MIGRATION)
    Path("b.yml").write_text(Path("b.yml").read_text().replace("80:80", "81:80"))
    stacks = {
        name: NamespacedFiles((Path(f"{name}.yml"),), Namespace(name=name, directory="/stack"))
        for name in "abc"
    }
    audit_input = read_audit_input(stacks, InputOptions())
    assert find_reason(audit_input, "patching", "a_db") == "at night"
    assert find_reason(audit_input, "patching", "b_db") == ""
    assert infer_one_shots(audit_input.scenario).likely_one_shots == ("c_migrate",)
    profiles = build_profiles(audit_input)
    assert not profiles["a_db"].storage.local
    assert profiles["b_db"].storage.local


def test_accepting_a_node_failure_covers_maintenance_only_if_the_cause_is_the_same():
    rules = read(write_stack("{simswarm.accept.single-node: backups}")).acceptance_rules
    failure = make_finding("single-node", "db", "one node")
    for service, cause, reason in (
        ("db", "one node", "backups"),
        ("db", "a drain", ""),
        ("web", "one node", ""),
    ):
        patching = make_finding("patching", service, cause)
        assert find_acceptance_reason(patching, [failure, patching], rules) == reason


def test_accepting_maintenance_does_not_cover_a_node_failure():
    rules = read(write_stack("{simswarm.accept.patching: at night}")).acceptance_rules
    findings = [make_finding(check, "db", "one node") for check in ("single-node", "patching")]
    assert find_acceptance_reason(findings[0], findings, rules) == ""


@pytest.mark.parametrize(
    ("labels", "settings", "line", "text"),
    [
        ("{simswarm.accept.singel-node: x}", "{}", 9, "mean 'simswarm.accept.single-node'"),
        ("{simswarm.acept.single-node: x}", "{}", 9, "mean 'simswarm.accept.single-node'"),
        ("{simswarm.accept: x}", "{}", 9, "write simswarm.accept.CHECK"),
        ("{simswarm.accept.single-node: ' '}", "{}", 9, "has no reason"),
        ("[simswarm.accept.single-node]", "{}", 9, "has no reason"),
        ("{}\n    labels: {simswarm.accept.quorum: x}", "{}", 10, "move it to deploy.labels"),
        ("{}", "{audit: {accept: [{check: patching}]}}", 11, "'reason' is missing"),
        ("{}", "{audit: {accept: [{check: patching, reason: ' '}]}}", 11, "found nothing"),
        ("{}", "{audit: {accept: [{check: pathcing, reason: x}]}}", 11, "mean 'patching'"),
        ("{}", "{audit: {accept: [{check: quorum, service: wbe, reason: x}]}}", 11, "mean 'web'"),
        ("{}", "{audit: {acept: []}}", 11, "mean 'accept'"),
        ("{}", "{one_shot: [wbe]}", 11, "mean 'web'"),
        ("{}", "{applications: {wbe: {state: none}}}", 11, "mean 'web'"),
        ("{}", "{applications: {web: {calls: [dbb]}}}", 11, "mean 'db'"),
        ("{}", "{more: [{services: {}}]}", 11, "unknown key 'more'"),
        ("{}", "[audit]", 11, "mapping"),
    ],
)
def test_a_mistake_is_an_error_with_its_line_and_a_hint(labels, settings, line, text):
    with pytest.raises(ScenarioErrors) as raised:
        read(write_stack(labels, settings))
    (problem,) = raised.value.problems
    assert (problem.file, problem.line) == ("stack.yml", line)
    assert text in f"{problem.message} {problem.hint}"


def test_a_mistake_in_the_old_stack_does_not_block_the_change_that_corrects_it():
    old = write_stack("{simswarm.accept.singel-node: x}", name="old.yml")
    assert read_audit_input([old], InputOptions(), [write_stack()]).acceptance_rules == []


def test_an_acceptance_without_a_finding_gets_a_warning():
    rules = read(write_stack("{simswarm.accept.quorum: x}")).acceptance_rules
    assert list(describe_unused_rules([make_finding("quorum", "web")], rules)) == [
        "stack.yml:9: this acceptance matches no quorum finding"
    ]
    assert not list(describe_unused_rules([make_finding("quorum", "db")], rules))


def test_a_reason_is_one_printable_line_without_the_values_of_variables():
    reason = json.dumps("a\n::error::b\x1b[2J ${PASSWORD:-x}")
    audit_input = read(write_stack(f"{{simswarm.accept.quorum: {reason}}}"))
    assert find_reason(audit_input, "quorum", "db") == r"a ::error::b\u001b[2J ${PASSWORD:-x}"


def test_a_stack_file_describes_its_applications_and_images_and_a_scenario_overrides_it():
    images = "images: {'shop/web:1': {listen: 20s}}"
    stack = write_stack(settings=f"{{applications: {{web: {{state: none}}}}, {images}}}")
    web = build_profiles(read(stack))["web"]
    assert web.is_start_time_known
    assert not web.may_hold_state
    Path("on.yaml").write_text("simswarm: 1\napplications: {web: {state: volume}}\n")
    overridden = read_audit_input([stack], InputOptions(on=Path("on.yaml")))
    assert build_profiles(overridden)["web"].may_hold_state


def test_a_stack_file_lists_its_one_shot_services():
    Path("stack.yml").write_text(MIGRATION + "x-simswarm: {one_shot: migrate}")
    assert list(find_short_lived_services(read(Path("stack.yml")).scenario)) == ["migrate"]


def test_other_commands_ignore_the_settings_and_a_locked_scenario_omits_them():
    stack = write_stack(settings="{audit: {accept: [{check: quorum, reason: because}]}}")
    assert not [problem for problem in check(stack) if problem.is_error]
    locked = format_scenario_data(read(stack).scenario_data)
    assert "x-simswarm" not in locked
    assert len(load_locked(locked).services) == 2


def test_a_stack_inside_a_scenario_can_have_settings():
    stack = "{services: {web: {image: w}}, x-simswarm: {one_shot: web}}"
    Path("s.yaml").write_text(f"simswarm: 1\nstack: {stack}\n")
    assert read(Path("s.yaml")).scenario.one_shot_services == ("web",)


def test_a_stack_file_cannot_pose_as_a_locked_stack():
    write_stack(settings="{more: [{version: '3.9', services: {hidden: {image: x}}}]}")
    (stack,) = simswarm.load_scenario("{simswarm: 1, stack: stack.yml}").stack
    assert "x-simswarm" not in stack.content


@pytest.mark.slow
def test_an_audit_reports_the_accepted_findings_with_their_reason():
    stack = write_stack("{simswarm.accept.single-node: backups}")
    report = Auditor(InProcess()).audit(read(stack).without_services(["web"]))
    accepted = {entry.finding.key: entry.accepted for entry in report.entries if entry.accepted}
    assert accepted == {("single-node", "db"): "backups", ("patching", "db"): "backups"}
