"""The end of a run isn't evaluated if the managers are locked out."""

import pytest

from tests.oracles.runner import run_checked

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 1, node: {boot: 0s}}
until: 6s
events: [%s]
"""
REBOOT = "{at: 4s, crash: m1, for: 500ms}"


@pytest.mark.parametrize(
    "cause",
    [
        "{at: 1s, docker: swarm update --autolock}",
        "{at: 3s, clock: {target: m1, jump: 2400h}, for: 2s}",
    ],
)
def test_autolock_and_a_wrong_clock_may_keep_a_manager_out(cause):
    done = run_checked(SCENARIO % f"{cause}, {REBOOT}")
    assert all(invariant.holds for invariant in done.invariants)
    assert done.result["outcome"]["not_evaluated"] == "the managers have no quorum"
