"""A service under `one_shot` runs once, and has converged when it is complete."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

import simswarm
from simswarm.scenario.loading.load import check, load_locked
from simswarm.scenario.loading.write import format_locked_scenario

CONVERGED = [{"converged": {"within": "1m"}}]


def build_stack(condition="on-failure", **deploy):
    migrate = {
        "image": "app:1",
        "command": "./manage.py migrate",
        "deploy": {"restart_policy": {"condition": condition}, **deploy},
    }
    return {"version": "3.9", "services": {"web": {"image": "app:1"}, "migrate": migrate}}


def build_scenario(**keys):
    cluster = {"managers": 1, "workers": 1}
    base = {"simswarm": 1, "cluster": cluster, "stack": build_stack(), "expect": CONVERGED}
    return base | {"one_shot": ["migrate"]} | keys


def list_states(run, service="migrate"):
    return [task["state"] for task in run.result["services"][service]["tasks"]]


def test_only_the_listed_service_of_an_image_exits():
    run = simswarm.run(build_scenario())
    assert run.verdict == "pass"
    assert list_states(run) == ["complete"]
    assert list_states(run, "web") == ["running"]
    assert 'images["app:1"].job=2s (migrate runs once)' in run.result["model"]["assumptions"]
    assert not [warning for warning in run.result["warnings"] if "migrate" in warning]


@pytest.mark.parametrize("mode", ["replicated", "global"])
def test_convergence_waits_for_the_exit(mode):
    scenario = build_scenario(stack=build_stack(mode=mode), images={"app:1": {"job": "30s"}})
    (result,) = simswarm.run(scenario).result["expectations"]
    assert result["verdict"] == "pass"
    assert 30 < result["measured"] < 35


def test_time_zero_waits_for_the_exit():
    run = simswarm.run(build_scenario(begin="converged", images={"app:1": {"job": "30s"}}))
    (task,) = run.result["services"]["migrate"]["tasks"]
    assert task["ended"] <= 0


def test_a_command_that_is_always_restarted_never_converges():
    (result,) = simswarm.run(build_scenario(stack=build_stack("any"))).result["expectations"]
    assert result["verdict"] == "fail"
    assert "its restart condition is any" in result["message"]


def test_an_unlisted_service_that_exits_fails_with_a_hint():
    stack = build_stack()
    stack["services"]["migrate"]["command"] = "sleep 2"
    (result,) = simswarm.run(build_scenario(stack=stack, one_shot=[])).result["expectations"]
    assert result["verdict"] == "fail"
    assert "list it under one_shot" in result["message"]


def test_a_service_with_a_health_check_is_not_taken_for_a_command():
    stack = build_stack()
    stack["services"]["migrate"] |= {"command": "sleep 2", "healthcheck": {"test": "true"}}
    (result,) = simswarm.run(build_scenario(stack=stack, one_shot=[])).result["expectations"]
    assert result["verdict"] == "fail"
    assert "one_shot" not in result["message"]


def test_an_earlier_success_does_not_hide_a_failed_release():
    scenario = build_scenario(
        stack=build_stack("none"),
        images={"app:2": {"exit": {"after": "1s", "code": 1}}},
        events=[{"id": "release", "at": "20s", "update": {"service": "migrate", "image": "app:2"}}],
        expect=[{"converged": {"after": "release", "within": "1m"}}],
    )
    run = simswarm.run(scenario)
    assert sorted(list_states(run)) == ["complete", "failed"]
    assert run.verdict == "fail"


def test_an_exit_during_monitor_rolls_back_and_runs_the_old_command_again():
    scenario = build_scenario(
        stack=build_stack(update_config={"failure_action": "rollback"}),
        events=[{"at": "20s", "update": {"service": "migrate", "image": "app:2"}}],
    )
    migrate = simswarm.run(scenario).result["services"]["migrate"]
    tasks = sorted(migrate["tasks"], key=lambda task: task["created"])
    assert migrate["update_state"] == "rollback_completed"
    assert [task["image"] for task in tasks] == ["app:1", "app:2", "app:1"]


def test_a_stack_file_has_its_own_list_which_a_locked_scenario_keeps(tmp_path):
    file = tmp_path / "stack.yml"
    file.write_text(yaml.safe_dump(build_stack() | {"x-simswarm": {"one_shot": ["migrate"]}}))
    events = [{"at": "1s", "deploy": {"shop": str(file)}, "may_fail": True}]
    scenario = simswarm.load_scenario(build_scenario(stack=str(file), one_shot=[], events=events))
    run = simswarm.run(load_locked(format_locked_scenario(scenario)))
    assert run.verdict == "pass"
    assert list_states(run) == list_states(run, "shop_migrate") == ["complete"]


@pytest.mark.parametrize(
    ("keys", "hint"),
    [
        ({"one_shot": ["migrat"]}, "did you mean 'migrate'?"),
        ({"stack": build_stack() | {"x-simswarm": {"one_shot": "wbe"}}}, "did you mean 'web'?"),
        ({"audit": {"one_shot": []}}, "at the top level"),
    ],
)
def test_a_wrong_list_is_an_error_with_a_hint(tmp_path: Path, keys, hint):
    file = tmp_path / "scenario.yaml"
    file.write_text(yaml.safe_dump(build_scenario(**keys)))
    (error,) = [problem for problem in check(file) if problem.is_error]
    assert hint in error.hint
