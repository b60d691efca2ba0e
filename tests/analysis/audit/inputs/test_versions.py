"""An audit names the files and keys that it reads, skips and compares."""

from pathlib import Path

import pytest

from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.stack_selection import list_stack_arguments
from simswarm.analysis.audit.inputs.versions import read_versions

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
    compared, missing = read("new", "old").current.comparison_scope
    assert compared.startswith("compared with old/wiki.yml")
    assert missing.endswith("old/forum.yml")


def test_an_empty_old_file_means_that_there_is_no_older_version():
    Path("empty.yml").write_text("\n")
    current, old, _ = read("new", "empty.yml")
    assert (old, current.comparison_scope) == (None, ["no older version: all findings are new"])
    assert read("new", "old/wiki.yml,empty.yml").old is not None
    Path("new/forum.yml").write_text(STACK)
    current, old, _ = read("new", {"wiki": "old/wiki.yml", "forum": "empty.yml"})
    assert list(old.stacks) == ["wiki"]
    assert current.comparison_scope[1:] == ["no older version of forum: all its findings are new"]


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
