"""The only task of a service takes its host port along when it moves to another node."""

from __future__ import annotations

import pytest

from simswarm.audits.experiments.kinds import Crash
from tests.audits.probed import run_experiments, set_up, with_baseline

pytestmark = pytest.mark.slow
HOST_PORT = {"ports": [{"target": 443, "published": 443, "mode": "host"}]}


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        (HOST_PORT, True),
        ({"networks": ["outside"]}, True),
        ({"networks": ["outside"], "command": "rq worker"}, False),
        ({"ports": ["443:443"]}, False),
        ({"ports": [{"target": 443, "mode": "host"}]}, False),
        (HOST_PORT | {"deploy": {"mode": "global"}}, False),
        (HOST_PORT | {"deploy": {"placement": {"constraints": ["node.hostname == m2"]}}}, False),
    ],
)
def test_only_a_single_task_that_is_bound_to_its_node_loses_its_address(tmp_path, keys, expected):
    cluster = {"managers": 3, "workers": 0}
    setup = with_baseline(set_up(tmp_path, {"edge": {"image": "edge:1"} | keys}, cluster=cluster))
    findings = run_experiments(setup, [Crash(setup.baseline.services["edge"].nodes[:1])])
    assert any(finding.check == "moving-address" for finding in findings) == expected
