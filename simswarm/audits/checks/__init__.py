"""Derives the weaknesses of a stack's services from the results of the audit's experiments.

    findings.py      turns weaknesses into one finding per check and service
    dispatch.py      applies the checks that belong to an experiment; context.py is their input
    probes.py        collects the checks that start from a suspicious setting
    causes.py        identifies the causes of a finding across versions of a stack
    limitations.py   the findings that no safe change removes
    acceptance.py    the findings that the user has accepted

Every other module holds the checks on one subject.

Each weakness has one of three severities:

    data      a task starts without its predecessor's data
    outage    the service is down until an operator intervenes or a node returns
    blip      the service recovers automatically

Invariants:
    I1. A weakness is reported only if an experiment has demonstrated it.
    I2. What depends on the number or size of nodes is reported only if the cluster is known.
        The exception is a deploy that gets stuck on one node, which then counts as a blip.
    I3. A suspicion never changes the verdict. "Not checked" means that an experiment couldn't run.
"""
