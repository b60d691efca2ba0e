"""A scenario's source is a path, text or a mapping, and anything else gets a clear error."""

import json
from pathlib import Path

import numpy as np
import pytest

import simswarm
from simswarm.scenario.loading.load import load_scenario, resolve_scenario
from simswarm.swarm.base.errors import ScenarioError


@pytest.mark.parametrize("separators", [(", ", ": "), (",", ":")])
@pytest.mark.parametrize("title", ["x", "x" * 260], ids=["short", "long"])
def test_one_line_of_json_is_text(title, separators):
    text = json.dumps({"simswarm": 1, "title": title}, separators=separators)
    assert resolve_scenario(text, None).title == title


def test_an_overlong_file_name_is_a_scenario_error():
    with pytest.raises(ScenarioError, match="can't be read"):
        resolve_scenario("x" * 300, None)


@pytest.mark.parametrize("load", [resolve_scenario, load_scenario])
def test_a_mapping_is_a_scenario_with_paths_relative_to_the_current_directory(
    load, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    Path("stack.yml").write_text("services: {web: {image: nginx}}")
    title = "on: 010 # \N{SPOUTING WHALE}"
    data = {"simswarm": 1, "title": title, "stack": Path("stack.yml")}
    scenario = load(data | {"cluster": {"managers": np.int64(5)}}, {"cluster.workers": 1})
    assert (scenario.title, scenario.cluster.managers, scenario.cluster.workers) == (title, 5, 1)
    assert scenario.stack == load(data | {"stack": "stack.yml"}, None).stack != ()


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"simswarm": 1, "cluster": {"manager": 3}}, r'"manager": 3\n.*did you mean'),
        ({"events": [{"crash": {"m1"}}]}, r"scenario\['events'\]\[0\]\['crash'\]: .* found set"),
        ([], "found list"),
    ],
)
def test_an_error_shows_the_wrong_value(source, message):
    with pytest.raises(ScenarioError, match=message):
        simswarm.run(source)


def test_a_mapping_gives_the_run_of_its_text_and_the_trace_prints_as_a_summary():
    data = {"simswarm": 1, "until": "1s", "cluster": {"managers": 1, "workers": 0}}
    run = simswarm.run(data)
    assert (run.digest, run.command) == (simswarm.run(json.dumps(data)).digest, "")
    assert repr(run.trace).startswith(f"<Trace: {len(run.trace)} records from ")
    assert len(repr(run.trace)) < 200
