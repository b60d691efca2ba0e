"""Each check finds its weakness and no other; its scenario fails; and no fix is harmful."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.experiments.kinds import Release
from tests.audits.audited import CAREFUL, HEALTH, audited, diagnosed, run_only
from tests.audits.probed import TWO_NODES, run_experiments, set_up, with_baseline

pytestmark = pytest.mark.slow
SMALL = {"managers": 3, "workers": 0}
ZONES = {"managers": 3, "workers": 1, "zones": ["a", "b", "c"]}


def worker(health=None, **deploy):
    """Return a service that gets no requests, and whose broken release is rolled back."""
    keys = {"update_config": {"failure_action": "rollback", "monitor": "30s"}, "replicas": 2}
    keys = {key: value for key, value in (keys | deploy).items() if value is not None}
    return {"image": "app:1", "deploy": keys} | ({"healthcheck": health} if health else {})


def members(*hosts):
    def member(host):
        return worker(replicas=1, placement={"constraints": [f"node.hostname == {host}"]})

    return {f"zk{n}": member(host) | {"image": "zookeeper:3"} for n, host in enumerate(hosts, 1)}


def found(report):
    assert all(simswarm.run(finding.scenario).verdict == "fail" for finding in report.findings)
    return {(finding.severity, finding.check, finding.service) for finding in report.findings}


def test_a_sound_stack_has_no_finding(tmp_path):
    web = worker(HEALTH, update_config=CAREFUL) | {"ports": ["80:80"]}
    report = audited(tmp_path, {"web": web})
    assert (report.entries, report.unchecked, report.changes.override) == ((), (), {})


@pytest.mark.parametrize(
    ("service", "scenario", "expected"),
    [
        (worker(), {"cluster": {"managers": 2, "workers": 1}}, ("outage", "managers", None)),
        (
            worker(replicas=3, resources={"reservations": {"memory": "3g"}}),
            {"cluster": SMALL | {"node": {"memory": "4g"}}},
            ("outage", "no-room", "app"),
        ),
        (
            worker(placement={"constraints": ["node.labels.ssd == true"]}),
            {"cluster": SMALL},
            ("outage", "never-starts", "app"),
        ),
        (
            {
                "image": "app:1",
                "deploy": {"mode": "global", "placement": {"constraints": ["node.labels.a == 1"]}},
            },
            {"cluster": SMALL},
            ("outage", "never-starts", "app"),
        ),
        (
            worker(replicas=1) | {"sysctls": {"vm.max_map_count": 262144}},
            {"cluster": {"managers": 1, "workers": 0}},
            ("outage", "never-starts", "app"),
        ),
        (
            worker({"test": "ready", "interval": "5s"}),
            {"cluster": SMALL, "images": {"app:1": {"listen": "45s"}}},
            ("outage", "slow-start", "app"),
        ),
        (
            worker(restart_policy={"condition": "on-failure"}),
            {"cluster": SMALL},
            ("outage", "never-restarted", "app"),
        ),
        (
            worker(restart_policy={"max_attempts": 11}),
            {"cluster": SMALL},
            ("outage", "never-restarted", "app"),
        ),
        (worker(update_config=None), {"cluster": SMALL}, ("outage", "broken-release", "app")),
        (
            worker(
                HEALTH, replicas=3, placement={"max_replicas_per_node": 1}, update_config=CAREFUL
            ),
            {"cluster": SMALL},
            ("outage", "update-stuck", "app"),
        ),
        (worker(), {"cluster": ZONES}, ("blip", "single-zone", "app")),
    ],
    ids=lambda value: value[1] if isinstance(value, tuple) else "",
)
def test_a_weakness_is_found_on_the_users_cluster(tmp_path, service, scenario, expected):
    report = audited(tmp_path, {"app": service}, one_shot=[], **scenario)
    also = {("outage", "no-room", "app")} if expected[1] == "update-stuck" else set()
    assert found(report) == {expected} | also
    (entry,) = (one for one in report.entries if one.finding.check == expected[1])
    has_fix = expected[1] in ("slow-start", "never-restarted", "broken-release", "single-zone")
    assert entry.fix.holds if has_fix else entry.advice


@pytest.mark.slow
@pytest.mark.parametrize("descriptor", ["node.label.zone", "node.labels.az"])
def test_a_preference_that_spreads_nothing_does_not_hide_a_single_zone(tmp_path, descriptor):
    service = worker(placement={"preferences": [{"spread": descriptor}]})

    report = diagnosed(tmp_path, {"app": service}, one_shot=[], cluster=ZONES)

    assert found(report) == {("blip", "single-zone", "app")}


def test_assumed_nodes_always_have_enough_capacity(tmp_path):
    service = worker(replicas=4, resources={"reservations": {"memory": "30g"}})
    assert audited(tmp_path, {"app": service}).entries == ()


def test_a_single_task_is_tried_on_the_leader_wherever_seed_1_puts_it(tmp_path):
    services = {name: worker(replicas=1) for name in "ab"}
    report = diagnosed(tmp_path, services, cluster=SMALL)
    assert found(report) == {("blip", "single-replica", name) for name in "ab"}
    # an election takes 10 s, and the new leader waits for the dead node for 30 s
    assert all(finding.seconds > 40 for finding in report.findings)


def test_members_of_a_quorum_may_fail_alone_but_not_together(tmp_path):
    def checks(*hosts):
        state = {"zk1": {"state": {"quorum": ["zk1", "zk2", "zk3"]}}}
        scenario = {"stack": "stack.yml", "cluster": SMALL, "applications": state}
        report = diagnosed(tmp_path, members(*hosts), **scenario)
        return {(severity, check) for severity, check, _ in found(report)}

    no_volumes = ("data", "data-left-behind")
    # A new image restarts all members at once.
    assert checks("m1", "m2", "m3") == {no_volumes, ("blip", "quorum")}
    assert checks("m1", "m1", "m3") == {no_volumes, ("outage", "quorum"), ("outage", "patching")}


def test_services_that_share_a_volume_are_pinned_together_and_get_no_second_task(tmp_path):
    service = {"image": "app:1", "volumes": ["data:/x"]}
    reader = worker() | {"volumes": ["data:/x:ro"]}
    services = {"a": service | {"ports": ["80:80"]}, "b": service, "c": reader}
    report = audited(tmp_path, services, cluster=SMALL)
    (pin,) = report.changes.pins
    pinned = {"deploy": {"placement": {"constraints": [f"node.labels.{pin.label} == true"]}}}
    assert report.changes.override == dict.fromkeys("abc", pinned)
    assert "the pinned node is a single point of failure" in report.entries[0].fix.tradeoff[0]


def test_a_database_is_not_pinned_with_start_first(tmp_path):
    db = worker(replicas=1, update_config=CAREFUL) | {"image": "mysql:8"}
    report = audited(tmp_path, {"db": db | {"volumes": ["data:/var/lib/mysql"]}}, cluster=TWO_NODES)
    assert ("data", "two-writers", "db") in found(report)
    assert report.changes.override["db"]["deploy"]["update_config"] == {"order": "stop-first"}


@pytest.mark.slow
def test_tasks_that_never_share_a_node_do_not_share_a_local_volume(tmp_path):
    db = worker(replicas=1, update_config=CAREFUL, placement={"max_replicas_per_node": 1})
    db |= {"image": "mysql:8", "volumes": ["data:/var/lib/mysql"]}
    findings = found(diagnosed(tmp_path, {"db": db}, cluster=SMALL))
    assert [entry for entry in findings if entry[0] == "data"] == [
        ("data", "data-left-behind", "db")
    ]


def test_replicas_of_a_database_on_shared_storage_are_two_writers(tmp_path):
    db = worker(replicas=2) | {"image": "mysql:8", "volumes": ["/mnt/nfs/db:/var/lib/mysql"]}
    report = diagnosed(tmp_path, {"db": db}, cluster=SMALL)
    assert [entry for entry in found(report) if entry[0] == "data"] == [
        ("data", "two-writers", "db")
    ]


def test_the_members_of_a_quorum_get_a_release_together(tmp_path):
    services = {name: one | {"deploy": {}} for name, one in members("m1", "m2", "m3").items()}
    setup = with_baseline(set_up(tmp_path, services, cluster=SMALL))
    findings = run_experiments(setup, [Release("zk2", "broken")])
    assert [(item.severity, *item.key) for item in findings] == [
        ("outage", "broken-release", "zk2")
    ]


def test_replicas_whose_data_cannot_be_pinned_are_not_restarted_by_a_fix(tmp_path):
    service = worker(restart_policy={"condition": "on-failure"}) | {"volumes": ["data:/x"]}
    report = audited(tmp_path, {"app": service}, cluster=SMALL)
    assert {finding.check for finding in report.findings} == {"data-left-behind", "never-restarted"}
    assert report.changes.override == {}


def test_a_fix_that_exceeds_the_capacity_is_dropped(tmp_path):
    service = worker(HEALTH, replicas=1, resources={"reservations": {"memory": "3g"}})
    small = {"memory": "1g"}
    cluster = SMALL | {"node": {"memory": "4g"}, "nodes": {"m1": small}}
    report = audited(
        tmp_path, {"web": service | {"image": "nginx:1", "ports": ["80:80"]}}, cluster=cluster
    )
    (entry,) = (one for one in report.entries if one.finding.check == "single-replica")
    assert entry.fix is None
    assert entry.advice.startswith("none found; with replicas: 2")


@run_only(Release)
def test_a_fix_that_an_old_version_does_not_support_is_left_to_the_user(tmp_path):
    web = {"image": "nginx:1", "ports": ["80:80"], "healthcheck": {"test": "ok", "interval": "5s"}}
    report = audited(tmp_path, {"web": web}, version="3.2", cluster=SMALL)
    rollback = {"failure_action": "rollback", "monitor": "30s"}
    assert report.changes.override["web"]["deploy"]["update_config"] == rollback


def test_a_check_without_a_conclusive_experiment_is_not_passed(tmp_path):
    app = worker(HEALTH, replicas=3, restart_policy={"max_attempts": 99}, update_config=CAREFUL)
    app["deploy"]["placement"] = {"max_replicas_per_node": 1, "constraints": ["node.role==worker"]}
    attempts, release = diagnosed(tmp_path, {"app": app}).unchecked[-2:]
    assert attempts.startswith("app after 99 restarts")
    assert release.startswith("a good release of app: no suitable node")


@pytest.mark.slow
def test_replicas_with_a_copy_on_every_node_risk_two_writers_but_no_empty_start(tmp_path):
    db = {"image": "mariadb:11", "volumes": ["data:/var/lib/mysql"], "deploy": {"replicas": 3}}
    report = diagnosed(tmp_path, {"db": db}, cluster={"managers": 3, "workers": 0})
    (entry,) = [entry for entry in report.entries if entry.finding.severity == "data"]
    assert entry.finding.check == "two-writers"
    assert "max_replicas_per_node: 1" in entry.advice
