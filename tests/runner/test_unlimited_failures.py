"""A run notes failed requests that a passing `max_downtime` doesn't count."""

import pytest

import simswarm

SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {api: {image: "api:1", ports: ["8080:80"], deploy: {replicas: 4}}}}
traffic: [{to: api, rate: 10/s}]
events: [{at: 1s, scale: {api: %d}}]
until: 6s
expect:
  - {name: up, availability: {service: api, max_downtime: 0s}}
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "limit", "is_noted"),
    [
        (6, "", True),
        (3, "", False),
        (6, "  - availability: {service: api, failed_requests: 50}", False),
        (6, "  - at_end: services.api.failed_requests < 50", False),
    ],
)
def test_scattered_failures_are_noted_unless_they_are_limited(replicas, limit, is_noted):
    run = simswarm.run(SCENARIO % replicas + limit)
    assert run.expectations[0].verdict == "pass"
    assert any("add `failed_requests`" in note for note in run.result["warnings"]) is is_noted
