"""The deployment's benchmark generates valid stacks of any size, and fails above its limit."""

import pytest

from simswarm.scenario.loading.load import load_scenario
from tools.benchmarks import deployment
from tools.benchmarks.deployment import Cost
from tools.benchmarks.deployment_stack import build_stack
from tools.benchmarks.report import Report


@pytest.mark.parametrize(("seconds", "code"), [(24.0, 0), (26.0, 1)])
def test_the_benchmark_fails_if_twice_the_services_cost_too_much(monkeypatch, seconds, code):
    monkeypatch.setattr(deployment, "measure", lambda size, _: {30: 10.0, 60: seconds}[size])
    assert deployment.main([]) == code


@pytest.mark.parametrize("size", [2, 3, 9, 30])
def test_a_generated_stack_has_the_requested_size(size):
    stack = build_stack(size)
    load_scenario("simswarm: 1\nname: shop\n", {"stack": stack})
    assert len(stack["services"]) == size


@pytest.mark.soak  # It times real commands.
def test_a_small_deployment_is_measured():
    assert deployment.measure(2, deployment.ROOT) > 0


@pytest.mark.soak  # A pass needs five seeds.
def test_the_smallest_deployment_passes():
    commands = (deployment.INIT, deployment.PASS)
    init, run = deployment.time_commands(min(deployment.SIZES), commands)
    assert 0 < init.cpu < run.cpu


@pytest.mark.slow
def test_a_command_that_ends_early_is_not_measured():
    with pytest.raises(SystemExit, match=r"'run scenario\.yaml' ended with code 2"):
        deployment.time_commands(3, [deployment.PASS])


def test_the_report_has_the_median_of_each_command():
    report = Report({"cores": 2}, 3, "Written by me")
    rounds = [
        [Cost(step * scale, 2 * step * scale) for step in (1, 2, 3, 4)] for scale in (9, 1, 2)
    ]
    report.add_deployment(10, rounds)
    text = report.as_markdown()
    assert "| services | init | one seed | a pass | audit |" in text
    assert "| 10 | 2.0 (4.0) | 4.0 (8.0) | 6.0 (12.0) | 8.0 (16.0) |" in text
