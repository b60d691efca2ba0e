"""RabbitMQ keeps its data only under a fixed host name."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.analysis.audit.checks.data_risks import Caveat, Doubt
from tests.analysis.audit.audited import audited
from tests.analysis.audit.checks.test_data_risks import find_risks, stack
from tests.analysis.audit.probed import TWO_NODES, set_up
from tests.analysis.audit.test_deploy_over_old_stack import deploy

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
    return stack("rabbitmq:3.13", "/var/lib/rabbitmq", **keys)


@pytest.mark.parametrize(
    ("old", "name", "kind"),
    [
        ({}, "3f9c2a71be04", Caveat),
        ({}, "rabbit1", Doubt),
        ({"hostname": "{{.Task.Name}}"}, "mq.1.abc", Doubt),
    ],
)
def test_a_first_fixed_hostname_must_be_the_current_one(tmp_path, old, name, kind):
    (risk,) = find_risks(tmp_path, queue(**old), queue(hostname=name))
    assert isinstance(risk, kind)
    assert f"{name} is the current host name" in str(risk)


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
