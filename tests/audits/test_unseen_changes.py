"""An audit names what it can't see in a stack, or in a change to it."""

from pathlib import Path

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.inputs.stack_selection import list_stack_arguments
from simswarm.audits.inputs.versions import read_versions
from simswarm.audits.output.override_file import format_override_file
from simswarm.files.problems import ScenarioErrors
from tests.audits.audited import audited, diagnose, run_only
from tests.audits.test_comparison import APP, compare, write_stack

NFS = {"rows": {"driver_opts": {"type": "nfs", "o": "addr=nas", "device": ":/rows"}}}
LIMITED = {"restart_policy": {"condition": "on-failure", "max_attempts": 3}}


def write_checkout(file: Path) -> Path:
    services = {"app": {"image": "app:1", "configs": ["site"], "env_file": "app.env"}}
    write_stack(file, services, version="3.9", configs={"site": {"file": "./site.conf"}})
    (file.parent / "site.conf").write_text("listen 80\n")
    (file.parent / "app.env").write_text("A=1\n")
    return file


@pytest.mark.slow
@pytest.mark.parametrize(("name", "is_shared"), [("new/old.yml", True), ("old/stack.yml", False)])
def test_the_files_that_both_versions_read_are_named(tmp_path, name, is_shared):
    old, new = write_checkout(tmp_path / name), write_checkout(tmp_path / "new/stack.yml")
    arguments = list_stack_arguments(new), list_stack_arguments(old)
    scope = read_versions(*arguments, InputOptions()).current.comparison_scope
    assert any("site.conf" in line and "app.env" in line for line in scope) == is_shared


@pytest.mark.slow
@run_only()
def test_new_options_for_a_volume_of_the_same_name_split_its_data(tmp_path):
    old = write_stack(tmp_path / "old.yml", {"app": APP}, version="3.9")
    new = write_stack(tmp_path / "stack.yml", {"app": APP}, version="3.9", volumes=NFS)
    options = InputOptions(nodes=2)
    versions = read_audit_input([new], options), read_audit_input([old], options, [new])
    report = diagnose(*versions)
    (entry,) = (entry for entry in report.entries if entry.is_caused_by_deploy)
    assert "splits between nodes" in entry.finding.cause
    assert "rename the volume" in entry.advice


@pytest.mark.parametrize("services", [{"web": {"user": "1"}}, {"app": {"image": "APP"}}])
def test_an_error_in_merged_files_points_to_the_file_that_causes_it(tmp_path, services):
    first = write_stack(tmp_path / "a.yml", {"app": APP})
    second = write_stack(tmp_path / "b.yml", services)
    with pytest.raises(ScenarioErrors) as errors:
        read_audit_input([first, second], InputOptions())
    assert [Path(problem.file).name for problem in errors.value.problems] == ["b.yml"]


@pytest.mark.slow
def test_the_override_file_lists_the_outages_that_it_does_not_fix(tmp_path):
    app = {"image": "app:1", "deploy": LIMITED}
    report = audited(tmp_path, {"app": app}, cluster={"managers": 1, "workers": 0})
    text = format_override_file(report, report.origins[0], "", {})
    assert "never replaced" in text.partition("doesn't fix these outages")[2]


@pytest.mark.slow
@run_only()
def test_a_port_that_is_no_longer_published_is_named(tmp_path):
    old, new = ({"image": "app:1", "ports": ports} for ports in (["80:80", "81:81"], ["81:82"]))
    report = compare(tmp_path, {"app": old}, {"app": new})
    assert "this deploy stops publishing: 80/tcp (app)" in report.caveats


@pytest.mark.slow
def test_another_program_on_the_same_data_passes_with_a_review(tmp_path):
    queue = {"image": "redis:7.4", "volumes": ["rows:/data"]}
    changed = queue | {"image": "valkey/valkey:8", "command": "--appendonly yes"}
    report = compare(tmp_path, {"db": queue}, {"db": changed})
    assert report.decide_verdict(fail_on="blip", strict=True) == "pass"
    assert report.to_json()["reviews"] == [{"service": "db", "keys": ["image", "command"]}]
    assert "review: db keeps data, and these keys change: image, command" in report.verdict_notes


@pytest.mark.slow
def test_a_host_that_only_the_old_version_resolves_is_reported_once(tmp_path):
    def build(host):
        api = {"image": "api:1", "environment": {"DATABASE_URL": f"postgres://{host}:5432/shop"}}
        return {"api": api, "db": {"image": "postgres:16"}}

    report = compare(tmp_path, build("db"), build("postgres"))
    (finding,) = (finding for finding in report.findings if finding.check == "unreachable")
    assert "the old version named db" in finding.cause
    assert not any("the old version named db" in line for line in report.caveats)
    assert not report.unchecked


@pytest.mark.slow
def test_a_network_with_new_options_is_named(tmp_path):
    def read(name, options):
        services = {"app": {"image": "app:1", "networks": ["back", "front"]}}
        file = write_stack(tmp_path / name, services, networks={"back": options, "front": {}})
        return read_audit_input([file], InputOptions(nodes=1))

    encrypted = {"driver_opts": {"encrypted": ""}}
    report = diagnose(read("new.yml", encrypted), read("old.yml", {}))
    assert "Docker keeps the old options of an existing network: back" in report.caveats
