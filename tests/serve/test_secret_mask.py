"""Tests that recordings of `serve` contain no secret, while clients still see the real values."""

from contextlib import closing

import pytest

from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.model.secrets_configs import fingerprint
from simswarm.testing import DockerSwarm
from tests.serve.saved_files import replay_and_decode
from tests.serve.served import client_of, served

SCENARIO = """\
simswarm: 1
name: shop
cluster: {managers: 1, workers: 0}
env: {DB_PASSWORD: from-scenario}
stack:
  services:
    old: {image: app, environment: ["DB_PASSWORD=${DB_PASSWORD}", API_KEY=literal]}
"""


def update(server, name, **container):
    """Send a service's spec back with changes, as clients do. Return its number of tasks."""
    service = server.get(f"/services/{name}")
    service["Spec"]["TaskTemplate"]["ContainerSpec"] |= container
    server.post(f"/services/{name}/update?version={service['Version']['Index']}", service["Spec"])
    server.advance("30s")
    return sum(task["ServiceID"] == service["ID"] for task in server.get("/tasks"))


@pytest.mark.slow
def test_a_recording_has_no_secret_and_replays_the_same_updates(tmp_path):
    file, scenario = tmp_path / "session.yaml", tmp_path / "shop.yaml"
    scenario.write_text(SCENARIO)
    env = ["POSTGRES_PASSWORD=first-pw", "URL=redis://me:url-pw@cache", "MODE=plain-value"]
    script = "echo $POSTGRES_PASSWORD first-pw --password=flag-pw; sleep 9999"
    with served(scenario, "--record", file) as server:
        server.create("db", "sh", "-c", script, Env=env, Labels={"note": "first-pw"})
        server.advance("10s")
        logs = server.get("/services/db/logs?stdout=1")
        assert b"first-pw first-pw --password=flag-pw" in logs
        container = server.get('/containers/json?filters={"label":["note=first-pw"]}')[0]["Id"]
        assert set(env) <= set(server.get(f"/containers/{container}/json")["Config"]["Env"])
        assert (update(server, "db"), update(server, "old")) == (1, 1)
        assert update(server, "db", Env=["POSTGRES_PASSWORD=second-pw"]) == 2
        server.inject(docker="service update --env-add POSTGRES_PASSWORD=second-pw db")
        assert update(server, "db") == 2
        server.inject(update={"service": "db", "env": {"API_TOKEN": "third-pw"}})
        assert update(server, "db") == 3
        shown = server.get("/services/db")["Spec"]["TaskTemplate"]["ContainerSpec"]
        assert sorted(shown["Env"]) == ["API_TOKEN=third-pw", "POSTGRES_PASSWORD=second-pw"]
        service = {"image": "app", "environment": {"SECRET": "stack-pw"}}
        server.inject(deploy={"stack": {"services": {"a": service}}, "name": "x"})
        server.post("/containers/create", {"Image": "app:1", "Env": ["PASSWORD=run-pw"]})
        server.post("/secrets/create", {"Name": "s", "Data": "ZmlsZS1wdw=="})
    _, saved = replay_and_decode(file.read_text(), tmp_path)
    assert "MODE=plain-value" in saved  # The search sees into requests.
    for secret in ("first", "second", "third", "url", "flag", "stack", "run", "file"):
        assert f"{secret}-pw" not in saved


@pytest.mark.slow
def test_a_template_in_a_secret_variable_is_still_validated_and_expanded():
    with closing(DockerSwarm(speed="max")) as swarm:
        server = client_of(swarm)
        container = {"Image": "app:1", "Env": ["PASSWORD=pa{{ss"]}
        spec = {"Name": "bad", "TaskTemplate": {"ContainerSpec": container}}
        assert server.send("POST", "/services/create", spec).status == 400
        server.create("a", "sh", "-c", "echo $KEY; sleep 99", Env=["KEY=top-{{.Task.Slot}}"])
        server.advance("10s")
        assert b"top-1\n" in server.get("/services/a/logs?stdout=1")


def test_secrets_with_the_same_fingerprint_stay_different():
    first, second = "pw1155", "pw3830"
    assert fingerprint(first.encode()) == fingerprint(second.encode())
    mask = SecretMask(SecretKey())
    masked = [mask.add_variable("PASSWORD", secret) for secret in (first, second)]
    assert mask.reveal(masked) == [first, second]
