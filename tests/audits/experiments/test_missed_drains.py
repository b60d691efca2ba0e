"""Rolling maintenance has a result only if it has drained a task of each service."""

from __future__ import annotations

from dataclasses import replace

import pytest

from simswarm.audits.experiments.kinds import Patch
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from tests.audits.probed import TWO_NODES, set_up, with_baseline

pytestmark = pytest.mark.slow
CACHE = {"image": "redis:7", "deploy": {"placement": {"constraints": ["node.hostname == w1"]}}}


@pytest.mark.parametrize(("drained", "is_missed"), [("w1", False), ("m1", True)])
def test_maintenance_that_spares_a_service_is_repeated_and_then_not_checked(
    tmp_path, drained, is_missed
):
    setup = with_baseline(set_up(tmp_path, {"cache": CACHE}, cluster=TWO_NODES))
    scenario = {
        "simswarm": 1,
        "seed": 1,
        "cluster": TWO_NODES,
        "stack": {"version": "3.9", "services": {"cache": CACHE}},
        "begin": "converged",
        "events": [{"id": "fault", "at": "3s", "patch": {"target": [drained], "down": "5s"}}],
        "expect": [
            {"name": "cache is up", "availability": {"service": "cache", "max_downtime": "0s"}}
        ],
    }
    job = replace(build_job(setup, Patch()), scenario=scenario)
    observation = observe(job)
    reason = "no node was drained while it ran a task of cache" if is_missed else ""
    assert (observation.incomplete_reason, observation.seed) == (reason, 3 if is_missed else 1)
