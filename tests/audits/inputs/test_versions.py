"""An audit names the files and keys that it reads and compares."""

from pathlib import Path

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.stack_selection import list_stack_arguments
from simswarm.audits.inputs.versions import read_versions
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
    return read_versions(list_stack_arguments(stacks), older, InputOptions())


def named(directory):
    return {file.stem: file for file in sorted(Path(directory).iterdir())}


def test_an_old_stack_without_a_new_version_is_named():
    Path("old/forum.yml").write_text(STACK)
    current = read(named("new"), named("old")).current
    (missing,) = current.comparison_scope
    assert current.compared_files == ("old/wiki.yml",)
    assert missing.endswith("old/forum.yml")


def test_stacks_without_a_common_service_are_not_matched():
    Path("new/shop.yml").write_text(STACK.replace("web", "cart"))
    Path("old/forum.yml").write_text(STACK)
    assert list(read(named("new"), named("old")).old.stacks) == ["wiki"]


def test_an_empty_old_file_means_that_there_is_no_older_version():
    Path("empty.yml").write_text("\n")
    current, old, _ = read("new/wiki.yml", "empty.yml")
    assert (old, current.comparison_scope) == (None, ["no older version: all findings are new"])
    assert read("new/wiki.yml", "old/wiki.yml,empty.yml").old is not None
    Path("new/forum.yml").write_text(STACK)
    current, old, _ = read(named("new"), {"wiki": "old/wiki.yml", "forum": "empty.yml"})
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


@pytest.mark.parametrize("text", [STACK + "    port: 80\n", "services: {}\n"])
def test_an_error_in_the_old_version_says_so(text):
    Path("old/wiki.yml").write_text(text)
    with pytest.raises(ScenarioError, match=r"(?s)in the old version: .*omit --against"):
        read("new/wiki.yml", "old/wiki.yml")


def test_an_underscore_in_the_settings_key_gets_a_suggestion():
    Path("stack.yml").write_text(STACK + "x_simswarm: {}\n")
    with pytest.raises(ScenarioError, match="did you mean 'x-simswarm'"):
        read("stack.yml")
