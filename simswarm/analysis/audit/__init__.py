"""`simswarm audit`: injects common faults into a stack, reports weaknesses, and tests fixes.

     input  ──> profiles ──> experiments ──> observations ──> findings ──> fixes
       ^                                                                     │
       └──────────────── the same again, with the override ──────────────────┘

`auditor` runs these steps, `report` holds the result, and `formatting` and `page` render it.
"""
