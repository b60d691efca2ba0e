"""`inject` refuses events that name files, and returns 200 only if an event took effect."""

import pytest

import simswarm
from tests.serve.served import served

WEB = {"web": {"image": "app:1"}}
CREATE = "service create --name e --env-file /etc/hostname app:1"


@pytest.mark.parametrize(
    "event",
    [
        {"docker": CREATE},
        {"docker": CREATE, "at": "1h"},
        {"docker": {"command": CREATE, "payload": 7}},
        {"docker": {"command": CREATE, "unreadable": "no"}},
        {"docker": "config create c /etc/hostname"},
        {"docker": "secret create s -"},
        {"docker": "stack deploy --compose-file=stack.yml shop"},
        {"docker": "swarm ca --rotate --ca-cert a.pem --ca-key b.pem"},
        {"docker": "swarm update --external-ca protocol=cfssl,url=https://x,cacert=a.pem"},
        {
            "docker": {
                "command": "stack config -c -",
                "stack": {"services": WEB, "configs": {"c": {"file": "c"}}},
            }
        },
        {"deploy": {"services": WEB, "secrets": {"s": {"file": "/etc/hostname"}}}},
        {"deploy": {"services": {"web": {"image": "app:1", "env_file": "/etc/hostname"}}}},
    ],
)
def test_an_event_that_names_a_file_is_refused_and_not_recorded(server, event):
    before = server.get("/simswarm/save")
    assert server.send("POST", "/simswarm/inject", event).status == 400
    assert server.get("/simswarm/save") == before


@pytest.mark.parametrize(
    ("event", "status", "text"),
    [
        ({"docker": "service scale nosuch=3"}, 409, "nosuch"),
        ({"scale": {"nosuch": 3}}, 409, "nosuch"),
        ({"rollback": "nosuch"}, 409, "nosuch"),
        ({"leave": "m1"}, 409, "manager"),
        ({"restart": "w1"}, 409, "w1 is up"),
        (
            {"container": {"target": "nosuch.1", "exit": 1}},
            409,
            "the container nosuch.1 is not running",
        ),
        ({"crash": "w9"}, 400, "no node 'w9'"),
        ({"crash": ["w1", "w9"]}, 400, "no node 'w9'"),
        ({"partition": [["m1"], ["w9"]], "at": "1h"}, 400, "no node 'w9'"),
    ],
)
def test_an_event_that_fails_is_an_error(server, event, status, text):
    answer = server.send("POST", "/simswarm/inject", event)
    assert answer.status == status
    assert text in answer.body["message"]


def test_a_change_of_an_image_that_no_service_uses_gets_a_warning(server):
    server.inject(docker="service create --detach --name user used:1")
    change = {"image": {"typo:1": {"pull": "1s"}, "used:1": {"pull": "1s"}}}
    answer = server.send("POST", "/simswarm/inject", change | {"may_fail": True})
    assert answer.body["warnings"] == ["no service currently uses the image typo:1"]


def test_the_status_lists_planned_events_that_have_failed(server):
    soon = server.get("/simswarm/status")["time"] + 2
    server.inject(scale={"later": 3}, at=f"{soon:.0f}s")
    assert "later" in server.advance("4s")["failures"][-1]


@pytest.mark.slow
def test_a_recording_has_failed_events_and_only_the_variables_that_are_used(tmp_path):
    (tmp_path / "prod.env").write_text("TAG=7\nUNUSED=nobody-asks\n")
    file = tmp_path / "session.yaml"
    with served("--record", file, "--env-file", tmp_path / "prod.env") as server:
        assert server.send("POST", "/simswarm/inject", {"scale": {"nosuch": 3}}).status == 409
        server.inject(deploy={"services": {"web": {"image": "app:${TAG}"}}})
        image = server.get("/services/web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
        assert image.startswith("app:7")
    assert "nobody-asks" not in file.read_text()
    assert simswarm.run(file).result["recorded_digest"]["outcome"] == "same"


def test_the_size_of_a_secret_is_limited(server):
    files = {"secret": {"key": {"sha256": "abcdef", "size": 5_000_000_000_000}}}
    stack = {"services": WEB, "secrets": {"key": {"file": "key"}}, "x-simswarm": {"files": files}}
    response = server.send("POST", "/simswarm/inject", {"deploy": stack})
    assert response.status == 400
    assert "at most 2,000,000 bytes" in str(response)
