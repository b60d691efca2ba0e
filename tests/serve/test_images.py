"""The registry, and the images and volumes of a node, through the Engine API."""

import json
import time
from urllib.parse import quote

import pytest

import simswarm
from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server():
    with served_in_thread(managers=1, workers=0, speed=0) as server:
        yield server


def filters(**given):
    return "?filters=" + quote(json.dumps({key: [value] for key, value in given.items()}))


def tags(server, **given):
    images = server.get("/images/json" + filters(**given))
    return sorted(tag for image in images for tag in image["RepoTags"] or ())


def digest(server, name):
    return server.get(f"/distribution/{name}/json")["Descriptor"]["digest"]


def events(server, kind):
    body = server.get(f"/events{filters(type=kind)}&since=0&until={time.time():.9f}")
    found = [body] if isinstance(body, dict) else map(json.loads, body.splitlines())
    return [event["Action"] for event in found]


def test_an_updater_finds_that_a_tag_has_moved(server):
    server.inject(docker="service create --name updated moving:1")
    pinned = server.get("/services/updated")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
    assert pinned == f"moving:1@{digest(server, 'moving:1')}"
    assert b"Downloaded newer image" in server.post("/images/create?fromImage=moving&tag=1")
    assert b"Image is up to date" in server.post("/images/create?fromImage=moving&tag=1")
    old = server.get("/images/moving:1/json")["Id"]

    server.inject(push={"moving:1": {}})
    assert not pinned.endswith(digest(server, "moving:1"))
    assert b"Downloaded newer image" in server.post("/images/create?fromImage=moving&tag=1")
    assert old in [one["Id"] for one in server.get("/images/json" + filters(dangling="true"))]
    assert tags(server, since=old, reference="mov*") == ["moving:1"]
    assert tags(server, before=old) == []

    server.inject(registry={"down": True})
    assert server.send("GET", "/distribution/moving:1/json").status == 500
    assert server.send("POST", "/images/create?fromImage=moving&tag=1").status == 500
    server.inject(registry={"down": False})


def test_an_image_is_removed_with_its_last_tag_unless_a_container_has_it(server):
    container = server.post("/containers/create", {"Image": "shop/tool:1"})["Id"]
    id = server.get("/images/shop/tool:1/json")["Id"]
    server.post("/images/shop/tool:1/tag?repo=copy&tag=2")
    assert tags(server, reference="*/to?l") == ["shop/tool:1"]
    assert tags(server, reference="shop*") == []
    assert "multiple repositories" in server.send("DELETE", f"/images/{id[7:19]}").body["message"]
    assert server.ok("DELETE", "/images/copy:2") == [{"Untagged": "copy:2"}]
    assert "(must force)" in server.send("DELETE", "/images/shop/tool:1").body["message"]
    server.post(f"/containers/{container}/start")
    answer = server.send("DELETE", f"/images/{id}?force=1")
    assert (answer.status, "cannot be forced" in answer.body["message"]) == (409, True)
    assert [
        image["Containers"] for image in server.get("/system/df")["Images"] if image["Id"] == id
    ] == [1]

    server.post(f"/containers/{container}/stop")
    assert server.post("/containers/prune")["ContainersDeleted"] == [container]
    assert {"Deleted": id} not in (server.post("/images/prune")["ImagesDeleted"] or ())
    assert {"Deleted": id} in server.post("/images/prune" + filters(dangling="false"))[
        "ImagesDeleted"
    ]
    assert server.send("GET", f"/images/{id}/json").status == 404


def test_a_volume_stays_until_it_is_pruned(server):
    def names(**given):
        return [volume["Name"] for volume in server.get("/volumes" + filters(**given))["Volumes"]]

    server.post("/volumes/create", {"Name": "spare", "Labels": {"keep": ""}})
    server.create("db", Mounts=[{"Type": "volume", "Source": "data", "Target": "/data"}])
    server.advance("5s")
    assert (names(dangling="true"), names(dangling="false")) == (["spare"], ["data"])
    assert [volume["UsageData"]["RefCount"] for volume in server.get("/system/df")["Volumes"]] == [
        0,
        1,
    ]
    assert server.send("DELETE", "/volumes/data").status == 409
    assert events(server, "volume") == ["create", "create", "mount"]
    assert "pull" in events(server, "image")
    server.ok("DELETE", "/services/db")
    server.advance("10s")
    pruned = server.post("/v1.41/volumes/prune" + filters(**{"label!": "keep"}))
    assert (pruned["VolumesDeleted"], names()) == (["data"], ["spare"])


def test_a_removed_image_is_pulled_again_in_the_replay_too(server, tmp_path):
    server.post("/images/create?fromImage=again&tag=1")
    server.post("/images/again:1/tag?repo=second")
    server.ok("DELETE", "/images/again:1")
    server.ok("DELETE", "/images/second")
    server.create("again", Image="again:1")
    server.advance("1s")
    assert tags(server, reference="again") == []
    server.advance("3s")
    assert tags(server, reference="again") == ["again:1"]
    file = tmp_path / "session.yaml"
    file.write_bytes(server.get("/simswarm/save"))
    assert simswarm.run(file).digest == server.get("/simswarm/status")["digest"]
