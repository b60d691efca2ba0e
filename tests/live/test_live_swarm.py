"""End-to-end tests of live swarms, with real containers if a Docker engine is available.

A live run ends once all expectations are decided. So `within` is only a timeout here, far longer
than any of hundreds of simulated seeds needs. Timing is checked in simulation, not on a busy
machine.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from types import NoneType
from typing import Any
from uuid import uuid4

import msgspec
import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.hosts.fleet import Fleet
from simswarm.live.hosts.image import ensure_host_image
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.options import LiveOptions
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.support import check_live_support
from simswarm.runner.results import schema
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario, read_scenario
from simswarm.worlds.live.guest.commands import KeepRunning
from simswarm.worlds.live.guest.lan import lan_address
from simswarm.worlds.live.traces import Watermark
from tests.live.clients import assert_ends_normally, watching
from tests.live.supervisors import Supervisor

FAST = "{managers: 3, workers: 2, raft: {tick: 100ms}, dispatcher_heartbeat: 1s}"
WATCH_RECORDS = ["live", "watch", "--format", "ndjson", "--for", "500ms"]
KILLS = """
simswarm: 1
name: kills
stack: {services: {web: {image: "shop/web:1", deploy: {replicas: 6, restart_policy: {delay: 1s}}}}}
# With a shorter heartbeat, a slow reconnection after the failover can cost w2 its tasks.
cluster: {managers: 3, workers: 2, raft: {tick: 200ms}, dispatcher_heartbeat: 3s}
begin: converged
events:
  - {id: leader, at: 5s, crash: {target: leader, lose: nothing}}
  - {id: back, after: leader + 12s, restart: m1}
  - {id: worker, after: back + 5s, crash: {target: w2, lose: nothing}}
expect:
  - {name: new leader, leader_elected: {after: leader, within: 15s}}
  - {name: work goes on, converged: {after: leader, within: 60s}}
  - {name: and again, converged: {after: worker, within: 40s}}
  - {name: nothing committed is lost, raft: {committed_lost: 0}}
  - {always: "raft.leaders_in_same_term <= 1"}
  - {at_end: "services.web.running == 6"}
"""
FAULTS = f"""
simswarm: 1
name: faults
cluster: {FAST}
events:
  - {{id: pause, at: 500ms, pause: leader, for: 3500ms}}
  - {{id: cut, at: 5s, partition: [[leader], [followers, workers]], for: 4s}}
  # The old leader returns with a higher term, and the election that follows would fail a command.
  - {{id: noise, at: 17500ms, link: {{from: managers, to: all, latency: 30ms}}, for: 1s}}
  - {{id: create, at: 18s, docker: "service create --name web --replicas 2 shop/web:1"}}
expect:
  - {{name: after the pause, leader_elected: {{after: pause, within: 20s}}}}
  - {{name: after the cut, leader_elected: {{after: cut, within: 20s}}}}
  - {{name: calm, converged: {{after: create, within: 60s}}}}
  - {{at_end: "services.web.running == 2"}}
"""


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder of one's own, with nothing of a live swarm in it or of it afterwards."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


def assert_nothing_left(folder: Path) -> None:
    assert not (folder / ".simswarm" / "live").exists()
    found = subprocess.run(["ps", "-axww", "-o", "command="], capture_output=True, text=True)
    assert str(folder) not in found.stdout


def write(folder: Path, text: str) -> str:
    path = folder / "scenario.yaml"
    path.write_text(text)
    return str(path)


def test_a_swarm_of_processes_comes_up_and_goes_away(here: Path, capsys: Any) -> None:
    assert simswarm(["live", "up", "--engine", "none", "--tick", "100ms", "--format", "json"]) == 0
    told = json.loads(capsys.readouterr().out)
    assert sorted(told["nodes"]) == ["m1", "m2", "m3", "w1", "w2"]
    for node in told["nodes"].values():
        os.kill(node["pid"], 0)
    assert simswarm(["live", "up", "--engine", "none"]) == 6
    assert "live down" in capsys.readouterr().err
    assert simswarm([*WATCH_RECORDS, "--kind", "node.state"]) == 0
    lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert {line["subject"] for line in lines if line["to"] == "ready"} == set(told["nodes"])
    assert [line["t"] for line in lines] == sorted(line["t"] for line in lines)
    with watching(here, "--format", "ndjson") as watch:
        assert simswarm(["live", "down"]) == 0
        assert_ends_normally(watch)
    assert "5 processes" in capsys.readouterr().out
    assert_nothing_left(here)
    assert simswarm(["live", "down"]) == 6


def test_watch_merges_a_long_backlog_by_the_records_own_times(here: Path, capsys: Any) -> None:
    size = ["--managers", "1", "--workers", "1"]
    assert simswarm(["live", "up", "--engine", "none", "--tick", "100ms", *size]) == 0
    try:
        # Pad a copy of the leader's trace, so that its records don't arrive with the first read.
        (trace,) = here.glob(".simswarm/live/**/m1/trace.ndjson")
        padded = (msgspec.json.encode(Watermark(1)) + b"\n") * 100_000 + trace.read_bytes()
        trace.unlink()
        trace.write_bytes(padded)
        capsys.readouterr()
        assert simswarm(WATCH_RECORDS) == 0
        lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    finally:
        assert simswarm(["live", "down"]) == 0
    assert next(line["t"] for line in lines if line["kind"] == "raft.role") < 0
    assert [line["t"] for line in lines] == sorted(line["t"] for line in lines)


def test_a_state_directory_that_cannot_be_made_is_named(here: Path, capsys: Any) -> None:
    (here / "file").touch()
    assert simswarm(["live", "up", "--engine", "none", "--dir", "file/live"]) == 2
    assert "file/live: Not a directory" in capsys.readouterr().err


SHORT = """
simswarm: 1
name: short
stack: {services: {web: {image: a, deploy: {replicas: 2}}}}
cluster: {managers: 3, workers: WORKERS}
events: [{at: 1s, link: {from: m2, to: m3, latency: 1ms}}]
expect: [{converged: {after: 0s, within: 60s}}]
"""


@pytest.mark.slow
def test_a_scenario_runs_on_a_swarm_that_is_up_and_leaves_it_up(here: Path, capsys: Any) -> None:
    assert simswarm(["live", "up", "--engine", "none"]) == 0
    words = ["live", "run", "--engine", "none", "--format", "json"]
    assert simswarm([*words, write(here, SHORT.replace("WORKERS", "1"))]) == 6
    assert "the swarm has 2 workers, but the scenario needs 1" in capsys.readouterr().err
    file = write(here, SHORT.replace("WORKERS", "2"))
    assert simswarm([*words, file]) == 0
    result = json.loads(capsys.readouterr().out)
    assert result["verdict"] == "pass"
    assert result["services"]["web"]["running"] == 2
    assert simswarm([*words, file]) == 6
    refusal = capsys.readouterr().err
    assert "already has services (web)" in refusal
    assert "simswarm live down --name default" in refusal
    assert len(StateFolder("default").processes()) == 5
    assert simswarm(["live", "down", "--keep"]) == 0
    assert StateFolder("default").processes() == {}
    assert (here / ".simswarm/live/default/nodes/m1/trace.ndjson").stat().st_size > 0
    assert simswarm(["live", "down"]) == 0
    assert_nothing_left(here)


LOGS = """
simswarm: 1
name: logs
stack: {services: {web: {image: a, deploy: {mode: global}}}}
cluster: {managers: 1, workers: 2, raft: {tick: 100ms}}
events: [{id: logs, at: 4s, docker: "service logs --no-task-ids web"}]
expect: [{converged: {after: logs, within: 60s}}]
"""


@pytest.mark.slow
def test_logs_of_a_live_service_come_from_all_its_nodes(here: Path, capsys: Any) -> None:
    file = write(here, LOGS)
    assert simswarm(["live", "run", file, "--engine", "none", "--trace", "t.ndjson"]) == 0
    records = [json.loads(line) for line in (here / "t.ndjson").read_text().splitlines()]
    (call,) = [
        record for record in records if record["kind"] == "call" and "logs" in record["method"]
    ]
    assert call["error"] is None
    lines = sorted(call["result"].splitlines())
    assert lines == [f"web.0@{node}    | started" for node in ("m1", "w1", "w2")]


@pytest.mark.slow
def test_pauses_partitions_and_links_do_what_they_do_in_simulation(here: Path, capsys: Any) -> None:
    file = write(here, FAULTS)
    assert play(load_scenario(file)).verdict == "pass"
    assert simswarm(["live", "run", file, "--engine", "none", "--format", "json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert [expectation["verdict"] for expectation in result["expectations"]] == ["pass"] * 4
    assert all(not invariant["violations"] for invariant in result["invariants"])
    assert all(
        invariant["checked"] for invariant in result["invariants"] if "Raft" in invariant["name"]
    )
    assert_nothing_left(here)


MEMBERS = """
simswarm: 1
name: members
cluster: {managers: 1, workers: 2, raft: {tick: 100ms}, dispatcher_heartbeat: 1s}
events:
  - {id: new, at: 500ms, join: {node: m2, role: manager}}
  - {id: up, at: 500ms, promote: w1}
  - {id: away, at: 1s, leave: w2}
  - {id: down, at: 12s, demote: w1}
expect:
  - {eventually: "raft.members == 3 && nodes.m2.status == 'ready'", after: new, within: 20s}
  - {eventually: "nodes.w2.status == 'down'", after: away, within: 20s}
  - {eventually: "raft.members == 2 && nodes.w1.role == 'worker'", after: down, within: 15s}
until: 28s
"""


@pytest.mark.slow
def test_machines_join_and_leave_and_change_their_roles(here: Path, capsys: Any) -> None:
    file = write(here, MEMBERS)
    assert simswarm(["live", "run", file, "--engine", "none", "--format", "json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert [expectation["verdict"] for expectation in result["expectations"]] == ["pass"] * 3
    assert result["raft"]["members"] == ["m1", "m2"]
    assert all(not invariant["violations"] for invariant in result["invariants"])
    assert_nothing_left(here)


ALONE = """
simswarm: 1
name: alone
cluster: {managers: 3, workers: 1, raft: {tick: 100ms}, dispatcher_heartbeat: 1s}
events:
  - {at: 500ms, docker: "--host m1 service create --name web --replicas 2 shop/web:1"}
  - {id: lost, at: 3s, crash: [m1, m2]}
  - {id: alone, at: 5s, docker: --host m3 swarm init --force-new-cluster}
  - {id: more, at: 6s, docker: --host m3 service scale web=3}
expect:
  - {eventually: "raft.leader == 'm3' && raft.members == 1", after: alone, within: 20s}
  - {eventually: "services.web.running == 3", after: more, within: 60s}
"""


@pytest.mark.slow
def test_the_last_manager_can_force_a_new_cluster(here: Path, capsys: Any) -> None:
    file = write(here, ALONE)
    assert simswarm(["live", "run", file, "--engine", "none", "--format", "json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert [expectation["verdict"] for expectation in result["expectations"]] == ["pass"] * 2
    assert result["raft"]["members"] == ["m3"]
    assert all(not invariant["violations"] for invariant in result["invariants"])
    assert_nothing_left(here)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.soak
def test_six_replicas_survive_the_leader_and_a_worker_with_the_verdicts_of_the_simulation(
    here: Path, engine: Any, machine: MachineRecord, capsys: Any
) -> None:
    file = write(here, KILLS)
    simulated = play(load_scenario(file))
    trace = here / "trace.ndjson"
    words = ["live", "run", file, "--format", "json", "--trace", str(trace)]
    code = simswarm(words)
    captured = capsys.readouterr()
    assert code == 0, captured.err
    result = json.loads(captured.out)
    found = [
        (expectation["name"], expectation["verdict"]) for expectation in result["expectations"]
    ]
    assert found == [
        (expectation.name, expectation.verdict) for expectation in simulated.expectations
    ]
    records = [json.loads(line) for line in trace.read_text().splitlines()]
    started = [record for record in records if record["kind"] == "engine.container"]
    assert {one["image"] for one in started} == {"shop/web:1"}
    crashes = {
        record["node"]: record["t"] for record in records if record["kind"] == "process.crash"
    }
    assert crashes.keys() == {"m1", "w2"}
    for node, at in crashes.items():
        before = [one["action"] for one in started if one["node"] == node and one["t"] < at]
        assert before.count("start") > before.count("die"), node
    assert_nothing_left(here)
    label = f"simswarm.swarm={result['live']['swarm']}"
    assert engine.containers(all=True, filters={"label": label}) == []


def start(folder: Path, *words: str) -> subprocess.Popen[bytes]:
    """simswarm in a process of its own."""
    command = [sys.executable, "-m", "simswarm", *words]
    with (folder / "output").open("wb") as output:
        return subprocess.Popen(
            command, cwd=folder, stdout=output, stderr=output, start_new_session=True
        )


def wait_for(state: StateFolder, processes: int) -> None:
    limit = time.monotonic() + 120
    while len(state.processes()) < processes:
        assert time.monotonic() < limit
        time.sleep(0.02)


def test_down_cleans_up_after_a_killed_supervisor(here: Path, capsys: Any) -> None:
    state = StateFolder("default")
    supervisor = start(here, "live", "up", "--engine", "none", "--workers", "0")
    wait_for(state, 2)
    supervisor.kill()
    supervisor.wait()
    assert state.processes()
    assert simswarm(["live", "down"]) == 0
    assert_nothing_left(here)


ENDLESS = """
simswarm: 1
name: endless
stack: {services: {web: {image: "shop/web:1", deploy: {mode: global}}}}
cluster: {managers: 1, workers: 1, raft: {tick: 200ms}}
expect: [{always: "raft.leaders_in_same_term <= 1"}]
until: 1h
"""


def assert_undecided(supervisor: Supervisor, reason: str) -> None:
    result = supervisor.result
    assert msgspec.convert(result, schema.Result) == result
    assert result["verdict"] == "undecided"
    assert [expectation["verdict"] for expectation in result["expectations"]] == ["undecided"]
    assert reason in result["live"]["undecided"]
    assert Path(result["bundle"]).is_file()


def assert_no_hosts_left(engine: Any, label: str, hosts: list[str]) -> None:
    """`hosts`: the ids of their containers, after which the engine names their cgroups."""
    chosen = {"label": f"simswarm.swarm={label}"}
    assert engine.containers(all=True, filters=chosen) == []
    assert not engine.volumes(filters=chosen)["Volumes"]
    groups = [folder for folder, _, _ in os.walk("/sys/fs/cgroup")]
    assert [group for group in groups if any(host in group for host in hosts)] == []


def hosts_of(engine: Any, label: str) -> list[str]:
    found = engine.containers(all=True, filters={"label": f"simswarm.swarm={label}"})
    return [one["Id"] for one in found if "simswarm.swarm.node" in one["Labels"]]


def inside(engine: Any, host: str, script: str) -> str:
    return engine.exec_start(engine.exec_create(host, ["sh", "-c", script])).decode().strip()


def interrupt_repeatedly(supervisor: Supervisor, number: signal.Signals) -> None:
    """Send a signal until the swarm is gone, as an impatient user does."""
    limit = time.monotonic() + 120
    while supervisor.state.exists and supervisor.process.poll() is None:
        assert time.monotonic() < limit
        supervisor.process.send_signal(number)
        time.sleep(0.02)


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize(
    "kind", ["none", pytest.param("docker", marks=[pytest.mark.live, pytest.mark.soak])]
)
def test_an_interrupted_run_is_undecided_and_leaves_nothing_behind(
    here: Path, request: pytest.FixtureRequest, kind: str, number: signal.Signals
) -> None:
    engine = request.getfixturevalue("engine") if kind == "docker" else None
    with Supervisor(write(here, ENDLESS), "--engine", kind) as supervisor:
        label = supervisor.wait_until_up()
        hosts = hosts_of(engine, label) if engine else []
        interrupt_repeatedly(supervisor, number)
        assert supervisor.wait() == 130, supervisor.messages
    assert_undecided(supervisor, "interrupted")
    assert_nothing_left(here)
    if engine:
        assert_no_hosts_left(engine, label, hosts)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.soak
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
@pytest.mark.parametrize("started", [0, 1, 2])
def test_a_start_that_is_cut_short_leaves_nothing_behind(
    here: Path, engine: Any, machine: MachineRecord, number: signal.Signals, started: int
) -> None:
    with Supervisor(write(here, ENDLESS)) as supervisor:
        supervisor.wait_for(lambda: supervisor.state.exists)
        label = supervisor.state.load().label
        supervisor.wait_for(lambda: len(hosts_of(engine, label)) >= started)
        hosts = hosts_of(engine, label)
        interrupt_repeatedly(supervisor, number)
        assert supervisor.wait() == (130 if number == signal.SIGINT else -number)
    if number == signal.SIGKILL:
        assert simswarm(["live", "down"]) == 0
    assert_nothing_left(here)
    assert_no_hosts_left(engine, label, hosts)


@pytest.mark.slow
@pytest.mark.live
def test_hosts_are_confined_and_a_lost_one_leaves_the_run_undecided(
    here: Path, engine: Any, machine: MachineRecord
) -> None:
    with Supervisor(write(here, ENDLESS)) as supervisor:
        label = supervisor.wait_until_up()
        hosts = hosts_of(engine, label)
        host = engine.inspect_container(f"simswarm-{label}-m1")
        assert all(host["HostConfig"][limit] for limit in ("Memory", "NanoCpus", "PidsLimit"))
        assert not host["HostConfig"]["PortBindings"]
        for mount in host["Mounts"]:
            assert engine.inspect_volume(mount["Name"])["Labels"]["simswarm.swarm"] == label

        # All packets of tasks pass the host's own network, which has no link but the LAN.
        outside = host["NetworkSettings"]["Networks"]["bridge"]["IPAddress"]
        ping = "ip netns exec boot busybox ping -c1 -W10"
        assert "1 packets received" in inside(engine, host["Id"], f"{ping} {lan_address(2)}")
        # A container on the host's own bridge can have the same address, and would respond. So
        # count the echo requests (InEchos) that arrive outside; the second ping starts there.
        count = "busybox awk '/^Icmp: [0-9]/ {print $10}' /proc/net/snmp"
        inside(engine, host["Id"], f"{ping} -W1 {outside}")
        assert inside(engine, host["Id"], count) == "0"
        inside(engine, host["Id"], f"busybox ping -c1 {outside}")
        assert inside(engine, host["Id"], count) == "1"

        engine.kill(f"simswarm-{label}-w1")
        assert supervisor.wait() == 3, supervisor.messages
    assert_undecided(supervisor, "the connection to host w1 was lost")
    assert "neither encrypted nor authenticated" in supervisor.messages
    assert_nothing_left(here)
    assert_no_hosts_left(engine, label, hosts)


IMPATIENT_AGENT = """
import runpy
from simswarm.worlds.live.guest import agent
agent.ORPHAN_SECONDS = 10
runpy.run_module("simswarm.worlds.live.guest", run_name="__main__")
"""


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.soak
def test_a_host_ends_itself_without_a_supervisor_unless_it_is_kept(
    engine: Any, machine: MachineRecord
) -> None:
    label, plan = f"test-{uuid4().hex}", HostPlan((machine,), ("kept", "orphan"), "bookworm")
    with Machine(machine) as connected, contextlib.ExitStack() as cleanup:
        cleanup.callback(connected.remove_hosts, label)
        client, command = connected.client, ["/opt/simswarm/bin/python", "-c", IMPATIENT_AGENT]
        client.create_container = functools.partial(client.create_container, command=command)
        for name in plan.names:
            connected.start_host(
                label, plan, name, ensure_host_image(connected, plan.release, print)
            )
        with contextlib.closing(Fleet(label, plan)) as fleet:
            fleet.ask("kept", KeepRunning(), NoneType)
            time.sleep(12)
            assert len(hosts_of(engine, label)) == 2
        engine.wait(fleet.hosts["orphan"].container, condition="removed", timeout=120)
        time.sleep(3)
        assert hosts_of(engine, label) == [fleet.hosts["kept"].container]
        assert len(engine.volumes(filters={"label": f"simswarm.swarm={label}"})["Volumes"]) == 1


SLOW_CONTAINERD = """
printf '#!/bin/sh\\nsleep 20; exec /usr/bin/containerd "$@"' >/usr/local/bin/containerd
chmod +x /usr/local/bin/containerd
"""
FIRST_CONTAINER = """
tar -C /usr/bin -c busybox | docker import - tiny >/dev/null
docker run --rm tiny /busybox echo runs
"""


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.soak
def test_an_engine_starts_although_its_containerd_is_slow(
    engine: Any, machine: MachineRecord
) -> None:
    label, plan = f"test-{uuid4().hex}", HostPlan((machine,), ("m1",), "bookworm")
    with Machine(machine) as connected, contextlib.ExitStack() as cleanup:
        cleanup.callback(connected.remove_hosts, label)
        connected.start_host(label, plan, "m1", ensure_host_image(connected, plan.release, print))
        (host,) = hosts_of(engine, label)
        inside(engine, host, SLOW_CONTAINERD)
        cleanup.enter_context(contextlib.closing(Fleet(label, plan))).start_engines()
        assert inside(engine, host, FIRST_CONTAINER).split() == ["runs"]


def problems(text: str, has_image: Any = None) -> list[tuple[str, int, int, str]]:
    reading, wrong = read_scenario(text, {})
    assert reading is not None, wrong
    return [
        (one.code, one.line, one.column, one.message)
        for one in check_live_support(reading, LiveOptions(), has_image)
    ]


def test_features_unsupported_live_are_refused_with_their_location() -> None:
    found = problems(
        """simswarm: 1
name: x
stack: {services: {web: {image: a}}}
cluster: {network: wan, between_zones: {latency: 1ms}, nodes: {m1: {service_time: 1ms}}}
images: {a: {pull: 1s}}
events:
  - {at: 1s, image: {a: {healthy: never}}}
  - {at: 2s, container: {target: web.1, exit: 1}}
  - {at: 2s, container: {target: web.1, exit: 137}}
  - {at: 3s, crash: {target: leader, lose: unsynced}}
  - {at: 4s, crash: leader}
  - {at: 5s, clock: {target: m1, jump: 1s}}
  - {at: 6s, container: {target: web.1, unhealthy: true}}
  - {at: 7s, container: web.1}
""",
        has_image=lambda name: True,
    )
    assert [(code, line, column) for code, line, column, _ in found] == [
        ("E402", 4, 69),
        ("W401", 5, 1),
        ("E401", 7, 14),
        ("E401", 8, 14),
        ("E401", 12, 14),
        ("E401", 13, 14),
        ("E401", 14, 14),
    ]


def test_plugins_cannot_be_used_live() -> None:
    found = problems("""simswarm: 1
name: x
cluster:
  volume_plugins: {ebs: {}}
  secret_drivers: {vault: {}}
""")
    assert [(code, line) for code, line, _, _ in found] == [("E402", 4), ("E402", 5)]


def test_live_check_lists_refused_features_and_exits_with_6(here: Path, capsys: Any) -> None:
    file = write(here, "simswarm: 1\nname: x\ncluster: {network: wan}\n")
    assert simswarm(["live", "check", file, "--engine", "none"]) == 6
    out = capsys.readouterr().out
    assert "scenario.yaml:3:11: error[E402]" in out
    assert "1 refused" in out
    assert simswarm(["live", "run", file, "--engine", "none"]) == 6
    assert simswarm(["live", "check", write(here, FAULTS), "--engine", "none"]) == 0
    assert simswarm(["live", "check", write(here, "simswarm: 2\n"), "--engine", "none"]) == 2
    assert_nothing_left(here)
