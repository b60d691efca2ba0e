"""`simswarm plan`: simulates the deployment of a changed stack, and reports which tasks restart.

`stack_plan` runs the simulations; `names` distinguishes a stack's own objects from external ones;
`caveats` names the risks to data that the simulations leave open.
"""
