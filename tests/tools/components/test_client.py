"""Docker command lines on a swarm without Raft."""

from __future__ import annotations

from tools.components.client import service_commands


def test_lines_show_what_they_print_and_change():
    lines = [
        "docker service create --name web --network front nginx:1.27",
        "docker service scale web=3 api=1",
        "docker node update --availability drain w1",
    ]
    first, second, third = service_commands({"lines": lines})["steps"]
    assert first["stdout"] == "<id of web>"
    template = first["objects"]["service web"]["TaskTemplate"]
    assert template["Networks"] == [{"Target": "<id of front>"}]
    assert second["exit"] == 1
    assert second["stdout"] == "web scaled to 3"
    assert second["objects"]["service web"]["Mode"] == {"Replicated": {"Replicas": 3}}
    assert third["objects"]["node w1"]["Availability"] == "drain"


def test_a_secret_is_shown_as_it_was_sent():
    (step,) = service_commands({"lines": ["docker secret create pw f"], "files": {"f": "x"}})[
        "steps"
    ]
    assert step["objects"] == {"secret pw": {"Name": "pw", "Labels": {}, "Data": "eA=="}}
