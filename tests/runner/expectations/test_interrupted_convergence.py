"""A failed `converged` mentions a stable period that a later event cut short."""

import re

import pytest

import simswarm

SCENARIO = """\
simswarm: 1
begin: converged
stack: {services: {api: {image: "api:1"}}}
cluster: {managers: 1, workers: 0}
events:
  - {id: grow, at: 1s, scale: {api: 2}}
  - {at: 5s, scale: {api: 3}}
expect: [{converged: {after: grow, within: LIMIT}}]
"""


@pytest.mark.parametrize(
    ("limit", "verdict", "has_remark"),
    [("3s", "fail", True), ("100ms", "fail", True), ("20s", "pass", False)],
)
def test_only_a_failure_has_the_remark(limit, verdict, has_remark):
    (result,) = simswarm.run(SCENARIO.replace("LIMIT", limit)).result["expectations"]
    remark = r"first converged at 1\.\d s, but that lasted only 3\.\d s of the 5 s of `stable`"
    assert result["verdict"] == verdict
    assert ("first converged" in result["message"]) == has_remark
    assert bool(re.search(remark, result["message"])) == has_remark
