"""Responses to a caller whose address is missing from the peer table of the server's node."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.sim.traffic.tcp import get_routing_tables
from tests.integration.traffic.harness import causes, on, scenario
from tests.paths import DATA

AFTER_A_HEAL = DATA / "requests-after-a-heal.yaml"
NO_WAY_BACK = "w1 doesn't know the way back to w2"
CLIENT = {"entry": None, "balancer": None, "from": "w2", "timeout": "1s"}


def run_with_gap(via: str, events: list[dict[str, Any]]) -> Run:
    """Run a client on w2 against `web` on w1.

    After 3 s, the peer table of w1 has no entries. `local` runs on w2, which gives
    that node a load balancer.
    """
    services = {"web": on("w1"), "local": on("w2")}
    runner = ScenarioRunner(scenario(services, CLIENT | {"via": via}, events=events, until="15s"))
    runner.form()
    runner.advance(3 * SECOND)
    tables = get_routing_tables(runner.world.host("w1"))
    assert tables is not None
    for overlay in tables.overlays.values():
        overlay.reachable.clear()
    runner.advance(15 * SECOND)
    return runner.finish()


@pytest.mark.parametrize("via", ["dnsrr", "vip"])
def test_a_client_still_gets_responses_after_its_node_has_lost_its_last_task(via):
    assert causes(run_with_gap(via, [{"at": "4s", "scale": {"local": 0}}])) == set()


def test_a_new_task_cannot_respond_to_a_caller_that_only_an_older_task_has_served():
    assert NO_WAY_BACK in causes(run_with_gap("vip", [{"at": "4s", "scale": {"web": 2}}]))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_worker_that_was_cut_off_loses_no_requests_after_the_heal(seed):
    done = play(load_scenario(AFTER_A_HEAL, {"until": "70s"}, runnable=True), RunOptions(seed=seed))
    assert [expectation.verdict for expectation in done.expectations] == ["pass"]
