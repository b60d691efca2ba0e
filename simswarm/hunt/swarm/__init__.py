"""Fuzzes a complete swarm by adding random faults to the events of a scenario.

    file ──Target──> seed ──draw──> events ──run──> RunOutcome ──shrink──> the smallest file

Reading order: `target` (draws faults, runs and shrinks), `failures` (compares failed runs),
`recovery` (what must hold after the faults), `simplifications` (for the shrinker).
"""
