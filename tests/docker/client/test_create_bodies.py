"""`docker service create` builds the same spec from its flags as the real client.

`tests/data/docker-create.jsonl` holds command lines and the bodies of their requests, recorded from
docker 20.10.24 and 28.2.2.
"""

from __future__ import annotations

import json

import pytest

from simswarm.docker.api.service_json import service_spec_to_json
from simswarm.docker.client import parse
from tests.paths import DATA

RECORDED = [json.loads(line) for line in (DATA / "docker-create.jsonl").read_text().splitlines()]
LATER = ("Runtime", "Isolation", "SecretID", "ConfigID")
"""Fields that the client or the engine adds after the flags are parsed."""


def plain(value, key=""):
    if isinstance(value, dict):
        if key == "Networks":
            return {name: one for name, one in value.items() if name != "Target"}
        return {name: plain(one, name) for name, one in value.items() if name not in LATER}
    if isinstance(value, list):
        return [plain(one, key) for one in value]
    return value.partition("@")[0] if key == "Image" else value


@pytest.mark.parametrize("case", RECORDED, ids=lambda case: case["id"])
def test_flags_make_the_spec_that_docker_sent(case):
    sent, ours = (
        plain(case["body"]),
        plain(service_spec_to_json(parse(case["command"]).command.spec)),
    )
    sent["TaskTemplate"]["Placement"].pop("Platforms", None)  # from the registry
    if sent["Mode"] == {"Replicated": {}}:
        sent["Mode"] = {"Replicated": {"Replicas": 1}}
    assert ours == sent
