"""Fires a scenario's events, and executes their actions.

    timeline (when) ──> event_executor (what) ──┬─> node_faults, topology_faults, boots, images
                                                └─> operator, patching, recorded_calls ──> client

`recording` keeps the events that are injected into a running swarm. `state/event_log.py` records
whether an event took effect.
"""
