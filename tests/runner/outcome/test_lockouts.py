"""A bug that locks the managers out is a violation, although it leaves no quorum."""

import pytest

import simswarm
from simswarm.runner.outcome.causes.lockouts import LockoutsHaveCauses
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.pki import certificates
from simswarm.swarm.pki.datakeys import WrongKey
from simswarm.swarm.pki.verify import Untrusted

SCENARIO = """\
simswarm: 1
x-outcome: checked
cluster: {managers: 1, workers: 1, node: {boot: 0s}}
until: 6s
events: [%s]
"""
REBOOT = "{at: 4s, crash: m1, for: 500ms}"


def objection(events: str) -> str:
    done = simswarm.run(SCENARIO % events)
    [check] = (one for one in done.invariants if isinstance(one, LockoutsHaveCauses))
    return check.violations[0].message


@pytest.mark.parametrize(
    ("function", "error", "message"),
    [
        ("verify", Untrusted, "m1 refuses its own certificate"),
        ("load_credentials", WrongKey, "m1 is locked"),
    ],
)
def test_a_manager_needs_a_cause_to_stay_out_after_a_boot(monkeypatch, function, error, message):
    def refuse(stored, *_):
        if stored:
            raise error("planted")

    monkeypatch.setattr(f"simswarm.swarm.node.swarm_lifecycle.{function}", refuse)
    assert message in objection(REBOOT)


@pytest.mark.parametrize(
    "cause",
    [
        "{at: 1s, docker: swarm update --autolock}",
        "{at: 3s, clock: {target: m1, jump: 2400h}, for: 2s}",
    ],
)
def test_autolock_and_a_wrong_clock_may_keep_a_manager_out(cause):
    done = simswarm.run(SCENARIO % f"{cause}, {REBOOT}")
    assert all(invariant.holds for invariant in done.invariants)
    assert done.result["outcome"]["not_judged"] == "the managers have no quorum"


def test_a_certificate_that_expires_too_soon_is_a_violation(monkeypatch):
    dated = certificates._dated

    def shortened(name, key, begin, end):
        return dated(name, key, begin, begin + certificates.BACKDATE + 600 * SECOND)

    monkeypatch.setattr(certificates, "_dated", shortened)
    assert "expires too soon" in objection("")
