"""Finds the hints of a run that didn't pass: what to change after the most common causes.

`collect.py` lists the subjects, each of which has its own file. They share `failure.py` and
`wording.py`.

Invariants:
    I1. A hint orders a change only if `scenario/safe_changes.py` allows it. Otherwise it explains,
        and says what would help. It names `audit` only if that has a fix for this failure.
    I2. No hint orders a pin, and a new volume comes with its backup.
    I3. A hint orders only settings that are missing, so it doesn't repeat once it is followed.
    I4. An `Order` is printed once, and names all its services.
    I5. No hint orders a change to the task spec of a service whose data can be left behind.

`tests/advice/` checks them by obeying the hints for generated stacks.
"""
