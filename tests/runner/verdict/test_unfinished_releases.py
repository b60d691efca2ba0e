"""Reports of a release that never becomes healthy."""

import simswarm

BROKEN_RELEASE = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:1", ports: ["80:80"]}}}
"""


def test_the_story_does_not_blame_the_nodes_for_a_service_that_is_down():
    run = simswarm.run(f"""{BROKEN_RELEASE}
images: {{"web:2": {{listen: never}}}}
traffic: [{{to: web, rate: 2/s}}]
events: [{{at: 1s, update: {{service: web, image: "web:2"}}}}]
until: 40s
""")

    assert run.trace.records("request.failed")[-1].get("error").startswith("no node is up")
    assert "no node is up" not in "\n".join(map(str, run._story_lines()))


def test_counts_on_either_side_of_their_bounds_fail_for_different_causes():
    run = simswarm.run(f"""{BROKEN_RELEASE}
expect: [running: {{service: web, exactly: 0}}, running: {{service: web, exactly: 2}}]
until: 1s
""")

    assert [result.cause for result in run.expectations] == ["too high", "too low"]


def test_an_update_that_waits_for_a_node_gets_a_note():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0, node: {cpus: 1}}
stack:
  services:
    web:
      image: web:1
      deploy: {update_config: {order: start-first}, resources: {reservations: {cpus: "1"}}}
events: [{at: 1s, update: {service: web, image: "web:2"}}]
until: 10s
""")

    note = "the update of web hadn't finished at the end: web.1 is pending (no suitable node"
    assert any(warning.startswith(note) for warning in run.result["warnings"])
