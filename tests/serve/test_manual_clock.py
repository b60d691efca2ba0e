"""The manual clock of `simswarm serve`, and the timestamps that clients see."""

import json
import random
import time
from contextlib import closing

import pytest

import simswarm
from simswarm.docker.units import parse_rfc3339
from simswarm.serve.timestamps import Timestamps
from simswarm.swarm.base.time import HOUR, SECOND
from simswarm.testing import SimulationControlError
from tests.serve.served import client_of

TICKING = ("sh", "-c", "while true; do echo tick; sleep 1; done")
LOGS = "/services/web/logs?stdout=1&timestamps=1"


@pytest.fixture
def api(docker_swarm):
    return client_of(docker_swarm)


def unix(instant):
    return f"{instant // SECOND}.{instant % SECOND:09}"


def events(api, since, until):
    body = api.get(f"/events?since={unix(since)}&until={unix(until)}") or b""
    return [body] if isinstance(body, dict) else [json.loads(line) for line in body.splitlines()]


def test_a_time_in_the_past_is_refused(docker_swarm, api):
    docker_swarm.advance(until="10s")
    docker_swarm.advance(until="10s")
    answer = api.send("POST", "/simswarm/advance", {"until": "4s"})
    assert answer.status == 409
    assert "can't advance until 4s: the clock is already at 10s" in answer.body["message"]
    assert docker_swarm.now == 10


def test_reads_and_streams_change_nothing_and_a_write_takes_its_latency(docker_swarm, api):
    api.create("web", *TICKING, replicas=2)
    assert 0 < docker_swarm.now < 0.2
    docker_swarm.advance("10s")
    before = docker_swarm.status(), api.get("/simswarm/save")
    with closing(api.connect()) as first, closing(api.connect()) as second:
        first.request("GET", "/events")
        second.request("GET", f"{LOGS}&follow=1&tail=0")
        for path in ("/tasks", "/tasks", "/info", "/nodes", LOGS, "/events?until=1"):
            api.get(path)
        time.sleep(0.1)
        assert (docker_swarm.status(), api.get("/simswarm/save")) == before
        docker_swarm.advance("1s")
        with second.getresponse() as logs:
            assert logs.readline().endswith(b" tick\n")


def test_without_a_quorum_a_read_fails_at_once_and_a_write_takes_time(docker_swarm, api):
    docker_swarm.inject({"crash": ["m1", "m2"]})
    for text in ("deadline exceeded", "does not have a leader"):
        before = docker_swarm.now
        assert text in api.send("GET", "/nodes").body["message"]
        assert docker_swarm.now == before
        assert api.send("POST", "/secrets/create", {"Name": "a", "Data": "eA=="}).status >= 500
        assert docker_swarm.now > before
        docker_swarm.advance("30s")


def test_a_container_follows_its_command_during_an_advance(docker_swarm, api):
    id = api.post("/containers/create", {"Image": "app:1", "Cmd": TICKING})["Id"]
    api.post(f"/containers/{id}/start")
    docker_swarm.advance("9.5s")
    assert api.get(f"/containers/{id}/logs?stdout=1").count(b"tick") == 10


@pytest.mark.parametrize("speed", [0, 10, "max"])
@pytest.mark.slow
def test_timestamps_stay_and_work_as_cursors(docker_swarm, api, speed):
    api.create("web", "sh", "-c", "echo one; sleep 5; echo two; sleep 9999")
    docker_swarm.advance("30s")
    docker_swarm.set_speed(speed)
    start = time.time_ns()
    api.post("/secrets/create", {"Name": "a", "Data": "eA=="})
    api.post("/networks/create", {"Name": "local"})
    end = time.time_ns()

    def everything():
        return api.get("/tasks"), api.get("/secrets"), api.get(LOGS), events(api, start, end)

    seen = everything()
    docker_swarm.inject({"clock": {"target": "all", "jump": "5s"}})
    docker_swarm.advance("1m")
    assert everything() == seen
    secret, network = seen[-1]
    assert (secret["Type"], network["Type"]) == ("secret", "network")
    assert events(api, secret["timeNano"], secret["timeNano"]) == [secret]
    assert events(api, secret["timeNano"] + 1, end) == [network]
    second = parse_rfc3339(seen[2][-len(b"2026-01-01T00:00:00.000000000Z two\n") : -5].decode())
    assert api.get(f"{LOGS}&since={unix(second)}").count(b"Z ") == 1
    assert api.get(f"{LOGS}&since={unix(second + 1)}") is None
    assert simswarm.run(api.get("/simswarm/save").decode()).verdict == "pass"


def test_the_logs_of_a_dead_node_are_reported_as_missing(docker_swarm, api):
    api.create("web", *TICKING, replicas=6)
    docker_swarm.advance("10s")
    docker_swarm.inject({"crash": "w1"})
    logs = api.get(f"{LOGS}&tail=1")
    assert logs.count(b"tick") == 5
    assert f"node {api.get('/nodes/w1')['ID']} is not available".encode() in logs


def test_the_clock_starts_and_stops_while_serving(docker_swarm):
    docker_swarm.set_speed(100)
    while docker_swarm.now < 1:
        time.sleep(0.01)
    docker_swarm.set_speed(0)
    stopped = docker_swarm.now
    time.sleep(0.1)
    assert docker_swarm.now == stopped
    with pytest.raises(SimulationControlError, match="between 0 and"):
        docker_swarm.set_speed(-1)


def test_the_past_is_not_backdated_once_it_was_shown(docker_swarm, api):
    api.get("/nodes")
    with pytest.raises(SimulationControlError, match="has seen a timestamp"):
        docker_swarm.backdate()


def test_no_history_of_the_two_clocks_moves_a_timestamp_or_breaks_their_order():
    rng, real, wall, shown, ahead = random.Random(1), 100 * HOUR, HOUR, {}, {}
    timestamps = Timestamps(wall, lambda: real)
    for _ in range(3000):
        real += rng.choice((0, 1000, 10**6, 10**9))
        if rng.random() < 0.1:
            timestamps.resume(wall)
        wall += rng.choice((0, 1, 10**6, 10**10))
        timestamps.record_progress(wall)
        if rng.random() < 0.2:
            past = wall - rng.choice((0, 1, rng.randrange(10**7), rng.randrange(10**11)))
            assert shown.setdefault(past, timestamps.to_client_time(past)) <= real + 1000
        if rng.random() < 0.01:
            ahead[wall + 7777] = timestamps.to_client_time(wall + 7777)
    assert {at: timestamps.to_client_time(at) for at in shown | ahead} == shown | ahead
    assert [shown[at] for at in sorted(shown)] == sorted(shown.values())
