"""Sensitivity analysis finds the inputs that change a verdict, and their thresholds."""

import json
import re
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from simswarm.analysis.sweep.inputs import SkippedInput, list_inputs
from simswarm.analysis.sweep.job import load_cell_scenario
from simswarm.analysis.sweep.sensitivity import (
    Effect,
    ExpectationReading,
    Sensitivity,
    compute_median_change,
    evaluate_cell,
    format_time,
    run_baseline,
)
from simswarm.cli.app import run
from simswarm.runner import executor
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import ScenarioError

FILE = """
simswarm: 1
name: rollout
cluster: {managers: 1, workers: 1, network: perfect}
images: {"web:1": {pull: 1s, start: 500ms}}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
until: 12s
expect:
  - {name: up in time, converged: {within: 3s}}
"""


def effects(text: str) -> dict[str, Effect]:
    with ThreadPoolExecutor(1) as pool:
        found = Sensitivity(load_scenario(text, runnable=True), [1], pool).measure_effects()
    return {effect.input.path: effect for effect in found}


@pytest.mark.slow
def test_inputs_are_ranked_and_the_values_found_that_change_verdicts() -> None:
    found = effects(FILE)
    assert set(list(found)[:2]) == {'images["web:1"].pull', 'images["web:1"].start'}
    [flip] = found['images["web:1"].start'].flips
    assert (flip.expectation, flip.holds_now, flip.pass_rate) == ("up in time", True, 0)
    # 3 s less a pull of 1 s and what the managers take
    assert 1.4e9 < flip.passes_at < flip.fails_at <= 2e9
    assert found["cluster.dispatcher_heartbeat"].flips == ()
    assert found["cluster.network.latency"].input.assumed


@pytest.mark.slow
def test_a_failing_verdict_reports_the_value_at_which_it_would_pass() -> None:
    found = effects(FILE.replace("pull: 1s", "pull: 4s"))
    [flip] = found['images["web:1"].pull'].flips
    assert not flip.holds_now
    assert 1.9e9 < flip.passes_at < flip.fails_at <= 2.5e9


@pytest.mark.slow
def test_failed_seeds_are_named_with_commands_that_repeat_them(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    pool = executor.Workers(ThreadPoolExecutor(1), 1)
    monkeypatch.setattr(executor, "open_workers", lambda *_, **__: pool)
    (tmp_path / "rollout.yaml").write_text(FILE)
    assert run(["sensitivity", "rollout.yaml", "--seeds", "2..2", "--format", "json"]) == 0
    printed = capsys.readouterr()
    failure = json.loads(printed.out)["failures"][0]
    assert (failure["cell"], failure["seeds"]) == ('images["web:1"].pull="3s"', [2])
    assert f"NOT PASSED  seed 2 with {failure['cell']}\n  again  {failure['again']}" in printed.err
    assert run(shlex.split(failure["again"])[1:]) == 1


UPDATE = """
simswarm: 1
begin: converged
until: 12s
cluster: {managers: 1, workers: 0, network: perfect}
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], environment: {DB_HOST: db}}
    db: {image: "db:1", deploy: {resources: {reservations: {memory: 5g}}}}
    idle: {image: "idle:1"}
traffic: [{to: web, rate: 2/s}]
events: [{at: 1s, update: {service: web, image: "web:2"}}]
expect: [{name: served, availability: {service: web, failed_requests: 12, during: 0s..11s}}]
"""


def test_every_assumption_of_a_run_is_varied_or_skipped_with_a_reason() -> None:
    scenario = load_scenario(UPDATE)
    run = run_baseline(format_locked_scenario(scenario), 1)
    found = {one.path: one for one in list_inputs(scenario, run.usage, run.assumptions)}
    assert {assumption.key for assumption in run.assumptions} - set(found) == {"cluster.network"}
    tried = {
        path: one.alternatives for path, one in found.items() if not isinstance(one, SkippedInput)
    }
    assert tried['images["web:2"].listen'] == (0, 0.5e9, 5e9, 10e9)
    assert tried['images["web:1"].sigterm'] == ("finish", "ignore")
    assert tried["traffic.0.balancer"] == ("dns", "perfect")
    assert tried["applications.web.calls"] == ("[]",)
    assert tried["applications.db.capacity"] == ("10", "1")
    assert tried["cluster.node.memory"] == ("4096m", "16384m")
    assert [path for path in tried if "idle" in path] == []
    assert found['images["web:2"].sigterm'].reason == "no container of the image was stopped"
    assert found['images["db:1"].pull'].reason == "the image started only before time 0"
    assert found["applications.idle.takes"].reason == "no request reached the service"
    for path, values in tried.items():
        load_cell_scenario(
            format_locked_scenario(scenario), found[path].build_cell(values[0])
        )  # raises if it isn't accepted


def test_the_assumed_duration_of_a_job_is_varied_and_an_assumed_label_is_not() -> None:
    deploy = "{mode: replicated-job, placement: {constraints: [node.labels.memory == big]}}"
    stack = f"stack: {{services: {{once: {{image: 'once:1', deploy: {deploy}}}}}}}"
    expect = "expect: [{name: done, eventually: services.once.completed == 1, within: 12s}]"
    scenario = load_scenario(f"simswarm: 1\nuntil: 13s\n{stack}\n{expect}")
    run = run_baseline(format_locked_scenario(scenario), 1)
    found = {one.path: one for one in list_inputs(scenario, run.usage, run.assumptions)}
    job = found['images["once:1"].job']
    assert job.assumed
    assert run.verdicts["done"][0]
    assert not evaluate_cell(
        format_locked_scenario(scenario), job.build_cell(job.alternatives[-1]), 1
    ).verdicts["done"][0]
    reasons = {one.reason for path, one in found.items() if ".labels" in path}
    assert reasons == {"the stack can't run without this setting"}


@pytest.mark.slow
def test_assumptions_that_decide_a_verdict_are_named(tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    pool = executor.Workers(ThreadPoolExecutor(1), 1)
    monkeypatch.setattr(executor, "open_workers", lambda *_, **__: pool)
    (tmp_path / "update.yaml").write_text(UPDATE)
    assert run(["sensitivity", "update.yaml", "--seeds", "1..1"]) == 0
    out = capsys.readouterr().out
    assert re.search(r"web:2\"\].listen +2 s \(assumed\) +'served' passes for all seeds at ", out)
    assert re.search(
        r"node.memory +8g \(assumed\) +'served' passes for 0 of 1 seed with 4096m\n", out
    )
    assert re.search(r"passes for all seeds at [\d.]+ m?s, and fails at [\d.]+ m?s", out)
    assert re.search(r"\.stop +100 ms \(assumed\) ", out)
    assert "skipped, because no request reached the service: applications.idle.takes\n" in out


@pytest.mark.slow
def test_all_seeds_pass_at_the_reported_value_and_some_fail_at_the_next() -> None:
    scenario = load_scenario(FILE.replace("pull: 1s, start: 500ms", "pull: 0s, start: 100ms..2s"))
    text, seeds = format_locked_scenario(scenario), [1, 2, 3]
    with ThreadPoolExecutor(1) as pool:
        found = Sensitivity(scenario, seeds, pool).measure_effects()
    [effect] = [effect for effect in found if effect.input.path.endswith(".start")]
    [flip] = effect.flips

    def count_passed(value: int) -> int:
        cell = effect.input.build_cell(value)
        return sum(evaluate_cell(text, cell, seed).verdicts["up in time"].holds for seed in seeds)

    assert count_passed(flip.passes_at) == 3
    assert count_passed(flip.fails_at) == round(3 * flip.pass_rate) < 3


def reading(value: float, *, censored: bool = False) -> ExpectationReading:
    return ExpectationReading(holds=True, value=value, is_lower_bound=censored)


@pytest.mark.parametrize("shift", [4, -4])
def test_a_shift_of_every_seed_is_found_however_much_the_seeds_differ(shift) -> None:
    change = compute_median_change([(reading(old), reading(old + shift)) for old in (5, 20, 90)])
    assert (change.amount, change.agreeing_seeds, change.is_lower_bound) == (shift, 3, False)


def test_a_censored_time_gives_a_bound_for_the_change_or_nothing() -> None:
    late = reading(30, censored=True)
    change = compute_median_change([(reading(10), late)])
    assert (change.amount, change.is_lower_bound) == (20, True)
    assert compute_median_change([(reading(40), late)]) is None
    assert compute_median_change([(reading(10, censored=True), late)]) is None


def test_scenario_without_expectations_is_refused() -> None:
    with pytest.raises(ScenarioError, match="no expectations"):
        effects(FILE.partition("expect:")[0])


def test_times_have_two_significant_digits() -> None:
    assert [format_time(t) for t in (6_812_345_678, 250_000, 0)] == ["6.8 s", "250 us", "0 s"]


ROLLBACK = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack:
  services:
    api:
      image: api:1
      healthcheck: {test: [CMD, curl, localhost], interval: 5s, retries: 3}
      deploy: {update_config: {failure_action: rollback}}
images: {"api:2": {pull: 1s, listen: 8s}}
events: [{id: deploy, at: 1s, update: {service: api, image: "api:2"}}]
expect: [{converged: {after: deploy, within: 90s}}]
"""


@pytest.mark.slow
@pytest.mark.parametrize(("listen", "values"), [("8s", "24 s, 80 s"), ("30s", "30 s, 90 s, 300 s")])
def test_values_at_which_an_update_is_rolled_back_are_named(
    listen, values, tmp_path, monkeypatch, capsys
) -> None:
    monkeypatch.chdir(tmp_path)
    pool = executor.Workers(ThreadPoolExecutor(1), 1)
    monkeypatch.setattr(executor, "open_workers", lambda *_, **__: pool)
    (tmp_path / "update.yaml").write_text(ROLLBACK.replace("8s", listen))
    assert run(["sensitivity", "update.yaml", "--seeds", "1"]) == 0
    out = capsys.readouterr().out
    assert re.search(rf'api:2"\].listen .*; the update of api was rolled back with {values}\n', out)
    assert not re.search(r"latency .*rolled back", out)
    assert ("in the baseline, the update of api was rolled back" in out) == (listen == "30s")
