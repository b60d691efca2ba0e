"""Calls, proxies and state are inferred from a stack."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.loading.load import load_data, load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.inference import infer_applications

WEB = {"image": "web:1", "ports": ["80:80"]}
DB = {"image": "db:1"}
TRAEFIK = {"image": "traefik:3", "ports": ["80:80"]}
ROUTED = {"image": "web:1", "deploy": {"labels": {"traefik.enable": "true"}}}


def scenario_of(services: dict[str, Any], **keys: Any) -> Scenario:
    stack = {"services": services, "networks": {"front": {}, "back": {}}, "volumes": {"data": {}}}
    return load_data({"simswarm": 1, "stack": stack, "traffic": flow("web"), **keys})


def flow(to: str, **keys: Any) -> list[dict[str, Any]]:
    return [{"to": to, "rate": "1/s", **keys}]


def calls(scenario: Scenario) -> dict[str, list[str]]:
    applications = infer_applications(scenario).applications.items()
    return {name: [call.to for call in one.calls] for name, one in applications if one.calls}


def assumed(scenario: Scenario) -> dict[str, str]:
    return {
        assumption.key: assumption.value for assumption in infer_applications(scenario).assumptions
    }


@pytest.mark.parametrize(
    "keys",
    [
        {"depends_on": ["db"]},
        {"links": ["db:database"]},
        *(
            {"environment": [variable]}
            for variable in (
                "DB_HOST=db",
                "PGHOST=db",
                "DB=db",
                "DB_HOST_1=db",
                "X=db:5432",
                "X=postgres://db",
                "X=postgres://app:p,w&@db:5432/shop?ssl=false",
                "X=jdbc:postgresql://db/shop",
                "X=mongodb://other:27017,db:27017/shop",
                "X=app:pw@tcp(db:3306)/shop",
                "X=host=db user=app",
                "X=Server=db;Database=shop",
                "JAVA_OPTS=-Xmx1g -Dspring.redis.host=db",
                'SERVERS=["http://db:9200"]',
            )
        ),
        *(
            {"command": command}
            for command in (
                "serve --backend=db:80",
                "serve --db-host db",
                "psql -h db",
                "sh -c 'until nc -z db 5432; do sleep 1; done; serve'",
                "wait-for-it db:5432 -- serve",
            )
        ),
    ],
    ids=str,
)
def test_a_host_name_is_a_call(keys: dict[str, Any]) -> None:
    assert calls(scenario_of({"web": WEB | keys, "db": DB})) == {"web": ["db"]}


@pytest.mark.parametrize(
    "keys",
    [
        *(
            {"environment": [variable]}
            for variable in (
                "POSTGRES_USER=db",
                "POSTGRES_DB=db",
                "MODE=db",
                "DD_SERVICE=db",
                "SERVICE_NAME=db",
                "DB_PASSWORD=db:5432",
                "BASE=db:16",
                "DB_HOST=db.example.com",
                "DB_HOST=web",
                "URL=postgres://db:secret@elsewhere/db",
                "URL=sqlite://db",
                "ALLOWED_HOSTS=db",
                "NO_PROXY=localhost,db",
                "CORS_ORIGIN=http://db",
                "DATA=/var/lib/db",
            )
        ),
        *({"command": command} for command in ("db", "rake db:migrate", "serve --user db")),
    ],
    ids=str,
)
def test_other_uses_of_a_name_are_no_calls(keys: dict[str, Any]) -> None:
    assert calls(scenario_of({"web": WEB | keys, "db": DB})) == {}


def test_a_call_keeps_the_name_that_the_container_uses() -> None:
    web = WEB | {"networks": ["back"], "environment": {"A": "tasks.zk", "B_HOST": "store"}}
    services = {
        "web": web | {"depends_on": ["db"]},
        "db": DB | {"networks": {"back": {"aliases": ["store"]}}},
        "zk": DB | {"networks": ["back"]},
    }
    assert calls(scenario_of(services)) == {"web": ["tasks.zk", "store"]}


def test_the_evidence_holds_no_password() -> None:
    web = WEB | {"environment": {"URL": "postgres://app:hunter2@db:5432/shop"}}
    assert infer_applications(scenario_of({"web": web, "db": DB})).assumptions == (
        Assumption("applications.web.calls", "[db]", "URL=postgres://db:5432"),
    )


def test_a_host_in_a_file_of_variables_is_found_by_its_fingerprint(tmp_path: Path) -> None:
    (tmp_path / "web.env").write_text("DB_HOST=db\n")
    (tmp_path / "s.yaml").write_text(
        "simswarm: 1\ntraffic: [{to: web, rate: 1/s}]\n"
        "stack: {services: {web: {image: w, env_file: web.env}, db: {image: d}}}\n"
    )
    scenario = load_scenario(tmp_path / "s.yaml")
    assert (
        calls(scenario) == calls(load_locked(format_locked_scenario(scenario))) == {"web": ["db"]}
    )


def test_services_that_answer_no_requests_are_not_called() -> None:
    once = {"restart_policy": {"condition": "none"}}
    services = {
        "job": {"image": "job:1", "deploy": {"mode": "replicated-job"}},
        "ends": {"image": "ends:1", "deploy": once},
        "migrate": {"image": "web:1", "deploy": once},
        "worker": {"image": "worker:1"},
        "apart": DB | {"networks": ["back"]},
        "db": DB | {"deploy": once},
    }
    images = {"ends:1": {"exit": "2s"}, "worker:1": {"listen": "never"}}
    web = WEB | {"depends_on": list(services)}
    scenario = scenario_of({"web": web, **services}, images=images, cluster={"client": "28"})
    assert calls(scenario) == {"web": ["db"]}


def test_a_host_on_another_network_is_called_also_if_an_env_file_names_it(tmp_path: Path) -> None:
    apart = DB | {"networks": ["back"]}
    scenario = scenario_of({"web": WEB | {"environment": {"DB_HOST": "db"}}, "db": apart})
    assert (
        calls(scenario) == calls(load_locked(format_locked_scenario(scenario))) == {"web": ["db"]}
    )
    (tmp_path / "all.env").write_text("DB_HOST=db\n")
    (tmp_path / "s.yaml").write_text(
        "simswarm: 1\ntraffic: [{to: web, rate: 1/s}]\nstack:\n  networks: {back: {}}\n"
        "  services: {web: {image: w, env_file: all.env}, db: {image: d, networks: [back]}}\n"
    )
    assert calls(load_scenario(tmp_path / "s.yaml")) == {"web": ["db"]}


def test_written_calls_stop_inference() -> None:
    services = {"web": WEB | {"depends_on": ["db"]}, "db": DB}
    assert assumed(scenario_of(services, applications={"web": {"calls": []}})) == {}


def test_a_flow_from_a_service_is_a_call() -> None:
    traffic = flow("web") + flow("db", via="vip", **{"from": "web"})
    assert calls(scenario_of({"web": WEB, "db": DB}, traffic=traffic)) == {"web": ["db"]}


def test_a_cycle_is_cut_where_it_leads_back_to_the_clients() -> None:
    services = {
        "db": DB | {"environment": {"HOOK": "http://web"}},
        "api": DB | {"depends_on": ["db", "web"]},
        "web": WEB | {"depends_on": ["api"]},
    }
    assert calls(scenario_of(services)) == {"web": ["api"], "api": ["db"]}
    written = {"db": {"calls": ["api"]}}
    assert calls(scenario_of(services, applications=written)) == {"web": ["api"], "db": ["api"]}


def test_members_of_a_cluster_do_not_call_each_other() -> None:
    def members(*names: str) -> dict[str, Any]:
        peers = ",".join(f"{name}:2888" for name in names)
        return {"web": WEB} | {name: DB | {"environment": {"X": peers}} for name in names}

    assert calls(scenario_of(members("zk1", "zk2", "zk3"))) == {}
    quorum = {"a": {"state": {"quorum": ["a", "b", "c"]}}}
    assert calls(scenario_of(members("a", "b", "c"), applications=quorum)) == {}


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({"environment": ["X=zk1:2181,zk2:2181/app"]}, "[{any_of: [zk1, zk2]}]"),
        ({"environment": ['X=["http://zk1", "http://zk2"]']}, "[{any_of: [zk1, zk2]}]"),
        ({"environment": ["X=zk1:2181,db:5432,zk2:2181"]}, "[{any_of: [zk1, zk2]}, db]"),
        ({"command": "--zk zk1:2181,zk2:2181", "depends_on": ["zk2"]}, "[{any_of: [zk1, zk2]}]"),
        ({"environment": ["X=zk1:2181,db:2181"]}, "[zk1, db]"),
        ({"environment": ["X=zk1:2181", "Y=zk2:2181"]}, "[zk1, zk2]"),
        ({"environment": ["X=zk1:2181,zk2:2181", "Y=zk2:2181"]}, "[zk1, zk2]"),
        ({"environment": ["X=-Da=zk1:2181 -Db=zk2:2181"]}, "[zk1, zk2]"),
        ({"environment": ["SHARDS=zk1:2181,zk2:2181"]}, "[zk1, zk2]"),
        ({"command": "copy -h zk1 -h zk2"}, "[zk1, zk2]"),
    ],
)
def test_any_member_in_a_list_of_hosts_will_do(keys: dict[str, Any], expected: str) -> None:
    member = DB | {"environment": {"PEERS": "zk1:2888,zk2:2888"}}
    scenario = scenario_of({"web": WEB | keys, "zk1": member, "zk2": member, "db": DB})
    (assumption,) = infer_applications(scenario).assumptions
    assert assumption.value == expected
    assert ("if any one member is sufficient" in assumption.reason) == (expected == "[zk1, zk2]")


def test_members_of_a_quorum_replace_each_other_whatever_their_names() -> None:
    services = {"web": WEB | {"environment": ["X=a:2181,b:2181"]}, "a": DB, "b": DB}
    scenario = scenario_of(services, applications={"a": {"state": {"quorum": ["b"]}}})
    assert assumed(scenario) == {"applications.web.calls": "[{any_of: [a, b]}]"}


@pytest.mark.parametrize("name", ["shop", "blog"])
def test_a_named_stack_has_prefixed_services_and_short_names(name: str) -> None:
    stack = {"services": {"web": WEB | {"depends_on": ["db"]}, "db": DB}}
    events = [{"at": "1s", "deploy": {one: stack}} for one in ("shop", "blog")]
    scenario = load_data({"simswarm": 1, "events": events, "traffic": flow(f"{name}_web")})
    assert calls(scenario) == {"shop_web": ["db"], "blog_web": ["db"]}


def test_a_later_version_adds_calls_only_to_services_that_were_there() -> None:
    events = [
        {"at": "1s", "deploy": {"services": {"new": DB}}},
        {"at": "9s", "update": {"service": "web", "env": {"A_HOST": "db", "B_HOST": "new"}}},
    ]
    assert calls(scenario_of({"web": WEB, "db": DB}, events=events)) == {"web": ["db"]}


@pytest.mark.parametrize("to", ["web", "labels.traefik.enable==true"])
def test_labels_imply_the_proxy(to: str) -> None:
    proxy = TRAEFIK | {"depends_on": ["db"]}
    services = {"proxy": proxy, "web": ROUTED | {"depends_on": ["proxy"]}, "db": DB}
    scenario = scenario_of(services, traffic=flow(to))
    assert assumed(scenario) == {
        "traffic.0.through": "proxy",
        "applications.proxy.resolve": "15s",
    }
    assert infer_applications(scenario).flows[0].through == "proxy"


def test_caddy_is_implied_by_labels_of_containers() -> None:
    caddy = TRAEFIK | {"image": "lucaslorentz/caddy-docker-proxy:2"}
    web = {"image": "web:1", "labels": {"caddy_0.reverse_proxy": "web"}}
    services = {"other": TRAEFIK | {"ports": ["81:80"]}, "caddy": caddy, "web": web}
    assert assumed(scenario_of(services)) == {"traffic.0.through": "caddy"}


@pytest.mark.parametrize(
    ("proxy", "web", "via"),
    [
        (TRAEFIK, ROUTED | {"ports": ["81:80"]}, "ingress"),
        (TRAEFIK, ROUTED, "vip"),
        (TRAEFIK, DB | {"labels": {"traefik.enable": "false", "traefik.port": "80"}}, "ingress"),
        (TRAEFIK | {"image": "traefik/whoami:1"}, ROUTED, "ingress"),
    ],
)
def test_no_proxy_is_implied(proxy: dict[str, Any], web: dict[str, Any], via: str) -> None:
    assert assumed(scenario_of({"proxy": proxy, "web": web}, traffic=flow("web", via=via))) == {}


def test_a_proxy_that_is_asked_directly_calls_what_it_routes_to() -> None:
    proxy = TRAEFIK | {"command": "--providers.swarm.refreshSeconds=5", "depends_on": ["db"]}
    scenario = scenario_of({"proxy": proxy, "web": ROUTED, "db": DB}, traffic=flow("proxy"))
    assert assumed(scenario) == {
        "applications.proxy.calls": "[web]",
        "applications.proxy.resolve": "{every: 5s, network: any, asks: managers}",
    }


def test_a_proxy_with_ports_in_host_mode_is_entered_by_them_also_after_locking() -> None:
    proxy = TRAEFIK | {"ports": [{"target": 80, "published": 80, "mode": "host"}]}
    scenario = scenario_of({"proxy": proxy, "web": ROUTED})
    assert infer_applications(scenario).flows[0].via == "host"
    assert infer_applications(load_locked(format_locked_scenario(scenario))) == infer_applications(
        scenario
    )


@pytest.mark.parametrize(
    ("policy", "expected"),
    [({}, "once"), ({"max_attempts": 3}, None), ({"condition": "none"}, None)],
)
def test_resolve_once_is_advised_for_nginx_if_it_restarts_until_it_can_resolve(
    policy: dict[str, Any], expected: str | None, tmp_path: Path
) -> None:
    (tmp_path / "site.conf").write_text("server { location / { proxy_pass http://web; } }")
    proxy = TRAEFIK | {
        "image": "nginx:1.27",
        "volumes": ["./site.conf:/etc/nginx/conf.d/default.conf"],
        "deploy": {"restart_policy": policy},
    }
    data = {"simswarm": 1, "stack": {"services": {"proxy": proxy, "web": DB}}}
    (tmp_path / "site.yaml").write_text(json.dumps(data | {"traffic": flow("web")}))
    scenario = load_scenario(tmp_path / "site.yaml")
    assert next((one.value for one in infer_applications(scenario).advice), None) == expected


def test_writing_to_a_named_volume_is_state() -> None:
    mounts = {"db": "data:/d", "reader": "data:/d:ro", "cache": "/d", "web": "/srv:/tmp"}
    services = {name: DB | {"volumes": [mount]} for name, mount in mounts.items()}
    assert assumed(scenario_of(services, traffic=[])) == {"applications.db.state": "volume"}
    assert assumed(scenario_of(services, applications={"db": {"state": "none"}})) == {}


@pytest.mark.parametrize(
    ("mount", "is_state"),
    [
        ("/srv/pg:/var/lib/postgresql/data", True),
        ("/srv/my:/var/lib/mysql", True),
        ("/srv/mongo:/data/db", True),
        ("/srv/up:/var/www/uploads", True),
        ("/srv/pg:/var/lib/postgresql/data:ro", False),
        ("/srv/nginx.conf:/etc/nginx/nginx.conf", False),
        ("/srv/logs:/var/log/app", False),
        ("/var/lib/docker/volumes:/var/lib/docker/volumes", False),
        ("/proc:/data", False),
    ],
)
def test_a_bind_mount_is_state_where_programs_keep_data(mount: str, is_state: bool) -> None:
    found = assumed(scenario_of({"db": DB | {"volumes": [mount]}}, traffic=[]))
    assert found == ({"applications.db.state": "volume"} if is_state else {})


@pytest.mark.parametrize(
    ("keys", "are_connected"),
    [
        ({}, True),
        ({"traffic": [], "applications": {"db": {"takes": "1s"}}}, False),
        ({"traffic": [], "applications": {"web": {"calls": [], "needs": {"db": "exit"}}}}, True),
        ({"traffic": [], "applications": {"web": {"calls": []}}}, False),
        ({"traffic": []}, False),
    ],
)
def test_only_dependencies_bring_gossip_but_the_default_network_is_always_there(
    keys: dict[str, Any], are_connected: bool
) -> None:
    scenario = scenario_of({"web": WEB | {"depends_on": ["db"]}, "db": DB}, **keys)
    running = ScenarioRunner(scenario).scenario
    assert running.cluster.gossip is are_connected
    for one in (scenario, load_locked(format_locked_scenario(running))):
        networks = [network.target for spec in one.services for network in spec.task.networks]
        assert networks == ["default", "default"]


ENDPOINT = "tcp://socket:2375"


@pytest.mark.parametrize(
    ("proxy", "is_called"),
    [
        (TRAEFIK | {"command": [f"--providers.swarm.endpoint={ENDPOINT}"]}, False),
        (TRAEFIK | {"environment": {"TRAEFIK_PROVIDERS_SWARM_ENDPOINT": ENDPOINT}}, False),
        (TRAEFIK | {"environment": {"AUTH_URL": ENDPOINT}}, True),
        (WEB | {"image": "caddy:2", "environment": {"DOCKER_HOST": ENDPOINT}}, False),
        (WEB | {"environment": {"DOCKER_HOST": ENDPOINT}}, True),
    ],
)
@pytest.mark.parametrize("keys", [{}, {"depends_on": ["socket"]}])
def test_the_address_at_which_a_known_proxy_polls_docker_is_not_a_call(proxy, keys, is_called):
    scenario = scenario_of({"web": proxy | keys, "socket": {"image": "socket-proxy:1"}})
    assert calls(scenario) == ({"web": ["socket"]} if is_called else {})
