"""Time, simulation control and recordings of `simswarm serve`."""

import asyncio
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

import simswarm
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Event
from simswarm.serve.session import MAX, Session
from simswarm.swarm.base.time import SECOND
from tests.serve.served import served, served_in_thread


def test_at_max_time_stands_still_until_a_client_polls(server):
    before = server.get("/simswarm/status")["time"]
    time.sleep(0.2)
    assert server.get("/simswarm/status")["time"] == before
    server.get("/tasks")
    assert server.get("/simswarm/status")["time"] == pytest.approx(before + 0.5)


@pytest.mark.slow
def test_time_never_runs_ahead_of_its_factor():
    with served(speed="20x") as server:
        start, first = time.monotonic(), server.get("/simswarm/status")["time"]
        while server.get("/simswarm/status")["time"] < first + 30:
            assert time.monotonic() - start < 25, "no faster than real time"
            time.sleep(0.05)
        assert time.monotonic() - start > 0.5  # 1.5 s, less the lag that it may catch up


def test_each_socket_responds_as_its_node_and_the_main_one_survives_m1(server):
    assert server.get("/info", "w2")["Name"] == "w2"
    assert server.send("GET", "/nodes", node="w2").status == 503
    server.inject(crash="m1", id="outage", **{"for": "1m"})
    with pytest.raises(ConnectionRefusedError):
        server.connect("m1")
    assert server.advance("55s")["leader"] in ("m2", "m3")
    assert server.get("/nodes/m1")["ManagerStatus"]["Reachability"] == "unreachable"
    assert "down already" in server.inject(crash="m1")["warnings"][0]
    server.advance("30s")
    assert server.get("/info")["Name"] == "m1"


def test_a_manager_without_a_quorum_refuses_reads(server):
    server.inject(partition="m3", id="cut")
    server.advance("1m")
    answer = server.send("GET", "/nodes", node="m3")
    assert (answer.status, "does not have a leader" in answer.body["message"]) == (500, True)
    server.inject(heal="cut")
    server.advance("1m")
    assert len(server.get("/nodes", "m3")) == 6


@pytest.mark.parametrize(
    ("path", "body", "text"),
    [
        ("inject", {"crahs": "m1"}, "crash"),
        ("inject", {"crash": "m1", "after": "nothing"}, "no event has the id"),
        ("inject", {"crash": "m1", "when": "services.nosuch.running > 1"}, "no service 'nosuch'"),
        ("inject", {"deploy": "/etc/passwd"}, "is not read"),
        ("advance", {"by": "soon"}, "soon"),
        ("advance", {}, "until: converged"),
    ],
)
def test_invalid_simulation_control_requests_are_explained(server, path, body, text):
    answer = server.send("POST", f"/simswarm/{path}", body)
    assert answer.status == 400
    assert text in answer.body["message"]


def test_the_trace_is_sent_as_it_grows_and_can_be_resumed(server):
    path = "/simswarm/trace?kind=process.*e&node=w3"
    with closing(server.connect()) as connection:
        connection.request("GET", path)
        with connection.getresponse() as stream:
            server.inject(pause="w3", **{"for": "1ms"})
            id, data = (stream.readline().split(maxsplit=1)[1].strip() for _ in range(2))
    assert json.loads(data)["kind"] == "process.pause"
    rest = server.send("GET", f"{path}&follow=0", headers={"Last-Event-ID": id}).body
    assert (b"process.pause" in rest, b"process.resume" in rest) == (False, True)


def test_a_misspelt_trace_kind_is_a_bad_request(server):
    response = server.send("GET", "/simswarm/trace?follow=0&kind=task.stat")
    assert response.status == 400
    assert "did you mean 'task.state'?" in response.body["message"]


def test_a_fork_starts_equal_and_goes_its_own_way(server):
    server.create("forked", replicas=6)
    digest = server.converge()["digest"]
    fork = server.post("/simswarm/fork")
    name = Path(fork["socket"]).stem
    assert fork["digest"] == digest
    assert server.get("/containers/json", name)
    server.ok("DELETE", "/services/forked", node=name)
    assert server.send("GET", "/services/forked", node=name).status == 404
    assert server.send("GET", "/services/forked").status == 200


@pytest.mark.slow
@pytest.mark.parametrize("speed", ["max", "5"])
def test_a_session_with_concurrent_requests_replays_to_the_same_digest(tmp_path, speed):
    file = tmp_path / "session.yaml"

    def work(number):
        server.post("/secrets/create", {"Name": f"s{number}", "Data": "aHVudGVyMg=="})
        server.create(f"job{number}", "sh", "-c", "echo hi; sleep 20; exit 1")
        server.advance("4s")
        server.send("GET", f"/services/job{number}/logs?stdout=1")
        # A pause fails if it overlaps another one on its node, but faults of links may overlap.
        server.inject(link={"from": "random(workers)", "latency": "5ms"}, **{"for": "2s"})

    with served("--record", file, speed=speed) as server:
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(work, range(8)))
        server.inject(docker="service scale job1=3")
        server.inject(
            deploy={"stack": {"version": "3", "services": {"a": {"image": "a"}}}, "name": "x"}
        )
        server.inject(join="w9")
        server.inject(crash="leader", at=f"{int(server.advance('5s')['time']) + 60}s")
        server.advance("90s")
    again = simswarm.run(file)
    assert f"x-digest: {again.digest}\n" in file.read_text()
    assert (again.verdict, len(again.result["services"])) == ("pass", 9)
    assert len(list(again.trace.records("process.crash"))) == 1
    calls = (event.call.request for event in again.scenario.events if event.call)
    assert all(b"hunter2" not in getattr(getattr(call, "spec", ""), "data", b"") for call in calls)
    assert file.stat().st_mode & 0o777 == 0o600


@pytest.mark.slow
def test_injected_events_with_every_trigger_fire_and_replay(tmp_path):
    file = tmp_path / "session.yaml"
    with served("--set", "cluster.managers=1", "--record", file) as server:
        server.advance("10s")
        server.create("web", replicas=2)
        server.inject(id="up", when="services.web.running == 2", pause="w1", **{"for": "1s"})
        server.inject(after="up + 3s", pause="w2", **{"for": "1s"})
        server.inject(every={"period": "6s", "times": 2}, pause="w3", **{"for": "1s"})
        server.inject(every={"period": "1m", "start": "1s", "times": 1}, note="at once")
        server.inject(when="time > 5", crash="m1")  # true at the start is no edge
        server.advance("20s")
        lines = server.get("/simswarm/trace?follow=0&kind=process.pause").splitlines()
    records = [json.loads(line[5:]) for line in lines if line.startswith(b"data:")]
    assert [record["node"] for record in records] == ["w1", "w2", "w3", "w3"]
    assert records[1]["t"] - records[0]["t"] == pytest.approx(3)
    assert "crash" not in file.read_text()
    assert f"x-digest: {simswarm.run(file).digest}\n" in file.read_text()


@pytest.mark.parametrize("is_in_file", [True, False])
@pytest.mark.slow
def test_a_crash_at_the_instant_of_a_step_is_ordered_as_in_the_replay(is_in_file):
    with closing(Session(load_scenario("simswarm: 1\nseed: 1\n"), MAX)) as probe:
        probe.runner.advance(10 * SECOND)
        steps = probe.world.steps
        while probe.world.steps == steps:
            probe.world.env.step()
        tie = probe.world.t
    events = f"[{{at: {tie}ns, crash: all}}]" if is_in_file else "[]"
    with closing(Session(load_scenario(f"simswarm: 1\nevents: {events}\n"), MAX)) as session:
        session.runner.advance(tie - (10 if is_in_file else 1))
        action = {"note": "just before"} if is_in_file else {"crash": "all"}
        session.inject(Event.model_validate({"at": "0s", **action}))
        session.runner.advance(15 * SECOND)
        assert simswarm.run(session.recording()).digest == session.world.digest


def test_a_simulation_that_is_behind_lets_a_request_finish_between_two_turns(monkeypatch):
    turns = []

    async def answer(session):
        clock = asyncio.create_task(session.run())
        session.has_new_request = True
        for _ in range(5):  # the rounds of the event loop that a request needs
            await asyncio.sleep(0)
        clock.cancel()

    with closing(Session(load_scenario("simswarm: 1\n"), 1)) as session:
        monkeypatch.setattr("simswarm.serve.session.TURN_SECONDS", 3600)
        monkeypatch.setattr(session, "_run_time_slice", lambda: turns.append(1) or True)
        asyncio.run(answer(session))
    assert len(turns) == 1


def test_the_clock_advances_even_if_every_turn_exceeds_the_lag_limit(monkeypatch):
    with closing(Session(load_scenario("simswarm: 1\ncluster: {managers: 1}"), 1)) as session:
        real_times = count(time.monotonic() + 60, 60)
        slow_host = SimpleNamespace(monotonic=lambda: next(real_times))
        monkeypatch.setattr("simswarm.serve.session.time", slow_host)
        for _ in range(3):
            before = session.now
            session._run_time_slice()
            assert before < session.now < before + SECOND


def test_a_session_with_random_faults_replays():
    text = "simswarm: 1\nnemesis: {between: 1s..30s, every: 4s, for: 3s}\n"
    with closing(Session(load_scenario(text), MAX)) as session:
        session.runner.advance(10 * SECOND)
        session.inject(Event.model_validate({"at": "0s", "crash": "random(workers)"}))
        session.runner.advance(40 * SECOND)
        assert simswarm.run(session.recording()).digest == session.world.digest


@pytest.mark.slow
def test_a_node_that_is_down_keeps_its_id_and_the_records_of_its_tasks():
    with served_in_thread() as server:
        server.create("web", replicas=6)
        server.converge()
        server.inject(crash="m3")
        managers = server.get("/info")["Swarm"]["RemoteManagers"]
        assert server.get("/nodes/m3")["ID"] in [item["NodeID"] for item in managers]
        lines = server.get("/simswarm/trace?follow=0&kind=task.state&node=m3").splitlines()
    records = [json.loads(line[5:]) for line in lines if line.startswith(b"data:")]
    assert {record["assigned"] for record in records} == {"m3"}
