"""Services that are no databases, and keep files on the node of each task."""

from __future__ import annotations

import pytest

from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.fixes.pins import propose_data_fix
from simswarm.audits.output.override_file import format_override_file
from tests.audits.audited import audited, run_only
from tests.audits.probed import TWO_NODES, set_up

APP = {"image": "app:1", "volumes": ["data:/data"]}
BLOG = {"image": "wordpress:6.6", "volumes": ["data:/var/www/html"]}
MISTYPED = BLOG | {"volumes": ["data:/var/www/htm"]}
HOST_PORT = {"ports": [{"target": 443, "published": 443, "mode": "host"}]}


@pytest.mark.parametrize("service", [BLOG, MISTYPED])
def test_replicas_with_user_files_are_advised_to_share_storage(tmp_path, service):
    setup = set_up(tmp_path, {"web": service | {"deploy": {"replicas": 2}}}, cluster=TWO_NODES)
    advice = propose_data_fix(setup, setup.profiles["web"], None).description
    assert "shared storage" in advice
    assert ("correct its target" in advice) == (service is MISTYPED)


@pytest.mark.slow
@run_only(Crash)
def test_an_override_with_a_pin_does_not_list_the_moving_address(tmp_path):
    report = audited(tmp_path, {"web": APP | HOST_PORT}, cluster={"managers": 3, "workers": 0})
    assert "moving-address" in [finding.check for finding in report.findings]
    assert "clients lose" not in format_override_file(report, report.origins[0], "deploy", {})


@pytest.mark.slow
def test_the_table_marks_data_loss_without_downtime(tmp_path):
    report = audited(tmp_path, {"web": MISTYPED | {"deploy": {"replicas": 2}}}, cluster=TWO_NODES)
    assert report.effects["web"]["deploy"].has_lost_data


@pytest.mark.slow
@pytest.mark.parametrize(
    ("service", "replicas"), [(APP, 2), (BLOG, 2), ({"image": "postgres:16"}, 1)]
)
@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_advice_that_keeps_tasks_on_a_node_also_orders_stop_first(
    tmp_path, service, replicas, order
):
    deploy = {"replicas": replicas, "update_config": {"order": order}}
    report = audited(tmp_path, {"web": service | {"deploy": deploy}}, cluster=TWO_NODES)
    (entry,) = (item for item in report.entries if item.finding.check == "data-left-behind")
    assert ("order: stop-first" in entry.advice) == (order == "start-first")
