"""Check whether a scenario's simulation predicts its real runs, and calibrate its timing.

    bundles of real runs ──┐           ┌──> prediction    each expectation: predicted or not
                           ├──> runs ──┼──> differences   the facts of `compare` that differ
    seeds of the scenario ─┘           └──> spans ──> reasons, score

`validation` combines these results, and `formatting` renders them as text. `calibration` converts
spans into scenario settings. `procedure` starts the runs; begin reading there.
"""
