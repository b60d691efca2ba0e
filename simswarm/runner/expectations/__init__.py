"""Check the expectations of a scenario during a run.

To read: `checker` (the base of all checkers), `checks`, `availability`, `converged` and `data_kept`
(one class for each kind), `monitor` (runs all checkers).
"""
