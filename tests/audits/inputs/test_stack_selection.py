"""Tests the selection of the stacks in the arguments of an audit."""

from pathlib import Path

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.stack_selection import (
    list_stack_arguments,
    select_old_stacks,
    select_stacks,
)
from simswarm.scenario.loading.stack_arguments import StackArgument
from simswarm.swarm.base.errors import ScenarioError

STACK = "services:\n  web: {image: 'web:1'}\n"


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")


def write(path, text=STACK):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def arguments(*paths):
    return [StackArgument((Path(path),)) for path in paths]


def named(**paths):
    return list_stack_arguments(paths)


@pytest.mark.parametrize(
    ("stacks", "error"),
    [
        (arguments("wiki"), "wiki is a directory.*NAME=FILE"),
        (named(a="a.yml", b="wiki"), "wiki is a directory"),
        (arguments("a.yml", "b.yml"), r"a\.yml needs a stack name.*NAME=FILE.*comma"),
        (named(a="a.yml") + arguments("b.yml"), r"b\.yml needs a stack name"),
        (named(a="a.yml") + named(a="b.yml"), "two stacks are named 'a'"),
        (named(**{"a b": "a.yml"}), "not a stack name"),
    ],
)
def test_stacks_are_files_and_several_need_distinct_names(stacks, error):
    for path in ("a.yml", "b.yml", "wiki/stack.yml"):
        write(path)
    with pytest.raises(ScenarioError, match=error):
        select_stacks(stacks, InputOptions())
    with pytest.raises(ScenarioError, match=error):
        select_old_stacks(stacks, named(a="a.yml"), InputOptions())


def test_a_link_out_of_the_project_needs_permission():
    write("wiki.yml")
    write("../outside.yml")
    Path("link.yml").symlink_to("../outside.yml")
    stacks = named(link="link.yml", wiki="wiki.yml")
    with pytest.raises(ScenarioError, match="--allow-outside-files"):
        select_stacks(stacks, InputOptions())
    assert list(select_stacks(stacks, InputOptions(allow_outside_files=True))) == ["link", "wiki"]


def test_an_old_stack_is_matched_by_name_and_has_the_directory_of_the_current_one():
    for path in ("a/stack.yml", "b/stack.yml", "x.yml", "y.yml"):
        write(path)
    stacks = named(a="a/stack.yml", b="b/stack.yml")
    current = select_stacks(stacks, InputOptions())
    old = select_old_stacks(named(b="x.yml", a="y.yml"), stacks, InputOptions()).matched
    assert old["a"].paths == (Path("y.yml"),)
    assert old["a"].namespace == current["a"].namespace != current["b"].namespace
    with pytest.raises(ScenarioError, match=r"x\.yml needs a stack name"):
        select_old_stacks(arguments("x.yml"), stacks, InputOptions())


def test_in_python_a_list_is_merged_and_a_mapping_names_several_stacks():
    assert list_stack_arguments(["a.yml", "b.yml"]) == [((Path("a.yml"), Path("b.yml")), "")]
    assert list_stack_arguments({"x": "a.yml", "y": ["b.yml"]}) == [
        ((Path("a.yml"),), "x"),
        ((Path("b.yml"),), "y"),
    ]


def test_in_python_commas_merge_files_unless_they_belong_to_a_name():
    write("x,y.yml")
    assert list_stack_arguments("a.yml,b.yml") == list_stack_arguments(["a.yml", "b.yml"])
    assert list_stack_arguments("x,y.yml") == arguments("x,y.yml")
    with pytest.raises(ScenarioError, match="empty file name"):
        list_stack_arguments("a.yml,")
