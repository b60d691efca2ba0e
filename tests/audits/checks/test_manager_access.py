"""A program that needs the Docker socket of a manager must not run on a worker."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.manager_access import list_manager_probes
from simswarm.scenario.programs.services import Services
from tests.audits.audited import audited
from tests.audits.probed import SOCKET, TWO_NODES, run_experiments, set_up


def program(image, *constraints, mode="replicated", **keys):
    deploy = {"mode": mode, "placement": {"constraints": list(constraints)}}
    return {"image": image, "volumes": [SOCKET], "deploy": deploy} | keys


def traefik(*constraints, **keys):
    return program("traefik:v3.3", *constraints, **{"command": ["--providers.swarm"]} | keys)


VISUALIZER = "dockersamples/visualizer:stable"
REMOTE = traefik(command=["--providers.swarm.endpoint=tcp://app:2375"], volumes=[])
SOCKET_PROXY = "tecnativa/docker-socket-proxy:0.3"
AGENT = program("portainer/agent:2.21", mode="global")


def list_probes(setup):
    return list(list_manager_probes(setup, Services(setup.audit_input.scenario)))


@pytest.mark.parametrize(
    ("services", "is_automatic"),
    [
        ({"app": traefik()}, True),
        ({"app": traefik(mode="global")}, True),
        ({"app": traefik("node.role == worker")}, False),
        ({"app": traefik("node.role != manager")}, False),
        ({"app": traefik(ports=[{"target": 80, "published": 80, "mode": "host"}])}, False),
        ({"app": program(VISUALIZER, "node.platform.os == linux")}, True),
        ({"app": program("portainer/portainer-ce:2.21", volumes=[SOCKET, "data:/data"])}, False),
        ({"app": program("docker:27", command="sh -c 'docker service ls; sleep 1d'")}, True),
        ({"app": program(SOCKET_PROXY), "proxy": REMOTE}, True),
        ({"app": program(SOCKET_PROXY, environment={"SERVICES": 1, "TASKS": 1})}, True),
    ],
)
def test_the_constraint_is_added_only_where_that_is_safe(tmp_path, services, is_automatic):
    (probe,) = list_probes(set_up(tmp_path, services))
    assert (probe.service, bool(probe.fix_keys)) == ("app", is_automatic)


@pytest.mark.parametrize(
    "services",
    [
        {"app": traefik("node.role == manager")},
        {"app": traefik("node.labels.edge == true")},
        {"app": traefik(command=["--providers.docker"])},
        {"app": traefik(command=["--providers.file.directory=/routes"])},
        {"app": program(SOCKET_PROXY, "node.role == manager"), "proxy": REMOTE},
        {"app": program(SOCKET_PROXY, "node.hostname == main"), "proxy": REMOTE},
        {"app": program(SOCKET_PROXY, environment={"CONTAINERS": 1})},
        {"app": program("gcr.io/cadvisor/cadvisor:v0.49", mode="global")},
        {"app": program("grafana/promtail:3", mode="global")},
        {"app": program("shop/portainer-agent:2", mode="global")},
        {
            "agent": AGENT,
            "app": program("portainer/portainer-ce:2.21", command="-H tcp://tasks.agent:9001"),
        },
    ],
)
def test_a_program_that_works_where_it_runs_is_no_finding(tmp_path, services):
    assert list_probes(set_up(tmp_path, services)) == []


def test_the_cluster_and_the_declared_facts_decide(tmp_path):
    def count(service, **scenario):
        return len(list_probes(set_up(tmp_path, {"app": service}, **scenario)))

    labelled = TWO_NODES | {"nodes": {"w1": {"labels": {"edge": "true"}}}}
    assert count(traefik(), cluster={"managers": 3, "workers": 0}) == 0
    assert count(traefik("node.labels.edge == true"), cluster=labelled) == 1
    assert count(program("app:1"), images={"app:1": {"needs_manager": True}}) == 1
    assert count(program(VISUALIZER), images={VISUALIZER: {"needs_manager": False}}) == 0


@pytest.mark.slow
@pytest.mark.parametrize("service", [traefik("node.role == worker"), traefik(mode="global")])
def test_the_run_confirms_a_task_on_a_worker(tmp_path, service):
    setup = set_up(tmp_path, {"app": service}, cluster=TWO_NODES)
    (finding,) = run_experiments(setup, list_probes(setup))
    assert (finding.severity, finding.check) == ("outage", "needs-manager")


@pytest.mark.slow
def test_the_override_keeps_an_unconstrained_program_on_the_managers(tmp_path):
    report = audited(tmp_path, {"app": program(VISUALIZER)}, cluster=TWO_NODES)
    (entry,) = (entry for entry in report.entries if entry.finding.check == "needs-manager")
    placement = report.changes.override["app"]["deploy"]["placement"]
    assert entry.fix.holds
    assert placement == {"constraints": ["node.role == manager"]}
