"""Generates a scenario's random faults before the run starts: `expand(scenario, seed)`.

    nemesis: {between: 4m..7m, every: 8s..15s, pick: [pause, link], for: 3s..10s}
        └─ expand(scenario, seed) ─> events: nemesis-1 {at: 4m11.2s, pause: m3, for: 6s}, …

`expand` is a pure function. It appends each fault to the scenario's events, with its time,
duration, nodes and id. The nemesis is marked `drawn: true`, so that no faults are drawn again; its
window still counts for `after: nemesis` and `during: nemesis`. Locked scenarios contain these
events: replays and forks repeat them, and shrinking leaves some out without changing the others.

Modules: `expand.py` (times and kinds), `forms.py` (the faults of each kind), `budget.py` (limits),
`random_stream.py` (random choices). `simswarm.testing` draws the same forms with hypothesis.
"""

from simswarm.runner.faults.expand import expand

__all__ = ["expand"]
