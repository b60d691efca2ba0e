"""Chooses the faults to inject into a stack, runs them, and observes their effects.

kinds.py          the experiments, as values; probe.py is one that confirms a suspicion
setup.py          the services and the cluster that they share
planning.py       chooses the experiments
scenarios.py      builds the scenario of each, with events.py and expectations.py
interactions.py   which services an experiment needs; isolation.py removes the others
transition.py     the deploy over an older version, on a cluster from shared_cluster.py
jobs.py           runs the scenarios on workers
observation.py    records the effects of one run, with oom_kills.py
work_limit.py     stops a run that takes too many steps
evidence.py       verifies that the fault took effect
weakness.py       what an experiment can reveal, and how severe that is
"""
