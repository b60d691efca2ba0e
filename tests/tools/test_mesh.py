"""Simulated requests through the routing mesh fail like those recorded on Docker's own swarm."""

import pytest
from msgspec.structs import replace

from simswarm.swarm.gossip.discovery import ServiceDiscovery
from tools.mesh import simulate as simulation
from tools.mesh.__main__ import REASONS, compare_case, section
from tools.mesh.cases import CASES, load
from tools.mesh.facts import compare

pytestmark = pytest.mark.slow


def differences(rows) -> set[str]:
    return {row.fact for row in rows if not row.agrees}


@pytest.mark.parametrize("name", CASES)
def test_a_case_differs_from_its_recording_only_for_known_reasons(name):
    rows = compare_case(name, seeds=2)
    assert sum(row.fact.startswith("tasks: ") for row in rows) >= 3
    known = {fact for case, fact in REASONS if case == name}
    assert differences(rows) <= known, section(name, rows)


@pytest.mark.parametrize(
    ("name", "ignored", "fact"),
    [
        ("stop-first", "disable", "tasks: serving, stopping"),
        ("crash", "remove", "tasks: crashed, serving"),
    ],
)
def test_a_load_balancer_that_ignores_a_change_is_noticed(name, ignored, fact, monkeypatch):
    monkeypatch.setattr(ServiceDiscovery, ignored, lambda self, endpoint: None)
    rows = compare_case(name, seeds=1)
    assert fact in differences(rows)
    assert "**Unexplained.**" in section(name, rows)


def test_requests_to_a_task_that_is_not_healthy_yet_are_noticed():
    case = CASES["start-first"]
    unchecked = simulation.simulate(replace(case, has_health_check=False), seed=1)
    rows = compare(case, load("start-first").runs, [unchecked])
    assert "errors of quick requests" in differences(rows)


def test_a_request_lost_in_a_crash_is_reset_once_its_backend_is_removed(monkeypatch):
    """The crash must fall between the handshake and the request, so the network is slow here."""
    scenario = simulation.scenario

    def with_latency(case, flows):
        data = scenario(case, flows)
        link = {"at": "1s", "link": {"latency": "300ms", "only": "overlay"}}
        return data | {"events": [link, *data["events"]]}

    monkeypatch.setattr(simulation, "scenario", with_latency)
    for runs in (load("crash").runs, [simulation.simulate(CASES["crash"], seed=1)]):
        closed = [(run, r) for run in runs for r in run.requests if r.outcome == "closed"]
        assert closed
        for run, request in closed:
            removal = min(e.time for e in run.events if e.change == "removed" and e.time > 0)
            assert abs(request.sent) < 1
            assert request.sent + request.duration > removal
