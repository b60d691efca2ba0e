"""Fires a scenario's events, and executes their actions.

    timeline (when) ──> event_executor ──┬─> handlers/ (what each action does) ──> World
                                         ├─> command_sender ──> client (docker commands)
                                         └─> reporter (the trace, warnings and the event log)

The handlers build on `event_targets`, `power`, `boots`, `topology_faults`, `operator` and
`patching`. `instant_faults`, `overlapping_faults` and `image_steps` detect events that lose their
effect. `recording` keeps the events that are injected into a running swarm.
"""
