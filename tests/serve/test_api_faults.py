"""Faults of the Engine API, the sockets of dead nodes, and the log of requests."""

import http.client
import json
import select
from contextlib import closing, contextmanager

import pytest

from simswarm.testing import SimulationControlError
from tests.serve.served import client_of

pytestmark = pytest.mark.simswarm(managers=1, workers=1)
SECRET = {"Name": "key", "Data": "eA=="}


@pytest.fixture
def api(docker_swarm):
    return client_of(docker_swarm)


@contextmanager
def stream(api, path, node="docker"):
    with closing(api.connect(node)) as connection:
        connection.request("GET", path)
        with connection.getresponse() as response:
            yield response


def is_silent(connection):
    return not select.select([connection.sock], [], [], 0.1)[0]


@pytest.mark.parametrize(
    ("when", "error", "secrets"),
    [
        ("before", ConnectionError, 0),
        ("after", ConnectionError, 1),
        ("during", http.client.IncompleteRead, 1),
    ],
)
def test_a_connection_is_cut_before_or_after_the_write(docker_swarm, api, when, error, secrets):
    docker_swarm.fail("cut", method="POST", when=when)
    with pytest.raises(error):
        api.send("POST", "/secrets/create", SECRET)
    assert len(api.get("/secrets")) == secrets
    assert docker_swarm.requests[0].fault == "cut"


def test_an_error_meets_the_chosen_requests_and_all_are_logged(docker_swarm, api):
    docker_swarm.fail("error", path="/node*", status=502, message="no", skip=1, times=2)
    docker_swarm.fail("error", method="post", when="after", times="always")
    paths = ["/nodes", "/tasks", "/v1.41/nodes?all=1", "/nodes/m1", "/nodes", "/nosuch"]
    statuses = [api.send("GET", path).status for path in paths]
    assert statuses == [200, 200, 502, 502, 200, 404]
    assert api.send("POST", "/secrets/create", SECRET, node="m1").status == 500
    assert [request.status for request in docker_swarm.requests] == [*statuses, 500]
    third, last = docker_swarm.requests[2], docker_swarm.requests[-1]
    assert (third.path, third.query, last.body, last.node) == ("/nodes", {"all": "1"}, SECRET, "m1")
    assert api.get("/simswarm/requests")[2]["fault"] == "error"
    assert len(api.get("/secrets")) == 1


def test_a_request_hangs_until_its_fault_is_over(docker_swarm, api):
    docker_swarm.fail("hang", path="/secrets/create")
    with closing(api.connect()) as connection:
        connection.request("POST", "/secrets/create", json.dumps(SECRET))
        assert is_silent(connection)
        assert api.get("/secrets") == []
        docker_swarm.clear_faults()
        with connection.getresponse() as response:
            assert response.status == 201
    docker_swarm.fail("hang", duration="10ms")
    assert len(api.get("/secrets")) == 1


def test_open_and_new_streams_end_or_are_cut(docker_swarm, api):
    with stream(api, "/events") as events:
        docker_swarm.fail("end", path="/events", times=2)
        assert events.read() == b""
    assert api.send("GET", "/events").status == 200
    with stream(api, "/events") as events:
        docker_swarm.fail("cut", when="during")
        with pytest.raises(http.client.IncompleteRead):
            events.read()


def test_connections_are_refused_while_simulation_control_works(docker_swarm, api):
    with stream(api, "/events") as events:
        docker_swarm.fail("refuse")
        with pytest.raises(http.client.IncompleteRead):
            events.read()
    for node in ("docker", "w1"):
        with pytest.raises(ConnectionRefusedError):
            api.connect(node)
    docker_swarm.advance("1s")
    docker_swarm.clear_faults()
    assert api.get("/_ping") == b"OK"


def test_a_dead_node_refuses_connections_and_a_paused_one_lets_them_hang(docker_swarm, api):
    with stream(api, "/events", "w1") as events:
        docker_swarm.inject({"crash": "w1", "for": "5s"})
        with pytest.raises(http.client.IncompleteRead):
            events.read()
    with pytest.raises(ConnectionRefusedError):
        api.connect("w1")
    docker_swarm.advance("1m")
    docker_swarm.inject({"pause": "w1", "for": "1s"})
    with closing(api.connect("w1")) as connection:
        connection.request("GET", "/_ping")
        assert is_silent(connection)
        docker_swarm.advance("1s")
        with connection.getresponse() as response:
            assert response.read() == b"OK"
    api.inject(crash="m1")
    with pytest.raises(ConnectionError):
        api.get("/_ping")
    assert api.get("/simswarm/status")["leader"] is None


def test_a_wrong_fault_is_explained(docker_swarm):
    for kind, options, text in [
        ("drop", {}, "expected one of refuse"),
        ("refuse", {"path": "/nodes"}, "doesn't accept 'path'"),
        ("error", {"status": 99}, "status"),
        ("error", {"when": "during"}, "before or after"),
        ("cut", {"path": "/v1.41/nodes"}, "without the API version"),
        ("cut", {"node": "w9"}, "no node w9"),
        ("hang", {"duration": "soon"}, "duration"),
    ]:
        with pytest.raises(SimulationControlError, match=text):
            docker_swarm.fail(kind, **options)
