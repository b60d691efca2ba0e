"""The pages' cards, counts and lanes agree with the simulator, under every kind of fault."""

from __future__ import annotations

from collections import Counter

import pytest

import simswarm
from simswarm.report.viewer import RunDataBuilder
from simswarm.swarm.base.time import MILLISECOND, SECOND

STACK = {
    "services": {
        "web": {
            "image": "web:1",
            "healthcheck": {"test": "curl -f localhost", "interval": "2s"},
            "deploy": {"replicas": 5},
        },
        "agent": {"image": "agent:1", "deploy": {"mode": "global"}},
    }
}
FAULTS = {
    "crash": {"crash": "leader"},
    "lost disk": {"crash": {"target": "w1", "lose": "disk"}},
    "killed daemon": {"crash": {"target": "w1", "containers": "run"}},
    "pause": {"pause": "leader"},
    "freeze": {"freeze": "leader"},
    "partition": {"partition": [["w1"]]},
    "link": {"link": {"from": "w1", "to": "managers", "loss": "100%"}},
    "disk": {"disk": {"target": "leader", "full": True}},
    "clock": {"clock": {"target": "w1", "jump": "1h"}},
    "drain": {"drain": "w1"},
    "exit": {"container": {"target": "web.1", "exit": 1}},
    "unhealthy": {"container": {"target": "web.1", "unhealthy": True}},
    "update": {"update": {"service": "web", "image": "web:2"}},
}
LASTING = ("crash", "killed daemon", "pause", "freeze", "partition", "link", "disk")


def find_state(track, now, default):
    return next((rest for t, *rest in reversed(track) if t <= now), default)


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_cards_and_lanes_have_the_simulators_number_of_healthy_containers(fault):
    swarm = simswarm.Cluster(managers=3, workers=2, stack=STACK, begin="converged")
    swarm.act(**FAULTS[fault], **({"for": "30s"} if fault in LASTING else {}))
    swarm.advance("500ms")  # A page rounds times to milliseconds, so avoid the end of the fault.
    expected = {}
    for _ in range(50):
        swarm.advance("1s")
        counts = {name: service["healthy"] for name, service in swarm.services.items()}
        expected[round(swarm.now * SECOND) // MILLISECOND] = counts
    run = swarm.finish()
    builder = RunDataBuilder(run.scenario)
    builder.add(run.trace)
    data = builder.build(round(run.result["simulated_seconds"] * SECOND))
    services = [*data["healthy"], *data["healthy_without_lane"]]
    for now, counts in expected.items():
        lanes = {name: find_state(series, now, [0])[0] for name, series in services}
        cards = Counter(
            service
            for service, *_, track in data["tasks"]
            if (task := data["states"][find_state(track, now, [0])[0]]) and task["is_working"]
        )
        assert lanes == counts, now
        assert cards == +Counter(counts), now


def test_the_plot_of_roles_interrupts_a_frozen_leader():
    events = [{"at": "5s", "freeze": "m1", "for": "3s"}]
    run = simswarm.run({"simswarm": 1, "until": "10s", "events": events}, 1)
    bars = [row for row in run.plot("roles").rows if row["node"] == "m1"]
    assert [(row["role"], row["start"], row["end"]) for row in bars] == [
        ("leader, term 1", 0, 5),
        ("frozen, term 1", 5, 8),
        ("leader, term 1", 8, 10),
    ]
