"""A task's container can be used as soon as the task names it, and shows the task's settings."""

import pytest

from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


def wait_for_container(server):
    """Return the id of the only task's container at the first moment at which it has one."""
    while True:
        for task in server.get("/tasks"):
            if id := task["Status"].get("ContainerStatus", {}).get("ContainerID"):
                assert task["Status"]["State"] != "running"
                return id
        server.advance("20ms")


@pytest.mark.parametrize(
    ("action", "body", "status"), [("exec", {"Cmd": ["true"]}, 201), ("stop", None, 204)]
)
def test_a_request_about_a_starting_container_waits_for_its_start(action, body, status):
    with served_in_thread(managers=1, workers=0, speed=0) as server:
        server.create("web")
        id = wait_for_container(server)
        while server.get("/tasks")[0]["Status"]["State"] != "starting":
            server.advance("20ms")
        server.advance("20ms")
        assert server.send("POST", f"/containers/{id}/{action}", body).status == status


def test_a_container_shows_its_stop_signal():
    with served_in_thread(managers=1, workers=0) as server:
        server.create("web", StopSignal="SIGHUP")
        server.converge()
        (container,) = server.get("/containers/json")
        details = server.get(f"/containers/{container['Id']}/json")
    assert details["Config"]["StopSignal"] == "SIGHUP"
