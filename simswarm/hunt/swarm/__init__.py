"""Hunts in the whole swarm of a scenario: its own events, and random faults among them.

    file ──Target──> seed ──draw──> events ──play──> RunOutcome ──shrink──> the smallest file

Reading order: `target` (draws faults, runs and shrinks), `services` and `operating` (random
services and commands), `failures` (compares failed runs), `simplifications` (for the shrinker).
"""
