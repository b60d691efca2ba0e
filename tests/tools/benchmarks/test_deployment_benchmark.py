"""The deployment's benchmark generates valid stacks of any size, and fails above its limit."""

import pytest

from simswarm.scenario.loading.load import load_scenario
from tools.benchmarks import deployment


@pytest.mark.parametrize(("seconds", "code"), [(24.0, 0), (26.0, 1)])
def test_the_benchmark_fails_if_twice_the_services_cost_too_much(monkeypatch, seconds, code):
    monkeypatch.setattr(deployment, "measure", lambda size, _: {30: 10.0, 60: seconds}[size])
    assert deployment.main([]) == code


@pytest.mark.parametrize("size", [2, 9, 30])
def test_a_generated_stack_has_the_requested_size(size):
    stack = deployment.build_stack(size)
    load_scenario("simswarm: 1\nname: shop\n", {"stack": stack})
    assert len(stack["services"]) == size


@pytest.mark.slow
def test_a_small_deployment_is_measured():
    assert deployment.measure(5, deployment.ROOT) > 0
