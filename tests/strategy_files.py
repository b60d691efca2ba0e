"""A user's placement functions and a small scenario, for the tests that use other processes."""

from pathlib import Path

SCENARIO = """\
simswarm: 1
name: pile
cluster: {managers: 1, workers: 2}
until: 10s
stack: {services: {web: {image: nginx, deploy: {replicas: 3}}}}
"""
CODE = """\
from dataclasses import dataclass


@dataclass
class Choice:
    index: int


def last(task, nodes):
    return nodes[Choice(-1).index]


def raises(task, nodes):
    return nodes[0].labels["rack"]


def returns_name(task, nodes):
    return nodes[0].name
"""
MISTAKES = [
    ("raises", ['mine.py", line 14', 'return nodes[0].labels["rack"]', "KeyError"]),
    ("returns_name", ["mine.py:17", "must return one of `nodes`"]),
]
"""The faulty functions, with the texts that their errors must contain."""


def write_files(scenario: str = SCENARIO, code: str = CODE) -> None:
    """Write `s.yaml` and `mine.py` in the current directory."""
    Path("s.yaml").write_text(scenario)
    Path("mine.py").write_text(code)
