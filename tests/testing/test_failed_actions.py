"""A command that `act` sends can't fail unnoticed."""

import pytest

from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import NotFound


def test_a_refused_command_is_raised_once_by_the_next_advance():
    swarm = Cluster(1, 0)
    swarm.act(demote="m1", may_fail=True)
    swarm.advance(1)
    swarm.act(demote="m1")
    with pytest.raises(CommandFailed, match=r"'demote' failed: .*last manager"):
        swarm.advance(1)
    swarm.advance(1)


def test_a_fault_of_the_leader_is_refused_while_there_is_no_leader():
    swarm = Cluster(3, 0)
    swarm.crash("leader")
    with pytest.raises(NotFound, match="'leader' matched no node"):
        swarm.crash("leader")
    swarm.act(crash="leader", may_fail=True)
