"""Checks that every cluster operation eventually finishes once all faults have ended.

    goals       the base class: each check lists goals, and each goal must be reached once
    machines    determines which nodes are operational
    durations   computes the time that a service's settings and image may require
    obstacles   finds legitimate reasons for a task to wait indefinitely

The checks on tasks are in `services`, `updates`, `jobs`, `removals` and `volumes`. The checks on
nodes are in `cluster`, `roles` and `certificates`.
"""
