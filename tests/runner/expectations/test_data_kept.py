"""`data_kept`: tasks that start with and without the data of their predecessors."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.expectations.checker import ExpectationResult

SCENARIO = """
simswarm: 1
cluster: {managers: 1, workers: 2, existing: {volumes: {%(existing)s}}}
stack:
  services:
    db:
      image: shop/db:1
      volumes: [%(volumes)s]
      deploy: {mode: %(mode)s, placement: {constraints: [%(where)s]}}
  volumes: {pg: , shared: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: /db}}}
events: [%(events)s]
expect: [data_kept: {service: db, during: %(during)s}]
"""
DEFAULTS = {
    "volumes": "pg:/data",
    "mode": "replicated",
    "where": "node.role == worker",
    "during": "0s..end",
    "existing": "",
}
MOVE = "{at: 10s, drain: running(db)}"
RESTART = "{at: 10s, docker: service update --force db}"
PINNED = "node.hostname == w1"


def judged(events: str, more: str = "", **changes: str) -> ExpectationResult:
    text = SCENARIO % (DEFAULTS | changes | {"events": events})
    (found,) = simswarm.run(text + more).expectations
    return found


@pytest.mark.parametrize(
    ("volumes", "verdict", "words"),
    [
        ("pg:/data", "fail", "without the volume pg that its predecessor wrote to on w"),
        ("shared:/data", "pass", "1 new task started with the existing data"),
        ("/srv/db:/data", "fail", "without the directory /srv/db"),
        ("shared:/data, /srv/conf:/conf, pg:/seed:ro", "pass", "1 new task"),
        ("", "fail", "db had no volume"),
    ],
)
@pytest.mark.slow
def test_only_shared_storage_follows_a_task_to_another_node(volumes, verdict, words):
    found = judged(MOVE, volumes=volumes)
    assert (found.verdict, words in found.message) == (verdict, True)


@pytest.mark.parametrize(
    ("volumes", "verdict"), [("pg:/data", "pass"), ("/srv/db:/data", "pass"), ("/data", "fail")]
)
def test_on_the_same_node_only_an_unnamed_volume_is_lost(volumes, verdict):
    assert judged(RESTART, volumes=volumes, where=PINNED).verdict == verdict


def judge_broker(keys: dict[str, object], events: list[dict[str, str]]) -> ExpectationResult:
    broker = {"image": "rabbitmq:3.13", "volumes": ["local:/var/lib/rabbitmq"]} | keys
    on_nfs = {"driver_opts": {"type": "nfs", "o": "addr=10.0.0.1", "device": "/mq"}}
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 1},
        "stack": {
            "services": {"mq": broker},
            "volumes": {"local": {}, "shared": on_nfs},
            "networks": {"outside": {"external": True, "name": "host"}},
        },
        "events": events,
        "expect": [{"data_kept": {"service": "mq"}}],
    }
    (result,) = simswarm.run(scenario).expectations
    return result


@pytest.mark.parametrize(
    ("keys", "changing_setting"),
    [
        ({}, "hostname"),
        ({"hostname": "{{.Task.Name}}"}, "hostname"),
        ({"environment": ["RABBITMQ_NODENAME=hare"]}, "hostname"),
        ({"environment": ["RABBITMQ_NODENAME={{.Task.ID}}@mq"]}, "RABBITMQ_NODENAME"),
        ({"hostname": "mq-{{.Task.Slot}}"}, None),
        ({"environment": ["RABBITMQ_NODENAME=rabbit@localhost"]}, None),
        ({"networks": ["outside"]}, None),
    ],
)
def test_a_directory_that_is_named_after_the_task_is_lost(keys, changing_setting):
    pinned = {"deploy": {"placement": {"constraints": [PINNED]}}}
    result = judge_broker(keys | pinned, [{"at": "5s", "docker": "service update --force mq"}])
    assert result.verdict == ("fail" if changing_setting else "pass")
    assert (f"named after its {changing_setting}," in result.message) is bool(changing_setting)


@pytest.mark.parametrize(
    ("keys", "verdict"), [({"hostname": "mq"}, "pass"), ({"networks": ["outside"]}, "fail")]
)
def test_a_directory_that_is_named_after_the_node_does_not_move(keys, verdict):
    shared = {"volumes": ["shared:/var/lib/rabbitmq"]}
    assert judge_broker(keys | shared, [{"at": "5s", "drain": "running(mq)"}]).verdict == verdict


def test_a_changing_name_is_undecided_until_a_task_is_replaced():
    assert judge_broker({}, []).verdict == "undecided"


def test_an_update_to_another_volume_loses_the_data():
    update = "{at: 10s, docker: 'service update --mount-add src=new,dst=/data db'}"
    assert judged(update, where=PINNED).verdict == "fail"


@pytest.mark.parametrize(("during", "losses"), [("0s..10s", 0), ("20s..end", 1), ("0s..end", 2)])
def test_a_return_to_an_old_copy_is_a_loss_in_its_own_window(during, losses):
    events = MOVE + ", {at: 20s, activate: all}, {at: 22s, drain: running(db)}"
    found = judged(events, during=during)
    assert (found.verdict, found.measured) == ("fail" if losses else "pass", losses)


@pytest.mark.parametrize("mode", ["replicated", "global"])
@pytest.mark.parametrize(
    ("crash", "verdict"),
    [
        ("crash: w1, for: 5s", "pass"),
        ("crash: w1", "undecided"),
        ("crash: {target: w1, lose: disk}, for: 5s", "fail"),
        ("crash: {target: w1, lose: disk}", "fail"),
    ],
)
@pytest.mark.slow
def test_a_pinned_task_loses_its_data_only_with_the_disk(mode, crash, verdict):
    found = judged(f"{{at: 10s, {crash}}}", mode=mode, where=PINNED)
    assert found.verdict == verdict
    assert ("the disk of w1" in found.message) is (verdict == "fail")


@pytest.mark.parametrize(
    ("event", "during", "message"),
    [
        ("crash: w1", "0s..end", "db.1 has no new task: its data is on w1, which is down"),
        ("crash: w1", "5s..20s", "db.1 has no new task: its data is on w1, which is down"),
        (
            "drain: w1",
            "0s..end",
            "db.1 has no new task: its data is on w1, and the scheduler found no suitable node",
        ),
        ("crash: w1", "0s..8s", "no task was replaced"),
    ],
)
def test_a_task_that_waits_indefinitely_for_its_node_is_undecided(event, during, message):
    found = judged(f"{{at: 10s, {event}}}", "until: 1m", during=during, where=PINNED)
    assert found.message == message
    assert found.verdict == ("pass" if during == "0s..8s" else "undecided")


def test_a_run_that_ends_before_the_successor_starts_is_undecided():
    crash = "{at: 10s, crash: running(db)}"
    found = judged(crash, "until: 12s")
    assert found.message == "the run ended before a new task of db.1 started"
    assert (found.verdict, judged(crash).verdict) == ("undecided", "fail")


def test_a_service_without_a_volume_passes_only_if_it_has_no_state():
    found = judged("", volumes="")
    assert (found.verdict, "db has no volume" in found.message) == ("undecided", True)
    assert judged(MOVE, "applications: {db: {state: none}}").verdict == "pass"


@pytest.mark.parametrize(("node", "verdict"), [("w1", "pass"), ("w2", "fail")])
def test_a_first_task_needs_the_data_from_before_the_scenario(node, verdict):
    assert judged("", existing=f"pg: {node}", where=PINNED).verdict == verdict


def test_a_run_that_ends_with_a_successor_beside_an_isolated_writer_is_undecided():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    db:
      image: redis:7
      volumes: ["data:/data"]
      deploy: {placement: {constraints: [node.hostname == w1]}}
  volumes: {data: {}}
events: [{at: 1s, partition: [[w1]]}]
expect: [data_kept: {service: db}]
until: 40s
""")

    [result] = run.expectations
    assert result.verdict == "undecided"
    assert "the old task still ran on w1" in result.message


@pytest.mark.parametrize(
    "later", ["", "{at: 40s, crash: {target: w1, lose: disk}}"], ids=["restart", "second loss"]
)
def test_a_disk_that_is_erased_in_the_window_is_one_loss_whatever_follows(later):
    erase = "{id: outage, at: 10s, crash: {target: w1, lose: disk}, for: 5s}"
    found = judged(f"{erase}, {later}", where=PINNED, during="outage")
    assert (found.verdict, found.measured) == ("fail", 1)
    assert found.message.endswith("without the volume pg, which was lost with the disk of w1")


@pytest.mark.parametrize("events", ["", "{at: 10s, crash: {target: w1, lose: disk}}"])
def test_data_in_an_anonymous_volume_never_passes(events):
    result = judged(events, "until: 15s", volumes="/data", where=PINNED)
    assert result.verdict == "undecided"
    assert "wouldn't get the unnamed volume at /data" in result.message


def test_a_service_without_state_may_have_an_anonymous_volume():
    assert judged("", "applications: {db: {state: none}}", volumes="/data").verdict == "pass"


def evaluate_database(keys: str, events: str = RESTART, more: str = "") -> ExpectationResult:
    text = f"""
simswarm: 1
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{db: {{{keys}}}}}, volumes: {{pg: }}}}
events: [{events}]
expect: [data_kept: db]
{more}"""
    (result,) = simswarm.run(text).expectations
    return result


POSTGRES = "image: 'postgres:16', volumes: ['pg:/var/lib/postgresql/data']"
GLOBAL = "deploy: {mode: global}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("deploy", "events"),
    [(GLOBAL, RESTART), ("deploy: {replicas: 1}", "{at: 10s, scale: {db: 3}}")],
)
def test_separate_databases_pass_only_if_they_are_declared_to_replicate(deploy, events):
    result = evaluate_database(f"{POSTGRES}, {deploy}", events)
    assert result.verdict == "undecided"
    line = result.message.partition(", add ")[2]
    assert evaluate_database(f"{POSTGRES}, {deploy}", events, line).verdict == "pass"


@pytest.mark.slow
@pytest.mark.parametrize(
    "keys",
    [
        f"{POSTGRES}, deploy: {{mode: global, placement: {{constraints: [{PINNED}]}}}}",
        f"image: 'redis:7', volumes: ['pg:/data'], {GLOBAL}",
        f"image: 'shop/agent:1', volumes: ['pg:/state'], {GLOBAL}",
        f"image: 'mongo:7', volumes: ['pg:/data/db'], command: --replSet shop, {GLOBAL}",
    ],
)
def test_single_tasks_caches_agents_and_clusters_keep_their_data(keys):
    assert evaluate_database(keys).verdict == "pass"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("image", "target", "variable"),
    [
        ("apache/kafka:3.9.0", "/var/lib/kafka/data", "KAFKA_LOG_DIR"),
        ("n8nio/n8n:1.60.0", "/home/node/.n8n", "N8N_USER_FOLDER"),
    ],
)
def test_a_directory_from_an_env_file_is_not_redacted(tmp_path, image, target, variable):
    (tmp_path / "db.env").write_text(f"{variable}=/elsewhere\n")
    path = tmp_path / "scenario.yaml"
    path.write_text(f"""
simswarm: 1
cluster: {{managers: 1, workers: 0}}
stack:
  services: {{db: {{image: "{image}", volumes: ["pg:{target}"], env_file: db.env}}}}
  volumes: {{pg: }}
events: [{RESTART}]
expect: [data_kept: db]
""")
    (result,) = simswarm.run(path).expectations
    assert (result.verdict, "/elsewhere" in result.message) == ("fail", True)
