"""Runs one scenario with many seeds and parameters; interrupted work can be resumed.

`job` (a few runs in a worker process, and the metrics of each run), `sweep` (all runs and their
summary), `api` and `table` (`simswarm.sweep` and its result).
"""
