"""The viewer's data for a growing trace, and the faults in it."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.report.viewer import RunDataBuilder, build_host_page
from simswarm.swarm.base.time import SECOND


def advance(builder, run, seconds):
    new = run.trace[builder.record_count :]
    builder.add(record for record in new if record.t_ns <= seconds * SECOND)
    return json.loads(json.dumps(builder.build(seconds * SECOND)))


@pytest.mark.slow
def test_data_built_step_by_step_equals_data_built_at_once(outage):
    builder = RunDataBuilder(outage.scenario)
    for seconds in range(85):
        advance(builder, outage, seconds)
    assert advance(builder, outage, 85) == advance(RunDataBuilder(outage.scenario), outage, 85)


def test_the_story_of_a_running_session_tells_what_is_known_so_far(outage):
    builder = RunDataBuilder(outage.scenario)
    so_far = [text for _, text, *_ in advance(builder, outage, 22)["story"]]
    assert so_far[-1].startswith("no leader: ")
    later = [text for _, text, *_ in advance(builder, outage, 60)["story"]]
    assert later[len(so_far) - 1].startswith("no leader for ")


def test_a_line_that_waits_for_a_quiet_period_appears_without_a_further_record():
    run = simswarm.run('simswarm: 1\nuntil: 9s\nstack: {services: {web: {image: "web:1"}}}')
    story = advance(RunDataBuilder(run.scenario), run, 9)["story"]
    assert [text for _, text, *_ in story] == [line.text for line in Story().tell(run.trace)]


def test_a_host_page_may_connect_only_to_its_origin_and_cannot_be_framed():
    policy = build_host_page(title="host", body="", script="let a;", style="a {}").policy
    directives = dict(directive.split(" ", 1) for directive in policy.split("; "))
    assert directives["default-src"] == directives["frame-ancestors"] == "'none'"
    assert directives["connect-src"] == "'self'"
