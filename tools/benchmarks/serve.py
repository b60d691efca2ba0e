"""Measure `simswarm serve`: many connections, lists of a large swarm, and a swarm for a test.

    python -m tools.benchmarks.serve load [--connections 200] [--seconds 300]
    python -m tools.benchmarks.serve large [--nodes 1000] [--speed 1]
    python -m tools.benchmarks.serve fresh

The exit code is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import json
import os
import select
import shutil
import socket
import statistics
import sys
import time
from collections import Counter
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing

import psutil

from simswarm.testing import DockerSwarm
from tests.serve.served import Served, client_of, served

READS = ("/_ping", "/info", "/nodes", "/services?status=1", "/tasks", "/networks", "/swarm")
LISTS = (
    "node ls",
    "service ls",
    "service ps small",
    "service ps --no-resolve web",
    "service ps web",
)
WRITE_EVERY = 20
GROWTH_LIMIT = 0.05
ANSWER_LIMIT_SECONDS = 0.5
FRESH_LIMIT_SECONDS = 0.3
IDLE_SECONDS = 5
"""One period of the nodes' heartbeats."""


def _client(server: Served, number: int, end: float) -> Counter[int]:
    """Send a request each second on one connection, and count the statuses."""
    statuses, turn, has_secret = Counter[int](), number, False
    secret = json.dumps({"Name": f"secret-{number}", "Data": "eA=="})
    time.sleep(number % 100 / 100)
    with closing(server.connect()) as connection:
        while time.monotonic() < end:
            turn += 1
            if turn % WRITE_EVERY:
                connection.request("GET", READS[turn % len(READS)])
            elif has_secret := not has_secret:
                connection.request("POST", "/secrets/create", secret)
            else:
                connection.request("DELETE", f"/secrets/secret-{number}")
            with connection.getresponse() as response:
                response.read()
                statuses[response.status] += 1
            time.sleep(1)
    return statuses


def _cpu_seconds(process: psutil.Process) -> float:
    times = process.cpu_times()
    return times.user + times.system


def load(connections: int, seconds: int) -> bool:
    with served(speed="1") as server, ThreadPoolExecutor(connections) as pool:
        server.create("web", replicas=12)
        end, process = time.monotonic() + seconds, psutil.Process(server.pid)
        before = _cpu_seconds(process)
        clients = [pool.submit(_client, server, number, end) for number in range(connections)]
        memory = []
        for _ in range(50):
            time.sleep(seconds / 50)
            memory.append(process.memory_info().rss / 2**20)
        statuses = sum((client.result() for client in clients), Counter())
        cpu = _cpu_seconds(process) - before
    second, last = statistics.mean(memory[10:20]), statistics.mean(memory[40:])
    print(
        f"{statuses.total():,} requests on {connections} connections, by status: {dict(statuses)}"
    )
    print(f"CPU time of the server: {1000 * cpu / statuses.total():.2f} ms per request")
    print(f"memory: {second:.1f} MiB in the second fifth, {last:.1f} MiB in the last")
    return max(statuses) < 300 and last <= second * (1 + GROWTH_LIMIT)


def _relay(client: socket.socket, server: Served) -> list[float]:
    """Relay one connection. Return the time from each request to the end of its response."""
    waits: list[float] = []
    with client, closing(server.connect()) as connection:
        upstream, start = connection.sock, 0.0
        while True:
            source = select.select([upstream, client], [], [])[0][0]
            if not (data := source.recv(2**20)):
                return waits
            if source is client:
                waits.append(0)
                start = time.perf_counter()
                upstream.sendall(data)
            else:
                waits[-1] = time.perf_counter() - start
                client.sendall(data)


def _response_times(server: Served, client: str, command: str) -> list[float]:
    """Run a command through a relay, and return the time that the server took for each request."""
    path, connections = server.folder / "relay", list[Future[list[float]]]()
    relay = socket.create_server(str(path), family=socket.AF_UNIX)
    with relay, ThreadPoolExecutor() as pool:
        running = pool.submit(server.shell, client, f"docker -H unix://{path} {command}")
        while not running.done():
            if select.select([relay], [], [], 0.1)[0]:
                connections.append(pool.submit(_relay, relay.accept()[0], server))
    path.unlink()
    running.result().check_returncode()
    return [wait for connection in connections for wait in connection.result()]


def large(nodes: int, replicas: int, speed: str) -> bool:
    client, medians = shutil.which("docker") or sys.exit("this needs docker's client"), []
    with served("--set", f"cluster.workers={nodes - 3}", speed=speed) as server:
        server.create("web", replicas=replicas)
        server.create("small", replicas=50)
        server.converge()
        process = psutil.Process(server.pid)
        before = _cpu_seconds(process)
        time.sleep(IDLE_SECONDS)
        idle = (_cpu_seconds(process) - before) / IDLE_SECONDS
        print(f"CPU time of the server without requests: {idle:.2f} s per second")
        for command in LISTS:
            times, before, own = [], _cpu_seconds(process), sum(os.times()[2:4])
            for _ in range(3):
                start = time.perf_counter()
                server.shell(client, f"docker {command}").check_returncode()
                times.append(time.perf_counter() - start)
            cpu = (_cpu_seconds(process) - before) / len(times)
            of_client = (sum(os.times()[2:4]) - own) / len(times)
            medians.append(statistics.median(times))
            waits = _response_times(server, client, command)
            print(
                f"docker {command}: {medians[-1]:.2f} s; "
                f"CPU time of the server {cpu:.2f} s, of the client {of_client:.2f} s\n"
                f"  the server answers its {len(waits):,} requests in {sum(waits):.2f} s, "
                f"the slowest in {max(waits):.2f} s",
                flush=True,
            )
    return max(medians) < ANSWER_LIMIT_SECONDS


def fresh(count: int = 20) -> bool:
    times = []
    for _ in range(count):
        before = time.process_time()
        with DockerSwarm() as swarm:
            client_of(swarm).get("/nodes")
        times.append(time.process_time() - before)
    print(
        f"CPU time of a swarm with one request: mean {statistics.mean(times):.3f} s, "
        f"at most {max(times):.3f} s in {count} runs"
    )
    return statistics.mean(times) < FRESH_LIMIT_SECONDS


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("kind", choices=("load", "large", "fresh"))
    parser.add_argument("--connections", type=int, default=200)
    parser.add_argument("--seconds", type=int, default=300)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--replicas", type=int, default=1000)
    parser.add_argument(
        "--speed",
        default="1",
        help="simulation speed for `large`; 0.02 measures only the cost of requests",
    )
    options = parser.parse_args()
    if options.kind == "fresh":
        return not fresh()
    if options.kind == "load":
        return not load(options.connections, options.seconds)
    return not large(options.nodes, options.replicas, options.speed)


if __name__ == "__main__":
    sys.exit(main())
