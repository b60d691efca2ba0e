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


def planned(folder, old: str, new: str, **options):
    for name, keys in (("old", old), ("new", new)):
        text = f"version: '3.8'\nservices: {{db: {{{keys}}}}}\nvolumes: {{data: , other: }}"
        (folder / f"{name}.yml").write_text(text)
    return plan_change(folder / "old.yml", folder / "new.yml", **options)


DB = "image: 'db:1', volumes: ['data:/d']"


def test_a_task_that_can_leave_its_data_is_named_with_every_seed(tmp_path):
    plans = [planned(tmp_path, DB, DB.replace(":1", ":2"), seed=seed) for seed in range(1, 5)]
    assert {plan.data_left_behind[0][:11] for plan in plans} == {"db has move", "db may move"}


@pytest.mark.parametrize("pin", ["node.labels.db==true", "node.hostname==db01"])
def test_a_pinned_task_stays_with_its_data(tmp_path, pin):
    resources = "resources: {reservations: {memory: 32G}}"
    old = f"{DB}, deploy: {{placement: {{constraints: [{pin}]}}, {resources}}}"
    plan = planned(tmp_path, old, old.replace(":1", ":2"))
    assert (plan.services[0].replaced, plan.data_left_behind) == (1, ())
    assert plan.assumed_labels[0].endswith(" on w1")


def test_a_renamed_volume_is_named(tmp_path):
    plan = planned(tmp_path, DB, DB.replace("data", "other"))
    assert plan.data_left_behind == ("db gets another volume at /d; its data is in data",)


@pytest.mark.parametrize(
    "keys",
    [
        "env_file: a.env",
        "environment: [PASSWORD]",
        "environment: [PASSWORD=x], networks: [default]",
    ],
)
def test_the_same_spec_in_other_words_restarts_nothing(tmp_path, keys):
    (tmp_path / "a.env").write_text("PASSWORD=x")
    old = f"{DB}, environment: [PASSWORD=x]"
    assert planned(tmp_path, old, f"{DB}, {keys}", env={"PASSWORD": "x"}).services[0].replaced == 0
