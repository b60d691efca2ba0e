"""The real Traefik, in version 2 or 3, drops the routers that the model's table drops."""

import json
import random
import re
import subprocess

import pytest

from simswarm.scenario.loading.load import load_data
from simswarm.scenario.programs.router_faults import find_router_faults
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.traefik.faults import (
    ForeignBalancer,
    SharedBalancer,
    UnnamedBalancer,
)
from simswarm.scenario.programs.traefik.settings import read_provider
from tests.scenario.programs import traefik_tables as tables
from tests.searches import sample
from tests.serve.real_traefik import API, require_traefik, run_traefik, wait_for
from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow

CHOICES = (
    (".entrypoints=web", ".entrypoints=https", ".entrypoints=https,web"),
    (".service=%a", ".service=%b", ".service=%a@own", ".service=%a@other"),
    (".middlewares=%zip", ".middlewares=%all", ".middlewares=%all,%zip@own"),
    (f"{tables.RETRY}2", f"{tables.RETRY}3"),
    (f"{tables.RETRY}2",),
    (f"{tables.CHAIN}%zip", f"{tables.CHAIN}%zip@other"),
    (tables.port("c"), tables.STICKY, tables.IDLE, "enable=false"),
)


@pytest.fixture
def version():
    require_traefik()
    text = subprocess.run(["traefik", "version"], capture_output=True, text=True).stdout
    return int(re.search(r"[0-9]+", text)[0])


def draw_services(rng):
    services = []
    for _ in range(3):
        labels = [rng.choice(options) for options in CHOICES if rng.random() < 0.3]
        name, router, balancer = rng.choice("ab"), rng.choice("abcd"), rng.choice("ab")
        labels = tables.site(name, *labels, router=router, balancer=balancer)
        services.append(list({label.partition("=")[0]: label for label in labels}.values()))
    return tuple(services)


def measure(data, version, folder):
    """Return the names of the routers that work in the real Traefik."""
    (folder / "swarm.yaml").write_text(json.dumps(data))
    group = "docker" if version == 2 else "swarm"
    with served_in_thread(folder / "swarm.yaml", speed=0) as swarm:
        swarm.converge()
        flags = data["stack"]["services"]["traefik"]["command"]
        flags = [*flags, *API, f"--providers.{group}.endpoint={swarm.host('m1')}"]
        with run_traefik(flags) as traefik:

            def read_routers():
                table = traefik.read_table()
                routers = table.get("routers", {}) | table.get("tcpRouters", {})
                return {name: routers[name] for name in routers if name.endswith(f"@{group}")}

            routers = wait_for(read_routers)
    return {name.partition("@")[0] for name in routers if routers[name]["status"] != "disabled"}


def compare(groups, version, folder):
    """Assert that the model finds a fault for exactly the services that lose a router."""
    stack = {}
    for number, services in enumerate(groups):
        stack |= tables.build_services(services, f"c{number}x", version)
    data = tables.build_scenario(stack, version)
    working = measure(data, version, folder)
    scenario = load_data(data)
    services = Services(scenario)
    provider = read_provider(services.by_name["traefik"].spec.task.container, {})
    real, predicted = {}, {}
    for name, found in find_router_faults(provider, services, scenario, 0).items():
        labels = " ".join(stack[name]["deploy"]["labels"])
        routers = set(re.findall(r"\.routers\.(\w+)\.", labels))
        # Another service's router may have taken the name of one that names no load balancer.
        is_replaced = any(isinstance(entry.fault, UnnamedBalancer) for entry in found) and any(
            f".routers.{router}." in " ".join(other["deploy"]["labels"])
            for router in routers
            for other in stack.values()
            if other is not stack[name]
        )
        if routers and not is_replaced:
            real[name] = routers <= working
            # These routers work, but lead to the wrong tasks.
            predicted[name] = all(
                isinstance(entry.fault, SharedBalancer | ForeignBalancer) for entry in found
            )
    assert predicted == real
    assert min(sum(real.values()), len(real) - sum(real.values())) > 15


def test_traefik_drops_the_predicted_routers(version, tmp_path):
    compare([case.services for case in tables.CASES.values()], version, tmp_path)


@pytest.mark.parametrize("seed", sample(range(2)))
def test_traefik_drops_the_predicted_routers_of_random_labels(version, seed, tmp_path):
    rng = random.Random(seed)
    compare([draw_services(rng) for _ in range(35)], version, tmp_path)
