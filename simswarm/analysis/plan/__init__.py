"""`simswarm plan`: deploys one stack over another, and tells what restarts.

`stack_plan` makes the runs; `cluster` invents a swarm that the stacks fit on.
"""
