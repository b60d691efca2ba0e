"""Tests of swarms in pytest and hypothesis. `simswarm.testing` has the public names.

Reading order: `plugin` (the fixtures), `recorded` (a swarm that a test controls, saved as a
scenario), `failures` (the report of a failed test), `drawn_faults`, `strategies` and `machine`
(hypothesis). `docker_swarm` is a swarm behind the Engine API.
"""
