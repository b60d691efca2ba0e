"""Derives the weaknesses of a stack's services from the results of the audit's experiments.

Each weakness has one of three severities:

    data      a task starts without its predecessor's data
    outage    the service is down until an operator intervenes or a node returns
    blip      the service recovers automatically

Invariants:
    I1. A weakness is reported only if an experiment has demonstrated it.
    I2. What depends on the number or size of nodes is reported only if the cluster is known.
"""
