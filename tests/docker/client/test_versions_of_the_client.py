"""Texts and templates by version, as the clients 20.10.24 and 28.2.2 print them."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.swarm.base.errors import SimswarmError

CONTAINER = ".Spec.TaskTemplate.ContainerSpec"


def said(line: str, engine: str = "28") -> str:
    swarm = simswarm.Cluster(1, 0, engine=engine)
    swarm.docker("service create --name web --mount src=b,dst=/b --mount src=a,dst=/a web:1")
    try:
        return [swarm.docker(one) for one in line.split("; ")][-1]
    except SimswarmError as error:
        return str(error)


@pytest.mark.parametrize(
    ("line", "old", "new"),
    [
        (
            "service update --network-rm nope web",
            "Error: No such network: nope",
            "Error response from daemon: network nope not found",
        ),
        (
            "node inspect nope",
            "Status: Error: No such node: nope, Code: 1",
            "Error response from daemon: node nope not found",
        ),
        (
            "service ls x",
            '"docker service ls" accepts no arguments.',
            "docker: 'docker service ls' accepts no arguments",
        ),
    ],
)
def test_error_messages_match_the_client_version(line, old, new):
    assert (said(line, "20.10"), said(line)) == (old, new)


@pytest.mark.parametrize(
    ("action", "ending"),
    [
        (f"{CONTAINER}.ReadOnly", "false"),
        (f"{CONTAINER}.Labels", "map[]"),
        (f"json {CONTAINER}.Env", "null"),
        (".UpdateStatus", "<nil>"),
        (".Spec.UpdateConfig.Monitor", "5s"),
        (".UpdateStatus.State", "nil pointer evaluating *swarm.UpdateStatus.State"),
        (".Spec.Hostname", "can't evaluate field Hostname in type swarm.ServiceSpec"),
    ],
)
def test_templates_see_go_types(action, ending):
    assert said("service inspect -f '{{" + action + "}}' web").endswith(ending)


def test_every_update_sorts_the_mounts():
    inspect = "service inspect -f '{{range " + CONTAINER + ".Mounts}}{{.Source}}{{end}}' web"
    assert (said(inspect), said(f"service update --force web; {inspect}")) == ("ba", "ab")


def test_a_missing_env_file_is_named_before_another_mistake():
    assert "nosuch: no such file" in said("service create --env-file nosuch --mode x web:1")
