"""Generates small scenarios in which a swarm recovers from one fault or operation."""

from __future__ import annotations

from random import Random

from tests.laws.scenarios import Document


def generate_recovery(random: Random) -> Document:
    """Return a crash, partition, drain, release or scaling, with a deadline for its recovery."""
    node = random.choice(["m1", "m1", "m2", "w1", "w2"])
    others = [name for name in ("m1", "m2", "m3", "w1", "w2") if name != node]
    healing = random.choice([{}, {}, {"for": f"{random.randint(3, 50)}s"}])
    services = {name: _generate_service(name, random) for name in ("web", "api")}
    if random.random() < 0.6:
        del services["api"]
    events = [
        {"crash": node, **healing},
        {"crash": ["m1", "m2"], "for": f"{random.randint(3, 50)}s"},
        {"partition": [[node], others], **healing},
        {"drain": node},
        {"update": {"service": "web", "image": "web:2"}},
        {"update": {"service": "web", "image": "web:broken"}},
    ]
    if "replicas" in services["web"]["deploy"]:
        events.append({"scale": {"web": random.choice([1, 8])}})
    event = random.choice(events)
    timing = {"after": "it", "within": f"{random.choice([5, 10, 20, 30])}s"}
    expect = [{"converged": timing}]
    if "update" in event:
        state = "completed" if event["update"]["image"] == "web:2" else "rollback_completed"
        expect.append({"update": {"service": "web", "state": state, **timing}})
    return {
        "simswarm": 1,
        "seed": random.randint(1, 1000),
        "begin": "converged",
        "cluster": {"managers": 3, "workers": 2},
        "stack": {"services": services},
        "images": {
            "web:1": random.choice([{}, {"sigterm": "ignore"}, {"stop": "3s"}, {"pull": "8s"}]),
            "web:2": random.choice([{}, {"pull": "12s"}, {"listen": "8s"}]),
            "web:broken": {"exit": {"code": 1, "after": "2s"}},
        },
        "events": [{"id": "it", "at": "2s", **event}],
        "expect": expect,
    }


def _generate_service(name: str, random: Random) -> Document:
    deploy = {
        **random.choice([{"replicas": 3}, {"replicas": 5}, {"mode": "global"}]),
        "restart_policy": {"delay": random.choice(["1s", "5s", "20s"])},
        "update_config": {
            "parallelism": random.randint(1, 3),
            "delay": random.choice(["0s", "3s", "10s"]),
            "monitor": random.choice(["5s", "20s"]),
            "order": random.choice(["stop-first", "start-first"]),
            "failure_action": "rollback",
        },
    }
    service = {"image": f"{name}:1", "deploy": deploy}
    if interval := random.choice([None, None, "4s", "15s"]):
        service["healthcheck"] = {"test": ["CMD", "check"], "interval": interval}
    return service
