"""Docker's own swarm: translations, snapshots and limits without an engine, and one real run."""

from __future__ import annotations

import asyncio
import json
import struct
import time
from unittest.mock import AsyncMock

import pytest

import simswarm
from simswarm.docker.api import responses
from simswarm.docker.api.object_json import node_to_json
from simswarm.docker.api.service_json import service_spec_to_json, service_to_json, task_to_json
from simswarm.docker.client import parse
from simswarm.docker.errors import format_daemon_error
from simswarm.docker.units import format_api_timestamp
from simswarm.live.docker_swarm import limits
from simswarm.live.docker_swarm.history import History, Snapshot
from simswarm.live.docker_swarm.polling import PERIOD, Poller
from simswarm.live.docker_swarm.translation import (
    Directory,
    Translator,
    encode_network_request,
    read_logs,
)
from simswarm.live.options import LiveOptions
from simswarm.live.session import run_live
from simswarm.live.supervisor.following import LONGEST_SILENCE, ObservationLostError
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.validate.runs import read_real_run
from simswarm.live.validate.validation import build_simulated_scenario
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.runner import ScenarioRunner
from simswarm.runner.state.committed import CommittedState
from simswarm.scenario.grammar import variables
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model.expect import KINDS
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.networks import MTU_OPTION, Driver, NetworkSpec
from simswarm.swarm.model.objects import (
    Meta,
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import ClusterSpec, ContainerSpec, NodeSpec, ServiceSpec, TaskSpec
from simswarm.swarm.wire import control
from simswarm.swarm.wire.logs import LogsEnded
from simswarm.worlds.live.guest.commands import LoggedRole
from simswarm.worlds.live.guest.engine_roles import read_raft_role_changes
from simswarm.worlds.live.traces import Observed

WEB = ServiceSpec("web", TaskSpec(ContainerSpec("web:1")))


def scenario_of(tmp_path, text):
    path = tmp_path / "scenario.yaml"
    path.write_text(f"simswarm: 1\nname: test\n{text}")
    return load_scenario(path)


# ── translations ─────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    "flags",
    [
        "--replicas 3 --publish 80:80 --reserve-memory 1g --limit-pids 5 --restart-window 1m",
        "--health-cmd true --health-start-period 5s --health-start-interval 1s",
        "--mount type=volume,src=a,dst=/a,volume-driver=x,volume-opt=k=v",
        "--mode global-job --constraint node.role==worker --log-driver local --log-opt a=b",
        "--update-order start-first --rollback-max-failure-ratio 0.25 --dns 1.1.1.1 --init",
    ],
)
def test_a_spec_that_is_read_and_sent_back_is_unchanged(flags):
    sent = service_spec_to_json(parse(f"service create --name web {flags} web:1").command.spec)
    assert service_spec_to_json(responses.read_service_spec(json.loads(json.dumps(sent)))) == sent


@pytest.mark.parametrize(
    "message",
    [
        "rpc error: code = AlreadyExists desc = secret a already exists",
        "rpc error: code = Unknown desc = update out of sequence",
        "swarm is not locked",
    ],
)
def test_an_error_keeps_the_engines_message(message):
    assert (
        format_daemon_error(responses.read_error(message))
        == f"Error response from daemon: {message}"
    )


@pytest.mark.parametrize(("given", "sent"), [(None, "1450"), ("9000", "1450"), ("1200", "1200")])
def test_an_overlay_gets_at_most_the_mtu_of_the_lan(given, sent):
    driver = given and Driver("overlay", ((MTU_OPTION, given),))
    assert encode_network_request(NetworkSpec("front", driver))["Options"] == {MTU_OPTION: sent}


def test_the_workers_join_through_all_managers():
    api = AsyncMock()
    managers = "m1", "m2", "m3"
    directory = Directory({name: name for name in (*managers, "w1")})
    for _ in range(100):
        asyncio.run(
            Translator(api, "w1", directory, ClusterSpec()).execute(control.JoinSwarm(managers, ""))
        )
    first = {call.args[1]["RemoteAddrs"][0] for call in api.post.call_args_list}
    assert first == {f"{name}:2377" for name in managers}


def test_logs_of_a_service_name_their_task():
    ids = "com.docker.swarm.node.id=n,com.docker.swarm.service.id=s,com.docker.swarm.task.id=t"
    line = f"1970-01-01T00:00:02.000000000Z {ids} it has begun\n".encode()
    lines, end = read_logs(struct.pack("!BxxxI", 2, len(line)) + line, {"t": 3})
    assert (lines.node_id, lines.service_id, lines.task_id, lines.slot) == ("n", "s", "t", 3)
    assert [(one.at, one.text, one.is_error) for one in lines.lines] == [
        (2 * SECOND, "it has begun", True)
    ]
    assert end == LogsEnded()


def test_roles_are_read_from_complete_lines_of_the_log(tmp_path):
    log = tmp_path / "engine.log"
    log.write_text(
        'time="1" level=info msg="Docker daemon" commit=5d6db84\n'
        'time="2" level=error msg="task failed" error="a became leader at term 9"\n'
        'time="3" level=info msg="5c1a became leader at term 2" module=raft\n'
        'time="4" level=info msg="Stopping manager"'
    )
    first = read_raft_role_changes(log, 0)
    assert first.roles == (LoggedRole("1", "started", 0), LoggedRole("3", "leader", 2))
    log.write_text(log.read_text() + " module=node\n")
    assert read_raft_role_changes(log, first.position).roles == (LoggedRole("4", "stopped", 0),)


# ── snapshots ────────────────────────────────────────────────────────────────────────────────


def node(hostname="w1", version=1):
    description = NodeDescription(hostname)
    meta, status = Meta(version, SECOND, SECOND), NodeStatus(NodeState.READY)
    return node_to_json(Node("n", NodeSpec(), meta, description, status))


def service(id="s", at=2 * SECOND):
    return service_to_json(Service(id, WEB, Meta(at // SECOND, at, at)))


def task(state, at):
    meta = Meta(at // SECOND, 3 * SECOND, at)
    status = TaskStatus(state)
    return task_to_json(Task("t", WEB.task, "s", "web", status, TaskState.RUNNING, 1, "n", meta))


def committed(*snapshots):
    history, state = History(Directory({})), CommittedState()
    for snapshot in snapshots:
        for commit in history.follow(snapshot):
            state.commit(commit.changes, 0)
    return state


def test_changes_have_the_times_at_which_docker_wrote_them():
    history = History(Directory({}, {"big.example": "w1"}))
    snapshot = Snapshot([task(TaskState.RUNNING, 5 * SECOND)], [service()], [node("big.example")])
    states = [
        (commit.at, record.to, record.assigned)
        for commit in history.follow(snapshot)
        for record in commit.records
        if record.kind == "task.state"
    ]
    assert states == [(3 * SECOND, "new", None), (5 * SECOND, "running", "w1")]
    assert history.follow(snapshot) == []


def test_a_task_waits_for_the_name_of_its_node():
    tasks = [task(TaskState.RUNNING, 5 * SECOND)]
    state = committed(
        Snapshot(tasks, [service()], [node("")]), Snapshot(tasks, [service()], [node(version=6)])
    )
    assert state.services_by_name["web"].settled
    assert state.find_node("w1").occupied == 1


def test_a_service_can_be_removed_and_created_again_between_two_snapshots():
    state = committed(Snapshot([], [service()], []), Snapshot([], [service("new", 9 * SECOND)], []))
    assert state.services_by_name["web"].service.id == "new"


@pytest.mark.parametrize(("state", "exits"), [(TaskState.FAILED, 1), (TaskState.SHUTDOWN, 0)])
def test_an_exit_counts_although_the_orchestrator_has_reacted_before_the_next_poll(state, exits):
    ended = task(state, 6 * SECOND) | {"DesiredState": "shutdown"}
    tasks = task(TaskState.RUNNING, 5 * SECOND), ended
    facts = committed(*(Snapshot([item], [service()], [node()]) for item in tasks))
    assert len(facts.services_by_name["web"].exits) == exits


class FakeManager:
    """A leader without objects, which may hang."""

    name, up, paused, is_starting, last_end, hangs = "m1", True, False, False, 0, False

    def __init__(self):
        self.api = self
        self.roles = [LoggedRole(format_api_timestamp(MILLISECOND), "leader", 2)]

    async def read_raft_role_changes(self):
        roles, self.roles = self.roles, []
        return tuple(roles)

    def convert_wall_time(self, at):
        return at

    async def get(self, path):
        if self.hangs:
            await asyncio.Event().wait()
        return None if path == "/swarm" else []


async def poll(poller, now):
    poller.step(now, float("inf"))
    for _ in range(20):
        await asyncio.sleep(0)
    return poller.observed_until


def poller_of(manager, add=None):
    def ignore(*arguments):
        pass

    return Poller({"m1": manager}, History(Directory({})), add or ignore, ignore, ignore)


def test_a_change_is_never_dated_before_a_removal_that_was_seen_earlier(run):
    """Otherwise the trace would drop the removal's record as a duplicate with an old index."""

    class Manager(FakeManager):
        tasks: list

        async def get(self, path):
            return {"/tasks": self.tasks, "/services": [service()], "/swarm": None}.get(path, [])

    async def check():
        manager, entries, start = Manager(), [], time.monotonic_ns()
        poller = poller_of(manager, lambda node, entry: entries.append(entry))
        old, new = task(TaskState.RUNNING, 3 * SECOND), task(TaskState.NEW, 4 * SECOND)
        for step, tasks in enumerate([[old], [], [new | {"ID": "u"}]]):
            manager.tasks = tasks
            await poll(poller, start + step * SECOND)
        kinds = [entry.record.kind for entry in entries if isinstance(entry, Observed)]
        assert "task.state" in kinds[kinds.index("task.removed") :]
        assert [entry.at for entry in entries] == sorted(entry.at for entry in entries)

    run(check())


def test_the_observed_time_waits_for_a_leader_that_hangs(run):
    async def check():
        manager, start = FakeManager(), time.monotonic_ns()
        poller = poller_of(manager)
        assert await poll(poller, start) == start
        manager.hangs = True
        assert await poll(poller, start + PERIOD) == start
        with pytest.raises(ObservationLostError, match="the leader m1 has not responded"):
            await poll(poller, start + LONGEST_SILENCE + PERIOD)

    run(check())


@pytest.mark.parametrize("fault", ["paused", "crashed", "deposed"])
def test_the_observed_time_continues_without_a_working_leader(run, fault):
    async def check():
        manager, start = FakeManager(), time.monotonic_ns()
        manager.hangs = True
        poller = poller_of(manager)
        assert await poll(poller, start + SECOND) < start + SECOND
        manager.paused, manager.up = fault == "paused", fault != "crashed"
        if fault == "deposed":
            manager.roles = [LoggedRole(format_api_timestamp(SECOND), "follower", 3)]
        poller.cancel_snapshot("m1")
        await poll(poller, start + SECOND)
        assert await poll(poller, start + 2 * SECOND) == start + 2 * SECOND

    run(check())


# ── what can't be observed ───────────────────────────────────────────────────────────────────


def test_every_expectation_and_variable_was_considered():
    """For a new one, decide if Docker's swarm shows it, and if not, add it to `limits.py`."""
    assert set(KINDS) - {"exposure", "raft"} == {
        *("converged", "leader_elected", "availability", "data_kept", "running", "spread"),
        *("update", "placement", "always", "never", "eventually", "at_end"),
    }
    assert set(variables.NODE) - set(limits.UNOBSERVED_VARIABLES) == {
        *("role", "status", "availability", "tasks", "up", "leader")
    }
    assert set(variables.RAFT) - {"snapshots"} == {
        *("leader", "term", "members", "members_reachable"),
        *("leaders_in_same_term", "leader_changes"),
    }


def test_an_unobserved_expectation_never_passes(tmp_path):
    text = """
cluster: {managers: 1, workers: 0}
events: [{at: 1s, crash: m1, for: 1s}]
until: 10s
expect:
  - {raft: {committed_lost: 0}}
  - {raft: {committed_lost: 0, leader_changes: 5}}
  - {at_end: nodes.m1.gossip_deaths == 0}
  - {raft: {committed_lost: 0, leader_changes: 0}}
  - {raft: {leader_changes: 5}}
"""
    runner = ScenarioRunner(scenario_of(tmp_path, text))
    runner.simulation.expectations.replace_checkers(limits.restrict_to_observable)
    results = runner.run().expectations
    assert [result.verdict for result in results] == [*["undecided"] * 3, "fail", "pass"]
    assert all(limits.NOT_OBSERVABLE in result.message for result in results[:3])


@pytest.mark.parametrize(
    ("text", "codes"),
    [
        ("events: [{at: 1s, docker: --host m1 events --since 1h --until 0s}]", ["E401"]),
        ("events: [{at: 1s, docker: swarm ca --rotate}]", ["E401"]),
        ("events: [{at: 1s, docker: service create --name events volume:1}]", []),
        ("events: [{when: nodes.w1.gossip_members < 6, note: split}]", ["E401"]),
        ("events: [{when: raft.snapshots > 0, note: made}]", ["E401"]),
        ("events: [{at: 1s, crash: {target: w1, containers: run}}]", ["W401"]),
        ("events: [{at: 1s, crash: {target: w1, containers: stop}}]", []),
        ("cluster: {raft: {tick: 200ms}}", ["E402"]),
        ("cluster: {managers: 1, raft: {tick: 200ms}}", ["W401"]),
        ("cluster: {nodes: {w1: {platform: arm64}}}", ["E402"]),
    ],
)
def test_features_that_docker_does_not_support_are_refused(tmp_path, text, codes):
    findings = limits.check_docker_swarm_support(scenario_of(tmp_path, text), ())
    assert [code for code, *_ in findings] == codes


@pytest.mark.parametrize(
    ("stack", "application", "codes"),
    [
        ("app.yml", "{}", ["E402"]),
        ("app.yml", "{web: {calls: [db]}}", []),
        ("app.yml", "{web: {calls: [tasks.db.default]}}", ["E402"]),
        ("app.yml", "{web: {calls: [], needs: {db.default: exit}}}", ["E402"]),
        ("{shop: app.yml}", "{}", []),
    ],
)
def test_a_host_on_the_network_named_default_is_refused(tmp_path, stack, application, codes):
    (tmp_path / "app.yml").write_text(
        "services: {db: {image: db}, web: {image: web, environment: {DB_HOST: db.shop_default}}}"
    )
    web = "web" if stack == "app.yml" else "shop_web"
    text = f"stack: {stack}\napplications: {application}\ntraffic: [{{to: {web}, rate: 1/s}}]"
    findings = limits.check_docker_swarm_support(scenario_of(tmp_path, text), ())
    assert [code for code, *_ in findings] == codes


# ── a real swarm ─────────────────────────────────────────────────────────────────────────────


@pytest.mark.live
@pytest.mark.slow
def test_docker_scales_without_restarts_and_replaces_the_tasks_of_a_crashed_node(machine, tmp_path):
    text = """
cluster: {managers: 1, workers: 1, dispatcher_heartbeat: 1s, nodes: {w1: {hostname: big.example}}}
stack:
  services:
    web:
      image: simswarm-test/absent:1
      healthcheck: {test: "true", interval: 1s}
      deploy: {replicas: 1, endpoint_mode: dnsrr, restart_policy: {delay: 100ms}}
events:
  - {when: services.web.running == 1, scale: {web: 2}}
  - {id: crash, when: services.web.running == 2, crash: w1}
expect:
  - {converged: {after: crash, within: 50s, stable: 1s}}
  - {eventually: nodes.w1.status == 'down', after: crash, within: 50s}
  - {raft: {committed_lost: 0}}
"""
    folder = StateFolder("docker-test", tmp_path / "live")
    done = run_live(scenario_of(tmp_path, text), folder, LiveOptions("docker"), print)
    assert [expectation.verdict for expectation in done.expectations] == [
        "pass",
        "pass",
        "undecided",
    ]
    assert done.result["live"]["kind"] == "docker"
    assert done.result["raft"]["leader"] == "m1"
    changes = [record for record in done.trace if record.kind == "task.state"]
    assert [
        change.get("assigned") for change in changes if change.get("desired") == "shutdown"
    ] == ["w1"]
    assert not folder.exists


@pytest.mark.live
@pytest.mark.slow
def test_a_dockerd_that_shuts_down_delays_convergence(machine, tmp_path):
    text = """
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: simswarm-test/absent:1
      command: [sleep, infinity]
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == worker]}}
events: [{id: stop, at: 1s, crash: {target: w1, graceful: true}}]
expect: [converged: {after: stop, within: 1s, stable: 1s}]
until: 4s
"""
    folder = StateFolder("docker-test", tmp_path / "live")
    done = run_live(scenario_of(tmp_path, text), folder, LiveOptions("docker"), print)
    assert done.expectations[0].message == "the run ended before Swarm had noticed the loss of w1"


@pytest.mark.live
@pytest.mark.soak
@pytest.mark.parametrize("swarm", ["docker", "simswarm"])
def test_failed_releases_and_a_reboot_give_the_simulated_verdicts(machine, tmp_path, swarm):
    text = """
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: simswarm-test/absent:1
      deploy: {endpoint_mode: dnsrr, update_config: {failure_action: rollback, order: start-first}}
    api:
      image: simswarm-test/absent:1
      deploy: {endpoint_mode: dnsrr, update_config: {order: start-first}}
    db:
      image: simswarm-test/absent:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == worker]}}
images: {"simswarm-test/absent:2": {exit: {after: 1s, code: 1}}}
events:
  - {at: 1s, update: {service: web, image: "simswarm-test/absent:2"}}
  - {at: 1s, docker: service update --reserve-memory 900G api}
  - {at: 2s, scale: {db: 2}}
  - {id: reboot, at: 25s, crash: w1, for: 2s}
expect:
  - availability: {service: db, max_downtime: 4s, during: reboot}
  - availability: {service: db, max_downtime: 4s, during: reboot..reboot + 2s}
until: 55s
"""
    scenario = scenario_of(tmp_path, text)
    folder = StateFolder("docker-test", tmp_path / "live")
    for run in (simswarm.run(scenario), run_live(scenario, folder, LiveOptions(swarm), print)):
        assert [result.verdict for result in run.expectations] == ["fail", "undecided"]
        rolled_back, blocked = (premise.message for premise in run.unmet_premises)
        assert rolled_back.startswith("the release of web was rolled back")
        assert blocked.startswith("the release of api is blocked: it waits for api.1")


@pytest.mark.live
@pytest.mark.soak
@pytest.mark.parametrize("swarm", ["docker", "simswarm"])
def test_the_rules_for_releases_give_the_simulated_premises(machine, tmp_path, swarm):
    text = """
begin: converged
cluster: {managers: 1, workers: 0}
stack: &stack
  services:
    web:
      image: simswarm-test/absent:1
      deploy: {endpoint_mode: dnsrr, update_config: {failure_action: continue}}
    api: {image: "simswarm-test/absent:1", deploy: {endpoint_mode: dnsrr}}
images: {"simswarm-test/absent:2": {exit: {after: 3s, code: 3}}}
events:
  - {id: same, at: 1s, deploy: {stack: *stack}}
  - {id: crashing, at: 4s, update: {service: web, image: "simswarm-test/absent:2"}}
  - {id: good, at: 4s, update: {service: api, force: true}}
  - id: unplaced
    at: 4s
    docker: service create --name new --constraint node.role==worker simswarm-test/absent:1
  - {at: 25s, container: {target: api.1, exit: 1}}
expect: [{at_end: "true"}]
until: 30s
"""
    scenario = scenario_of(tmp_path, text)
    folder = StateFolder("docker-test", tmp_path / "live")
    for run in (simswarm.run(scenario), run_live(scenario, folder, LiveOptions(swarm), print)):
        same, crashing, unplaced = (premise.message for premise in run.unmet_premises)
        assert same.startswith("it changed no service")
        assert crashing == "the release of web crashes: a new task exited with 3"
        assert unplaced.startswith("the release of new never ran")


@pytest.mark.live
@pytest.mark.soak
@pytest.mark.parametrize("swarm", ["docker", "simswarm"])
def test_two_named_stacks_run_under_the_chosen_leader(machine, tmp_path, swarm):
    text = """
begin: converged
cluster: {managers: 3, workers: 0, leader: m2}
stack:
  blog: {services: {db: {image: "simswarm-test/absent:1", deploy: {endpoint_mode: dnsrr}}}}
  wiki: {services: {db: {image: "simswarm-test/absent:1", deploy: {endpoint_mode: dnsrr}}}}
events:
  - at: 1s
    deploy:
      blog:
        services:
          db: {image: "simswarm-test/absent:1", deploy: {endpoint_mode: dnsrr}}
          web: {image: "simswarm-test/absent:1", deploy: {endpoint_mode: dnsrr}}
expect:
  - always: raft.leader == 'm2' && services.blog_db.running == 1 && services.wiki_db.running == 1
until: 8s
"""
    folder = StateFolder("docker-test", tmp_path / "live")
    done = run_live(scenario_of(tmp_path, text), folder, LiveOptions(swarm), print)
    assert done.verdict == "pass"
    assert sorted(done.result["services"]) == ["blog_db", "blog_web", "wiki_db"]
    real = read_real_run(Bundle(done.save(tmp_path / "real.swrun", live=True)))
    without_key = scenario_of(tmp_path, text.replace(", leader: m2", ""))
    assert build_simulated_scenario(without_key, [real]).cluster.leader == "m2"
