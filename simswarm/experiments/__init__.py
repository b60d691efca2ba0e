"""Many runs, and what can be learnt from them.

    sweep     seeds and parameters; sensitivity     hunt      random faults, then the smallest case
    plan      the dry run of a deploy               lab       hunts in a user's own Raft
    compare   against a real swarm's recording      testing   swarms in pytest and hypothesis
    validate  simulated beside real; calibration    audit     the weaknesses of a stack, and fixes

`executor` runs jobs on all cores or a cluster, and `journal` lets them resume. `api` is
`simswarm.run`; it is here because a file may describe a hunt.
"""
