"""Finds the remarks on a run's verdict: unmet premises, notes, assumptions and hints.

    RunFacts ──> the functions listed in `collect.py` ──> Remarks ──> the result, reports, sweeps

    remark.py          the type `Remark`
    facts.py           what a remark can be based on
    premises.py        events that didn't take effect; the run can't pass
    contradictions.py  assumptions that the scenario contradicts; the run can't pass
    notes.py           what the user should know before trusting the verdict
    gaps.py            the services and the data that a pass says nothing about
    assumptions.py     the default values that the run relied on
    hints/             what to change after a failure; only a run that has ended gets these

A remark must be specific to one run, and change what the user does next. A fact that holds for
every run belongs in `docs/model-card.md`, and what happened during a run belongs in its story.
"""
