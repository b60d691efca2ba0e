"""A grid can vary a stack file, `--set` repeats its cells, and stuck cells are explained."""

from __future__ import annotations

import pytest

from simswarm.cli.app import run as run_command
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import load_locked_with_overrides, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.sweeps.job import run_job
from simswarm.sweeps.notes import summarize_notes
from simswarm.sweeps.sweep import plan
from simswarm.sweeps.table import Table

REPLICAS = "stack.services.web.deploy.replicas"
STACK = """
version: "3.9"
services:
  web: {image: "web:${TAG:?}", deploy: {resources: {reservations: {cpus: "1"}}}}
"""
SCENARIO = """
simswarm: 1
cluster: {managers: 1, workers: 1, node: {cpus: 1}, network: perfect}
stack: ./stack.yml
env: {TAG: "1"}
events:
  - {id: loss, at: 1s, crash: w1}
  - {id: again, at: 2s, deploy: {shop: ./stack.yml}}
expect: [{converged: {after: loss, within: 5s}}]
until: 8s
"""


@pytest.fixture
def file(tmp_path):
    (tmp_path / "stack.yml").write_text(STACK)
    (tmp_path / "more.yml").write_text('version: "3.9"\nservices: {web: {deploy: {replicas: 9}}}')
    (tmp_path / "s.yaml").write_text(SCENARIO)
    return tmp_path / "s.yaml"


@pytest.mark.parametrize(
    "setting",
    [
        {REPLICAS: 2},
        {f"events.again.deploy.{REPLICAS}": 2},
        {"events.loss.crash.target": "m1"},
        {"cluster.network.latency": "5ms"},
    ],
)
def test_set_gives_the_same_scenario_as_a_grid(file, setting):
    original = format_locked_scenario(load_scenario(file))
    cell = format_locked_scenario(load_locked_with_overrides(original, setting, file.parent))
    assert format_locked_scenario(load_scenario(file, setting)) == cell != original


@pytest.mark.parametrize(
    ("section", "options"),
    [("", ["--grid", "stack=other.yml"]), ("sweep: {grid: {stack: [other.yml]}}", [])],
)
def test_an_error_names_the_stack_that_lacks_a_service(file, monkeypatch, capsys, section, options):
    monkeypatch.chdir(file.parent)
    (file.parent / "other.yml").write_text('services: {app: {image: "app:1"}}')
    file.write_text(
        "simswarm: 1\nstack: stack.yml\nenv: {TAG: '1'}\n"
        f"expect: [{{at_end: services.web.running == 1}}]\n{section}"
    )
    assert run_command(["sweep", "s.yaml", *options]) == 2
    expected = "s.yaml: error[E141]: with stack=other.yml: there is no service 'web'"
    assert expected in capsys.readouterr().err


def test_a_stack_file_is_read_with_the_variables_of_later_settings(file):
    scenario = load_scenario(file, {"env": {}, REPLICAS: 2, "env.TAG": "2"})
    assert scenario.stack[0].services[0].mode.replicas == 2


def test_a_later_stack_replaces_earlier_settings_in_it(file):
    scenario = load_scenario(file, {REPLICAS: 2, "stack": str(file.with_name("stack.yml"))})
    assert scenario.stack[0].services[0].mode.replicas == 1


def test_a_setting_overrides_the_last_of_several_stack_files(file):
    files = [str(file.with_name(name)) for name in ("stack.yml", "more.yml")]
    scenario = load_scenario(file, {"stack": files, REPLICAS: 2})
    assert scenario.stack[0].services[0].mode.replicas == 2


def test_a_mistyped_service_gets_a_suggestion(file):
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario(file, {"stack.services.wep.deploy.replicas": 2})
    [problem] = raised.value.problems
    assert (problem.code, problem.hint) == ("E170", "did you mean 'web'?")


@pytest.mark.slow
def test_a_cell_that_never_begins_gives_the_reason(file):
    scenario = load_scenario(file, {"begin": "converged"})
    planned = plan(scenario, [1], {REPLICAS: [3]})
    rows = run_job(next(planned.build_jobs(1)))
    begin, stuck = summarize_notes(rows)
    assert begin.startswith("`begin: converged` failed")
    assert stuck.startswith("web ended with unschedulable tasks: 'no suitable node (insufficient")
    table = Table("s", planned.paths, planned.measures, planned.build_table(rows), scenario)
    with pytest.raises(ValueError, match="no suitable node") as raised:
        table.quantile("converged")
    assert "longer" not in str(raised.value)


def test_a_sweep_does_not_resume_after_a_file_in_its_grid_has_changed(file):
    scenario, other = load_scenario(file), file.with_name("other.yml")
    grid = {"stack": [str(other)]}
    other.write_text(STACK)
    before = plan(scenario, [1], grid).parameters
    assert plan(scenario, [1], grid).parameters == before

    other.write_text(STACK.replace('cpus: "1"', 'cpus: "0.5"'))

    assert plan(scenario, [1], grid).parameters != before
