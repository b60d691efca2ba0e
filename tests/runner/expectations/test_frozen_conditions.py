"""A condition doesn't pass on a task count that managers without a leader can't update."""

import pytest

import simswarm


@pytest.mark.slow
def test_only_conditions_that_rest_on_the_frozen_count_are_undecided():
    run = simswarm.run("""\
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 0}
stack: {services: {web: {image: web, deploy: {replicas: 3}}}}
events: [{at: 5s, crash: [m2, m3]}]
until: 40s
expect:
  - at_end: services.web.running >= 3
  - never: services.web.running < 3
  - {eventually: services.web.running == 3, after: 30s}
  - at_end: services.web.running >= 1
  - at_end: services.web.running == 3 && services.web.healthy == 1
  - {always: services.web.running == 3, during: 1s..4s}
""")
    assert [result.verdict for result in run.expectations] == ["undecided"] * 3 + ["pass"] * 3
