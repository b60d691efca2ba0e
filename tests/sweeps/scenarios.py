"""A scenario that the tests of sweeps and of their command share."""

from __future__ import annotations

SLOW_PULL = """
simswarm: 1
name: slow
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: web}}}
images: {web: {pull: 90s, start: 1s}}
expect: [{converged: {within: 10s}}]
"""
