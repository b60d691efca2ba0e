"""Checks that every operation that was begun ends once the faults are over.

    goals       the base class: each check lists goals, and each goal must be reached once
    machines    the nodes that are able to work
    durations   the time that a service's settings and image allow
    obstacles   the reasons for which a task may wait for ever

`services`, `updates`, `jobs`, `removals` and `volumes` have the checks of tasks; `cluster`, `roles`
and `certificates` those of nodes.
"""
