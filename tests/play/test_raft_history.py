"""The history behind the Raft layer describes the log, stays bounded, and changes nothing."""

from __future__ import annotations

from contextlib import closing

import pytest

from simswarm.play import raft_history
from simswarm.play.layer_histories import LayerHistories
from simswarm.play.raft_history import RaftHistory
from simswarm.scenario.loading.load import load_scenario
from simswarm.serve.session import MANUAL, Session
from simswarm.swarm.base.time import SECOND

SCENARIO = """\
simswarm: 1
cluster: {managers: 3, workers: 0, gossip: true}
events:
  - {at: 1s, docker: service create -d --name web nginx}
  - {at: 10s, docker: service scale -d web=2}
  - {at: 20s, docker: node update --availability drain m3}
  - {at: 30s, crash: m1}
  - {at: 60s, docker: service rm web}
"""


def play(observe, extra=""):
    with closing(Session(load_scenario(SCENARIO + extra), MANUAL, observe)) as session:
        session.runner.advance(70 * SECOND)
        return session.world


def test_entries_are_described_in_words_and_a_crashed_manager_keeps_its_log():
    history = RaftHistory()
    play(history.attach)
    moments = [history.read(tenths * SECOND // 10) for tenths in range(700)]
    texts = {entry.text for moment in moments for entry in moment.members["m2"].entries}
    assert texts >= {
        "create service web",
        "scale web to 2",
        "create task web.2",
        "mark task web.2 as running",
        "set m3 to drain",
        "remove service web",
    }
    assert moments[-1].members["m1"] == moments[300].members["m1"]
    assert moments[-1].members["m2"].commit > moments[-1].members["m1"].commit


def test_the_history_is_bounded(monkeypatch):
    monkeypatch.setattr(raft_history, "HISTORY_LIMIT", 10)
    history = RaftHistory()
    play(history.attach)
    kept = [history._messages, history._under_way, history._descriptions, *history._states.values()]
    assert max(map(len, kept)) == 10
    assert history.read(0).members == {}


@pytest.mark.slow
def test_observing_changes_neither_the_digest_nor_a_full_trace():
    watched = play(LayerHistories().attach, "x-trace: full")
    plain = play(None, "x-trace: full")
    assert watched.digest == plain.digest
    assert list(watched.trace) == list(plain.trace)
