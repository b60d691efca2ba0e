"""Docker's error about a repeated command shows the result of the first attempt."""

from __future__ import annotations

import pytest

from simswarm.docker.client import parse
from simswarm.docker.client.retries import has_earlier_attempt_succeeded

TAKEN = "Error response from daemon: rpc error: code = AlreadyExists desc = config c already exists"
MEMBER = (
    'Error response from daemon: This node is already part of a swarm. Use "docker swarm leave"'
)


@pytest.mark.parametrize(
    ("line", "error", "expected"),
    [
        ("config create c -", TAKEN, True),
        ("service rm a b", "Error: No such service: a\nError: No such service: b", True),
        ("service rm a b", "Error: No such service: a\nError response from daemon: busy", False),
        ("node rm --force w1", "Error: No such node: w1", True),
        ("swarm join --token t m1:2377", MEMBER, True),
        ("service update --force a", "Error: No such service: a", False),
        ("service create --name a nginx", "Error: No such network: n", False),
    ],
)
def test_only_the_intended_result_shows_that_a_command_took_effect(line, error, expected):
    assert has_earlier_attempt_succeeded(parse(line).command, error) is expected
