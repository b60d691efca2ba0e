"""The API follows `cluster.engine`, and the version that a client asks for."""

import pytest

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.service_json import service_spec_to_json
from simswarm.docker.api.service_specs import convert_service_spec, drop_unsupported_fields
from simswarm.docker.api.versions import get_default_api, negotiate_api_version
from simswarm.serve.request import matches_pattern
from tests.serve import engine_28
from tests.serve.engine_28 import NEW_FIELDS, OTHER_MOUNTS, filtered, service

SWAP = {"Resources": {"Limits": {"MemoryBytes": 2**30}, "SwapBytes": 0, "MemorySwappiness": 7}}


@pytest.mark.parametrize(
    ("engine", "oldest", "newest"),
    [("20.10", 24, 41), ("23", 24, 42), ("27.1", 24, 46), ("28", 24, 51), ("29.2", 44, 53)],
)
def test_an_engine_accepts_its_own_range_of_versions(engine, oldest, newest):
    assert negotiate_api_version(engine, "").requested == newest
    assert negotiate_api_version(engine, f"1.{oldest}").requested == oldest
    for minor, word in ((oldest - 1, "old"), (newest + 1, "new")):
        with pytest.raises(ApiError, match=f"too {word}"):
            negotiate_api_version(engine, f"1.{minor}")


def stored(engine, body):
    accepted = drop_unsupported_fields(decode(body, "swarm.ServiceSpec"), get_default_api(engine))
    return service_spec_to_json(convert_service_spec(accepted))["TaskTemplate"]


def test_the_model_keeps_the_fields_of_new_engines():
    task = stored("29", service("web", task=SWAP, **NEW_FIELDS))
    unset = {"CredentialSpec": None, "SELinuxContext": None}
    expected = NEW_FIELDS | {"Privileges": NEW_FIELDS["Privileges"] | unset}
    assert {key: task["ContainerSpec"][key] for key in NEW_FIELDS} == expected
    assert task["Resources"] == SWAP["Resources"] | {"Reservations": {}}


def test_engine_20_10_drops_new_fields_and_refuses_cluster_mounts():
    plain = service("web", Healthcheck=NEW_FIELDS["Healthcheck"] | {"StartInterval": 0})
    new = service("web", **NEW_FIELDS | {"Mounts": []})
    assert stored("20.10", new) == stored("20.10", plain)
    with pytest.raises(ApiError, match="invalid MountType"):
        stored("20.10", service("web", Mounts=OTHER_MOUNTS))


def test_name_filters_take_any_expression_in_linear_time():
    assert matches_pattern("a.1.x9", r"^(a|b)\.([0-9]+)\.(\w{1,300})$")
    assert not matches_pattern("a" * 200 + "!", "^(a+)+$")
    assert not matches_pattern("(", "(")


@pytest.mark.slow
def test_responses_agree_with_a_real_engine_28():
    assert engine_28.differences() == []


def tasks(server, name):
    return server.get(filtered("/tasks?", service=name, **{"desired-state": "running"}))


@pytest.mark.slow
def test_a_change_of_privileges_replaces_tasks(server):
    server.create("confined")
    server.converge()
    before, found = tasks(server, "confined"), server.get("/services/confined")
    found["Spec"]["TaskTemplate"]["ContainerSpec"]["Privileges"] = {"NoNewPrivileges": True}
    server.post(f"/services/confined/update?version={found['Version']['Index']}", found["Spec"])
    server.advance("1m")
    assert tasks(server, "confined")[0]["ID"] != before[0]["ID"]


@pytest.mark.slow
def test_a_container_logs_the_probes_that_made_it_unhealthy(server):
    check = {"Test": ["CMD-SHELL", "echo no; exit 2"], "Interval": 10**9, "Retries": 6}
    task = {
        "RestartPolicy": {"Condition": "none"},
        "Placement": {"Constraints": ["node.hostname==m1"]},
    }
    server.post("/services/create", service("sick", 1, task, Healthcheck=check))
    server.advance("1m")
    id = server.get(filtered("/containers/json?all=1&", name="sick"))[0]["Id"]
    health = server.get(f"/containers/{id}/json")["State"]["Health"]
    assert health["Status"] == "unhealthy"
    assert health["FailingStreak"] >= 6
    assert [(one["ExitCode"], one["Output"]) for one in health["Log"]] == [(2, "no\n")] * 5


@pytest.mark.slow
def test_a_cluster_volume_can_be_drained_by_its_id(server):
    made = server.post("/volumes/create", engine_28.VOLUME)["ClusterVolume"]
    index = server.get(f"/volumes/{made['ID']}")["ClusterVolume"]["Version"]["Index"]
    server.ok("PUT", f"/volumes/{made['ID']}?version={index}", {"Spec": {"Availability": "drain"}})
    [listed] = server.get("/volumes")["Volumes"]
    assert listed["ClusterVolume"]["Spec"]["Availability"] == "drain"
    assert server.get("/v1.41/volumes")["Volumes"] == []


@pytest.mark.slow
def test_a_heartbeat_of_nanoseconds_is_stored_and_keeps_nodes_ready(server):
    for period in (10, 5 * 10**9):
        found = server.get("/swarm")
        spec = found["Spec"] | {"Dispatcher": {"HeartbeatPeriod": period}}
        server.post(f"/swarm/update?version={found['Version']['Index']}", spec)
        server.advance("7s")
        assert server.get("/swarm")["Spec"]["Dispatcher"]["HeartbeatPeriod"] == period
        assert {node["Status"]["State"] for node in server.get("/nodes")} == {"ready"}
