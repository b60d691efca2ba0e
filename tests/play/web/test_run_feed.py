"""The viewer's data is rebuilt when it is outdated, but at a limited cost."""

from __future__ import annotations

from contextlib import closing

from simswarm.play.phase_history import PhaseHistory
from simswarm.play.web.run_feed import RunFeed
from simswarm.scenario.model import Event
from simswarm.serve.session import MANUAL, Session, load_served_scenario


def test_building_takes_at_most_a_fifth_of_the_time():
    # The first rebuild takes from 0 s to 1 s, so the next one may start at 5 s.
    feed = RunFeed(iter([0, 1, 4.9, 5, 6]).__next__)
    with closing(Session(load_served_scenario(None, {}), MANUAL)) as session:
        phases = PhaseHistory(session.runner.simulation)
        feed.refresh(session, phases)
        versions = []
        for node in ("w1", "w2", None):
            if node is not None:
                session.inject(Event.model_validate({"at": "0s", "crash": node}))
            feed.refresh(session, phases)
            versions.append(feed.version)
    assert versions == [2, 2, 3]
