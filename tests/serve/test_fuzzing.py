"""Mutated requests: no hang, no crash of the simulation, and a 500 only where dockerd has one."""

import json
import random
import re
from collections import defaultdict
from copy import deepcopy
from urllib.parse import quote, urlencode

import pytest

import simswarm
from simswarm.serve.app import ROUTES
from tests.searches import sizes
from tests.serve.recordings import records
from tests.serve.served import served

DOCKERD_500 = re.compile(
    r"rpc error: code = (Unknown|DeadlineExceeded)|Invalid [\w-]+ filter|Invalid subnet"
    r"|invalid character|unexpected EOF|strconv|Bad parameters|network .* (not found|is ambiguous)"
    r"|unrecognized rollback|unsupported registryAuthFrom|invalid join token|remote CA does not"
    r"|This node is not a swarm manager|subnet size|invalid base pool|invalid CIDR|Multiple IDs"
    r"|Could not attach|container \w+ is not connected|exceeded max depth|invalid name"
    r"|json: cannot unmarshal|could not parse since|negative tail|tail value must|Datapath port"
    r"|failed to parse value as time|service does not have a previous spec"
    r"|invalid filter: 'type'=",
    re.DOTALL,
)
NUMBERS = [0, 1, -1, 2, 7, 65536, 2**31, 2**32 - 1, 10**9, 2**63 - 1, -(2**63), 2**64 - 1, 2**64]
TEXTS = [
    *(
        "",
        " ",
        "a",
        "m1",
        "host",
        "ingress",
        "\0",
        "\n",
        "\ud800",
        "²",
        "ü" * 300,
        "{{",
        "{{.Task}}",
    ),
    *(
        "a==b",
        "=",
        "/",
        "0.0.0.0/0",
        "10.0.0.0/31",
        "10.1.1.1/32",
        "::/0",
        "::1",
        "1",
        "-1",
        "true",
    ),
]
VALUES = [*NUMBERS, *TEXTS, None, True, 0.5, 1e999, [], {}, [None], [{}], {"": None}]
PARAMETERS = (
    "force all limit tail since status verbose scope rollback signal name fromImage details"
)
FILTERS = (
    "id name label role mode node service desired-state type dangling before network _up-to-date"
)
ENDLESS = re.compile(r"/wait|/attach|/simswarm/(trace|save)")


def samples():
    """Return the distinct recorded bodies of each route."""
    found = defaultdict(dict)
    for record in records():
        for exchange in record["exchanges"]:
            if isinstance(body := exchange["request_body"], dict):
                path = exchange["path"].partition("?")[0].removeprefix("/v1.41")
                route = re.sub(r"^(/\w+)/.+/", r"\1/{ref}/", path)
                found[f"POST {route}"][re.sub(r': "?[^{\[,]*', "", json.dumps(body))] = body
    bodies = {route: list(shapes.values()) for route, shapes in found.items()}
    bodies["POST /simswarm/inject"] = [
        {"crash": {"target": "w2"}, "for": "2s"},
        {"link": {"from": "w1", "loss": "5%"}, "for": "1s"},
        {"scale": {"a": 2}},
        {"join": {"node": "w4"}},
        {"docker": "node ls"},
        {"when": "nodes.w2.state == 'down' || time > 60", "id": "a", "pause": "w1", "for": "1s"},
        {"after": "a + 1s", "note": "later"},
        {"every": {"period": "1s", "times": 2}, "note": "again"},
    ]
    return bodies


def places(value):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from places(value[key])


def mutate(rng, body):
    for _ in range(rng.choice((0, 1, 1, 2, 4))):
        if found := list(places(body)):
            parent, key = rng.choice(found)
            similar = {int: NUMBERS, str: TEXTS}.get(type(parent[key]), VALUES)
            value = deepcopy(rng.choice(similar if rng.random() < 0.8 else VALUES))
            if key in ("crash", "target") and value == "m1":
                value = "w1"  # A crashed m1 would refuse the connection of the next request.
            is_count = key in ("Replicas", "MaxConcurrent", "a")
            parent[key] = 7 if is_count and value == 65536 else value  # valid, but takes minutes
    data = json.dumps(body).encode()
    return data[: rng.randrange(len(data))] + rng.randbytes(2) if rng.random() < 0.05 else data


def draw_request(rng, server, route, bodies):
    method, path = route.split()
    kind = path.split("/")[1]
    body = deepcopy(rng.choice(bodies.get(route, [{}])))
    query = {key: rng.choice(TEXTS) for key in rng.sample(PARAMETERS.split(), rng.randrange(3))}
    query |= {"stdout": "1", "until": "1", "stream": "0"}
    if rng.random() < 0.5:
        query["filters"] = mutate(rng, {rng.choice(FILTERS.split()): [rng.choice(TEXTS)]})
    if "Name" in body and path.endswith("create"):
        body["Name"] = f"n{rng.randrange(30)}"
    if "TaskTemplate" in body and rng.random() < 0.9:  # the recorded ids don't exist here
        body["TaskTemplate"].pop("Networks", None)
        body["TaskTemplate"].get("ContainerSpec", {}).update(Secrets=[], Configs=[])
    ref = rng.choice(TEXTS)
    if ("{" in path or "update" in path) and rng.random() < 0.9:
        known = server.send("GET", "/containers/json?all=1" if kind == "containers" else f"/{kind}")
        if known.status == 200 and known.body:
            item = rng.choice(known.body) if isinstance(known.body, list) else known.body
            ref = item.get("ID", item.get("Id", ref))
            query["version"] = item.get("Version", {}).get("Index", 1)
            if "Spec" in item and rng.random() < 0.7:
                body = item["Spec"]
    path = re.sub(r"\{.*\}", quote(ref, errors="replace"), path)
    content = mutate(rng, body) if method == "POST" else None
    return method, f"{path}?{urlencode(query, errors='replace')}", content


def fuzz(seed, count, file):
    rng, bodies = random.Random(seed), samples()
    routes = [route for route in ROUTES if not ENDLESS.search(route)]
    routes += [*bodies.keys() & routes] * 2 + ["POST /services/create"] * 12
    routes.sort()
    accepted = 0
    with served("--set", "cluster.managers=1", "--record", file) as server:
        for _ in range(count):
            route = rng.choice(routes)
            request = draw_request(rng, server, route, bodies)
            is_elsewhere = re.search("leave|init|join", route) or rng.random() < 0.1
            answer = server.send(*request, node="w3" if is_elsewhere else "m1")
            assert answer.status != 500 or DOCKERD_500.match(answer.body["message"]), (
                seed,
                request,
                answer,
            )
            accepted += answer.status < 300
        digest = server.advance("20s")["digest"]
    assert accepted > count / 5, "the mutations must reach the simulation"
    assert simswarm.run(file).digest == digest, seed


@pytest.mark.slow
@pytest.mark.parametrize("count", sizes(1500))
def test_mutated_requests_are_answered_and_replay(tmp_path, count):
    fuzz(1, count, tmp_path / "session.yaml")


@pytest.mark.soak
@pytest.mark.parametrize("turn", range(20))
def test_new_mutated_requests_are_answered_and_replay(tmp_path, turn):
    seed = random.randrange(2**32)
    print(f"seed {seed}")
    fuzz(seed, 1500, tmp_path / "session.yaml")
