"""A small amount of memory needs a unit; the size of a message doesn't."""

import pytest

from simswarm.scenario.loading.load import check, load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario

STACK = "simswarm: 1\nstack: {services: {web: {image: nginx, ports: ['80:80']}}}\n"


@pytest.mark.parametrize(
    "setting",
    [
        "cluster: {node: {memory: 4096}}",
        "cluster: {nodes: {w1: {memory: 4096}}}",
        "events: [{at: 1s, update: {service: web, reservations: {memory: 4096}}}]",
    ],
)
def test_a_small_amount_of_memory_without_a_unit_is_an_error(setting):
    (error,) = [problem for problem in check(STACK + setting) if problem.is_error]
    assert error.code == "E114"
    assert "4096m" in error.hint


@pytest.mark.parametrize(("text", "size"), [("4096b", 4096), ("4294967296", 2**32)])
def test_the_memory_of_a_node_survives_locking(text, size):
    scenario = load_scenario(f"simswarm: 1\ncluster: {{node: {{memory: {text}}}}}")
    assert load_locked(format_locked_scenario(scenario)).cluster.node.memory == size


def test_the_size_of_a_response_may_be_a_number_of_bytes():
    scenario = load_scenario(STACK + "traffic: [{to: web, rate: 1/s, size: 512}]")
    assert scenario.traffic[0].size == 512
