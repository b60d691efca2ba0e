"""A manual rollback can overtake the write with which a failed update rolls itself back."""

import simswarm

SCENARIO = """\
simswarm: 1
until: 12s
cluster: {managers: 3, workers: 1}
stack:
  services:
    web:
      image: "web:1"
      deploy:
        placement: {constraints: [node.role == worker]}
        update_config: {monitor: 30s, failure_action: rollback}
events:
  - {at: 4s, update: {service: web, image: "web:2"}}
  - {at: 10s, docker: node rm --force w1}
  - {at: 10s, rollback: [web]}
"""


def test_both_rollbacks_take_effect_as_in_docker():
    run = simswarm.run(SCENARIO)
    images = [record.get("image") for record in run.trace if record.kind == "service.spec"]
    assert images == ["web:1", "web:2", "web:1", "web:2"]
    assert [invariant.name for invariant in run.invariants if invariant.violations] == []
