"""The audit knows which nodes of a described cluster are unavailable."""

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.versions import read_versions
from simswarm.scenario.loading.stack_arguments import StackArgument


@pytest.mark.parametrize("section", ["cluster", "copy"])
def test_drained_and_paused_nodes_are_unavailable_until_an_experiment_needs_them(
    section, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    stack, cluster = tmp_path / "stack.yml", tmp_path / "on.yaml"
    stack.write_text("version: '3.9'\nservices: {web: {image: 'web:1'}}")
    nodes = "m1: {availability: drain}, w1: {availability: pause}, w2: {availability: active}"
    cluster.write_text(f"simswarm: 1\n{section}: {{nodes: {{{nodes}}}}}")
    audited = read_versions([StackArgument((stack,), "")], None, InputOptions(on=cluster)).current
    assert audited.unavailable_nodes == {"m1", "w1"}
    assert not audited.scenario.unavailable_nodes
