"""Checks what a swarm must achieve, where the invariants of `check/` say what it must not do.

    the run: checks observe ──> its end ──> settling: until no check misses anything

Scenarios with `x-outcome: checked` have these checks, and so has every hunt of a swarm. `base`
defines a check, `checks` lists all and runs the settling phase, `quirks` names the exceptions that
Docker needs, and `disturbances` tells when nothing is wrong. The checks are in:

    network      gossip groups, tables, requests
    operations   updates, jobs, drains, rotations and changes of roles end
    answers      managers answer requests truly
    causes       failures have causes; nodes and managers agree
    work         how soon, and at what cost

`docs/reference/outcome.md` describes each.
"""
