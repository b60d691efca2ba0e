"""A failure that only the real programs had is a miss, its first reason, and no calibrated pass."""

import json
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.live.validate.runs import simulate_in_process
from simswarm.live.validate.validation import build_simulated_scenario, evaluate
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from tests.live.validate.fabricated import IMAGE, OF_IMAGE, posing, saved

pytestmark = pytest.mark.slow
RELEASE = f"""\
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 0}}
stack:
  services:
    web:
      image: {IMAGE}
      ports: ["80:80"]
      healthcheck: {{test: [CMD, check], interval: 2s, retries: 8}}
      deploy: {{update_config: {{failure_action: rollback}}}}
traffic: [{{to: web, rate: 2/s}}]
events: [{{id: release, at: 2s, update: {{service: web, image: "shop/web:2"}}}}]
until: 50s
expect:
  - {{name: released, update: {{service: web, state: completed, after: release, within: 18s}}}}
"""
NEXT = 'images["shop/web:2"]'
MISTAKES = {
    "never passed its health check": {f"{NEXT}.healthy": "never"},
    "before it listened": {f"{NEXT}.listen": "1m"},
    "exited with code 3": {f"{NEXT}.exit": {"after": "1s", "code": 3}},
    "exited with code 0": {f"{NEXT}.exit": "1s"},
    "couldn't be started": {f"{NEXT}.start": "fail"},
    "ignored its stop signal": {f"{OF_IMAGE}.sigterm": "ignore"},
    "started slowly": {f"{NEXT}.listen": "13s"},
}


@cache
def simulate(lock):
    return simulate_in_process(lock, range(1, 21))


def validate(real, text=RELEASE):
    scenario = build_simulated_scenario(load_scenario(text), [real])
    return evaluate(scenario, simulate(format_locked_scenario(scenario)), [real])


@pytest.mark.parametrize("cause", MISTAKES)
def test_the_first_reason_names_the_mistake(tmp_path, cause):
    found = validate(saved(posing(settings=MISTAKES[cause], text=RELEASE, load=9), tmp_path / "a"))
    assert found.predicted is False
    assert cause in found.reasons[0]


def test_sound_programs_have_no_failure(tmp_path):
    found = validate(saved(posing(text=RELEASE), tmp_path / "a"))
    assert (found.predicted, found.failures, found.reasons) == (True, [], [])


@pytest.mark.parametrize("event", ["crash: m1, for: 5s", "restart: m1", "scale: {web: 0}"])
def test_a_container_that_an_event_ends_has_no_failure(tmp_path, event):
    text = RELEASE.replace('update: {service: web, image: "shop/web:2"}', event)
    endings = saved(posing(text=text), tmp_path / "a").sample.endings
    assert {ending.failure for ending in endings} == {None}


def test_a_check_that_hasnt_given_up_yet_is_named(tmp_path):
    text = RELEASE.replace("retries: 8", "retries: 99")
    real = posing(settings={f"{NEXT}.healthy": "never"}, text=text)
    assert (
        "still hadn't passed its health check"
        in validate(saved(real, tmp_path / "a"), text).reasons[0]
    )


def test_a_flow_that_never_succeeded_is_named(tmp_path):
    text = RELEASE.replace("until: 50s", "until: 1s")
    real = saved(
        posing(settings={f"{OF_IMAGE}.listen": "never", f"{OF_IMAGE}.healthy": "1s"}, text=text),
        tmp_path / "a",
    )
    assert "no request of 'web via ingress' ever succeeded" in validate(real, text).reasons[0]


def test_a_failure_after_a_fault_of_the_machine_decides_nothing(tmp_path):
    real = saved(posing(settings={f"{OF_IMAGE}.sigterm": "ignore"}, text=RELEASE), tmp_path / "a")
    found = validate(replace(real, faults=((1.0, "the machine stalled"),)))
    assert found.predicted is None
    assert "ignored its stop signal" in found.reasons[0]


def calibrate(settings, text, capsys):
    Path("a.yaml").write_text(text)
    posing(settings=settings, text="a.yaml").save("a.swrun")
    options = ["--bundle", "a.swrun", "--columns", "live", "--calibrate", "b.yaml"]
    run(["validate", "a.yaml", *options, "--format", "json"])
    unreproduced = json.loads(capsys.readouterr().out)["calibration"]["unreproduced"]
    run(["validate", "a.yaml", *options])
    return unreproduced, "".join(capsys.readouterr())


@pytest.mark.parametrize("cause", MISTAKES)
def test_the_calibrated_file_fails_as_the_real_run_did(tmp_path, monkeypatch, capsys, cause):
    monkeypatch.chdir(tmp_path)
    unreproduced, output = calibrate(MISTAKES[cause], RELEASE, capsys)
    assert not unreproduced
    assert "simswarm validate b.yaml" in output
    assert run(["run", "b.yaml"]) == 1


def test_a_file_that_cant_fail_alike_says_so(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    # `healthy: never` would give the worker a health check too.
    text = RELEASE.replace("traffic:", '    worker: {image: "shop/web:2"}\ntraffic:')
    text = text.replace("begin: converged\n", "").replace("at: 2s", "at: 9s")
    unreproduced, output = calibrate({f"{NEXT}.healthy": "never"}, text, capsys)
    assert "'released' failed" in unreproduced
    assert "can't reproduce" in output
    assert "can't reproduce" in Path("b.yaml").read_text()
    assert "simswarm validate b.yaml" not in output
