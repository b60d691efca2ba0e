"""Services that are no databases, and keep files on the node of each task."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.checks import replication
from simswarm.analysis.audit.checks.settings import describe_unmounted_paths
from simswarm.analysis.audit.fixes.pins import propose_data_fix
from simswarm.analysis.audit.output.override_file import format_override_file
from tests.analysis.audit.audited import audited
from tests.analysis.audit.checks.test_data_risks import find_risks, stack
from tests.analysis.audit.probed import TWO_NODES, set_up

GLOBAL = {"ports": ["80:80"], "deploy": {"mode": "global"}}
APP = {"image": "app:1", "volumes": ["data:/data"]}
BLOG = {"image": "wordpress:6.6", "volumes": ["data:/var/www/html"]}
MISTYPED = BLOG | {"volumes": ["data:/var/www/htm"]}
HOST_PORT = {"ports": [{"target": 443, "published": 443, "mode": "host"}]}


@pytest.mark.parametrize(
    ("service", "is_assumed", "is_unchecked"),
    [
        (BLOG | GLOBAL, False, True),
        (BLOG | GLOBAL | {"environment": {"WP_REDIS_CLUSTER": "1"}}, False, True),
        (APP | GLOBAL, True, False),
        (APP | {"ports": ["80:80"]}, False, False),
        (APP | {"deploy": {"mode": "global"}}, False, False),
        (APP | GLOBAL | {"volumes": ["data:/data", "/var/log:/var/log:ro"]}, False, False),
    ],
)
def test_separate_files_qualify_the_verdict(tmp_path, service, is_assumed, is_unchecked):
    setup = set_up(tmp_path, {"web": service}, cluster=TWO_NODES)
    assert bool(list(replication.list_independence_assumptions(setup))) == is_assumed
    assert bool(list(replication.describe_separate_copies(setup))) == is_unchecked


@pytest.mark.parametrize("service", [BLOG, MISTYPED])
def test_replicas_with_user_files_are_advised_to_share_storage(tmp_path, service):
    setup = set_up(tmp_path, {"web": service | {"deploy": {"replicas": 2}}}, cluster=TWO_NODES)
    advice = propose_data_fix(setup, setup.profiles["web"], None).description
    assert "shared storage" in advice
    assert ("correct its target" in advice) == (service is MISTYPED)


def test_a_moved_mount_is_not_blamed_on_the_settings(tmp_path):
    old, new = (stack("app:1", target, command="--file=/le/a.json") for target in ("/le", "/new"))
    risks = str(find_risks(tmp_path, old, new))
    assert "still name /le/a.json" in risks
    assert "no longer name" not in risks


@pytest.mark.parametrize(
    ("keys", "is_unchecked"),
    [
        ({"command": "--acme.storage=/le/acme.json"}, True),
        ({"command": "--acme.storage=/etc/certs/acme.json"}, True),
        ({"environment": {"APP_DATA_DIR": "/srv/app"}}, True),
        ({"command": "--acme.storage=/data/acme.json"}, False),
        ({"environment": {"DATADOG_HOME": "/opt/dd", "DATA_CACHE": "/srv/app"}}, False),
    ],
)
def test_a_storage_setting_outside_the_mounts_is_not_checked(tmp_path, keys, is_unchecked):
    setup = set_up(tmp_path, {"web": APP | keys})
    assert bool(list(describe_unmounted_paths(setup))) == is_unchecked


@pytest.mark.slow
def test_an_override_with_a_pin_does_not_list_the_moving_address(tmp_path):
    report = audited(tmp_path, {"web": APP | HOST_PORT}, cluster={"managers": 3, "workers": 0})
    assert "moving-address" in [finding.check for finding in report.findings]
    assert "clients lose" not in format_override_file(report, report.origins[0], "deploy", {})


@pytest.mark.slow
def test_the_table_marks_data_loss_without_downtime(tmp_path):
    report = audited(tmp_path, {"web": MISTYPED | {"deploy": {"replicas": 2}}}, cluster=TWO_NODES)
    assert report.effects["web"]["deploy"].has_lost_data
