"""Joining a swarm from a machine whose wall clock is wrong."""

import pytest

from simswarm.runner.cluster import Cluster, CommandFailed

DAEMON = "Error response from daemon: "
X509 = "x509: certificate has expired or is not yet valid"
ROOT = f"{DAEMON}error while validating Root CA Certificate: {X509}"


def prepare(skew, age="0s"):
    swarm = Cluster(names=["a", "b"], formed=False)
    swarm.docker("--host a swarm init")
    swarm.act(clock={"target": "all", "jump": age})
    swarm.act(clock={"target": "b", "jump": skew})
    return swarm


def join(swarm):
    token = swarm.docker("--host a swarm join-token -q worker").strip()
    return swarm.docker(f"--host b swarm join --token {token} a")


def get_state(swarm):
    return swarm.docker("--host b info --format {{.Swarm.LocalNodeState}}").strip()


@pytest.mark.parametrize(("skew", "age"), [("-4m", "0s"), ("3h", "0s"), ("-50m", "48h")])
def test_a_machine_joins_if_the_certificates_are_valid_on_its_clock(skew, age):
    swarm = prepare(skew, age)
    join(swarm)
    assert get_state(swarm) == "active"


@pytest.mark.parametrize(
    ("skew", "age", "start"),
    [
        ("-7m", "0s", ROOT),
        ("-3h", "0s", f"{ROOT}: current time 2025-12-31T21:00:00Z is before 2025-12-31T23:55:00Z"),
        ("200000h", "0s", ROOT),
        ("-3h", "48h", f"{DAEMON}{X509}: current time"),
        ("2400h", "0s", f"{DAEMON}rpc error: code = Unavailable desc = connection error"),
    ],
)
def test_a_join_fails_at_once_and_works_after_the_clock_is_fixed(skew, age, start):
    swarm = prepare(skew, age)
    began = swarm.now
    with pytest.raises(CommandFailed, match=X509) as raised:
        join(swarm)
    assert raised.value.message.startswith(start)
    assert swarm.now - began < 1
    swarm.act(clock={"target": "b", "jump": skew[1:] if skew[0] == "-" else f"-{skew}"})
    swarm.advance("30s")
    assert get_state(swarm) == "inactive"
    join(swarm)
    assert get_state(swarm) == "active"
    assert swarm.violations == []
