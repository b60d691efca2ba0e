"""The fixture `docker_swarm`, and the page that explains it."""

import asyncio
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from simswarm.testing import DockerSwarm, SteeringFailed

PAGE = Path(__file__).parents[3] / "docs" / "how-to" / "test-your-tool.md"
MUST_FAIL = """
from simswarm.runner.serve.request import ApiRequest
from simswarm.swarm.raft.raft import Raft

def test_bug(docker_swarm, client, monkeypatch):
    monkeypatch.setattr(ApiRequest, "require_manager", lambda self: 1 / 0)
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


def test_failed_steering_raises(docker_swarm):
    for event, text in [({"crash": "w9"}, "no node w9"), ({"scale": {"nosuch": 3}}, "nosuch")]:
        with pytest.raises(SteeringFailed, match=text):
            docker_swarm.inject(event)
    docker_swarm.inject({"scale": {"later": 3}, "at": "5s"})
    with pytest.raises(SteeringFailed, match=r"planned event has failed.*later"):
        docker_swarm.advance(10)
    assert docker_swarm.requests == []


def test_the_registry_can_be_changed(docker_swarm):
    docker_swarm.inject({"docker": "service create --name web app:1"})
    assert docker_swarm.inject({"push": {"app:1": {}}}) == []
    assert docker_swarm.inject({"registry": {"down": True}}) == []
    with pytest.raises(SteeringFailed, match="connection refused"):
        docker_swarm.inject({"docker": "pull app:1"})


def test_an_asynchronous_test_can_steer_and_ask(docker_swarm):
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


def test_the_end_of_a_with_block_reports_problems():
    with pytest.raises(AssertionError, match="no request has met"), DockerSwarm() as swarm:
        swarm.fail("error")


def test_a_stack_that_the_swarm_refuses_is_a_problem(tmp_path):
    stack = "{services: {a: {image: 'a:1', networks: [n]}}, networks: {n: {external: true}}}"
    (tmp_path / "s.yaml").write_text(f"simswarm: 1\ncluster: {{managers: 1}}\nstack: {stack}")
    with (
        pytest.raises(AssertionError, match="not deployed"),
        DockerSwarm(tmp_path / "s.yaml") as on,
    ):
        on.advance("5s")
