"""The cluster that `simswarm plan` assumes: labels with which every service finds a node."""

from __future__ import annotations

import pytest

from simswarm.runner.stack_plan import plan_change


@pytest.mark.parametrize(
    "services",
    [
        # a manager needs a label, too
        {"ui": "node.role == manager, node.labels.disk == ssd", "db": "node.labels.disk == ssd"},
        # values of several labels that belong together
        {"a": "node.labels.x == 2, node.labels.y == 3", "b": "node.labels.x == 1"},
        # a label that another service shuns
        {"web": "node.role == worker, node.labels.db != 1", "db": "node.labels.db == 1"},
    ],
)
def test_every_service_finds_a_node(tmp_path, services):
    lines = ['version: "3.8"', "services:"]
    for name, constraints in services.items():
        placement = f"{{placement: {{constraints: [{constraints}]}}}}"
        lines.append(f"  {name}: {{image: 'x:1', deploy: {placement}}}")
    stack = tmp_path / "stack.yml"
    stack.write_text("\n".join(lines))
    found = plan_change(stack, stack)
    assert [(one.name, one.before) for one in found.services] == [(name, 1) for name in services]


def test_one_file_with_another_variable_is_a_change(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text(
        'version: "3.8"\nservices: {web: {image: "nginx:${TAG:?}"}, db: {image: "db:1"}}'
    )
    same = plan_change(stack, stack, env={"TAG": "2"})
    assert [one.what for one in same.services] == ["unchanged", "unchanged"]
    found = plan_change(stack, stack, env={"TAG": "2"}, old_env={"TAG": "1"})
    assert [one.what for one in found.services] == ["update", "unchanged"]


def test_the_files_of_each_side_are_merged(tmp_path):
    base, more = tmp_path / "base.yml", tmp_path / "more.yml"
    base.write_text('version: "3.13"\nservices: {web: {image: "web:1"}}')
    more.write_text('version: "3.13"\nservices: {web: {deploy: {replicas: 3}}}')
    (web,) = plan_change(base, [base, more], client="28").services
    assert (web.before, web.after, web.replaced) == (1, 3, 0)
