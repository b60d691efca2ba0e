"""The real Traefik, polling a served swarm, finds the backends that the model predicts."""

import json
from collections import defaultdict

import pytest

from simswarm.scenario.loading.load import load_data
from simswarm.scenario.model.applications import Resolve
from simswarm.scenario.programs.polling import Poller
from simswarm.scenario.programs.services import Services
from tests.serve.real_traefik import provider_flags, require_traefik, run_traefik, wait_for
from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


def backend(name, *labels, networks=("front", "back"), **keys):
    port = f"traefik.http.services.{name}.loadbalancer.server.port=80"
    deploy = {"labels": [port, *labels], **keys.pop("deploy", {})}
    return {name: {"image": "app:1", "networks": list(networks), "deploy": deploy, **keys}}


BACKENDS = {
    **backend("unnamed", deploy={"replicas": 2}),
    **backend("named", "traefik.swarm.network=front", "traefik.enable=true", "tier=public"),
    **backend("older", "traefik.docker.network=back", "traefik.enable=true"),
    **backend("misnamed", "traefik.swarm.network=other"),
    **backend("both", "traefik.swarm.network=front", "traefik.docker.network=front"),
    **backend("published", networks=["front"], ports=["81:80"]),
    **backend("disabled", "traefik.enable=false"),
    **backend("virtual", "traefik.swarm.lbswarm=true"),
    **backend("dnsrr", "traefik.swarm.lbswarm=true", deploy={"endpoint_mode": "dnsrr"}),
    "portless": {
        "image": "app:1",
        "networks": ["front"],
        "deploy": {"labels": ["traefik.http.routers.portless.rule=Path(`/`)"]},
    },
    "bare": {
        "image": "app:1",
        "networks": ["front"],
        "deploy": {"labels": ["traefik.enable=true"]},
    },
    "misplaced": {
        "image": "app:1",
        "networks": ["front"],
        "labels": ["traefik.http.services.misplaced.loadbalancer.server.port=80"],
    },
}


def build_scenario(services):
    networks = {name: {"name": name} for name in ("front", "back")}
    stack = {"services": services, "networks": networks}
    cluster = {"managers": 3, "workers": 1}
    return {"simswarm": 1, "begin": "converged", "cluster": cluster, "stack": stack}


@pytest.fixture
def swarm(tmp_path):
    require_traefik()
    (tmp_path / "swarm.yaml").write_text(json.dumps(build_scenario(BACKENDS)))
    with served_in_thread(tmp_path / "swarm.yaml", speed=0) as server:
        server.converge()
        yield server


def predict_networks(flags, env):
    proxy = {"image": "traefik:3", "command": flags, "environment": env, "networks": ["front"]}
    services = Services(load_data(build_scenario({"proxy": proxy, **BACKENDS})))
    known = services.by_name["proxy"]
    polling = Poller(known, Resolve(), (), services.engine).configure(known.spec)
    networks = {name: polling.list_networks(services.by_name[name], services) for name in BACKENDS}
    return {name: set(found) for name, found in networks.items() if found}


def map_addresses_to_networks(swarm):
    names = {network["Id"]: network["Name"] for network in swarm.get("/networks")}
    tasks = {
        attachment["Addresses"][0].partition("/")[0]: names[attachment["Network"]["ID"]]
        for task in swarm.get("/tasks")
        for attachment in task["NetworksAttachments"]
    }
    virtual = {
        ip["Addr"].partition("/")[0]: names[ip["NetworkID"]]
        for service in swarm.get("/services")
        for ip in service["Endpoint"].get("VirtualIPs", ())
    }
    return tasks, virtual


@pytest.mark.parametrize(
    ("flags", "env"),
    [
        ([], ["TRAEFIK_PROVIDERS_SWARM_NETWORK=front"]),  # ignored, because there are flags
        (["--providers.swarm.network", "front"], []),
        (["--providers.swarm.exposedByDefault=false"], []),
        (["--providers.swarm.constraints=LabelRegex(`tier`, `^pub`) && !Label(`a`, `b`)"], []),
    ],
)
def test_traefik_uses_the_predicted_services_and_networks(swarm, flags, env):
    flags = [*provider_flags(swarm), *flags]
    predicted, (tasks, virtual) = predict_networks(flags, env), map_addresses_to_networks(swarm)
    seen = defaultdict(set)
    with run_traefik(flags, env) as traefik:

        def has_seen_all():
            for name, addresses in traefik.read_routes().items():
                networks = virtual if name == "virtual" else tasks
                seen[name].update(networks[address] for address in addresses)
            return all(seen[name] >= predicted[name] for name in predicted)

        wait_for(has_seen_all, seconds=90)
    assert seen == predicted


def test_a_configuration_file_replaces_the_flags(swarm, tmp_path):
    provider = {"endpoint": swarm.host("m1"), "exposedByDefault": False}
    file = tmp_path / "traefik.yml"
    file.write_text(json.dumps({"api": {"insecure": True}, "providers": {"swarm": provider}}))
    flags = [f"--configFile={file}", "--providers.swarm.constraints=Label(`a`,`b`)"]
    with run_traefik(flags) as traefik:
        assert wait_for(traefik.read_routes).keys() == {"named", "older"}


def test_traefik_has_no_routes_on_a_worker(swarm):
    with run_traefik(provider_flags(swarm, "w1")) as traefik:
        assert wait_for(lambda: "not a swarm manager" in traefik.log.read_text())
        assert traefik.read_routes() == {}


def test_traefik_keeps_its_routes_when_polls_fail(swarm):
    # The crash must fall between two polls: Traefik accepts the partial result of a poll.
    with run_traefik(provider_flags(swarm, interval="10s")) as traefik:
        before = wait_for(traefik.read_routes)
        swarm.inject(crash="m1")
        swarm.advance("1s")
        assert wait_for(lambda: "Provider error" in traefik.log.read_text())
        assert traefik.read_routes()["named"] == before["named"]
