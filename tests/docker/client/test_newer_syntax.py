"""Flags, values and fields of newer clients and engines behave as in Docker 28."""

from __future__ import annotations

import json

import pytest

from simswarm.runner.cluster import Cluster
from simswarm.swarm.base.errors import SimswarmError

STACK = """
services:
  web: {image: "img:1", oom_score_adj: 5}
"""


def swarm(engine: str, client: str | None = None) -> Cluster:
    return Cluster(managers=1, workers=0, network="perfect", engine=engine, client=client)


def container(cluster: Cluster, name: str) -> dict[str, object]:
    (shown,) = json.loads(cluster.docker(f"service inspect {name}"))
    return dict(shown["Spec"]["TaskTemplate"]["ContainerSpec"])


@pytest.mark.parametrize(
    ("flags", "field", "shown", "refusal"),
    [
        ("--oom-score-adj 5", "OomScoreAdj", "5", "unknown flag: --oom-score-adj"),
        ("--host a=[::1]", "Hosts", '["::1 a"]', "invalid IP address in add-host"),
        ("--host a=1.2.3.4", "Hosts", '["1.2.3.4 a"]', "bad format for add-host"),
        ("--mount src=v,dst=/v,volume-subpath=a", "Mounts", '"Subpath": "a"', "unexpected key"),
        (
            "--mount type=bind,src=/v,dst=/v,bind-recursive=disabled",
            "Mounts",
            "NonRec",
            "unexpected",
        ),
    ],
)
def test_only_a_later_client_takes_a_value(
    flags: str, field: str, shown: str, refusal: str
) -> None:
    line, new = f"service create --name web {flags} img:1", swarm("28")
    new.docker(line)
    assert shown in json.dumps(container(new, "web")[field])
    with pytest.raises(SimswarmError, match=refusal):
        swarm("20.10").docker(line)


def test_a_stack_sends_empty_privileges_and_no_oom_score() -> None:
    cluster = swarm("28", "28")
    cluster.docker("stack deploy -c - st", STACK)
    shown = container(cluster, "st_web")
    assert "OomScoreAdj" not in shown
    empty = {"CredentialSpec": None, "SELinuxContext": None, "NoNewPrivileges": False}
    assert shown["Privileges"] == empty


def test_a_later_engine_refuses_a_subnet_with_host_bits() -> None:
    line = "network create -d overlay --subnet 10.1.1.1/24 n1"
    assert swarm("20.10").docker(line)
    with pytest.raises(SimswarmError, match=r"it should be 10\.1\.1\.0/24"):
        swarm("28").docker(line)


@pytest.mark.parametrize(("engine", "shown"), [("20.10", "overlay"), ("28", "")])
def test_a_later_engine_never_allocates_an_ipv6_subnet(engine: str, shown: str) -> None:
    cluster = swarm(engine)
    cluster.docker("network create -d overlay --ipv6 --subnet fd00::/64 n1")
    cluster.docker("network create -d overlay n2")
    first, _ = json.loads(cluster.docker("network inspect n1 n2"))
    assert first["Driver"] == shown
    assert ("EnableIPv4" in first) == (engine == "28")
