"""The story says when a leaderless period is only a part of the outage."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story import Story


@pytest.mark.slow
@pytest.mark.parametrize(("target", "has_remark"), [("[m2, m3]", True), ("[m1, m2]", False)])
def test_the_story_mentions_a_leader_that_had_no_quorum(target, has_remark):
    run = simswarm.run(
        "simswarm: 1\ncluster: {managers: 3, workers: 0}\n"
        f"events: [{{at: 5s, crash: {target}, for: 30s}}]\nuntil: 80s"
    )
    story = Story()
    for record in run.trace:
        story.on_record(record)
    (line,) = (line.text for line in story.lines if line.text.startswith("no leader for"))
    assert ("plus the time that m1 had no quorum" in line) == has_remark
