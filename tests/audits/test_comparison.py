"""The findings that are new in an audit with `--against`."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from simswarm.audits.auditor import Auditor
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.inputs.stack_selection import list_stack_arguments
from simswarm.audits.inputs.versions import read_versions
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.report import Report
from simswarm.audits.summary import summarize
from simswarm.cli.app import run
from simswarm.scenario.loading.write import format_scenario_data
from tests.audits.audited import InProcess, diagnose, share_runs

INPUTS = Path(__file__).parent / "stacks"
ROWS = "rows:/var/lib/postgresql/data"
DB = {"image": "postgres:16", "volumes": [ROWS]}
PINNED = DB | {"deploy": {"placement": {"constraints": ["node.hostname == w1"]}}}
APP = {"image": "app:1", "volumes": ["rows:/uploads"]}


def write_stack(file: Path, services: dict, **sections) -> Path:
    file.parent.mkdir(exist_ok=True)
    stack = {"services": services, "volumes": {"rows": {}, "other": {}}, **sections}
    file.write_text(format_scenario_data(stack))
    return file


def read_both(folder: Path, old: dict, new: dict, nodes=2) -> tuple[AuditInput, AuditInput]:
    """Return the new version of a stack, and the old one."""
    old_file, file = write_stack(folder / "old.yml", old), write_stack(folder / "stack.yml", new)
    options = InputOptions(nodes=nodes)
    against = read_audit_input([old_file], options, [file])
    return read_audit_input([file], options), against


def compare(folder: Path, old: dict, new: dict, nodes=2) -> Report:
    """Return the report on a new version, without fixes."""
    return diagnose(*read_both(folder, old, new, nodes))


def list_new_checks(report: Report) -> list[str]:
    return [entry.finding.check for entry in report.entries if entry.is_new and entry.is_actionable]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"db": DB}, {"db": DB | {"image": "postgres:16.4"}}),
        ({"db": DB | {"volumes": []}}, {"db": DB}),
        ({"app": APP}, {"renamed": APP}),
    ],
    ids=["new tag", "first volume", "renamed service"],
)
def test_a_risk_that_the_old_stack_had_too_is_not_new(tmp_path, old, new):
    report = compare(tmp_path, old, new)
    assert report.entries
    assert not list_new_checks(report)
    assert not report.unchecked


@pytest.mark.slow
def test_a_misspelled_constraint_fails_only_if_it_is_new(tmp_path):
    web = {"image": "web:1"}
    misspelled = web | {"deploy": {"placement": {"constraints": ["node.label.web == true"]}}}
    report = compare(tmp_path, {"web": web}, {"web": misspelled})
    assert "never-starts" in list_new_checks(report)
    assert report.decide_verdict() == "fail"
    assert compare(tmp_path, {"web": misspelled}, {"web": misspelled}).decide_verdict() == "pass"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [(APP, APP | {"volumes": ["rows:/uploads", "other:/avatars"]}), (PINNED, DB)],
    ids=["second unpinned volume", "removed pin"],
)
def test_another_cause_of_data_loss_is_new(tmp_path, old, new):
    assert list_new_checks(compare(tmp_path, {"db": old}, {"db": new})) == ["data-left-behind"]


@pytest.mark.slow
def test_a_loss_in_the_deploy_replaces_the_old_risk_and_gets_no_override(tmp_path):
    versions = read_both(tmp_path, {"db": DB}, {"db": DB | {"volumes": [f"other{ROWS[4:]}"]}})
    report = Auditor(InProcess()).audit(*versions)
    (entry,) = (entry for entry in report.entries if entry.finding.check == "data-left-behind")
    assert entry.finding.message == "this deploy starts db without its data"
    assert (entry.is_new, entry.is_actionable, entry.fix) == (True, True, None)
    assert "copy the data" in entry.advice
    assert not report.changes.override


@pytest.mark.slow
@pytest.mark.parametrize("reason", ["never drained", "copied by hand"])
def test_only_a_changed_acceptance_covers_a_loss_in_the_deploy(tmp_path, reason):
    def accepting(text: str) -> dict:
        return {"deploy": {"labels": {"simswarm.accept.data-left-behind": text}}}

    moved = DB | {"volumes": [f"other{ROWS[4:]}"]}
    old, new = DB | accepting("never drained"), moved | accepting(reason)
    report = compare(tmp_path, {"db": old}, {"db": new})
    summary = summarize(report)
    assert summary.verdict == ("fail" if reason == "never drained" else "pass")
    text = " ".join(TextReport(report, summary, None).format_body())
    assert "if you deploy this change, db can start without its data" in text


@pytest.mark.slow
def test_a_volume_that_replaces_a_directory_from_a_variable_starts_empty(tmp_path):
    report = compare(
        tmp_path, {"db": PINNED | {"volumes": ["$DATA:/var/lib/postgresql/data"]}}, {"db": PINNED}
    )
    assert (list_new_checks(report), report.unchecked) == (["data-left-behind"], ())


STOPPED = DB | {"deploy": {"replicas": 0}}


@pytest.mark.slow
def test_a_service_that_was_not_audited_in_the_old_stack_is_named(tmp_path):
    report = compare(tmp_path, {"db": STOPPED}, {"db": PINNED})
    assert any("not audited in the old stack" in caveat for caveat in report.caveats)


@pytest.mark.parametrize(
    ("change", "risk"),
    [
        ({"image": "postgres:17"}, "from version 16 to 17"),
        ({"volumes": [f"other{ROWS[4:]}"]}, "its storage changes"),
        ({"image": "postgres:16.4"}, None),
    ],
)
def test_a_risk_to_the_data_of_a_service_without_replicas_is_not_checked(tmp_path, change, risk):
    report = compare(tmp_path, {"db": STOPPED}, {"db": STOPPED | change})
    assert [risk in line for line in report.unchecked] == ([True] if risk else [])


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), [(DB, STOPPED), (STOPPED, DB)], ids=["down", "up"])
def test_scaling_to_or_from_zero_does_not_hide_a_major_upgrade(tmp_path, old, new):
    assert not compare(tmp_path, {"db": old}, {"db": new}, nodes=1).unchecked
    upgraded = new | {"image": "postgres:17"}
    (line,) = compare(tmp_path, {"db": old}, {"db": upgraded}, nodes=1).unchecked
    assert line.endswith("has 0 replicas")


@pytest.mark.slow
@pytest.mark.parametrize("others", [{}, {"web": "web.yml"}], ids=["one stack", "two stacks"])
@pytest.mark.parametrize("volume", [{}, {"name": "db_rows"}], ids=["own volume", "old name"])
def test_a_renamed_stack_loses_its_volumes_unless_it_names_them(
    tmp_path, monkeypatch, others, volume
):
    monkeypatch.chdir(tmp_path)
    write_stack(Path("web.yml"), {"web": {"image": "nginx:1", "deploy": {"replicas": 0}}})
    write_stack(Path("old.yml"), {"db": PINNED})
    write_stack(Path("db.yml"), {"db": PINNED}, volumes={"rows": volume})
    stacks = list_stack_arguments({"database": "db.yml"} | others)
    against = list_stack_arguments({"db": "old.yml"} | others)
    current, old, _ = read_versions(stacks, against, InputOptions(nodes=1))
    report = diagnose(current, old)
    assert list_new_checks(report) == ([] if volume else ["data-left-behind"])
    assert not report.unchecked


def test_a_skipped_service_leaves_the_audit_undecided_only_if_it_has_changed(tmp_path):
    old = {"app": {"image": "app:1", "deploy": {"replicas": 1000}}}
    report = compare(tmp_path, old, old)
    assert (report.unchecked, report.caveats) == ((), ("not checked, but unchanged: app",))
    assert compare(tmp_path, old, {"app": old["app"] | {"image": "app:2"}}).unchecked


@pytest.mark.slow
@pytest.mark.parametrize("name", ["same-label/wiki/stack.yml", "host-port.yml"])
def test_the_fixes_of_an_audit_pass_against_the_original(tmp_path, monkeypatch, name):
    shutil.copy(INPUTS / name, tmp_path / "stack.yml")
    monkeypatch.chdir(tmp_path)
    share_runs(monkeypatch)
    options = ["--nodes", "2", "-j", "1"]
    assert run(["audit", "stack.yml", "--fix", "fixes.yml", *options]) == 1
    assert run(["audit", "stack.yml,fixes.yml", "--against", "stack.yml", *options]) == 0


@pytest.mark.parametrize(
    ("name", "has_own_file", "expected"),
    [("old.yml", True, "CURRENT"), ("stack.yml", False, "CURRENT"), ("stack.yml", True, "OLD")],
)
def test_paths_in_an_old_file_are_relative_to_the_current_one_unless_it_is_in_a_checkout(
    tmp_path, name, has_own_file, expected
):
    services = {"app": {"image": "app:1", "env_file": "app.env"}}
    current = write_stack(tmp_path / "project" / "stack.yml", services)
    old = write_stack(tmp_path / "elsewhere" / name, services)
    (current.parent / "app.env").write_text("CURRENT=1\n")
    if has_own_file:
        (old.parent / "app.env").write_text("OLD=1\n")
    (spec,) = read_audit_input([old], InputOptions(), [current]).scenario.services
    assert [variable.partition("=")[0] for variable in spec.task.container.env] == [expected]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "risk"),
    [
        ({"volumes": ["other:/var/lib/postgresql/data"]}, "its storage changes"),
        ({"image": "postgres:17"}, "from version 16 to 17"),
        ({"image": "postgres:16.4"}, None),
    ],
    ids=["renamed volume", "major upgrade", "minor upgrade"],
)
def test_an_update_that_always_gets_stuck_hides_no_risk_to_the_data(tmp_path, change, risk):
    db = PINNED | {"ports": [{"target": 5432, "published": 5432, "mode": "host"}]}
    db["deploy"] = db["deploy"] | {"update_config": {"order": "start-first"}}
    report = compare(tmp_path, {"db": db}, {"db": db | change}, nodes=1)
    lines = [line for line in report.unchecked if line.startswith("whether db keeps its data")]
    assert [risk in line for line in lines] == ([True] if risk else [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "file", "checks"),
    [("prod", "shop.yml", ["data-left-behind"]), ("shop", "stack.yml", [])],
)
def test_the_given_name_of_a_single_stack_prefixes_its_volumes(tmp_path, name, file, checks):
    old = write_stack(tmp_path / "old.yml", {"db": PINNED})
    new = write_stack(tmp_path / file, {"db": PINNED}, volumes={"rows": {"name": "shop_rows"}})
    arguments = list_stack_arguments({name: new}), list_stack_arguments(old)
    versions = read_versions(*arguments, InputOptions(nodes=1))
    report = diagnose(versions.current, versions.old)
    assert list_new_checks(report) == checks
    assert not any("under the name" in line for line in report.caveats)


WIKI = {
    "image": "mediawiki:1.41",
    "ports": ["80:80"],
    "volumes": ["/mnt/nfs/uploads:/var/www/html/images"],
    "healthcheck": {"test": "ready", "interval": "10s"},
}


@pytest.mark.slow
def test_a_new_limitation_fails_if_undoing_the_change_is_safe(tmp_path):
    report = compare(tmp_path, {"wiki": WIKI | {"deploy": {"replicas": 2}}}, {"wiki": WIKI})
    (entry,) = (entry for entry in report.entries if entry.finding.check == "broken-release")
    assert entry.advice.startswith("undo the change")
    assert report.decide_verdict() == "fail"


READER = {"image": "copier:1", "volumes": ["rows:/source:ro"]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"db": DB, "copier": READER}, {"db": PINNED, "copier": PINNED | READER}),
        ({"app": APP | {"volumes": []}}, {"app": PINNED | APP}),
    ],
    ids=["pinned with its reader", "first data"],
)
def test_a_new_limitation_passes_if_it_protects_data(tmp_path, old, new):
    report = compare(tmp_path, old, new)
    assert any(entry.is_new and not entry.is_actionable for entry in report.entries)
    assert not list_new_checks(report)
