"""`simswarm audit`: tries on a stack what happens to every swarm, and then tries the fixes.

    subject ──> profiles ──> experiments ──> observations ──> findings ──> fixes
       ^                                                                     │
       └──────────────── the same again, with the override ──────────────────┘

`auditor` runs these steps, and `report` has their result; `showing` and `page` present it.
"""
