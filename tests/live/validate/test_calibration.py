"""Calibration finds the times that a run was given, and improves the prediction of other runs."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.cli.app import run
from simswarm.live.validate import procedure
from simswarm.live.validate.calibrated_file import format_calibrated_scenario
from simswarm.live.validate.calibration import calibrate
from simswarm.live.validate.runs import simulate_in_process
from simswarm.live.validate.spans import measure_spans
from simswarm.live.validate.validation import build_simulated_scenario, evaluate
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.grammar.durations import Fixed, Quantiles, Uniform, parse_distribution
from simswarm.scenario.loading.load import load_scenario, read_document
from simswarm.scenario.loading.write import format_locked_scenario
from tests.live.validate.fabricated import IMAGE, OF_IMAGE, posing, saved
from tests.report.records import record
from tests.searches import scale_examples

UPDATE = f"""\
simswarm: 1
stack:
  services:
    web:
      image: {IMAGE}
      ports: ["80:80"]
      healthcheck: {{test: [CMD, check], interval: 2s, retries: 9}}
      deploy: {{replicas: 2, update_config: {{parallelism: 2}}}}
cluster: {{managers: 1, workers: 1}}
events:
  - {{id: update, at: 15s, docker: service update --detach --force web}}
  - {{at: 45s, crash: w1, for: 1s}}
until: 60s
expect: [{{update: {{service: web, state: completed, after: update}}}}]
"""
TRUE = {"create": "300ms", "start": "1500ms", "listen": "3s", "healthy": "7s", "stop": "1s"}
SLOW: dict[str, Any] = {f"{OF_IMAGE}.{key}": value for key, value in TRUE.items()}
SLOW["cluster.node.boot"] = "8s"


def measured(path: Path, settings: dict[str, Any], **live: Any) -> dict[str, Any]:
    real = saved(posing(settings=settings, text=UPDATE, **live), path / "a.swrun")
    return {
        change.path: change.after for change in calibrate(load_scenario(UPDATE), [real]).changes
    }


def limits(value: Any) -> tuple[int, int]:
    match parse_distribution(value):
        case Fixed(span):
            return span, span
        case Uniform(low, high) | Quantiles(low, high):
            return low, high


@pytest.mark.slow
def test_the_times_of_a_run_are_found_without_the_waits_of_swarm(tmp_path):
    found = measured(tmp_path, SLOW)
    for path, value in SLOW.items():
        assert limits(found[path]) == pytest.approx(limits(value), abs=0.15e9), path


@pytest.mark.slow
def test_healthy_is_left_to_follow_listen_where_that_explains_it(tmp_path):
    found = measured(tmp_path, {f"{OF_IMAGE}.listen": "5s"})
    assert found[f"{OF_IMAGE}.listen"] == "5s"
    assert f"{OF_IMAGE}.healthy" not in found


@pytest.mark.slow
def test_measured_times_are_written_as_decimals(tmp_path):
    found = measured(tmp_path, {f"{OF_IMAGE}.listen": "4s553ms"})
    assert found[f"{OF_IMAGE}.listen"] == "4.553s"


@pytest.mark.slow
def test_stops_that_need_sigkill_are_no_stop_time(tmp_path):
    found = measured(tmp_path, {f"{OF_IMAGE}.sigterm": "ignore"})
    assert found[f"{OF_IMAGE}.sigterm"] == "ignore"
    assert f"{OF_IMAGE}.stop" not in found


@pytest.mark.slow
def test_times_that_a_stub_image_emulated_are_not_measured(tmp_path):
    keys = {path.rpartition(".")[2] for path in measured(tmp_path, SLOW, stub_images=[IMAGE])}
    assert keys == {"pull", "create", "start", "boot"}


@pytest.mark.slow
@pytest.mark.parametrize("node", ["{boot: 8s}", "{}"])
def test_a_boot_time_that_the_hosts_have_waited_for_is_not_measured(tmp_path, node):
    text = UPDATE.replace("workers: 1", f"workers: 1, node: {node}")
    changes = calibrate(
        load_scenario(text), [saved(posing(text=text), tmp_path / "a.swrun")]
    ).changes
    assert {change.path.partition("[")[0] for change in changes} == {"images"}


@pytest.mark.slow
@pytest.mark.parametrize(("event", "samples"), [("scale: {web: 4}", 1), ("note: idle", 3)])
def test_containers_from_before_the_timeline_count_only_without_others(tmp_path, event, samples):
    text = (
        f"simswarm: 1\nbegin: converged\ncluster: {{managers: 1, workers: 0}}\n"
        f"stack: {{services: {{web: {{image: '{IMAGE}', deploy: {{replicas: 3}}}}}}}}\n"
        f"events: [{{at: 1s, {event}}}]\n"
    )
    real = saved(posing(text=text), tmp_path / "a.swrun")
    changes = calibrate(load_scenario(text), [real]).changes
    assert [change.samples for change in changes if change.path.endswith(".create")] == [samples]


@pytest.mark.slow
@given(
    start=st.integers(100, 8000),
    workers=st.integers(0, 2),
    replicas=st.integers(1, 8),
    event=st.sampled_from(["scale: {web: 20}", "update: {service: web, force: true}", "note: x"]),
)
@example(start=500, workers=0, replicas=1, event="scale: {web: 31}")
@example(start=4000, workers=1, replicas=8, event="crash: w1")
@settings(max_examples=scale_examples(8))
def test_the_start_of_a_burst_is_found_without_the_wait_for_the_engine(
    tmp_path_factory, start, workers, replicas, event
):
    deploy = f"{{replicas: {replicas}, update_config: {{parallelism: 0}}}}"
    text = (
        f"simswarm: 1\nbegin: converged\ncluster: {{managers: 1, workers: {workers}}}\n"
        f"stack: {{services: {{web: {{image: '{IMAGE}', deploy: {deploy}}}}}}}\n"
        f"events: [{{at: 2s, {event}}}]\n"
    )
    path = f"{OF_IMAGE}.start"
    bundle = tmp_path_factory.mktemp("burst") / "a.swrun"
    real = saved(posing(settings={path: f"{start}ms"}, text=text), bundle)
    found = {change.path: change.after for change in calibrate(load_scenario(text), [real]).changes}
    assert limits(found[path]) == pytest.approx(limits(f"{start}ms"), abs=0.02e9)


@pytest.mark.slow
@pytest.mark.parametrize(("replicas", "samples"), [(1, 2), (3, 1)])
def test_a_start_from_before_the_timeline_counts_if_it_was_alone(tmp_path, replicas, samples):
    text = (
        f"simswarm: 1\nbegin: converged\ncluster: {{managers: 1, workers: 0}}\n"
        f"stack: {{services: {{web: {{image: '{IMAGE}', deploy: {{replicas: {replicas}}}}}}}}}\n"
        "events: [{at: 1s, scale: {web: 9}}]\n"
    )
    real = saved(posing(text=text), tmp_path / "a.swrun")
    changes = calibrate(load_scenario(text), [real]).changes
    assert [change.samples for change in changes if change.path.endswith(".start")] == [samples]


@pytest.mark.slow
def test_an_image_that_always_waited_for_another_keeps_its_start(tmp_path):
    text = (
        "simswarm: 1\nbegin: converged\ncluster: {managers: 1, workers: 0}\n"
        "stack: {services: {a: {image: 'a:1'}, b: {image: 'b:1'}}}\n"
    )
    found = calibrate(load_scenario(text), [saved(posing(text=text), tmp_path / "a.swrun")])
    assert [change.after for change in found.changes if change.path.endswith(".start")] == ["500ms"]
    assert sum("wasn't measured" in note for note in found.notes) == 1


def test_a_lost_run_gives_nothing(tmp_path):
    assert measured(tmp_path, SLOW, undecided="the stream ended") == {}


def test_a_wait_behind_a_fault_is_no_time_of_a_container():
    task = {"task": "t", "service": "web", "image": "x:1"}
    records = [
        record(1.0, "m1", "task.state", **task, assigned="w1", to="assigned", desired="running"),
        record(9.0, "", "network.heal"),
        record(9.5, "w1", "engine.container", **task, action="create"),
        record(10.0, "w1", "engine.container", **task, action="start"),
    ]
    assert [(span.quantity, span.seconds) for span in measure_spans(records)] == [("start", 0.5)]


@pytest.mark.slow
def test_round_trips_become_the_latency_and_loss_of_one_way(tmp_path):
    real = saved(posing(text=UPDATE), tmp_path / "a.swrun")
    real = replace(real, round_trips=(0.002,) * 80 + (0.01,), lost_trips=19)
    scenario = load_scenario(UPDATE, {"cluster.network": "wan"})
    data = read_document(UPDATE).data | {"cluster": {"network": "wan"}}
    text = format_calibrated_scenario(data, calibrate(scenario, [real]).changes)
    network = load_scenario(text).cluster.network
    assert (network.latency, network.loss) == (Quantiles(1_000_000, 5_000_000), 100_000)


@pytest.mark.slow
def test_calibration_improves_the_score_of_a_run_that_it_has_not_seen(tmp_path):
    scenario = load_scenario(UPDATE)
    fitted = saved(posing(settings=SLOW, text=UPDATE), tmp_path / "a.swrun")
    other = [saved(posing(settings=SLOW, text=UPDATE, seed=2000), tmp_path / "b.swrun")]
    better = load_scenario(
        format_calibrated_scenario(
            read_document(UPDATE).data, calibrate(scenario, [fitted]).changes
        )
    )
    before, after = (
        evaluate(
            one, simulate_in_process(format_locked_scenario(one), range(1, 21)), other
        ).to_json()
        for one in (
            build_simulated_scenario(scenario, other),
            build_simulated_scenario(better, other),
        )
    )
    assert (before["predicted"], after["predicted"]) == (False, True)
    assert after["score"]["all"]["inside"] > before["score"]["all"]["inside"]
    assert after["score"]["all"]["mean_error"] < before["score"]["all"]["mean_error"] / 10


def test_a_simulated_bundle_is_refused(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("a.yaml").write_text(UPDATE)
    path = simswarm.run(UPDATE, until="1s").save(tmp_path / "a.swrun")
    assert run(["validate", "a.yaml", "--bundle", str(path), "--calibrate", "b.yaml"]) == 2
    assert "this run is simulated" in capsys.readouterr().err


@pytest.mark.slow
def test_a_calibrated_scenario_accepts_the_runs_that_it_was_measured_in(tmp_path, monkeypatch):
    real = saved(
        posing(settings={f"{OF_IMAGE}.sigterm": "ignore"}, text=UPDATE), tmp_path / "a.swrun"
    )
    real = replace(real, round_trips=(0.001,) * 99, lost_trips=1)
    changes = calibrate(load_scenario(UPDATE), [real]).changes
    assert {f"{OF_IMAGE}.sigterm", "cluster.network.loss"} <= {change.path for change in changes}
    text = format_calibrated_scenario(read_document(UPDATE).data, changes)
    monkeypatch.setattr(procedure, "read_real_run", lambda bundle: real)

    def list_other_settings(settings):
        validator = procedure.Validator(load_scenario(text, settings), tmp_path, Mock())
        validator.read_saved_runs([Bundle(Path(real.path))], ["live"], calibrates=False)
        return validator.runs[0].other_settings

    assert not list_other_settings({})
    assert list_other_settings({"cluster.network.loss": "30%"})
