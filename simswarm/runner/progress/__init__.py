"""Finds what Swarm is still doing or waiting for, from the state of a run.

`pending_work` decides whether a run may end, and `waiting` whether a swarm is ready. `waits` names
what delays an update or a recovery. The other modules explain the tasks that don't start.
"""
