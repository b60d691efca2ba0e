"""Simulated requests have the same outcomes as recorded requests to nginx in a real swarm."""

import pytest
from msgspec.structs import replace

from tests.searches import sample
from tools.servers.__main__ import REASONS, compare_case, section
from tools.servers.cases import CASES, Cut, load
from tools.servers.facts import compare
from tools.servers.simulate import simulate


def differences(rows) -> set[str]:
    return {row.fact for row in rows if not row.agrees}


@pytest.mark.slow
@pytest.mark.parametrize("name", sample(CASES))
def test_a_case_differs_from_its_recording_only_for_known_reasons(name):
    rows = compare_case(name, seeds=6 if isinstance(CASES[name], Cut) else 3)
    assert rows
    known = {fact for case, fact in REASONS if case == name}
    assert differences(rows) <= known, section(name, rows)


@pytest.mark.parametrize(
    ("name", "change", "fact"),
    [
        ("cut-0.9s", {"seconds": 1.2}, "new: slowest request"),
        ("stop-finish", {"sigterm": "drop"}, "port: outcomes in order"),
        ("stop-finish-late", {"sigterm": "ignore"}, "port: first `refused` sent, after SIGTERM"),
        ("stop-ignore", {"sigterm": "finish"}, "exit code"),
        ("download-loss-5", {"loss": 1}, "duration"),
    ],
)
@pytest.mark.slow
def test_a_simulation_of_something_else_is_noticed(name, change, fact):
    other = simulate(replace(CASES[name], **change), seed=1)
    rows = compare(CASES[name], load(name).runs, [other])
    assert fact in differences(rows)
    assert "**Unexplained.**" in section(name, rows)


@pytest.mark.parametrize(("name", "flow"), [("cut-0.9s", "kept"), ("cut-3.6s-doubling", "new")])
def test_lost_packets_are_sent_again_at_the_recorded_times(name, flow):
    def delays(run) -> list[float]:
        """Return the distinct durations of delayed requests; those within 20 % count as one."""
        found = [0.1]
        for duration in sorted(
            request.duration for request in run.requests if request.flow == flow
        ):
            if duration > 1.2 * found[-1]:
                found.append(duration)
        return found[1:]

    runs = (simulate(CASES[name], seed) for seed in range(1, 10))
    unharmed = next(run for run in runs if {request.outcome for request in run.requests} == {"ok"})
    for real in load(name).runs:
        assert len(delays(real)) >= 3
        assert delays(unharmed) == pytest.approx(delays(real), rel=0.1)
