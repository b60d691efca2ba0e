"""Masking changes no inference and no verdict."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.scenario.entry_points import list_entry_flows
from simswarm.scenario.loading.load import load_locked, read_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.one_shots import find_short_lived_services, infer_one_shots
from simswarm.scenario.programs.caddy import list_ingress_networks, read_caddy_settings
from simswarm.scenario.programs.constant_checks import find_constant_result
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import find_service_references, infer_applications
from simswarm.scenario.programs.queue_workers import is_queue_worker
from simswarm.scenario.programs.quorums import find_quorums
from simswarm.scenario.programs.reachability import find_unreachable_hosts
from simswarm.scenario.programs.roles import is_background_worker, is_server
from simswarm.scenario.programs.routes import has_unknown_routes, list_guard_hosts, list_routes
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.storage import infer_storage
from simswarm.scenario.programs.stores import find_store
from simswarm.scenario.programs.traefik.settings import read_provider
from simswarm.worlds.sim.machine.health_commands import is_request_to_server
from tests.paths import ROOT
from tests.searches import sample, scale_examples

pytestmark = pytest.mark.slow

FILES = sorted(
    path.relative_to(ROOT).as_posix()
    for folder in ("scenarios", "tests", "tools")
    for path in (ROOT / folder).rglob("*.y*ml")
    if "bad-scenarios" not in path.parts and "services:" in path.read_text("utf-8", "replace")
)


def describe(scenario):
    """Return everything that is inferred from a scenario's services."""
    services = Services(scenario)
    inferred = infer_applications(scenario)
    facts = {
        "calls": (inferred.applications, inferred.flows),
        "entries": list(list_entry_flows(services, {})),
        "quorums": find_quorums(scenario, services),
        "one-off": (find_short_lived_services(scenario), infer_one_shots(scenario)),
    }
    for service in services:
        container = service.spec.task.container
        routes = [route.backend for route in list_routes(service, services)]
        mentions = find_service_references(service.spec, services)
        own = {
            "hosts": [
                found.name for at in mentions for found in services.find_by_name_or_alias(at.host)
            ],
            "routes": {site.name: list_guard_hosts(service, site, services) for site in routes},
            "unknown routes": has_unknown_routes(service, services),
            "traefik": read_provider(container, service.configs),
            "caddy": (
                read_caddy_settings(container),
                list_ingress_networks(container, service.spec),
            ),
            "data": describe_data(infer_storage(service, scenario)),
            "unreachable": len(list(find_unreachable_hosts(service, services))),
            "store": find_store(service, scenario),
            "role": (is_server(service, scenario), is_background_worker(service)),
            "queue": is_queue_worker(container),
            "life": forecast_service(service.spec, scenario),
            "health": container.health
            and (
                is_request_to_server(container.health),
                find_constant_result(container.health.test),
            ),
        }
        facts |= {(service.name, subject): own[subject] for subject in own}
    return facts


def describe_data(storage):
    data = storage.data
    directories = [(item.path, item.location.scope, item.content) for item in data.directories]
    return data.image, data.runs_server, data.is_in_memory, directories


def assert_same_inference(source, settings):
    """Compare a scenario with its masked form. Return False if it isn't valid."""
    real, problems = read_scenario(source, settings, keep_secrets=True)
    if real is None or any(problem.is_error for problem in problems):
        return False
    masked = read_scenario(source, settings)[0].scenario
    assert describe(masked) == describe(real.scenario)
    lock = format_locked_scenario(masked)
    assert format_locked_scenario(load_locked(lock)) == lock
    return True


@pytest.mark.parametrize("files", sample([FILES[start::12] for start in range(12)]))
def test_the_stacks_of_the_repository(files):
    compared = 0
    for path in (ROOT / file for file in files):
        if "simswarm: 1" in path.read_text("utf-8", "replace"):
            compared += assert_same_inference(path, {})
        else:
            scenario = {"simswarm": 1, "stack": str(path), "cluster": {"requests": True}}
            compared += assert_same_inference(json.dumps(scenario), {})
    assert compared > len(files) / 2


NAMES = ["auth", "token1", "key-store", "secret_api", "door2"]
VARIABLES = [
    "AUTH={name}:3000", "TOKEN_SERVICE={name}", "API_KEY_URL=http://{name}:81/Xy1?k=Z2",
    "DB_HOST={name}", "DSN=host={name} password=Pw1", "STORE=me:Pw1@tcp({name}:3306)/Shop1",
    "C=Server=tcp:{name},1433;Pwd=Pw1", "HOSTS={name}:1,db:5432", "U=me:Pw1@{name}",
    "JAVA_OPTS=-Xmx1g -Dkey.host={name} -Dpw=Pw1", "PEERS=tasks.{name}", "PATRONI_SCOPE=Main1",
    "X=mongodb://u:P1@{name}:80,db:81/a", "PGDATA=/Data1", "KAFKA_PROCESS_ROLES=broker",
    "ETCD_INITIAL_CLUSTER=a=http://{name}:2380,b=http://db:2380", "CADDY_INGRESS_NETWORKS=Edge1",
    "RABBITMQ_NODENAME=rabbit@{{{{.Node.Hostname}}}}", "TRAEFIK_PROVIDERS_SWARM_NETWORK=Edge1",
    "DB_TYPE=sqlite",
]  # fmt: skip
COMMANDS = [
    "serve --auth {name}:3000", "serve --token-url=http://{name}/Xy1 -a Pw1", "cli -h {name} -pPw1",
    "sh -c 'until nc -z {name} 80; do sleep 1; done; exec Run1'", "sh -c 'echo Hi1; sleep 100000'",
    "sh -c 'trap \"exit 0\" TERM; while true; do echo Up1; sleep 5 & wait; done'",
    "celery -A App1 worker -Q High", "php artisan -v queue:work", "run --mode migrate",
    "redis-server --save '' --requirepass Pw1", "redis-server /a.conf --sentinel",
    "tini -g postgres",
    "mongod --replSet Rs0 --dbpath /Db1", "postgres -D ./pg1", "server http://m{{1...4}}/d{{1...2}}",
    "--providers.swarm.network Edge1 --providers.swarm.constraints=Label(`tier`,`Web1`)",
    "docker-proxy --mode server --polling-interval 1m30s", "caddy run --config Caddyfile",
]  # fmt: skip
CHECKS = [
    "curl -f http://localhost/Up1 || exit 0",
    "redis-cli -a Pw1 ping",
    "test -f /A1",
    "echo Ok",
]
LABELS = [
    {
        "caddy": "a1.example",
        "caddy.reverse_proxy": "{{{{upstreams 80}}}}",
        "caddy.forward_auth": "{name}:3000",
    },
    {"caddy_0": "(Key1)", "caddy_0.forward_auth": "@M1 {name}", "caddy_1.import": "Key1 Pw1"},
    {
        "traefik.http.routers.auth.rule": "Host(`a1.example`) && Header(`K`, `Pw1`)",
        "traefik.http.routers.auth.middlewares": "Token1,Key2",
        "traefik.http.middlewares.Token1.forwardauth.address": "http://{name}:9091/Verify1",
        "traefik.http.middlewares.Key2.basicauth.users": "me:Pw1",
        "traefik.http.services.key.loadbalancer.server.port": "80",
        "tier": "Web1",
    },
]  # fmt: skip
IMAGES = [
    "shop/app:1", "postgres:16", "redis:7", "mongo:7", "minio/minio", "traefik:v3.3", "n8nio/n8n",
    "lucaslorentz/caddy-docker-proxy:2.9", "rabbitmq:3", "quay.io/coreos/etcd:v3.5", "busybox",
]  # fmt: skip


@st.composite
def stacks(draw):
    """Return a stack, its variables, and its env file."""
    names = draw(st.lists(st.sampled_from(NAMES), min_size=2, max_size=3, unique=True))
    variables, lines, services = {}, [], {"db": {"image": "postgres:16"}}

    def fill(text):
        name = draw(st.sampled_from(names))
        if draw(st.booleans()):
            return text.format(name=name)
        if "{name}:3000" in text:
            variables[f"V{len(variables)}_AUTH"] = f"{name}:3000"
            return text.replace("{name}:3000", f"${{V{len(variables) - 1}_AUTH}}")
        variables[f"V{len(variables)}"] = name
        return text.format(name=f"${{V{len(variables) - 1}}}")

    for name in names:
        entries = draw(st.lists(st.sampled_from(VARIABLES), max_size=3, unique=True))
        labels = draw(st.sampled_from([{}, *LABELS]))
        services[name] = {
            "image": draw(st.sampled_from(IMAGES)),
            "ports": draw(st.sampled_from([[], ["80"]])),
            "volumes": ["/var/run/docker.sock:/var/run/docker.sock"],
            "environment": [fill(entry) for entry in entries[1:]],
            "env_file": f"{name}.env",
            "command": fill(draw(st.sampled_from(["", *COMMANDS]))),
            "healthcheck": {"test": draw(st.sampled_from(CHECKS))},
            "deploy": {
                "replicas": 3,
                "restart_policy": {"condition": draw(st.sampled_from(["any", "on-failure"]))},
                "labels": {key: fill(value) for key, value in labels.items()},
            },
        }
        lines.append((name, "".join(entry.format(name=names[0]) for entry in entries[:1])))
    return {"services": services}, variables, lines


@settings(max_examples=scale_examples(400))
@given(stacks())
def test_generated_stacks_whose_names_suggest_secrets(tmp_path_factory, generated):
    stack, variables, lines = generated
    folder = tmp_path_factory.mktemp("stack")
    for name, line in lines:
        (folder / f"{name}.env").write_text(line)
    scenario = {"simswarm": 1, "stack": stack, "env": variables, "cluster": {"requests": True}}
    (folder / "s.yaml").write_text(json.dumps(scenario))
    assert assert_same_inference(Path(folder / "s.yaml"), {})


@pytest.mark.parametrize("escape", [r"\u002c", r"\n", r"\\", r"\""])
def test_a_template_stays_valid_if_a_private_word_has_an_escape(escape):
    web = {"image": "web:1", "environment": {"A": f'{{{{printf "Xy7{escape}Zq9"}}}}'}}
    lock = format_locked_scenario(
        simswarm.load_scenario({"simswarm": 1, "stack": {"services": {"web": web}}})
    )
    assert "Xy7" not in lock
    assert "Zq9" not in lock
    assert format_locked_scenario(load_locked(lock)) == lock


def test_a_site_fails_without_a_guard_whose_label_is_named_like_a_secret():
    edge = {
        "image": "lucaslorentz/caddy-docker-proxy:2.9",
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock"],
    }
    labels = {key: value.format(name="door") for key, value in LABELS[0].items()}
    logs = {"image": "acme/logs:1", "deploy": {"labels": labels}}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 0},
        "stack": {"services": {"edge": edge, "door": {"image": "acme/door:1"}, "logs": logs}},
        "traffic": [{"name": "users", "to": "logs", "rate": "1/s"}],
        "events": [{"at": "1s", "scale": {"door": 0}}],
        "expect": [{"availability": {"flow": "users", "failed_requests": 0, "during": "5s..end"}}],
        "until": "10s",
    }
    assert simswarm.run(scenario, 1).verdict == "fail"
