"""An expectation's name refers to its measure, even if the column is named after its kind."""

from __future__ import annotations

import pytest

from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.table import Table

SCENARIO = """
simswarm: 1
expect: [{name: failover, leader_elected: 25s}, {name: recovery, converged: {within: 60s}}]
"""


def test_a_table_accepts_the_name_of_a_measured_expectation():
    rows = [{"cell": 0, "seed": 1, "verdict": "pass", "leader_elected": 12.0}]
    table = Table("named", (), ("leader_elected",), rows, load_scenario(SCENARIO))
    assert table.quantile("failover") == 12
    assert table["failover.censored"].tolist() == [False]
    with pytest.raises(ValueError, match="no measure 'recovery'"):
        table.quantile("recovery")
