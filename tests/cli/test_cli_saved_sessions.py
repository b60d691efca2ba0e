"""Tests the notes and hints that `simswarm run` prints for a saved session."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.loading.load import check

JOIN = """simswarm: 1
cluster: {names: [m1, w1], formed: false}
until: 3s
events:
- {at: 1ns, docker: --host m1 swarm init}
- {at: 1s, docker: "--host w1 swarm join --token %s m1:2377"}
- {at: 2s, docker: --host m1 node update --label-add zone=a w1}
"""
FOREIGN_TOKEN = f"SWMTKN-1-{'1' * 50}-{'1' * 25}"
SUBSTITUTION = "$(docker swarm join-token -q worker)"


def test_the_token_of_another_seed_gets_a_hint_that_does_not_hide_the_failure() -> None:
    join, label = simswarm.run(JOIN % FOREIGN_TOKEN).unmet_premises
    assert SUBSTITUTION in str(join)
    assert "may_fail" not in join.advice + label.advice


@pytest.mark.parametrize(
    ("event", "warns"), [("request: {node: m1, port: 80}", False), ("crash: m1", True)]
)
def test_ports_have_an_effect_if_an_event_sends_a_request(event: str, warns: bool) -> None:
    problems = check(f"""simswarm: 1
cluster: {{managers: 1, requests: true}}
stack: {{services: {{web: {{image: 'web:1', ports: ['80:80']}}}}}}
events: [{{at: 9s, {event}}}]
""")
    assert ("W220" in [problem.code for problem in problems]) is warns
