"""Secrets and configs are only on the nodes that need them, and never in a file."""

from __future__ import annotations

import zipfile

import pytest

import simswarm
from simswarm.hunt.determinism import verify_determinism
from simswarm.report.story.story import Story
from simswarm.runner.cluster import Cluster
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.base.errors import ScenarioError, SimswarmError
from simswarm.swarm.model.expansion import expand_payload_template
from simswarm.swarm.model.objects import NodeDescription, TaskState
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec

PAYLOAD = "q7Zx-never-to-be-seen-4411"
SCENARIO = """
simswarm: 1
name: passwords
cluster: {managers: 1, workers: 4}
until: 90s
stack:
  services:
    db:
      image: postgres:16
      secrets: [{source: pw, target: db/password, mode: 0400, uid: "70"}]
      configs: [tuning]
      deploy: {replicas: 4, placement: {constraints: [node.labels.disk==ssd]}}
    web: {image: nginx:1, deploy: {replicas: 4}}
  secrets: {pw: {file: ./pw.txt}}
  configs: {tuning: {file: ./tuning.conf}}
events:
  - {id: gone, at: 60s, remove: {service: db}}
expect:
  - exposure: {secret: pw, only: labels.disk==ssd}
  - exposure: {config: tuning, only: [w1, w2]}
"""


@pytest.fixture
def files(tmp_path):
    (tmp_path / "pw.txt").write_text(PAYLOAD)
    (tmp_path / "tuning.conf").write_text("fsync = on\n")
    path = tmp_path / "passwords.yaml"
    path.write_text(SCENARIO)
    return path


NODES = {"cluster.nodes": {"w1": {"labels": {"disk": "ssd"}}, "w2": {"labels": {"disk": "ssd"}}}}


def test_a_secret_is_only_on_the_nodes_of_its_tasks_and_is_removed_with_them(files):
    run = simswarm.run(files, set=NODES)
    assert run.verdict == "pass"
    came = run.trace.records("secret.delivered")
    went = run.trace.records("secret.removed")
    assert (
        sorted(record.node for record in came)
        == sorted(record.node for record in went)
        == ["w1", "w2"]
    )
    assert {record.get("service") for record in came} == {"db"}
    assert {record.get("sha256") for record in came} == {SecretKey().identify(PAYLOAD.encode())}
    assert min(record.t_ns for record in went) > 60e9
    assert len(run.trace.records("config.delivered")) == 2


@pytest.mark.slow
def test_nobody_finds_the_payload_in_a_bundle_and_the_run_can_be_repeated(files, tmp_path):
    run = simswarm.run(files, set=NODES)
    bundle = tmp_path / "x.swrun"
    run.save(bundle)
    with zipfile.ZipFile(bundle) as opened:
        content = b"".join(opened.read(name) for name in opened.namelist())
        lock = opened.read("scenario.lock.yaml").decode()
    assert b"q7Zx" not in content
    assert b"fsync" not in content  # as base64, but there
    files.parent.joinpath("pw.txt").unlink()
    assert verify_determinism(run, lock) is None


def test_exposure_fails_where_a_secret_spreads(files):
    path = files.parent / "wide.yaml"
    path.write_text(SCENARIO.replace("node.labels.disk==ssd", "node.role==worker"))
    run = simswarm.run(path, set=NODES)
    assert run.verdict == "fail"
    verdicts = [
        (expectation["kind"], expectation["verdict"]) for expectation in run.result["expectations"]
    ]
    assert verdicts == [("exposure", "fail"), ("exposure", "fail")]


def test_a_secret_that_cannot_be_read_is_an_error_at_its_location(files):
    (files.parent / "pw.txt").unlink()
    with pytest.raises(ScenarioError, match=r"open pw\.txt: no such file or directory"):
        simswarm.run(files)


def test_a_password_is_rotated_by_a_new_secret_and_an_update_without_downtime(tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).write_text(name * 8)
    path = tmp_path / "rotation.yaml"
    path.write_text("""
simswarm: 1
cluster: {managers: 1, workers: 3}
stack: &now
  services:
    db:
      image: postgres:16
      secrets: [{source: pw1, target: pw}]
      healthcheck: {test: pg_isready, interval: 1s}
      deploy: {replicas: 3, update_config: {order: start-first, monitor: 2s}}
  secrets: {pw1: {file: ./old}}
events:
  - id: rotate
    at: 30s
    deploy:
      stack:
        services:
          db:
            image: postgres:16
            secrets: [{source: pw2, target: pw}]
            healthcheck: {test: pg_isready, interval: 1s}
            deploy: {replicas: 3, update_config: {order: start-first, monitor: 2s}}
        secrets: {pw2: {file: ./new}}
expect:
  - availability: {service: db, min: 100%, during: rotate..end}
  - update: {service: db, state: completed, after: rotate, within: 60s}
""")
    run = simswarm.run(path)
    assert run.verdict == "pass", run.result["expectations"]
    left = [record.get("secret") for record in run.trace.records("secret.removed")]
    assert set(left) == {"pw1"}


def test_dis14_a_driver_provides_a_secret_that_is_not_stored():
    swarm = Cluster(1, 2, secret_drivers={"vault": {"missing": "gone", "reusable": False}})
    for name in ("pw", "gone"):
        swarm.docker(f"secret create --driver vault {name}")
    swarm.docker("service create --name web --replicas 3 --secret pw nginx")
    swarm.docker("service create --name bad --secret gone nginx")
    swarm.advance(10)
    came = [record.get("sha256") for record in swarm.trace if record.kind == "secret.delivered"]
    assert len(came) == len(set(came)) == 3, "each task has its own"
    assert swarm.docker("service ls --format '{{.Name}} {{.Replicas}}'") == "bad 0/1\nweb 3/3"
    told = [line.text for line in Story().tell(swarm.trace)]
    assert "secret gone isn't provided for bad: vault has no secret gone" in told
    assert swarm.docker("secret inspect -f '{{.Spec.Driver.Name}}' pw") == "vault"
    assert swarm.violations == []


@pytest.mark.parametrize("kind", ["secret", "config"])
def test_a_service_that_went_back_to_removed_secret_or_config_fails_when_it_starts(kind):
    swarm = Cluster(1, 0)
    id = swarm.docker(f"{kind} create gone -", stdin="x")
    swarm.docker(f"service create --detach --name web --{kind} gone nginx")
    swarm.docker(f"service update --detach --{kind}-rm gone web")
    swarm.docker(f"{kind} rm gone")
    swarm.docker("service rollback --detach web")
    swarm.advance(20)
    ended = {
        (task.status.state, task.status.error) for task in swarm.tasks("web") if task.status.error
    }
    why = f"unable to get {kind} from {kind} store: {kind} {id} not found"
    assert ended == {(TaskState.FAILED, f"starting container failed: {why}")}


def test_a_secret_needs_its_driver_on_the_manager():
    with pytest.raises(SimswarmError, match='code = Unknown desc = plugin "vault" not found'):
        Cluster(1, 0).docker("secret create --driver vault pw")


def test_a_template_is_expanded_for_each_task_and_a_wrong_one_fails_it():
    swarm = Cluster(1, 0)
    template = '{{.Service.Name}}.{{.Task.Slot}} {{env "A"}} {{config "part"}}'
    swarm.docker("config create --template-driver golang page -", template)
    swarm.docker("config create part -", "x")
    swarm.docker("service create --name web -e A=b --config page --config part nginx")
    swarm.docker("service create --name bad --config page nginx")
    swarm.advance(10)
    (task,) = swarm.tasks("web")
    assert task.status.state is TaskState.RUNNING
    spec = SecretOrConfigSpec("page", template.encode(), templating="golang")
    assert (
        expand_payload_template(spec, task, NodeDescription(), lambda kind, file: b"x")
        == b"web.1 b x"
    )
    (error,) = {task.status.error for task in swarm.tasks("bad")} - {""}
    assert error.startswith("starting container failed: unable to get config from config store")
    assert error.endswith("error calling config: config target part not found")
