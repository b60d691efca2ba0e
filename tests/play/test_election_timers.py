"""The election timers that the playground shows agree with what the managers then do."""

from __future__ import annotations

from contextlib import closing

import pytest

from simswarm.play.election_timers import read_election_timers
from simswarm.scenario.loading.load import load_scenario
from simswarm.serve.session import MANUAL, Session
from simswarm.swarm.base.time import MILLISECOND, SECOND


def open_session(events="", cluster="managers: 3, workers: 1"):
    text = f"simswarm: 1\ncluster: {{{cluster}}}\nevents: [{events}]\n"
    return closing(Session(load_scenario(text), MANUAL))


def timers_at(session, seconds):
    session.runner.advance(round(seconds * SECOND))
    return {timer.node: timer for timer in read_election_timers(session)}


def test_heartbeats_keep_resetting_the_timers_of_followers():
    with open_session() as session:
        for tenths in range(20, 300, 7):
            timers = timers_at(session, tenths / 10)
            assert list(timers) == ["m1", "m2", "m3"]
            leader, *followers = timers.values()
            assert leader.role == "leader"
            assert 0 <= leader.remaining <= leader.period == 1
            assert all(timer.period - 2 <= timer.remaining <= timer.period for timer in followers)


@pytest.mark.parametrize("fault", ["crash", "pause"])
def test_the_manager_whose_timer_runs_out_first_campaigns_at_that_time(fault):
    with open_session(f"{{at: 5s, {fault}: m1}}") as session:
        timers = timers_at(session, 6)
        assert list(timers) == ["m2", "m3"]
        first = min(timers.values(), key=lambda timer: timer.remaining)
        assert timers_at(session, 9)[first.node].remaining == pytest.approx(first.remaining - 3)
        session.runner.advance(40 * SECOND)
        campaign = next(
            record
            for record in session.world.trace
            if record.kind == "raft.role" and record.t_ns > 6 * SECOND
        )
        assert (campaign.node, campaign.get("role")) == (first.node, "candidate")
        assert campaign.t_ns == pytest.approx((6 + first.remaining) * SECOND, abs=MILLISECOND)


def test_reading_the_timers_does_not_change_the_simulation():
    with open_session() as watched, open_session() as unwatched:
        for seconds in range(1, 6):
            timers_at(watched, seconds)
        unwatched.runner.advance(5 * SECOND)
        assert watched.world.digest == unwatched.world.digest


def test_machines_without_a_swarm_have_no_timers():
    with open_session(cluster="managers: 3, formed: false") as session:
        assert timers_at(session, 1) == {}
