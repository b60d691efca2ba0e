"""Tells whether a scenario's simulation predicts its real runs, and measures times for it.

    bundles of real runs ──┐           ┌──> prediction    each expectation: predicted or not
                           ├──> runs ──┼──> differences   the facts of `compare` that differ
    seeds of the scenario ─┘           └──> spans ──> reasons, score

`validation` puts these together, and `showing` formats them. `calibration` turns spans into
settings of a scenario. Not here: playing the real runs (`live/`, `cli/validate.py`).
"""
