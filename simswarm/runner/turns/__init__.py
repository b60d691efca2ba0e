"""Runs a `crash: each(…)`, which takes one node at a time.

    choose a node ──> crash ──`for`──> boot ──> a run could end here ──> choose the next node

Each turn is an occurrence of the event, as with `every`, so expectations judge it separately.
`taker` decides when a turn begins, and `order` which node it takes.
"""
