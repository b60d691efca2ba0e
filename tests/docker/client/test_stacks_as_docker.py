"""A stack that uses every Compose key gives the same services as in docker.

`tests/data/docker-stack/specs.json` has the output of `docker service inspect` on docker 20.10.24.
"""

from __future__ import annotations

import json
from typing import Any

import pytest

import simswarm
from tests.paths import DATA

FOLDER = DATA / "docker-stack"
THEIRS = json.loads((FOLDER / "specs.json").read_text())


@pytest.fixture(scope="module")
def swarm() -> Any:
    swarm = simswarm.Cluster(managers=1, workers=0, seed=1, engine="20.10")
    swarm.docker(f"stack deploy -c '{FOLDER}/shop.yml' st")
    return swarm


def plain(spec: Any) -> Any:
    """Without ids, and without the empty objects that docker shows here and not there."""
    task = spec["TaskTemplate"]
    task["ContainerSpec"].pop("Privileges", None)
    task["Resources"] = {key: one for key, one in task["Resources"].items() if one}
    for reference in task["ContainerSpec"].get("Secrets", []):
        del reference["SecretID"]
    for reference in task["ContainerSpec"].get("Configs", []):
        del reference["ConfigID"]
    task["Networks"] = sorted(network["Aliases"] for network in task["Networks"])
    return spec


@pytest.mark.parametrize("name", THEIRS)
def test_a_service_of_a_stack_is_what_docker_makes_of_it(swarm: Any, name: str) -> None:
    ours = json.loads(swarm.docker(f"service inspect st_{name} --format '{{{{json .Spec}}}}'"))
    assert plain(ours) == plain(THEIRS[name])
