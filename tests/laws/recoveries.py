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


def generate_troubled_recovery(random: Random) -> Document:
    """Return a recovery with packet loss, little room, or a further fault while it is under way."""
    scenario = generate_recovery(random)
    scenario["cluster"]["node"] = {"memory": "4g"}
    scenario["images"]["web:2"] |= random.choice([{}, {}, {"create": "2s"}, {"pull": "missing"}])
    for service in scenario["stack"]["services"].values():
        deploy = service["deploy"]
        deploy["update_config"]["failure_action"] = random.choice(["rollback", "pause"])
        if random.random() < 0.6:
            deploy["placement"] = {"constraints": ["node.role == worker"]}
    web = scenario["stack"]["services"]["web"]["deploy"]
    if "replicas" in web and random.random() < 0.5:  # A node has room for two tasks, or for three.
        web["resources"] = {"reservations": {"memory": {3: "1500M", 5: "1200M"}[web["replicas"]]}}
    events = scenario["events"]
    lasting = {"for": f"{random.randint(3, 30)}s"}
    second = {"after": f"it + {random.randint(0, 12_000)}ms", "may_fail": True}
    faults = [
        {"crash": "leader"},
        {"crash": "leader", **lasting},
        {"crash": "w2", **lasting},
        {"crash": {"target": "m3", "lose": "disk"}},
        {"pause": ["m2", "m3"], **lasting},
        {"partition": [["m1", "w1"], ["m2", "w2"], ["m3"]], **lasting},
    ]
    events += [second | fault for fault in random.sample(faults, random.randint(0, 2))]
    if loss := random.choice([0, 0, 10, 30]):
        events.insert(0, {"at": "1s", "link": {"loss": f"{loss}%"}})
    return scenario | {"until": "70s"}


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
