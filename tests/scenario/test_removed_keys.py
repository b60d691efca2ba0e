"""A key that once enabled checks is an error, so that its file can't pass without them."""

import pytest

from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import ScenarioError


@pytest.mark.parametrize("line", ["x-outcome: checked", "x-services: drawn", "x-commands: valid"])
def test_a_removed_key_is_not_taken_for_a_note(line):
    with pytest.raises(ScenarioError, match="this key was removed"):
        load_scenario(f"simswarm: 1\n{line}\n")
