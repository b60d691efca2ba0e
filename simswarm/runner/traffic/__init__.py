"""Sends a scenario's requests, and records their outcomes.

`flows` sends the requests of the `traffic` section, and `outages` groups their failures.
`single_requests` executes `request` events. `applications` and `polling` tell the simulated servers
(`worlds/sim/traffic/`) how to behave, and where the other services run.
"""
