"""Convergence of random swarms: the parts of the command, with one swarm."""

from __future__ import annotations

from collections import Counter

from simswarm.testing.strategies import GeneratedScenario
from tools.random_swarms import Outcome, outcome, page

PARTS = {
    "name": "drawn",
    "cluster": {"managers": 1, "workers": 1},
    "stack": {"services": {"s1": {"image": "app:1"}}},
    "events": [{"at": "9s", "scale": {"s1": 3}}, {"id": "healed", "at": "90s", "heal": "all"}],
}


def drawn(within: str) -> GeneratedScenario:
    converged = {"after": "healed", "within": within}
    return GeneratedScenario({**PARTS, "expect": [{"converged": converged}]})


def test_a_swarm_is_observed_beyond_its_time_limit():
    found = outcome(drawn("30s"))
    assert (found.wrong, found.bound, found.events) == ([], 30, Counter(scale=1))


def test_a_swarm_that_never_converges_is_reported(monkeypatch):
    flaky = {"app:1": {"exit": {"after": "20s", "code": 1}}}
    scenario = drawn("30s")
    scenario.parts["images"] = flaky
    assert "a task was created after the swarm had converged" in outcome(scenario).wrong[0]


def test_a_leader_that_needed_no_election_took_no_time():
    parts = {"cluster": PARTS["cluster"], "expect": [{"leader_elected": {"within": "5s"}}]}
    assert outcome(GeneratedScenario(parts)).measured == 0


def test_the_page_counts_what_was_wrong():
    outcomes = [Outcome("", Counter(crash=2), 5, 50), Outcome("", Counter(drain=1), 10, 50, ["x"])]
    text = page(outcomes)
    assert "2 generated scenarios, 1 with a problem" in text
    assert "| longest | 10.0 s | 20% |" in text
    assert "2 × crash, 1 × drain" in text
