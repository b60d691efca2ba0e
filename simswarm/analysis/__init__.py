"""Analyses of a stack or scenario that need several simulation runs.

`audit` finds the weaknesses of a stack and tests fixes, and `sweep` runs a scenario over many seeds
and parameter values. `explain` repeats a run to show why a task or a request fared as it did.
"""
