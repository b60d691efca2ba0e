"""Generates the scenarios that operators write: a small stack, a few events, and expectations."""

from __future__ import annotations

from random import Random
from typing import Any

Document = dict[str, Any]
"""A scenario, or a part of it, as it is written in a file."""

RELEASES = (
    {},
    {},
    {"pull": "80s"},
    {"listen": "40s"},
    {"healthy": "70s"},
    {"healthy": "never"},
    {"pull": "missing"},
    {"start": "fail"},
    {"exit": {"after": "3s", "code": 1}},
    {"exit": {"after": "90s", "code": 1}},
)
"""The behaviors of a new image."""


def generate_scenario(random: Random) -> Document:
    """Return a valid scenario without `until`, whose expectations all have a name."""
    cluster = {
        "managers": random.choice([1, 1, 3]),
        "workers": random.choice([2, 2, 3]),
        "zones": ["a", "b"],
        "dispatcher_heartbeat": random.choice(["5s", "5s", "20s", "45s"]),
        "existing": {"secrets": ["password"]},
    }
    scenario = {
        "simswarm": 1,
        "seed": random.randint(1, 1000),
        "begin": "converged",
        "cluster": cluster,
        "stack": {
            "services": {"web": _generate_web(random), "db": _generate_database(random)},
            "volumes": {"data": {}},
            "secrets": {"password": {"external": True}},
        },
        "images": {
            "web:1": random.choice([{}, {}, {"sigterm": "ignore"}, {"pull": "70s"}]),
            "db:1": random.choice([{}, {"pull": "100s"}, {"listen": "30s"}]),
        },
        "events": [],
    }
    if random.randrange(8) == 7:  # Gossip makes these runs several times as slow.
        scenario["traffic"] = [{"to": "web", "rate": "1/s"}]
        if random.randrange(3) == 2:
            need = random.choice(["exit", "unhealthy"])
            scenario["applications"] = {"web": {"needs": {"db": need}}}
            scenario["images"]["db:1"] = {}  # Or `web` might use up its attempts before time 0.
            scenario["stack"]["services"]["web"]["deploy"]["restart_policy"] = {}
    at = 0
    for number in range(1, random.randint(1, 3) + 1):
        at += random.choice([10, 3, 25])
        action = _generate_action(random, scenario, number)
        scenario["events"].append({"id": f"e{number}", "at": f"{at}s", **action})
    expectations = random.sample(_generate_expectations(random, scenario), 10)
    scenario["expect"] = [{"name": f"x{n}", **entry} for n, entry in enumerate(expectations)]
    return scenario


def _generate_web(random: Random) -> Document:
    mode = random.choice([{"replicas": 3}, {"replicas": 1}, {"replicas": 5}, {"mode": "global"}])
    update = {
        "parallelism": random.choice([1, 2]),
        "delay": random.choice(["0s", "10s", "75s"]),
        "monitor": random.choice(["5s", "5s", "70s"]),
        "order": random.choice(["stop-first", "start-first"]),
        "failure_action": random.choice(["pause", "rollback", "continue"]),
    }
    restart = random.choice([{}, {}, {"delay": "80s"}, {"max_attempts": 2}, {"condition": "none"}])
    if "mode" in mode:  # Docker's own count of a global service omits the tasks that it gives up.
        restart = random.choice([restart, {"condition": "none"}])
    web = {
        "image": "web:1",
        "ports": ["80:80"],
        "environment": random.choice([{"DB_HOST": "db"}, {"DB_HOST": "db"}, {}]),
        "stop_grace_period": random.choice(["10s", "90s"]),
        "deploy": {**mode, "update_config": update, "restart_policy": restart},
    }
    if interval := random.choice([None, "5s", "30s"]):
        web["healthcheck"] = {"test": "curl -f localhost", "interval": interval}
    return web


def _generate_database(random: Random) -> Document:
    constraints = random.choice([[], ["node.role == worker"], ["node.hostname == w1"]])
    return {
        "image": "db:1",
        "volumes": ["data:/data"],
        "secrets": ["password"],
        "deploy": {"placement": {"constraints": constraints}},
    }


def _generate_action(random: Random, scenario: Document, number: int) -> Document:
    """Return the action of an event. A release also adds its image to the scenario."""
    # An event without effect decides nothing, so later events avoid the earlier ones' targets.
    has_spare_managers = scenario["cluster"]["managers"] > 1
    targets = {1: ["w1", "w1", "leader", "running(db)"], 2: ["w2"], 3: ["m1"]}[number]
    node = random.choice([*targets, f"m{number}"] if has_spare_managers else targets)
    duration = random.choice([{}, {}, {"for": "8s"}, {"for": "40s"}, {"for": "100s"}])
    is_replicated = "replicas" in scenario["stack"]["services"]["web"]["deploy"]
    kinds = ["crash", "crash", "partition", "partition", "pause"]
    if not any(_may_stop_manager(event) for event in scenario["events"]):
        kinds += [
            "release",
            "release",
            "release",
            "release",
            "drain",
            *(["scale"] if is_replicated else []),
        ]
    if number == 1:
        kinds += ["exit"] * (1 if is_replicated else 8)
        kinds += ["turns"]
    match kind := random.choice(kinds):
        case "release":
            image = f"web:{number + 1}"
            scenario["images"][image] = random.choice(RELEASES)
            return {"update": {"service": "web", "image": image}}
        case "turns":
            nodes = random.choice(["needed", "all", "workers"]) if has_spare_managers else "workers"
            return {"crash": f"each({nodes})", "for": random.choice(["8s", "40s"])}
        case "scale":
            return {"scale": {"web": 2 * number}}
        case "exit":
            target = random.choice(["db.1", "web.1"]) if is_replicated else "web.w1"
            return {"container": {"target": target, "exit": 1}}
        case "partition":
            return {"partition": [[node]], **duration}
        case "crash" if node in ("w1", "w2") and random.randrange(2):
            return {"crash": {"target": node, "lose": "disk"}, "for": "8s"}
        case "crash" if node in ("w1", "w2") and random.randrange(3):
            return {"crash": {"target": node, "graceful": True}, **duration}
        case _:
            return {kind: node, **duration}


def _may_stop_manager(event: Document) -> bool:
    target = event.get("crash") or event.get("pause") or event.get("partition", [["w"]])[0][0]
    # A crash with options, a lost disk or a clean shutdown, is always that of a worker.
    return isinstance(target, str) and not target.startswith("w")


def _generate_expectations(random: Random, scenario: Document) -> list[Document]:
    """Return at least one expectation of every kind."""
    cluster = scenario["cluster"]
    nodes = cluster["managers"] + cluster["workers"]
    replicas = scenario["stack"]["services"]["web"]["deploy"].get("replicas", nodes)
    ids = [event["id"] for event in scenario["events"]]
    # A distant deadline or the end of a window prolongs the run, which can hide a premature end.
    may_prolong = random.choice([False, False, True])

    def deadline() -> Document:
        within = random.choice(["5s", "30s", "2m"] if may_prolong else ["5s"])
        after = random.choice(ids) + random.choice(["", "", " + 1s"])
        return {"after": after, **random.choice([{}, {"within": within}])}

    def window() -> Document:
        id = random.choice(ids)
        end = random.choice(["end", f"{id} + 30s" if may_prolong else f"{id} + 5s"])
        return random.choice([{}, {"during": f"{id}..{end}"}, {"during": id}])

    def timing() -> Document:
        return random.choice([window(), window(), deadline(), deadline(), {"during": "end"}])

    def condition() -> str:
        return random.choice(
            [
                f"services.web.running == {replicas}",
                "services.web.healthy >= 1",
                "services.db.running == 1",
                "!services.web.updating",
                "nodes.w1.status == 'ready'",
                "nodes.m1.status != 'down'",
                "raft.leader != ''",
            ]
        )

    bound = random.choice(["at_least", "at_most", "exactly"])
    minimum = random.choice([1, "60%", "100%"])
    downtime = random.choice(["5s", "30s", "2m"])
    state = random.choice(["completed", "completed", "paused", "rollback_completed"])
    accepted = {"unless_down": random.choice([["db"], ["db"], ["db", "web"]])}
    groups = {"by": random.choice(["node", "zone"]), **random.choice([{}, {"max_difference": 0}])}
    expectations = [
        {"converged": deadline()},
        {"converged": {"service": "web", **deadline()}},
        {"leader_elected": deadline()},
        {"running": {"service": "web", bound: replicas, **timing()}},
        {"running": {"service": "db", bound: 1, **timing()}},
        {"spread": {"service": "web", **groups, **timing()}},
        {"placement": {"service": random.choice(["db", "web"]), "never": ["w1"], **timing()}},
        {"availability": {"service": "web", "min": minimum, **window()}},
        {"availability": {"service": "web", "max_downtime": downtime, **window()}},
        {"availability": {"service": "web", "max_downtime": downtime, **accepted, **window()}},
        {"data_kept": {"service": "db", **window()}},
        {"update": {"service": "web", "state": state, **deadline()}},
        {"raft": {"leader_changes": random.choice([0, 1]), "committed_lost": 0, **window()}},
        {"exposure": {"secret": "password", "only": ["w1", "w2"], **window()}},
        {"always": condition(), **window()},
        {"never": f"!({condition()})", **window()},
        {"eventually": condition(), **deadline()},
        {"at_end": condition()},
    ]
    if "traffic" in scenario:
        # A percentage up to the end depends on the length of the run by definition.
        minute = f"{ids[0]}..{ids[0]} + 1m"
        expectations += [
            {"availability": {"service": "web", "failed_requests": 0, **window()}},
            {"availability": {"service": "web", "failed_requests": "10%", "during": minute}},
            {"availability": {"service": "web", "failed_requests": 0, **accepted, **window()}},
        ]
    return expectations
