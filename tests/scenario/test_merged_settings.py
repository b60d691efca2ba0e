"""After `--set PATH=VALUE`, a stack of several files has that value, as a single file would."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.text.settings import set_value_at_path

VALUES = {
    "image": ["web:2", "web:3"],
    "command": [["a"], ["b", "c"], []],
    "dns": ["10.0.0.1", ["10.0.0.2"]],
    "read_only": [True, False],
    "stop_grace_period": ["0s", "1m"],
    "environment.MODE": ["", "fast"],
    "logging.options.max-size": ["1m", "2m"],
    "ports": [["80:80"], ["81:80", "82:82"], []],
    "healthcheck.test": ["true", ["CMD", "ok"]],
    "deploy.replicas": [0, 3],
    "deploy.labels.tier": ["a", ""],
    "deploy.update_config.delay": ["0s", "10s"],
    "deploy.update_config.parallelism": [0, 2],
    "deploy.restart_policy": [{"max_attempts": 2}, {"delay": "1s"}],
    "deploy.placement.constraints": [["node.role == worker"], ["node.labels.a == b"], []],
}


def write_stack(path, service):
    path.write_text(json.dumps({"version": "3.8", "services": {"web": service}}))
    return str(path)


def load_service(files, path, value, client="28", name=""):
    scenario = {
        "simswarm": 1,
        "cluster": {"client": client},
        "stack": {name: files} if name else files,
    }
    below = f"stack.{name}" if name else "stack"
    return load_scenario(scenario, {f"{below}.services.web.{path}": value}).services[0]


@given(st.data(), st.sampled_from(list(VALUES)), st.sampled_from(["20.10", "28"]), st.booleans())
def test_a_merged_stack_gets_what_a_single_file_gets(
    tmp_path_factory, data, path, client, is_named
):
    folder = tmp_path_factory.mktemp("stack")
    values = st.sampled_from(VALUES[path])
    files = []
    for number in range(3):
        service = {} if number else {"image": "web:1"}
        if data.draw(st.booleans()):
            service, _ = set_value_at_path(service, path, data.draw(values))
        files.append(write_stack(folder / f"{number}.yml", service))
    single = write_stack(folder / "single.yml", {"image": "web:1"})
    arguments = path, data.draw(values), client, "shop" if is_named else ""
    assert load_service(files, *arguments) == load_service(single, *arguments)


def test_a_variable_is_set_in_a_list_and_a_merged_lists_item_is_refused(tmp_path):
    base = {"image": "web:1", "environment": {"A": "1"}, "dns": ["10.0.0.1"]}
    later = {"environment": ["A=2", "B=3"], "dns": ["10.0.0.2"]}
    files = [write_stack(tmp_path / "a.yml", base), write_stack(tmp_path / "b.yml", later)]
    assert load_service(files, "environment.A", "").task.container.env == ("A=", "B=3")
    with pytest.raises(ScenarioErrors, match="set the whole list"):
        load_service(files, "dns.0", "10.0.0.3")
