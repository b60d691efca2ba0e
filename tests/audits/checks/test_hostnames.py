"""RabbitMQ keeps its data only under a fixed host name."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.fixes.pins import propose_data_fix
from tests.audits.audited import audited
from tests.audits.probed import TWO_NODES, set_up
from tests.audits.test_deploy_over_old_stack import deploy

QUEUE = {"image": "rabbitmq:3.13", "volumes": ["data:/var/lib/rabbitmq"]}


@pytest.mark.parametrize(
    ("keys", "is_lacking"),
    [
        ({}, True),
        ({"hostname": "{{.Task.Name}}"}, True),
        ({"environment": ["RABBITMQ_NODENAME=rabbit"]}, True),
        ({"hostname": "mq"}, False),
        ({"hostname": "mq-{{.Task.Slot}}"}, False),
        ({"environment": ["RABBITMQ_NODENAME=rabbit@localhost"]}, False),
        ({"networks": ["outside"]}, False),
        ({"volumes": []}, False),
    ],
)
def test_a_name_is_fixed_if_the_next_task_has_it_too(tmp_path, keys, is_lacking):
    assert (
        set_up(tmp_path, {"mq": QUEUE | keys}).profiles["mq"].storage.lacks_hostname is is_lacking
    )


@pytest.mark.slow
def test_a_missing_hostname_is_reported_instead_of_a_pin_that_would_not_help(tmp_path):
    report = audited(tmp_path, {"mq": QUEUE}, cluster=TWO_NODES)
    (entry,) = (entry for entry in report.entries if entry.finding.severity == "data")
    assert "no fixed hostname" in entry.finding.message
    assert entry.advice.startswith("set hostname")
    assert not report.changes.pins
    assert simswarm.run(entry.finding.scenario).verdict == "fail"


def queue(**keys):
    service = QUEUE | {"volumes": ["rows:/var/lib/rabbitmq"]} | keys
    return {"services": {"db": service}, "volumes": {"rows": {}, "other": {}}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "is_lost"),
    [
        ({}, {}, False),
        ({"hostname": "mq"}, {}, True),
        ({}, {"volumes": ["other:/var/lib/rabbitmq"]}, True),
    ],
)
def test_a_new_hostname_is_a_loss_only_if_the_directory_is_certain_to_differ(
    tmp_path, old, new, is_lost
):
    outcome = deploy(tmp_path, queue(**old), queue(hostname="3f9c2a71be04", **new))
    assert bool(outcome.findings) is is_lost


@pytest.mark.parametrize(
    ("name", "target", "is_missing"),
    [("", "rabbit@mq", False), ("", "mq", True), ("hare", "hare@mq", False), ("a@b", "a@b", False)],
)
def test_the_data_directory_has_the_node_name(tmp_path, name, target, is_missing):
    environment = {"RABBITMQ_MNESIA_BASE": "/base", "RABBITMQ_NODENAME": name}
    keys = {"hostname": "mq", "environment": environment, "volumes": [f"data:/base/{target}"]}
    setup = set_up(tmp_path, {"mq": QUEUE | keys})
    profile = setup.profiles["mq"]
    assert profile.storage.is_volume_missing is is_missing
    if is_missing:
        assert "a volume at /base on" in propose_data_fix(setup, profile, None).description


@pytest.mark.parametrize(
    ("keys", "advice"),
    [
        ({}, "or any fixed name, if it isn't deployed yet"),
        ({"environment": ["RABBITMQ_NODENAME=rabbit@{{.Task.ID}}"]}, "set RABBITMQ_NODENAME to"),
        ({"volumes": ["data:/var/lib/rabbitmq:ro"]}, "remove :ro"),
    ],
)
def test_the_advice_names_the_setting_that_loses_the_data(tmp_path, keys, advice):
    setup = set_up(tmp_path, {"mq": QUEUE | keys})
    profile = setup.profiles["mq"]
    assert profile.storage.lacks_hostname or profile.storage.is_volume_missing
    assert advice in propose_data_fix(setup, profile, None).description


@pytest.mark.slow
@pytest.mark.parametrize(
    ("template", "workers", "advice"),
    [
        ("Node.Hostname", 0, None),
        ("Node.Hostname", 1, "allow only the nodes that have their data;"),
        ("Task.Slot", 0, "one service per task"),
    ],
)
def test_only_tasks_named_after_their_nodes_may_exchange_them(tmp_path, template, workers, advice):
    policy = {
        "replicas": 3,
        "update_config": {"parallelism": 0},
        "placement": {"max_replicas_per_node": 1},
    }
    service = QUEUE | {"hostname": f"mq-{{{{.{template}}}}}", "deploy": policy}
    report = audited(tmp_path, {"mq": service}, cluster={"managers": 3, "workers": workers})
    losses = [entry for entry in report.entries if entry.finding.check == "data-left-behind"]
    assert [advice in entry.advice for entry in losses] == ([True] if advice else [])


@pytest.mark.slow
def test_a_new_node_name_is_a_loss(tmp_path):
    old, new = (queue(environment={"RABBITMQ_NODENAME": name}) for name in ("a@mq", "b@mq"))
    assert [finding.check for finding in deploy(tmp_path, old, new).findings] == [
        "data-left-behind"
    ]
