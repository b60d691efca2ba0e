"""Live swarms have bridge networks and published ports, and `traffic` sends real requests."""

from __future__ import annotations

import socket
import threading
import time
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from simswarm.worlds.live.supervisor.http_client import HTTPClient

from simswarm.runner.live.options import LiveOptions
from simswarm.runner.live.runner import LiveRunner
from simswarm.runner.live.session import start_swarm
from simswarm.runner.live.support import check_live, live_differences
from simswarm.scenario.loading.load import load_scenario, read
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.worlds.live.supervisor.state import StateFolder
from simswarm.worlds.live.supervisor.takedown import take_down

SCENARIO = """
simswarm: 1
name: mesh
cluster: {managers: 1, workers: 1, raft: {tick: 200ms}, dispatcher_heartbeat: 60s}
stack:
  services:
    web:
      image: IMAGE
      command: [/bin/sh, -c, "echo hello >/tmp/index.html; exec busybox httpd -f -p 80 -h /tmp"]
      networks: [front]
      ports: ["INGRESS:80", {target: 80, published: HOST, mode: host}]
      deploy: {placement: {constraints: [node.role == worker]}}
    near: {image: IMAGE, networks: [front, back], deploy: {mode: global}}
    far: {image: IMAGE, networks: [back]}
  networks: {front: {}, back: {}}
traffic:
  - {to: web, rate: 4/s, entry: m1}
  - {to: web, rate: 4/s, via: host, entry: w1}
  - {to: web, rate: 4/s, via: vip, from: near}
"""


def free_ports() -> list[int]:
    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        return [a.getsockname()[1], b.getsockname()[1]]


@pytest.fixture
def start(tmp_path, images):
    """Return a function that starts the scenario with two published ports."""
    state, worlds = StateFolder("mesh", tmp_path), []

    def started(ingress: int, host: int) -> LiveRunner:
        text = SCENARIO.replace("INGRESS", str(ingress)).replace("HOST", str(host))
        scenario = load_scenario(text.replace("IMAGE", f'"{images["web"]}"'))
        worlds.append(start_swarm(state, scenario, LiveOptions()))
        runner = LiveRunner(scenario, worlds[0])
        runner.form()
        return runner

    yield started
    worlds[0].close()
    if state.exists:
        take_down(state)


def play_until(runner: LiveRunner, condition) -> None:
    limit = runner.end + 120 * SECOND
    while not condition():
        assert runner.end < limit, [flow.summary() for flow in runner.simulation.traffic.flows]
        runner.advance(runner.end + 200 * MILLISECOND)


@pytest.mark.slow
@pytest.mark.live
def test_requests_reach_containers_by_port_and_by_name(start, engine):
    ports = free_ports()
    runner = start(*ports)
    flows, truth = runner.simulation.traffic.flows, runner.simulation.view.truth
    play_until(runner, lambda: all(flow.latencies for flow in flows) and len(truth.containers) == 4)
    for port in ports:
        with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request("GET", "/")
            assert connection.getresponse().read() == b"hello\n"

    swarm = f"simswarm.swarm={runner.world.record.label}"

    def fetch(service: str, name: str) -> bytes:
        found = engine.containers(filters={"label": [swarm, f"simswarm.service={service}"]})
        command = ["/bin/busybox", "timeout", "20", "/bin/busybox", "wget", "-qO-", name]
        return engine.exec_start(engine.exec_create(found[0], command))

    assert fetch("near", "web") == fetch("near", "tasks.web") == b"hello\n"
    (far,) = engine.containers(filters={"label": [swarm, "simswarm.service=far"]})
    assert [name.rpartition("-")[2] for name in far["NetworkSettings"]["Networks"]] == ["back"]
    assert len(engine.networks(filters={"label": swarm})) == 3

    # Cut off from w1, m1 declares it dead and closes the port; it opens again when they meet.
    errors = flows[0].errors
    errors.clear()
    runner.world.partition([["m1"], ["w1"]])
    play_until(runner, lambda: errors["timed out"] and errors["connection refused"])
    flows[0].latencies.clear()
    runner.world.heal()
    play_until(runner, lambda: flows[0].latencies)

    assert take_down(runner.world.state).warning == ""
    assert engine.networks(filters={"label": swarm}) == []


@pytest.mark.live
@pytest.mark.slow
def test_a_port_that_is_taken_is_reported(start):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        runner = start(port, free_ports()[0])
        play_until(runner, lambda: runner.simulation.traffic.flows[0].latencies)
    expected = f"port {port} can't be opened on 127.0.0.1: Address already in use"
    assert expected in runner.finish().result["warnings"]


def test_a_kept_connection_that_was_closed_is_counted_and_replaced():
    clients = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            clients.append(self.connection)
            self.send_response(503 if len(clients) == 4 else 404)
            self.send_header("Content-Length", "0")
            self.end_headers()
            self.close_connection = len(clients) == 2

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with closing(HTTPClient(60 * SECOND, keeps_connections=True)) as client:
            answers = [
                client.get("web", lambda: "127.0.0.1", server.server_port, time.monotonic_ns())
                for _ in range(4)
            ]
        server.shutdown()
    assert [answer.error for answer in answers] == ["", "", "", "HTTP 503"]
    assert [answer.broken for answer in answers] == ["", "", "connection reset", ""]
    assert len(set(clients)) == 2


@pytest.mark.parametrize(
    ("text", "has_engine", "message"),
    [
        ("traffic: [{to: web, rate: 1/s}]", False, "requests need real containers"),
        (
            "traffic: [{to: web, rate: 101/s}]",
            True,
            "a live flow has at most 100 requests a second",
        ),
        (
            "traffic: [{to: web, rate: 1/s, via: vip, from: w1}]",
            True,
            "a live client on a node can't be attached to a network",
        ),
        (
            "stack: {services: {web: {image: w}}}\napplications: {web: {takes: 1s}}",
            True,
            "'applications' can't be used live: real containers decide what they call",
        ),
        (
            "stack: {services: {p: {image: traefik, ports: ['80:80']},\n"
            "  web: {image: w, labels: {traefik.enable: 'true'}}}}\n"
            "traffic: [{to: web, rate: 1/s}]",
            True,
            "a live flow can't go through the proxy 'p'",
        ),
        (
            "traffic: [{to: web, rate: 1/s, balancer: dns}, {to: a, rate: 1/s, balancer: perfect}]",
            True,
            "a live flow has no load balancer: its client avoids dead nodes at once",
        ),
        ("events: [{at: 1s, link: {loss: 5%, only: gossip}}]", True, "'only' can't be done live"),
    ],
)
def test_what_live_networks_lack_is_refused(text, has_engine, message):
    reading, _ = read(f"simswarm: 1\n{text}\n", {})
    found = check_live(reading, LiveOptions(engine="docker" if has_engine else "none"))
    assert [problem.message for problem in found if problem.is_error] == [message]


def test_a_live_result_says_what_only_a_simulation_assumes():
    stack = "stack: {services: {web: {image: w, depends_on: [db]}, db: {image: d}}}"
    reading, _ = read(f"simswarm: 1\n{stack}\ntraffic: [{{to: web, rate: 1/s}}]\n", {})
    assert live_differences(reading.scenario, LiveOptions())[-2:] == [
        "the calls of web aren't modelled live: real containers decide",
        "live clients avoid dead nodes at once, as with balancer: perfect",
    ]
