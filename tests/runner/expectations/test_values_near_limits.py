"""Rounding never moves a measured value to the other side of its limit."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.expectations.rounding import format_near_limit


@pytest.mark.parametrize(
    ("value", "limit", "options", "text"),
    [
        (14.23, 45, {}, "14.2"),
        (45, 45, {}, "45.0"),
        (45.004, 45, {}, "45.004"),
        (1.26, 1.27, {}, "1.26"),
        (-0.004, 0, {"is_minimum": True}, "-0.004"),
        (66.6666, 66.67, {"is_minimum": True}, "66.667"),
        (1.002, 1, {"digits": 3, "notation": "g"}, "1.002"),
    ],
)
def test_a_value_gets_the_digits_that_show_its_side_of_the_limit(value, limit, options, text):
    assert format_near_limit(value, limit, **options) == text


@pytest.mark.slow
def test_a_narrow_failure_is_not_shown_as_equal_to_its_limit():
    (found,) = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {placement: {constraints: [node.role==worker]}}}}}
events: [{at: 1s, crash: w1}]
expect: [availability: {service: web, max_downtime: 5s}]
until: 6010ms
""").expectations
    assert found.message.startswith("down for 5.01 s (at most 5 s, margin -0.01 s)")
