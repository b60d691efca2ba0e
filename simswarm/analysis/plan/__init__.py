"""`simswarm plan`: deploys one stack over another, and tells what restarts.

`stack_plan` makes the runs; `names` tells a stack's own objects from external ones.
"""
