"""Changes to a service with data that no image-specific check understands."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.checks.data_risks import Caveat, Doubt
from simswarm.analysis.audit.checks.deploy import find_all_data_risks
from simswarm.analysis.audit.checks.readers import describe_unpinned_jobs, list_reader_probes
from simswarm.analysis.audit.checks.replication import (
    describe_separate_copies,
    list_replication_assumptions,
)
from simswarm.analysis.audit.checks.settings import describe_unmounted_paths
from simswarm.analysis.audit.experiments.kinds import Partition, Release
from simswarm.analysis.audit.experiments.planning import list_experiments
from simswarm.analysis.audit.experiments.scenarios import build_scenario
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.output.override_file import format_override_file
from tests.analysis.audit.audited import audited
from tests.analysis.audit.probed import run_experiments, set_up, with_baseline

APP = {"image": "shop/gitea:1.22", "volumes": ["data:/data"]}
DB = {"image": "mariadb:11.4", "volumes": ["data:/var/lib/mysql"]}
DRAINED = {"cluster": {"managers": 1, "workers": 2}, "events": [{"at": "0s", "drain": "w2"}]}


def app(**environment):
    return APP | {"environment": environment}


def placed(service, constraint):
    return service | {"deploy": {"placement": {"constraints": [constraint]}}}


def find_risks(folder, old, new):
    profiles = (set_up(folder, {"db": version}).profiles["db"] for version in (old, new))
    return find_all_data_risks(Change(*profiles))


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        (APP, APP | {"image": "shop/gitea:1.22-rootless"}, "another variant"),
        (APP, app(GITEA__repository__ROOT="/repos"), "ROOT now names a path"),
        (APP, app(GITEA__database__DB_TYPE="mysql"), "another database"),
        (app(DB_HOST="a"), app(DB_HOST="b"), "another database"),
        (app(DB_HOST="a"), APP, "another database"),
        (DB, DB | {"command": "mariadbd -h /data"}, "-h now names a path"),
        (DB, DB | {"command": "mariadbd -h /var/lib/mysql/new"}, "below its data directory"),
        (DB, DB | {"command": "--innodb-page-size=32k"}, "misread"),
        (DB, DB | {"deploy": {"replicas": 3}}, "from 1 to 3 tasks"),
    ],
)
def test_a_change_that_may_move_data_is_a_doubt(tmp_path, old, new, cause):
    (doubt,) = (risk for risk in find_risks(tmp_path, old, new) if isinstance(risk, Doubt))
    assert cause in doubt.cause


@pytest.mark.parametrize(
    ("old", "new", "names"),
    [
        (app(TZ="UTC"), app(LOG_LEVEL="debug"), "LOG_LEVEL, TZ"),
        (APP, APP | {"image": "shop/gitea:1.22.1"}, "image"),
        (APP, APP | {"image": "shop/gitea:1.22-fab12cd"}, "image"),
        (APP, app(LOG_DIR="/out", BASE_URL="/git"), "BASE_URL, LOG_DIR"),
        (app(DB_URL="pg://u:a@db/x"), app(DB_URL="pg://u:b@db/x"), "DB_URL"),
        (DB, DB | {"command": "-phunter2 --password hunter2"}, "-p, --password"),
    ],
)
def test_any_other_change_is_named_without_its_value(tmp_path, old, new, names):
    expected = Caveat(f"these changes don't affect the data of db: {names}")
    assert find_risks(tmp_path, old, new) == [expected]


def test_a_service_without_data_may_change_freely(tmp_path):
    assert find_risks(tmp_path, {"image": "app:1"}, {"image": "app:1-rootless"}) == []


def test_a_database_argument_outside_the_mounts_is_not_checked_until_data_is_stated(tmp_path):
    services = {"db": DB | {"command": "mariadbd -h /data"}}
    assert list(describe_unmounted_paths(set_up(tmp_path, services)))
    images = {"mariadb:11.4": {"data": ["/var/lib/mysql"]}}
    assert not list(describe_unmounted_paths(set_up(tmp_path, services, images=images)))


@pytest.mark.parametrize(("command", "replicates"), [("mariadbd", False), ("--wsrep-on", True)])
def test_replicas_of_a_database_are_assumed_to_replicate_or_not_checked(
    tmp_path, command, replicates
):
    setup = set_up(tmp_path, {"db": DB | {"command": command, "deploy": {"replicas": 3}}})
    assert bool(list(list_replication_assumptions(setup))) == replicates
    assert bool(list(describe_separate_copies(setup))) != replicates


@pytest.mark.slow
def test_a_drained_node_does_not_hide_two_writers(tmp_path):
    services = {"db": placed(DB, "node.role == worker")}
    setup = with_baseline(set_up(tmp_path, services, audit={"shared": ["data"]}, **DRAINED))
    partitions = [item for item in list_experiments(setup) if isinstance(item, Partition)]
    assert "two-writers" in [finding.check for finding in run_experiments(setup, partitions)]


@pytest.mark.slow
def test_a_drained_node_does_not_keep_a_reader_with_its_data(tmp_path):
    reader = placed({"image": "app:1", "volumes": ["data:/data:ro"]}, "node.role == worker")
    services = {"db": placed(APP, "node.hostname == w1"), "reader": reader}
    setup = with_baseline(set_up(tmp_path, services, **DRAINED))
    (finding,) = run_experiments(setup, list(list_reader_probes(setup)))
    assert finding.key == ("data-left-behind", "reader")


@pytest.mark.slow
def test_an_override_lists_the_data_findings_that_it_does_not_fix(tmp_path):
    limited = {"restart_policy": {"condition": "on-failure", "max_attempts": 3}}
    chat = {"image": "chat:1", "volumes": ["data:/data"], "deploy": limited}
    report = audited(tmp_path, {"chat": chat}, cluster={"managers": 1, "workers": 2})
    text = format_override_file(report, report.origins[0], "deploy", {})
    assert "#   chat starts without its data" in text
    assert "audit.one_shot" in text


@pytest.mark.slow
def test_a_release_keeps_the_data_directories_of_the_images_variant(tmp_path):
    service = {"image": "gitea/gitea:1.22-rootless", "volumes": ["data:/var/lib/gitea"]}
    setup = with_baseline(set_up(tmp_path, {"git": service}))
    images = build_scenario(setup, Release("git", "good"))["images"]
    assert any("/var/lib/gitea" in image.get("volumes", ()) for image in images.values())


def test_a_backup_that_leaves_its_volume_is_not_checked(tmp_path):
    backup = {"image": "backup:1", "command": "dump", "volumes": ["data:/backups"]}
    old, new = (backup | {"environment": {"TARGET": path}} for path in ("/backups", "/backup"))
    assert find_risks(tmp_path, old, new) == [
        Doubt("TARGET now names a path that is on none of its mounts")
    ]


@pytest.mark.parametrize(
    ("deploy", "is_doubtful"),
    [
        ({"mode": "replicated-job"}, True),
        ({"replicas": 0, "labels": {"swarm.cronjob.enable": "true"}}, True),
        ({"replicas": 0}, False),
        ({"mode": "replicated-job", "placement": {"constraints": ["node.hostname == w1"]}}, False),
    ],
)
def test_a_job_must_run_on_the_node_with_the_data_that_it_uses(tmp_path, deploy, is_doubtful):
    job = {"image": "backup:1", "volumes": ["data:/source:ro"], "deploy": deploy}
    setup = set_up(tmp_path, {"app": placed(APP, "node.hostname == w1"), "job": job})
    assert len(list(describe_unpinned_jobs(setup, setup.audit_input))) == is_doubtful


@pytest.mark.slow
def test_a_reader_with_data_of_its_own_is_not_pinned_apart_from_the_writer(tmp_path):
    backup = {"image": "backup:1", "volumes": ["data:/source:ro", "/srv/archive:/archive"]}
    report = audited(tmp_path, {"app": APP, "backup": backup})
    entries = {entry.finding.key: entry for entry in report.entries}
    assert [pin.services for pin in report.changes.pins] == [("app",)]
    assert "pin app first" in entries["data-left-behind", "backup"].advice
