"""The fixture `docker_swarm`, and the page that explains it."""

import asyncio
import os
import re
import socket
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path

import pytest

import simswarm
from simswarm.testing import DockerSwarm, SimulationControlError
from tests.paths import ROOT

PAGE = ROOT / "docs" / "how-to" / "serve.md"
MUST_FAIL = """
from simswarm.serve.node_control import NodeControl
from simswarm.swarm.raft.raft import Raft

def test_bug(docker_swarm, client, monkeypatch):
    monkeypatch.setattr(NodeControl, "require_manager", lambda self: 1 / 0)
    with pytest.raises(docker.errors.APIError):
        client.nodes.list()

def test_invariant(docker_swarm, client, monkeypatch):
    monkeypatch.setattr(Raft, "send_durable", Raft.send)
    client.secrets.create(name="a", data="b")

def test_typo(docker_swarm):
    docker_swarm.fail("cut", path="/nodse")

@pytest.mark.simswarm(workers=-1)
def test_marker(docker_swarm):
    pass
"""
WITHOUT_EXTRA = """
import sys
sys.modules["uvicorn"] = None

def test_start():
    assert not {"simswarm.runner", "starlette"} & sys.modules.keys()

def test_extra(docker_swarm):
    pass
"""


def pytest_on(text, folder):
    (folder / "test_tool.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "-q", "-W", "error", "-p", "no:hypothesispytest"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=300).stdout


@pytest.mark.slow
def test_the_examples_pass_and_no_problem_is_swallowed(tmp_path):
    examples = "\n".join(re.findall(r"^```python\n(.*?)^```", PAGE.read_text(), re.M | re.S))
    output = pytest_on(examples + MUST_FAIL, tmp_path)
    assert f"3 failed, {examples.count('def test_')} passed, 1 error" in output, output
    for text in ("ZeroDivisionError", "violated an invariant", "/nodse", "marker simswarm"):
        assert re.search(f"^(?!def|    ).*{text}", output, re.M), output


@pytest.mark.slow
def test_the_plugin_loads_no_server_and_names_the_missing_extra(tmp_path):
    output = pytest_on(WITHOUT_EXTRA, tmp_path)
    assert "1 passed, 1 error" in output, output
    assert "docker_swarm needs the extra [serve], but uvicorn is not installed" in output


def test_failed_simulation_control_raises(docker_swarm):
    for event, text in [({"crash": "w9"}, "no node 'w9'"), ({"scale": {"nosuch": 3}}, "nosuch")]:
        with pytest.raises(SimulationControlError, match=text):
            docker_swarm.inject(event)
    docker_swarm.inject({"scale": {"later": 3}, "at": "5s"})
    with pytest.raises(SimulationControlError, match=r"planned event has failed.*later"):
        docker_swarm.advance(10)
    assert docker_swarm.requests == []


def test_the_registry_can_be_changed(docker_swarm):
    docker_swarm.inject({"docker": "service create --name web app:1"})
    assert docker_swarm.inject({"push": {"app:1": {}}}) == []
    assert docker_swarm.inject({"registry": {"down": True}}) == []
    with pytest.raises(SimulationControlError, match="connection refused"):
        docker_swarm.inject({"docker": "pull app:1"})


def test_an_asynchronous_test_can_control_and_query_the_simulation(docker_swarm):
    async def ask():
        path = os.environ["DOCKER_HOST"].removeprefix("unix://")
        reader, writer = await asyncio.open_unix_connection(path)
        docker_swarm.advance("1s")
        writer.write(b"GET /_ping HTTP/1.0\r\n\r\n")
        answer = await reader.read()
        writer.close()
        return answer

    assert asyncio.run(ask()).endswith(b"\r\n\r\nOK")


def test_a_scenario_is_served_from_a_short_path_that_is_removed(tmp_path, monkeypatch):
    (folder := tmp_path / ("long" * 30)).mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    (file := folder / "a.yaml").write_text("simswarm: 1\nevents: [{at: 1s, crash: m1}]\n")
    with DockerSwarm(file, workers=0) as swarm:
        swarm.advance(until="1m")
        assert swarm.status()["leader"] in ("m2", "m3")
    assert not Path(swarm.docker_host.removeprefix("unix://")).parent.exists()


def test_a_test_with_expectations_may_end_right_after_injecting_a_fault(tmp_path):
    (file := tmp_path / "a.yaml").write_text("simswarm: 1\nexpect: [{at_end: time > 0}]\n")
    with DockerSwarm(file, speed=0, managers=1, workers=1) as swarm:
        swarm.advance("1s")
        swarm.inject({"crash": "w1"})
        assert swarm.problems() == []


def test_the_end_of_a_with_block_reports_problems():
    with pytest.raises(AssertionError, match="no request has triggered"), DockerSwarm() as swarm:
        swarm.fail("error")


def test_a_stack_that_the_swarm_refuses_is_a_problem(tmp_path):
    stack = "{services: {a: {image: 'a:1', networks: [n]}}, networks: {n: {external: true}}}"
    (tmp_path / "s.yaml").write_text(f"simswarm: 1\ncluster: {{managers: 1}}\nstack: {stack}")
    with (
        pytest.raises(AssertionError, match="not deployed"),
        DockerSwarm(tmp_path / "s.yaml") as on,
    ):
        on.advance("5s")


@pytest.mark.parametrize(
    ("part", "problem"),
    [
        ("expect: [at_end: nodes.w1.up]", "nodes.w1.up' failed"),
        ("expect: [{eventually: time > 20, within: 1m}]", "is undecided"),
        ("expect: [at_end: nodes.m1.up]", None),
        ("events: [{id: late, at: 1h, crash: m1}]", "event 'late': never fired"),
        ("events: [{at: 1h, crash: m1, may_fail: true}]", None),
        ("events: [{at: 1s, remove: web, may_fail: true}]", None),
        ("events: [{every: 1s, docker: network create -d overlay n}]", None),
        ("events: [{every: 1s, remove: web}]", "'docker service rm web' failed"),
    ],
)
@pytest.mark.slow
def test_the_scenario_must_pass(part, problem, tmp_path):
    file = tmp_path / "s.yaml"
    file.write_text(f"simswarm: 1\ncluster: {{managers: 1, workers: 1}}\n{part}\n")
    with closing(DockerSwarm(file)) as swarm:
        swarm.inject({"crash": "w1"})
        swarm.advance("3s")
        found = swarm.problems()
    assert swarm.problems() == found
    assert [problem in text for text in found] == ([True] if problem else []), found


def test_injected_events_must_fire_but_their_recording_passes():
    with closing(DockerSwarm(managers=1, workers=1)) as swarm:
        with pytest.raises(SimulationControlError, match="did you mean 'w1'"):
            swarm.inject({"crash": "worker1"})
        with pytest.raises(SimulationControlError):
            swarm.inject({"remove": "web"})
        swarm.inject({"at": "1h", "crash": "w1"})
        swarm.inject({"when": "raft.members > 1", "crash": "w1"})
        assert ["never fired" in text for text in swarm.problems()] == [True, True]
        assert simswarm.run(swarm._session.recording()).verdict == "pass"


@pytest.mark.skipif(
    sys.platform != "linux" or bool(os.statvfs(tempfile.gettempdir()).f_flag & os.ST_NOATIME),
    reason="refused connections leave no trace here",
)
def test_an_injected_refusal_must_affect_a_client():
    with DockerSwarm(managers=1, workers=0) as swarm, socket.socket(socket.AF_UNIX) as client:
        swarm.fail("refuse")
        (problem,) = swarm.problems()
        assert "no request has triggered the fault 'refuse'" in problem
        with pytest.raises(ConnectionRefusedError):
            client.connect(swarm.docker_host.removeprefix("unix://"))
        assert swarm.problems() == []


def test_a_node_that_may_join_later_can_have_settings():
    with DockerSwarm(managers=1, workers=0, nodes={"w1": {"cpus": 1}, "w2": {"cpus": 2}}) as swarm:
        swarm.inject({"join": "w1"})
        run = simswarm.run(swarm._session.recording())
    assert (run.verdict, list(run.scenario.cluster.nodes)) == ("pass", ["w1"])
