"""Nothing passes if Traefik's provider for plain containers may not see a backend."""

from __future__ import annotations

import json

import pytest

from simswarm.runner.runner import play
from simswarm.scenario.loading.load import check
from tests.integration.traffic.traefik import PORT, SOCKET, SWARM, app, build, flags, load, on

pytestmark = pytest.mark.slow

DOCKER = "--providers.docker"
PLAIN = {"command": [DOCKER]}
V2 = PLAIN | {"image": "traefik:v2.11"}
REASON = "sees only one node"
GLOBAL = {"deploy": {"mode": "global"}}
PINNED = {"deploy": {"placement": {"constraints": ["node.hostname == m1"]}}}
LABELLED = {"labels": ["traefik.enable=true", PORT], "networks": ["front"]}
REMOTE = {"command": [f"{DOCKER}.endpoint=tcp://sock:2375"], "volumes": []}
SOCK = {"image": "socket:1", "volumes": SOCKET, "networks": ["front"], **on("worker")}
ONE_NODE = {"managers": 1, "workers": 0}


def scenario(proxy=PLAIN, backend=None, **keys):
    defaults = {"applications": {}, "until": "2s", "expect": [{"at_end": "raft.members == 1"}]}
    return build(proxy, LABELLED | (backend or {}), **(defaults | keys))


def is_warned(data, folder):
    (folder / "input.yml").write_text(json.dumps(data))
    return any(REASON in problem.message for problem in check(folder / "input.yml"))


def assert_undecided(data):
    run = play(load(data))
    (premise,) = run.unmet_premises
    assert run.verdict == "undecided"
    assert REASON in premise.message
    return premise.message


UNSEEN = {
    "anywhere": scenario(),
    "pinned apart": scenario(backend=on("worker")),
    "global elsewhere": scenario(backend={"deploy": on("worker")["deploy"] | GLOBAL["deploy"]}),
    "global proxy": scenario(PLAIN | GLOBAL, PINNED),
    "variables": scenario({"command": [], "environment": {"TRAEFIK_PROVIDERS_DOCKER": "true"}}),
    "written resolve": scenario(applications={"traefik": {"resolve": "always"}}),
    "flow to the proxy": scenario(traffic=[{"to": "traefik", "rate": "1/s"}]),
    "socket proxy": scenario(REMOTE, PINNED, services={"sock": SOCK}),
    "two endpoints": scenario(flags(*REMOTE["command"]), PINNED, services={"sock": SOCK}),
}
SEEN = {
    "one node": scenario(cluster=ONE_NODE),
    "pinned together": scenario(backend=PINNED),
    "global": scenario(PLAIN | GLOBAL, GLOBAL),
    "socket proxy": scenario(REMOTE, on("worker"), services={"sock": SOCK}),
    "node as endpoint": scenario({"command": [f"{DOCKER}.endpoint=tcp://w1:2375"]}, on("worker")),
    "file provider": scenario(
        {"command": [DOCKER, "--providers.file.directory=/routes"]},
        {"labels": ["traefik.enable=false"]},
    ),
}


@pytest.mark.parametrize("data", UNSEEN.values(), ids=UNSEEN)
def test_run_and_check_report_a_backend_that_may_be_on_another_node(data, tmp_path):
    assert_undecided(data)
    assert is_warned(data, tmp_path)


@pytest.mark.parametrize("data", SEEN.values(), ids=SEEN)
def test_a_backend_that_is_sure_to_be_seen_passes(data, tmp_path):
    assert play(load(data)).verdict == "pass"
    assert not is_warned(data, tmp_path)


def test_a_backend_without_labels_needs_the_only_provider():
    assert_undecided(scenario(backend={"labels": []}))


def test_container_labels_need_the_provider_even_if_the_configuration_is_invisible():
    assert_undecided(scenario({"volumes": [*SOCKET, "/srv/traefik.yml:/traefik.yml"]}))


def test_the_provider_is_read_from_a_config(tmp_path):
    (tmp_path / "traefik.yml").write_text("providers: {docker: {}}")
    proxy = {"configs": [{"source": "static", "target": "/traefik.yml"}]}
    data = scenario(proxy, stack={"configs": {"static": {"file": "traefik.yml"}}})
    assert is_warned(data, tmp_path)


def test_a_backend_that_events_create_and_remove_is_reported():
    create = f"service create -d --name late --network front --container-label {PORT} app:1"
    events = [{"at": "0s", "docker": create}, {"at": "5s", "docker": "service rm late"}]
    traffic = [{"to": "late", "rate": "1/s"}]
    assert "'late'" in assert_undecided(scenario(events=events, traffic=traffic, until="6s"))


def test_a_node_that_joins_can_take_the_backend_away():
    assert_undecided(scenario(cluster=ONE_NODE, events=[{"at": "0s", "join": "w1"}], until="5s"))


def test_an_update_can_take_a_global_backend_away():
    update = {"service": "app", "constraints": ["node.role == worker"]}
    assert_undecided(scenario(backend=GLOBAL, events=[{"at": "0s", "update": update}]))


def test_a_backend_that_was_away_for_a_while_is_reported():
    backend = {"deploy": {"placement": {"constraints": ["node.labels.app == here"]}}}
    cluster = {"managers": 1, "workers": 1, "nodes": {"w1": {"labels": {"app": "here"}}}}
    changes = ("--label-add app=here m1", "--label-rm app w1")
    events = [{"at": "1s", "docker": f"node update {change}"} for change in changes]
    assert_undecided(scenario(backend=backend, cluster=cluster, events=events))


@pytest.mark.parametrize(
    ("proxy", "backend", "expected"),
    [({}, on("manager"), True), ({}, PINNED, True), (PINNED, PINNED, False), ({}, GLOBAL, False)],
)
def test_a_stack_file_alone_is_checked_by_its_constraints(proxy, backend, expected, tmp_path):
    assert is_warned(scenario(PLAIN | proxy, backend)["stack"], tmp_path) == expected


@pytest.mark.parametrize(
    ("proxy", "options"), [(PLAIN, [SWARM]), (V2, [f"{DOCKER}.swarmMode"]), (flags(DOCKER), [])]
)
def test_following_the_advice_leads_to_a_pass(proxy, options):
    expect = [{"availability": {"service": "app", "failed_requests": 0}}]
    advice = assert_undecided(scenario(proxy, expect=expect))
    assert [f"--{word}" for word in advice.split() if word.startswith("providers.")] == options
    assert "deploy.labels" in advice

    fixed = proxy | {"command": [*proxy["command"], *options]}
    assert play(load(scenario(fixed, app() | {"labels": []}, expect=expect))).verdict == "pass"
