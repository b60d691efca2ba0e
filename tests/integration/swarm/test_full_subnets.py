"""Runs in which an overlay network has too few addresses for its tasks and nodes."""

from __future__ import annotations

import simswarm

SMALL_NETWORK = """
simswarm: 1
stack:
  networks: {small: {driver: overlay, ipam: {config: [{subnet: 10.9.0.0/28}]}}}
  services: {web: {image: "web:1", networks: [small], deploy: {replicas: REPLICAS}}}
cluster: {managers: 1, workers: 2}
until: 15s
expect: [{at_end: "services.web.running == REPLICAS"}]
"""
"""The subnet has 13 addresses. The service needs one, and so does each of the three nodes."""


def run(replicas: int) -> simswarm.Run:
    return simswarm.run(SMALL_NETWORK.replace("REPLICAS", str(replicas)))


def test_a_run_passes_if_every_address_is_used_and_none_is_missing() -> None:
    assert run(9).result["verdict"] == "pass"


def test_a_run_is_undecided_if_a_task_started_on_a_node_without_an_address() -> None:
    done = run(10)

    assert done.result["verdict"] == "undecided"
    [premise] = done.unmet_premises
    assert str(premise).startswith("network 'small': its subnet had no address left for ")


def test_a_task_that_stays_new_names_the_full_network() -> None:
    done = run(13)

    assert done.result["verdict"] == "fail"
    notes = "\n".join(done.result["warnings"])
    assert "is new (network small has no free address)" in notes
