"""RabbitMQ keeps its data only under a fixed host name."""

from __future__ import annotations

import pytest

import simswarm
from tests.analysis.audit.audited import audited
from tests.analysis.audit.probed import TWO_NODES, set_up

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
