"""The number and size of nodes in a scenario without `cluster`."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.runner.fork import fork_scenario
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import (
    check,
    load_locked,
    load_locked_with_overrides,
    load_scenario,
)
from simswarm.scenario.loading.write import (
    format_locked_scenario,
    format_scenario,
    format_scenario_data,
)
from simswarm.swarm.base.time import SECOND

HOST_PORT = {"ports": [{"target": 80, "published": 80, "mode": "host"}]}
REPLICAS = "stack.services.s0.deploy.replicas"


def service(*constraints, per_node=0, reserves=None, **deploy):
    placement = {"constraints": list(constraints), "max_replicas_per_node": per_node}
    resources = {"reservations": reserves or {}}
    return {"image": "app:1", "deploy": {"placement": placement, "resources": resources, **deploy}}


def gpus(count, kind="gpu"):
    return {"generic_resources": [{"discrete_resource_spec": {"kind": kind, "value": count}}]}


def scenario_text(*services, **keys):
    named = {f"s{number}": content for number, content in enumerate(services)}
    return format_scenario_data({"simswarm": 1, "stack": {"services": named}, **keys})


def capacity(scenario):
    """Return the numbers of managers and workers, and a node's CPUs and GiB of memory."""
    cluster = scenario.cluster
    size = cluster.machines[-1].description.resources
    return cluster.managers, cluster.workers, size.nano_cpus // 10**9, size.memory_bytes >> 30


DEFAULT = (3, 3, 4, 8)
LARGE = service(replicas=7, per_node=1, reserves={"memory": "10g"} | gpus(1))
START_FIRST = {"order": "start-first"}
GROWING = [
    ([LARGE], (3, 7, 4, 16)),
    ([service("node.role == worker", replicas=9, per_node=2)], (3, 5, 4, 8)),
    ([service("node.role != worker", replicas=4) | HOST_PORT], (5, 3, 4, 8)),
    ([service(replicas=4) | HOST_PORT] * 2, (3, 8, 4, 8)),
    ([service(f"node.hostname == db{number}") for number in range(7)], (3, 7, 4, 8)),
    ([service(f"node.labels.shard == {number}") for number in range(7)], (3, 7, 4, 8)),
    (
        [service(f"node.labels.a {op} 1", replicas=4, per_node=1) for op in ("==", "!=")],
        (3, 8, 4, 8),
    ),
    ([service(replicas=2, reserves={"memory": "20g", "cpus": "6"})], (3, 3, 8, 32)),
    ([service(mode="global", reserves={"memory": "5g"})] * 2, (3, 3, 4, 16)),
    (
        [service("node.hostname == db", reserves={"cpus": "3"}, update_config=START_FIRST)],
        (3, 3, 8, 8),
    ),
    ([service("node.hostname == w7"), service("node.hostname == m4")], (5, 7, 4, 8)),
    ([service("node.hostname == w20"), service(replicas=7, per_node=1)], (3, 20, 4, 8)),
    ([service("node.hostname == w4"), service(replicas=9, per_node=1)], (3, 9, 4, 8)),
    ([service(resources={"limits": {"cpus": "6"}})], (3, 3, 8, 8)),
]


@pytest.mark.parametrize(("services", "expected"), GROWING)
@pytest.mark.slow
def test_the_cluster_grows_to_fit_the_stack(services, expected):
    text = scenario_text(*services)
    assert capacity(load_scenario(text)) == expected
    assert not {problem.code for problem in check(text)} & {"W202", "W206", "W225"}


@pytest.mark.slow
@pytest.mark.parametrize("services", [services for services, _ in GROWING])
def test_the_scheduler_places_every_task(services):
    text = scenario_text(*services, expect=[{"converged": {"within": "20s"}}])
    assert play(load_scenario(text)).result["verdict"] == "pass"


@pytest.mark.parametrize(
    "content",
    [
        service(replicas=6, per_node=1),
        service(replicas=0, reserves={"memory": "20g"}),
        service(mode="global") | HOST_PORT,
        service(mode="replicated-job", replicas=20, per_node=1),
        service("node.hostname == db", replicas=7, per_node=1),
        service(replicas=50_000, per_node=1),
        service("node.hostname != w7"),
        service("node.hostname == m5", "node.role == worker"),
        service("node.hostname == w999"),
        service(replicas=50_000, reserves={"memory": "9000000g"} | gpus(2**30)),
        service(reserves=gpus(1, kind='a"].[')),
    ],
)
def test_the_cluster_stays_if_growth_is_needless_or_cannot_help(content):
    assert capacity(load_scenario(scenario_text(content))) == DEFAULT


def test_a_global_service_adds_no_managers_for_its_host_port():
    proxy = service("node.role == manager", mode="global") | HOST_PORT
    scenario = load_scenario(scenario_text(proxy, service(replicas=4) | HOST_PORT))
    assert capacity(scenario) == (3, 4, 4, 8)


@pytest.mark.parametrize("cluster", [{}, {"managers": 3, "workers": 3}])
def test_a_written_cluster_never_grows(cluster):
    scenario = load_scenario(scenario_text(service(replicas=7, per_node=1), cluster=cluster))
    for copy in (
        scenario,
        load_locked(format_locked_scenario(scenario)),
        load_locked(format_scenario(scenario)),
    ):
        assert (capacity(copy), copy.assumed) == (DEFAULT, ())


def test_events_do_not_enlarge_the_cluster():
    later = {"big": LARGE, "limited": service(resources={"limits": {"cpus": "6"}})}
    events = [{"at": "1s", "scale": {"s0": 9}}, {"at": "2s", "deploy": {"services": later}}]
    assert capacity(load_scenario(scenario_text(service(per_node=1), events=events))) == DEFAULT


def test_replays_and_forks_keep_the_cluster_and_can_name_its_nodes():
    events, sweep = [{"at": "1s", "crash": "w7"}], {"grid": {REPLICAS: [7, 8]}}
    scenario = load_scenario(scenario_text(LARGE, events=events, sweep=sweep))
    fork = fork_scenario(scenario, SECOND, ["scale: {s0: 20}", "crash: w6"])
    for copy in (
        fork,
        load_locked(format_locked_scenario(scenario)),
        load_locked(format_scenario(scenario)),
    ):
        assert (copy.cluster, copy.assumed) == (scenario.cluster, scenario.assumed)


@pytest.mark.parametrize(
    ("content", "settings", "expected"),
    [
        (LARGE, {"cluster.workers": 3}, (3, 3, 4, 16)),
        (LARGE, {"cluster.node.memory": "8g"}, (3, 7, 4, 8)),
        (LARGE, {REPLICAS: 2}, (3, 3, 4, 16)),
        (service(per_node=1), {REPLICAS: 8}, (3, 8, 4, 8)),
        (service(replicas=12, reserves={"memory": "2g"}), {"cluster.workers": 0}, (3, 0, 4, 8)),
    ],
)
@pytest.mark.slow
def test_settings_and_grids_replace_only_what_they_name(content, settings, expected):
    text = scenario_text(content)
    direct = load_scenario(text, settings)
    cell = load_locked_with_overrides(format_locked_scenario(load_scenario(text)), settings, Path())
    reseeded = load_locked_with_overrides(format_locked_scenario(direct), {"seed": 2}, Path())
    assert [capacity(scenario) for scenario in (direct, cell, reseeded)] == [expected] * 3
