"""The stub as a plain process on loopback, with the test as its guest agent."""

from __future__ import annotations

import contextlib
import http.client
import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

from simswarm.worlds.live.stub import calls
from simswarm.worlds.live.stub.role import (
    PROBE_FILE,
    SOCKET_FILE,
    Application,
    Call,
    Callee,
    Lifecycle,
    Role,
    SwarmView,
    encode_line,
)
from simswarm.worlds.sim.traffic import requests

PATIENCE = 30
HERE, ALSO_HERE = "127.0.0.1", "localhost"
LISTENS = ["engine.listen", {"listening": True}]


def free_port() -> int:
    with socket.create_server((HERE, 0)) as server:
        return server.getsockname()[1]


def wait_for(found):
    limit = time.monotonic() + PATIENCE
    while not (result := found()):
        assert time.monotonic() < limit
        time.sleep(0.01)
    return result


class Task:
    def __init__(self, resources, service, life, outlook, application):
        self.folder = Path(resources.enter_context(tempfile.TemporaryDirectory()))
        self.port = free_port()
        command = [sys.executable, "-m", "simswarm.worlds.live.stub", str(self.folder), HERE]
        self.process = resources.enter_context(subprocess.Popen(command))
        resources.callback(self.process.kill)
        self.agent = resources.enter_context(socket.socket(socket.AF_UNIX))
        wait_for(lambda: self.agent.connect_ex(str(self.folder / SOCKET_FILE)) == 0)
        self.agent.settimeout(PATIENCE)
        self.records = resources.enter_context(self.agent.makefile())
        application = Application([0.0], PATIENCE, PATIENCE, [self.port])._replace(**application)
        life = Lifecycle(time.monotonic())._replace(**life)
        self.tell(Role(f"{service}.1", service, "w1", f"{service}:1", life, application, outlook))
        self.callee = Callee(service, self.port)
        self._resources = resources

    def tell(self, message):
        self.agent.sendall(encode_line(message))

    def record(self):
        return json.loads(self.records.readline())

    def listening(self):
        assert self.record() == LISTENS
        return self

    def send(self, path="/", **headers):
        connection = http.client.HTTPConnection(HERE, self.port, timeout=PATIENCE)
        self._resources.callback(connection.close)
        connection.request("GET", path, headers={f"X-Simswarm-{k}": v for k, v in headers.items()})
        return connection

    def get(self, path="/", **headers):
        return self.send(path, **headers).getresponse()

    def cause(self, **headers):
        return list(json.loads(self.get(**headers).getheader("X-Simswarm-Cause", "{}")).values())

    def is_healthy(self):
        wait_for((self.folder / PROBE_FILE).exists)
        port = int((self.folder / PROBE_FILE).read_text())
        with socket.create_connection((HERE, port), PATIENCE) as probe:
            return probe.recv(100) == b"healthy\n"


@pytest.fixture
def start():
    with contextlib.ExitStack() as resources:

        def started(service="web", life=(), outlook=None, **application):
            return Task(resources, service, dict(life), outlook or SwarmView(), application)

        yield started


@pytest.fixture
def backend():
    """A server whose answers the test sends."""
    with socket.create_server((HERE, 0)) as server:
        server.settimeout(PATIENCE)
        yield server


@pytest.fixture
def closed_port():
    """A port that refuses connections. It stays bound, so that no stub can be given it."""
    with socket.socket() as reservation:
        reservation.bind((HERE, 0))
        yield reservation.getsockname()[1]


def calling(backend, **more):
    callees = {HERE: Callee("db", backend.getsockname()[1])}
    return {"calls": [Call([HERE])], "callees": callees, **more}


def answer(connection):
    with connection:
        connection.recv(1000)
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


def test_the_stubs_errors_match_the_simulation():
    names = ("REFUSED", "RESET", "TIMED_OUT", "NO_ROUTE", "UNKNOWN_HOST", "SERVER_ERROR")
    assert [getattr(calls, name) for name in names] == [getattr(requests, name) for name in names]


def test_the_stub_responds_passes_probes_and_follows_commands(start):
    web = start(names=["web"]).listening()
    found = web.get("/?size=200000")
    assert (found.status, found.getheader("X-Simswarm-Task")) == (200, "web.1")
    assert found.read() == b"Hello from web.1 on w1 (web:1)\n".ljust(200000, b".")
    assert web.get("/?size=5").read() == b"Hello"
    with pytest.raises(ConnectionError):
        web.get(name="api")
    assert web.is_healthy()
    web.tell(("outlook", SwarmView(has_quorum=False)))
    assert wait_for(web.cause) == ["", "web", "server error", "web has no quorum", ""]
    web.tell(("unhealthy", None))
    wait_for(lambda: not web.is_healthy())
    web.tell(("exit", 3))
    assert web.process.wait(PATIENCE) == 3


def test_times_count_from_the_start_of_the_container(start):
    late = start(life={"started": time.monotonic() - 3600, "listen": 3599, "healthy": 7200})
    assert not late.listening().is_healthy()
    ending = {"started": time.monotonic() - 3600, "exit_after": 3599, "exit_code": 9}
    assert start(life=ending).process.wait(PATIENCE) == 9


def test_a_stub_that_never_listens_can_be_healthy(start):
    worker = start(life={"listen": None, "healthy": 0.1, "probe_hold": 3600})
    assert worker.is_healthy()
    with pytest.raises(ConnectionRefusedError):
        worker.send()


def test_the_stub_exits_with_its_command(start):
    assert start(life={"command": ["sh", "-c", "exit 4"]}).process.wait(PATIENCE) == 4


def test_finish_closes_the_port_and_answers_open_requests(start, backend):
    web = start(life={"sigterm": "finish"}, **calling(backend)).listening()
    request, call = web.send(), backend.accept()[0]
    web.process.terminate()
    assert web.record() == ["engine.listen", {"listening": False}]
    with pytest.raises(subprocess.TimeoutExpired):
        web.process.wait(0.3)
    answer(call)
    assert request.getresponse().status == 200
    assert web.process.wait(PATIENCE) == 0


def test_drop_loses_open_requests_on_any_stop_signal(start, backend):
    web = start(**calling(backend)).listening()
    request = web.send()
    with backend.accept()[0]:
        web.process.send_signal(signal.SIGQUIT)
        assert web.process.wait(PATIENCE) == 0
    with pytest.raises(ConnectionError):
        request.getresponse()


def test_ignore_keeps_serving_after_a_stop_signal(start):
    web = start(life={"sigterm": "ignore"}, takes=[0.2]).listening()
    web.process.terminate()
    assert web.get().status == 200


def test_a_request_that_waits_for_a_worker_is_dropped_when_its_time_is_up(start, backend):
    web = start(**calling(backend, capacity=1)).listening()
    first, call = web.send(), backend.accept()[0]
    with pytest.raises(ConnectionError):
        web.get(timeout="0.05")
    answer(call)
    assert first.getresponse().status == 200


def test_a_probe_waits_for_a_worker(start, backend):
    web = start(life={"queue_timeout": 0.05}, **calling(backend, capacity=1)).listening()
    first, call = web.send(), backend.accept()[0]
    assert not web.is_healthy()
    assert web.record() == ["application.overloaded", {"timeout": 0.05, "queued": 0}]
    answer(call)
    assert first.getresponse().status == 200
    assert web.is_healthy()


def test_a_failed_call_is_retried_and_then_named(start, backend):
    web = start(**calling(backend, retries=1)).listening()
    request = web.send()
    backend.accept()[0].close()
    answer(backend.accept()[0])
    assert request.getresponse().status == 200
    assert web.cause(timeout="0.2") == ["web", "db", "timed out", "", "db"]


@pytest.mark.parametrize(
    ("call", "cause"),
    [
        (Call([HERE]), ["web", "db1", "connection refused", "", "web"]),
        (Call([HERE], is_optional=True), []),
        (Call([HERE, ALSO_HERE], is_kept=True), []),
    ],
)
def test_the_first_cause_is_passed_on_by_a_proxy(start, closed_port, call, cause):
    callees = {HERE: Callee("db1", closed_port), ALSO_HERE: start("db2").listening().callee}
    web = start(calls=[call], callees=callees).listening()
    proxy = start("proxy", callees={HERE: web.callee}).listening()
    assert [proxy.cause(to=f"{HERE}:80") for _ in range(2)] == [cause, cause]


def test_a_proxy_that_polls_follows_a_selector_only_at_its_polls(start):
    blue = start("blue").listening()
    outlook = SwarmView({"live": ["blue"]}, {"live": [("blue", HERE)]})
    settings = {
        "outlook": outlook,
        "sites": {"live": [Call(["live"])]},
        "cached_names": ["live"],
        "callees": {"blue": blue.callee},
    }
    slow, quick = (start("proxy", resolve=every, **settings).listening() for every in (3600, 0.01))
    for proxy in (slow, quick):
        proxy.tell(("outlook", SwarmView({"live": []}, {"live": []})))
    assert wait_for(lambda: quick.cause(to="live:80"))[3] == "proxy knows no task of live"
    assert slow.get(to="live:80").getheader("X-Simswarm-Upstream") == "blue"


def test_a_request_to_a_site_needs_only_the_backend_of_that_site(start, closed_port):
    callees = {HERE: start("shop").listening().callee, ALSO_HERE: Callee("blog", closed_port)}
    sites = {"shop": [Call([HERE])], "blog": [Call([ALSO_HERE])]}
    every_call = [*sites["shop"], *sites["blog"]]
    proxy = start("proxy", calls=every_call, sites=sites, callees=callees).listening()
    refused = ["proxy", "blog", "connection refused", "", "blog"]
    assert proxy.get(to="shop:80").getheader("X-Simswarm-Upstream") == "shop"
    assert proxy.cause(to="blog:80") == refused
    assert proxy.cause() == refused


def test_a_proxy_that_polls_finds_a_guard_by_its_name_and_needs_its_answer(start, backend):
    admin = start("admin").listening()
    proxy = start(
        "proxy",
        outlook=SwarmView(tasks={"admin": [("admin", HERE)]}),
        resolve=3600,
        sites={"admin": [Call([HERE], uses_dns=True), Call(["admin"])]},
        cached_names=["admin"],
        callees={"admin": admin.callee, HERE: Callee("login", backend.getsockname()[1])},
    ).listening()
    request = proxy.send(to="admin:80")
    answer(backend.accept()[0])
    assert request.getresponse().getheader("X-Simswarm-Upstream") == "admin"
    assert proxy.cause(to="admin:80", timeout="0.2")[:3] == ["proxy", "login", "timed out"]


@pytest.mark.parametrize(("uses_dns", "upstream"), [(False, "old"), (True, "new")])
def test_a_stub_that_resolves_once_keeps_only_its_cached_names(start, uses_dns, upstream):
    callees = {HERE: start("old").listening().callee, ALSO_HERE: start("new").listening().callee}
    proxy = start(
        "proxy",
        outlook=SwarmView({"live": [HERE]}),
        resolve="once",
        sites={"live": [Call(["live"], uses_dns=uses_dns)]},
        cached_names=[] if uses_dns else ["live"],
        callees=callees,
    ).listening()
    proxy.tell(("outlook", SwarmView({"live": [ALSO_HERE]})))
    proxy.tell(("unhealthy", None))  # Its effect shows that the command before it has arrived.
    wait_for(lambda: not proxy.is_healthy())
    assert proxy.get(to="live:80").getheader("X-Simswarm-Upstream") == upstream


def test_a_stub_that_resolves_once_exits_if_a_name_that_it_never_calls_is_unknown(start):
    outlook = SwarmView({"blog": []})
    proxy = start("proxy", outlook=outlook, resolve="once", cached_names=[HERE, "blog"])
    assert proxy.process.wait(PATIENCE) == 1
    fields = {"name": "blog", "effect": "exit", "error": "unknown host"}
    assert proxy.record() == ["application.needs", fields]


@pytest.mark.parametrize("effect", ["exit", "unhealthy"])
def test_the_stub_requires_its_dependencies_to_respond(start, closed_port, effect):
    needs = {"needs_to_start" if effect == "exit" else "needs_for_health": [HERE]}
    assert start(callees={HERE: start("db").listening().callee}, **needs).listening().is_healthy()
    web = start(callees={HERE: Callee("db", closed_port)}, **needs)
    if effect == "exit":
        assert web.process.wait(PATIENCE) == 1
    else:
        assert not web.listening().is_healthy()
    fields = {"name": HERE, "effect": effect, "error": "connection refused"}
    assert web.record() == ["application.needs", fields]
