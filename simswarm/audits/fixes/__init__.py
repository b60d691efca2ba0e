"""Proposes a fix for each finding, and tests the proposals.

    proposal.py    an untested change, or advice
    proposing.py   chooses one for each finding, with pins.py, releases.py and safety.py
    changes.py     combines proposals into an override
    trials.py      repeats the experiments with the changes, and keeps those that help

The rules behind I1, I2 and I6 are in `scenario/safe_changes.py`.

Invariants:
    I1. A service that may hold state gets neither more replicas nor `start-first`.
    I2. A service with data gets no automatic rollback that it doesn't ask for: the old version
        might damage what the new one has written.
    I3. A change that restarts tasks is proposed only if their data is safe, or is pinned with it.
    I4. The override has only keys that the stack's `version` allows, no placeholders, and no
        new health check. The other keys are only suggested.
    I5. A service that may be a one-off command isn't changed at all.
    I6. On assumed nodes, no fix adds a task that needs a port or reserved resources of its node.
"""
