"""An audit names the files and keys that it reads, skips and compares."""

from pathlib import Path

import pytest

from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.stack_selection import list_stack_arguments
from simswarm.analysis.audit.inputs.versions import read_versions
from simswarm.swarm.base.errors import ScenarioError

STACK = "services:\n  web:\n    image: 'web:1'\n"


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for directory in (Path("new"), Path("old")):
        directory.mkdir()
        (directory / "wiki.yml").write_text(STACK)


def read(stacks, against=None):
    older = against and list_stack_arguments(against)
    return read_versions(list_stack_arguments(stacks), older, InputOptions(), pytest.fail)


def test_other_yaml_files_in_a_directory_are_recorded():
    Path("new/loki.yml").write_text("server: {port: 80}\n")
    assert read("new").current.skipped_files == ["new/loki.yml"]
    assert read("new/wiki.yml").current.skipped_files == []


def test_an_old_stack_without_a_new_version_is_named():
    Path("old/forum.yml").write_text(STACK)
    current = read("new", "old").current
    (missing,) = current.comparison_scope
    assert current.compared_files == ("old/wiki.yml",)
    assert missing.endswith("old/forum.yml")


def test_stacks_with_different_guessed_names_are_assumed_to_have_one_name():
    Path("old/wiki.yml").rename("old/pages.yml")
    assert "pages and wiki are deployed under one" in read("new", "old").current.comparison_scope[0]
    assert not read("new/wiki.yml", "old/pages.yml").current.comparison_scope


def test_stacks_without_a_common_service_are_not_matched():
    Path("new/shop.yml").write_text(STACK.replace("web", "cart"))
    Path("old/forum.yml").write_text(STACK)
    assert list(read("new", "old").old.stacks) == ["wiki"]


def test_an_empty_old_file_means_that_there_is_no_older_version():
    Path("empty.yml").write_text("\n")
    current, old, _ = read("new", "empty.yml")
    assert (old, current.comparison_scope) == (None, ["no older version: all findings are new"])
    assert read("new", "old/wiki.yml,empty.yml").old is not None
    Path("new/forum.yml").write_text(STACK)
    current, old, _ = read("new", {"wiki": "old/wiki.yml", "forum": "empty.yml"})
    assert list(old.stacks) == ["wiki"]
    assert current.comparison_scope == ["no older version of forum: all its findings are new"]


@pytest.mark.parametrize(
    ("line", "hint"),
    [("    x-simswarm: {}", "top level"), ("x-simswam: {}", "did you mean 'x-simswarm'?")],
)
def test_a_misplaced_or_misspelled_settings_key_gets_a_warning(line, hint):
    Path("stack.yml").write_text(STACK + line)
    (warning,) = read("stack.yml").current.warnings
    assert warning.startswith("stack.yml:4: ")
    assert hint in warning


def test_other_extension_keys_get_no_warning():
    Path("stack.yml").write_text(STACK + "x-swarm: {}\nx-simswarm: {}\nx-simswarm-base: {}\n")
    assert not read("stack.yml").current.warnings


WEB = "  web:\n    image: web\n    ports: ['80:80']\n"


@pytest.mark.parametrize(
    "text",
    [
        f"services\n{WEB}",
        f"version: '3.9'\n services:\n{WEB}",
        f"version: '3.9'\n{WEB}",
        WEB,
        "version: '3'\nweb: {image: web}\n",
        "version: '3'\nvolumes: {data: {}}\n",
        "version: '3'\nservices:\n  - web: {image: web}\n",
    ],
)
def test_a_stack_without_proper_services_is_an_error_in_a_directory(text):
    Path("new/forum.yml").write_text(text)
    with pytest.raises(ScenarioError, match=r"forum\.yml"):
        read("new")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("Taskfile.yml", "version: '3'\ntasks: {}\n"),
        ("pod.yml", f"apiVersion: v1\nspec:\n{WEB}"),
        ("workflow.yml", f"jobs:\n{WEB}"),
        ("pipeline.yml", f"test:\n{WEB}    script: [ls]\n"),
        ("values-prod.yml", f"shop:\n{WEB}"),
        ("chart.yml", "web:\n  image:\n    tag: 1\n  ports: [80]\n"),
        ("play.yml", f"- docker_container:\n{WEB}"),
    ],
)
def test_the_files_of_other_tools_are_skipped(name, text):
    Path("new", name).write_text(text)
    assert read("new").current.skipped_files == [f"new/{name}"]


def test_a_skipped_file_with_the_name_of_an_old_stack_is_an_error():
    Path("old/forum.yml").write_text(STACK)
    Path("new/forum.yaml").write_text("web: {}\n")
    with pytest.raises(ScenarioError, match=r"new/forum\.yaml is not a stack file"):
        read("new", "old")


def test_an_empty_old_directory_means_that_there_is_no_older_version():
    Path("old/wiki.yml").unlink()
    assert read("new", "old").current.comparison_scope == ["no older version: all findings are new"]
    Path("old/wiki").mkdir()
    with pytest.raises(ScenarioError, match="subdirectories"):
        read("new", "old")


@pytest.mark.parametrize("text", [STACK + "    port: 80\n", "services: {}\n"])
def test_an_error_in_the_old_version_says_so(text):
    Path("old/wiki.yml").write_text(text)
    with pytest.raises(ScenarioError, match=r"(?s)in the old version: .*omit --against"):
        read("new", "old")


def test_an_underscore_in_the_settings_key_gets_a_suggestion():
    Path("stack.yml").write_text(STACK + "x_simswarm: {}\n")
    with pytest.raises(ScenarioError, match="did you mean 'x-simswarm'"):
        read("stack.yml")
