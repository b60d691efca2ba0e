"""Checks what a swarm must achieve, where the invariants of `check/` say what it must not do.

    the run: checks observe ──> its end ──> settling: until no check misses anything

Scenarios with `x-outcome: checked` have these checks, and so has every hunt of a swarm. `base`
defines a check, `checks` lists all and runs the settling phase, and `quirks` names the exceptions
that Docker needs. `docs/reference/outcome.md` describes them.
"""
