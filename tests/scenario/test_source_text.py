"""A scenario's source is a path or text, and anything else gets a clear error."""

import json

import pytest

from simswarm.api import resolve_scenario
from simswarm.scenario.loading.load import load_scenario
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
def test_a_dictionary_is_refused_with_a_hint(load):
    with pytest.raises(ScenarioError, match=r"found dict; pass json\.dumps"):
        load({"simswarm": 1}, None)
