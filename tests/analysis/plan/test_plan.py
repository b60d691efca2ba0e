"""The cluster that `simswarm plan` assumes: labels with which every service finds a node."""

from __future__ import annotations

import pytest

from simswarm.analysis.plan.stack_plan import plan_change
from simswarm.scenario.loading.load import load_scenario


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
    assert [(service.name, service.before) for service in found.services] == [
        (name, 1) for name in services
    ]


def test_one_file_with_another_variable_is_a_change(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text(
        'version: "3.8"\nservices: {web: {image: "nginx:${TAG:?}"}, db: {image: "db:1"}}'
    )
    same = plan_change(stack, stack, env={"TAG": "2"})
    assert [service.what for service in same.services] == ["unchanged", "unchanged"]
    found = plan_change(stack, stack, env={"TAG": "2"}, old_env={"TAG": "1"})
    assert [service.what for service in found.services] == ["update", "unchanged"]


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


@pytest.mark.slow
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
    assert plan.data_left_behind == ("db gets a different volume at /d; its data is in data",)


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ("environment: [PGDATA=/var/lib/postgresql/data/new], deploy: {%s}", "no longer uses its"),
        ("environment: [A=b], deploy: {%s, update_config: {order: start-first}}", "both write to"),
    ],
)
def test_a_change_that_endangers_a_pinned_database_is_named(tmp_path, keys, words):
    db = "image: 'postgres:16', volumes: ['data:/var/lib/postgresql/data'], "
    pin = "placement: {constraints: [node.hostname==db01]}"
    (warning,) = planned(tmp_path, f"{db}deploy: {{{pin}}}", db + keys % pin).data_left_behind
    assert words in warning


@pytest.mark.parametrize(
    "keys",
    [
        "env_file: a.env",
        "environment: [PASSWORD]",
        "environment: [PASSWORD=x], networks: [default]",
    ],
)
def test_an_equivalent_spec_restarts_nothing(tmp_path, keys):
    (tmp_path / "a.env").write_text("PASSWORD=x")
    old = f"{DB}, environment: [PASSWORD=x]"
    assert planned(tmp_path, old, f"{DB}, {keys}", env={"PASSWORD": "x"}).services[0].replaced == 0


def planned_files(folder, old: str, new: str, **options):
    (folder / "pw").write_text("x")
    for name, text in (("old", old), ("new", new)):
        (folder / f"{name}.yml").write_text(f"version: '3.8'\n{text}")
    return plan_change(folder / "old.yml", folder / "new.yml", **options)


USES = "services: {db: {image: 'db:1', volumes: ['data:/d'], networks: [net], secrets: [pw]}}\n"
OWN = "volumes: {data: {}}\nnetworks: {net: {}}\nsecrets: {pw: {file: pw}}"


@pytest.mark.parametrize(
    ("own", "assumed", "left"),
    [
        ("data: {}", (), "db gets a different volume at /d; its data is in STACK_data"),
        ("net: {}", ("network net",), "db "),
        ("pw: {file: pw}", ("secret pw",), "db "),
    ],
)
def test_an_external_object_is_distinct_from_the_stacks_own_object(tmp_path, own, assumed, left):
    external = OWN.replace(own, own.partition(":")[0] + ": {external: true}")
    plan = planned_files(tmp_path, USES + OWN, USES + external)
    assert (plan.services[0].replaced, plan.assumed) == (1, assumed)
    assert plan.data_left_behind[0].startswith(left)


@pytest.mark.parametrize(("key", "replaced"), [("net", 0), ("data", 1)])
def test_an_object_of_the_stack_can_become_external_under_its_full_name(tmp_path, key, replaced):
    """A mount loses the stack's label, so its task restarts."""
    external = OWN.replace(f"{key}: {{}}", f"{key}: {{external: true, name: shop_{key}}}")
    plan = planned_files(tmp_path, USES + OWN, USES + external, name="shop")
    assert (plan.services[0].replaced, plan.assumed) == (replaced, ())
    assert not any("another volume" in warning for warning in plan.data_left_behind)


GPU = "{discrete_resource_spec: {kind: gpu, value: 1}}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "running"),
    [
        ("logging: {driver: 'loki:latest'}", 1),
        (f"deploy: {{resources: {{reservations: {{generic_resources: [{GPU}]}}}}}}", 1),
        ("deploy: {mode: global, placement: {constraints: [node.platform.os == windows]}}", 3),
        ("deploy: {mode: global, placement: {constraints: [node.platform.os == linux]}}", 6),
        (
            "deploy: {replicas: 9, placement: "
            "{max_replicas_per_node: 2, constraints: [node.role == worker, node.labels.a == 1]}}",
            9,
        ),
        (
            "ports: [{target: 80, published: 80, mode: host}], "
            "deploy: {replicas: 5, placement: {constraints: [node.role == manager]}}",
            5,
        ),
    ],
)
def test_the_assumed_nodes_have_what_the_old_stack_needs(tmp_path, keys, running):
    stack = f"image: 'db:1', {keys}"
    assert planned(tmp_path, stack, stack).services[0].before == running


def test_a_job_ends_and_runs_again_while_a_service_of_its_image_stays(tmp_path):
    text = "services: {web: {image: 'a:1'}, job: {image: 'a:1', deploy: {mode: replicated-job}}}"
    plan = planned_files(tmp_path, text, text, client="28")
    assert [(service.is_job, len(service.restarts)) for service in plan.services] == [
        (False, 0),
        (True, 1),
    ]
    assert not plan.unsettled


def test_a_container_is_available_once_it_listens_or_if_it_never_does(tmp_path):
    stack = tmp_path / "stack.yml"
    stack.write_text('version: "3.8"\nservices: {web: {image: "web:${TAG}"}}')
    gaps = {}
    for listen in ("0s", "20s", "never"):
        images = {f"web:{tag}": {"listen": listen} for tag in "12"}
        on = load_scenario("simswarm: 1\ncluster: {managers: 1, workers: 0}", {"images": images})
        (web,) = plan_change(stack, stack, on=on, env={"TAG": "2"}, old_env={"TAG": "1"}).services
        assert (web.before, web.lowest, web.after) == (1, 0, 1)
        gaps[listen] = web.lowest_for
    assert gaps["never"] == pytest.approx(gaps["0s"], abs=0.1)
    assert gaps["20s"] == pytest.approx(gaps["0s"] + 20, abs=0.1)
