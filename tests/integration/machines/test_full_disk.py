"""A node with a full disk keeps running, but starts no new containers."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

import simswarm
from simswarm.swarm.model.objects import STATE_NAMES
from simswarm.worlds.sim.machine import preallocation
from tests.oracles.runner import run_checked
from tests.paths import DATA

RECORDINGS = DATA / "full-disk"
NO_SPACE = "mkdir /var/lib/docker/overlay2/ID-init: no space left on device"
ON_WORKER = "placement: {constraints: [node.role == worker]}"
FILL = "at: 5s, disk: {target: w1, full: true}"
CREATE = "service create --detach --constraint node.role==worker"
OLD = f'old: {{image: "app:1", deploy: {{{ON_WORKER}}}}}'
STUCK = (
    f"{FILL}, for: 45s",
    f"at: 10s, may_fail: true, docker: '{CREATE} --name new --replicas 2 app:1'",
)
"""Events that leave both tasks of `new` accepted."""


def run_events(
    *events: str,
    expect: str = "true",
    services: str = OLD,
    cluster: str = "",
    until: int = 60,
    play: Callable[[str], simswarm.Run] = simswarm.run,
) -> simswarm.Run:
    """Run events with one manager and one worker; assert `expect` at the end, and all checks."""
    run = play(
        f"simswarm: 1\nbegin: converged\nuntil: {until}s\n"
        f"cluster: {{managers: 1, workers: 1, {cluster}}}\n"
        f"stack: {{services: {{{services}}}}}\n"
        f"events: [{', '.join(f'{{{event}}}' for event in events)}]\n"
        f'expect: [{{at_end: "{expect}"}}]\n'
    )
    assert run.result["verdict"] == "pass", "\n".join(run.story())
    return run


def list_stops(run: simswarm.Run) -> list[str]:
    return [record.get("reason") for record in run.trace.records("process.crash")]


# ── the recording ────────────────────────────────────────────────────────────────────────────


def describe_swarm(cluster: simswarm.Cluster) -> dict[str, Any]:
    """Describe a simulated swarm as `tools.full_disk` describes a real one."""
    tasks: dict[str, list[list[str]]] = {}
    for task in cluster.tasks():
        status = task.status
        row = [STATE_NAMES[status.state], status.message, status.error]
        tasks.setdefault(task.service_name, []).append(row)
    running: dict[str, str] = {}
    for record in cluster.trace.records("engine.container"):
        if record.get("action") == "start":
            running[record.get("task")] = record.get("service")
        elif record.get("action") == "die":
            del running[record.get("task")]
    worker = cluster.docker("node inspect --format {{.Status.State}} w1").strip()
    return {"worker": worker, "running": sorted(running.values()), "tasks": tasks}


def merge_rejections(phase: dict[str, Any]) -> dict[str, Any]:
    """Count equal rejections once, because their number varies between real runs."""
    tasks = {}
    for name, rows in phase["tasks"].items():
        rejected = {tuple(row) for row in rows if row[0] == "rejected"}
        tasks[name] = rejected, sorted(row for row in rows if row[0] != "rejected")
    return phase | {"tasks": tasks}


@pytest.mark.parametrize("replicas", ["1", "2"])
def test_task_states_and_errors_agree_with_a_real_worker(replicas):
    recorded = json.loads((RECORDINGS / "20.10.json").read_text())[replicas]
    cluster = simswarm.Cluster(1, 1, engine="20.10.24", images={"absent:1": {"pull": "missing"}})
    phases = {}

    def end_phase(name: str, seconds: int) -> None:
        cluster.advance(seconds)
        phases[name] = describe_swarm(cluster)

    create = f"{CREATE} --no-resolve-image --stop-grace-period 1s"
    cluster.docker(f"{create} --name old app:1")
    end_phase("before", 10)
    cluster.act(disk={"target": "w1", "full": True}, **{"for": "57s"})
    cluster.docker(f"{create} --name absent --restart-condition none absent:1")
    end_phase("without image", 5)
    cluster.docker("service rm absent")
    cluster.advance(5)
    cluster.docker(f"{create} --name new --replicas {replicas} app:1")
    end_phase("full", 45)
    end_phase("freed", 25)
    cluster.docker("service update --detach --force --no-resolve-image new")
    end_phase("updated", 30)
    assert list(phases) == list(recorded)
    for name, phase in phases.items():
        assert merge_rejections(phase) == merge_rejections(recorded[name]), name


# ── workers ──────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("seed", range(1, 6))
@pytest.mark.slow
def test_a_full_worker_stays_ready_and_rejects_new_tasks(seed):
    run = simswarm.run(RECORDINGS / "full-disk-on-a-worker.yaml", seed=seed)
    assert run.result["verdict"] == "pass"


def test_tasks_that_were_not_stored_stay_accepted_and_are_a_known_quirk():
    run = run_events(*STUCK, expect="services.new.running == 0", play=run_checked)
    assert run.result["outcome"]["quirks"] == ["unstored task stays accepted"]
    assert any("w1 can't store new tasks on its full disk" in line for line in run.story())


def test_removing_tasks_that_were_not_stored_violates_no_invariant():
    run_events(*STUCK, "at: 40s, scale: {new: 0}", until=200, play=run_checked)


def test_a_reboot_starts_the_tasks_that_were_not_stored():
    run_events(*STUCK, "at: 60s, crash: w1, for: 2s", until=120, expect="services.new.running == 2")


def test_a_reboot_on_the_full_disk_does_not_report_accepted_tasks_again():
    run_events(*STUCK, "at: 30s, crash: {target: w1, lose: nothing}, for: 1s", play=run_checked)


def test_a_full_worker_can_be_drained():
    run = run_events(FILL, "at: 10s, drain: w1", expect="services.old.running == 0")
    assert "stop" in [record.get("action") for record in run.trace.records("engine.container")]


def test_a_worker_that_reboots_on_a_full_disk_is_ready_without_containers():
    expect = f"nodes.w1.status == 'ready' && services.old.last_error == '{NO_SPACE}'"
    run_events(FILL, "at: 10s, crash: w1, for: 2s", expect=expect, until=90)


def test_a_container_that_was_created_earlier_does_not_start():
    run = run_events("at: 3s, container: {target: old.1, exit: 1}", FILL, until=20)
    assert any("merged: no space left on device" in line for line in run.story())


@pytest.mark.parametrize(
    ("engine", "error"),
    [("28", "No such image: other:1"), ("29.7", "GetImageBlobID: no space left on device")],
)
def test_the_error_of_a_failed_pull_depends_on_the_engine(engine, error):
    run_events(
        FILL,
        f"at: 10s, may_fail: true, docker: '{CREATE} --name new other:1'",
        cluster=f"engine: '{engine}'",
        expect=f"services.new.last_error.contains('{error}')",
        until=20,
    )


def test_a_promotion_waits_until_the_new_certificate_fits():
    run = run_events(f"{FILL}, for: 30s", "at: 10s, promote: w1", until=120)
    (renewal,) = [record for record in run.trace.records("node.renewed") if record.node == "w1"]
    assert renewal.t_ns > 35e9
    assert list_stops(run) == []


# ── requests ─────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("volumes", "application", "fails"),
    [
        ("", "{}", False),
        ("", "{state: volume}", True),
        ("{type: volume, source: data, target: /data}", "{}", True),
        ("{type: volume, source: data, target: /data}", "{state: none}", False),
        ("{type: volume, source: nfs, target: /data}", "{state: volume}", False),
    ],
)
@pytest.mark.slow
def test_only_requests_that_need_the_full_disk_fail(volumes, application, fails):
    run = simswarm.run(f"""
simswarm: 1
begin: converged
until: 20s
cluster: {{managers: 1, workers: 1}}
stack:
  services:
    app: {{image: "app:1", ports: ["80:80"], volumes: [{volumes}], deploy: {{{ON_WORKER}}}}}
  volumes: {{data: {{}}, nfs: {{driver_opts: {{type: nfs, o: addr=nas, device: ":/data"}}}}}}
applications: {{app: {application}}}
traffic: [{{to: app, rate: 5/s}}]
events: [{{{FILL}, for: 5s}}]
""")
    failed_at = [record.t_ns for record in run.trace.records("request.failed")]
    assert bool(failed_at) is fails
    assert all(5e9 <= time < 11e9 for time in failed_at)


DATA_VOLUME = "{type: volume, source: data, target: /data}"


def run_on_full_disk(db: str, application: str = "{}", more: str = "") -> simswarm.Run:
    return simswarm.run(f"""
simswarm: 1
begin: converged
until: 15s
cluster: {{managers: 1, workers: 1}}
stack:
  services:
    web: {{image: "web:1", ports: ["80:80"]}}
    db: {{{db}}}
  volumes: {{data: {{}}, nfs: {{driver_opts: {{type: nfs, o: addr=nas, device: ":/data"}}}}}}
applications: {{web: {{calls: [db]}}, db: {application}}}
events: [{{{FILL}, for: 5s}}]
expect:
  - availability: {{service: db, max_downtime: 1s}}
  - availability: {{service: web, max_downtime: 1s}}
{more}
""")


@pytest.mark.parametrize(
    ("db", "application", "verdict"),
    [
        (f"image: db, volumes: [{DATA_VOLUME}], deploy: {{{ON_WORKER}}}", "{}", "fail"),
        (f"image: db, volumes: [{DATA_VOLUME}], deploy: {{mode: global}}", "{}", "pass"),
        (f"image: caddy, volumes: [{DATA_VOLUME}], deploy: {{{ON_WORKER}}}", "{}", "pass"),
        (f"image: postgres, deploy: {{{ON_WORKER}}}", "{}", "fail"),
        (f"image: postgres, deploy: {{{ON_WORKER}}}", "{state: none}", "pass"),
        (f"image: mongo, volumes: ['nfs:/backup'], deploy: {{{ON_WORKER}}}", "{}", "fail"),
        (f"image: redis, volumes: ['nfs:/data'], deploy: {{{ON_WORKER}}}", "{}", "pass"),
        (f"image: redis, command: [--save, ''], deploy: {{{ON_WORKER}}}", "{}", "pass"),
    ],
)
@pytest.mark.slow
def test_without_traffic_a_service_is_down_if_no_task_can_write(db, application, verdict):
    run = run_on_full_disk(db, application)
    assert [entry["verdict"] for entry in run.result["expectations"]] == [verdict, verdict]


def test_a_known_database_without_a_volume_is_assumed_to_write_to_the_disk():
    db = f'image: "postgres:16", deploy: {{{ON_WORKER}}}'
    run = run_on_full_disk(db, more="traffic: [{to: web, rate: 5/s}]")
    assert list(run.trace.records("request.failed"))
    assert "applications.db.state=volume" in " ".join(run.result["model"]["assumptions"])


# ── managers ─────────────────────────────────────────────────────────────────────────────────

FULL_MANAGER = ("at: 5s, disk: {target: m1, full: true}", "at: 10s, scale: {old: 9}")


def test_a_manager_commits_into_its_preallocated_log():
    assert list_stops(run_events(*FULL_MANAGER, expect="services.old.running == 9")) == []


def test_a_manager_stops_when_its_preallocated_log_is_used_up(monkeypatch):
    monkeypatch.setattr(preallocation, "LOG_FILE_BYTES", 3000)
    (reason,) = list_stops(run_events(*FULL_MANAGER))
    assert reason.startswith("raft log: ")
    assert reason.endswith("No space left on device")


def test_a_manager_stops_when_it_must_write_a_snapshot():
    (reason,) = list_stops(run_events(*FULL_MANAGER, cluster="raft: {snapshot_interval: 5}"))
    assert reason.startswith("raft snapshot: ")
