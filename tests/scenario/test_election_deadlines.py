"""W201 warns only of deadlines that no election after a crash can meet."""

from __future__ import annotations

import pytest

from simswarm.cli.app import run


@pytest.mark.parametrize(
    ("raft", "within", "warns"),
    [
        ("{}", "7.9s", True),
        ("{}", "8s", False),
        ("{election_tick: 3}", "2s", False),
        ("{heartbeat_tick: 8}", "7s", False),
    ],
)
def test_the_bound_allows_for_timers_that_started_earlier(tmp_path, capsys, raft, within, warns):
    file = tmp_path / "election.yaml"
    file.write_text(
        f"simswarm: 1\ncluster: {{raft: {raft}}}\nevents: [{{id: loss, at: 10s, crash: leader}}]\n"
        f"expect: [{{leader_elected: {{after: loss, within: {within}}}}}]\n"
    )
    assert run(["check", str(file)]) == 0
    assert ("W201" in "".join(capsys.readouterr())) is warns
