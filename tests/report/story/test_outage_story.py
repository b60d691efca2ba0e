"""A run names the real reasons for failed requests."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story.story import Story

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    web: {image: "web:1", ports: PORTS, deploy: {placement: {constraints: [node.role==worker]}}}
traffic: [{name: customers, to: web, rate: 2/s, entry: m1, balancer: dns}]
"""


@pytest.mark.parametrize(
    ("ports", "reason"),
    [("[]", "no port in ingress mode"), ("['53:53/udp']", "no TCP port in ingress mode")],
)
def test_a_run_warns_that_the_target_publishes_no_port(ports, reason):
    run = simswarm.run(SCENARIO.replace("PORTS", ports) + "until: 3s")
    expected = f"requests of 'customers' failed because 'web' publishes {reason}"
    assert sum(warning.startswith(expected) for warning in run.result["warnings"]) == 1


def test_a_run_warns_about_a_port_that_is_removed_after_other_failures():
    events = """
events:
  - {at: 1s, crash: w1}
  - {at: 15s, docker: service update --detach --publish-rm 80 web}
until: 25s
"""
    run = simswarm.run(SCENARIO.replace("PORTS", "['80:80']") + events)
    assert any("'web' publishes no port" in warning for warning in run.result["warnings"])


def test_the_end_of_an_outage_names_its_main_cause_unless_that_was_the_first():
    events = """
events:
  - {at: 5s, for: 12s, link: {from: m1, to: w1, loss: 100%, only: overlay}}
  - {at: 40s, for: 7s, link: {from: m1, to: w1, loss: 100%, only: overlay}}
  - {at: 46s, scale: {web: 0}}
  - {at: 70s, scale: {web: 1}}
until: 90s
"""
    run = simswarm.run(SCENARIO.replace("PORTS", "['80:80']") + events)
    first, second = (line.text for line in Story().tell(run.trace) if "succeed again" in line.text)
    assert "most frequent cause" not in first
    assert "most frequent cause" in second
    assert "no packets pass" not in second
    assert not any("publishes" in warning for warning in run.result["warnings"])


def test_a_flow_keeps_a_name_that_resembles_a_generated_one():
    run = simswarm.run("""
simswarm: 1
stack: {services: {web: {image: "web:1", ports: ["80:80"]}}}
traffic: [{name: shop via app, to: web, rate: 1/s}, {to: web, rate: 1/s}, {to: web, rate: 1/s}]
events: [{at: 20s, scale: {web: 0}}]
until: 30s
""")
    assert {line.text.partition(" fail: ")[0] for line in run._story_lines()} >= {
        "shop via app requests to web",
        "requests to web",
        "requests to web via ingress (2)",
    }
