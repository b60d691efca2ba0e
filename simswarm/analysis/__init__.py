"""Questions about a stack that take more than one run to answer.

`audit` finds the weaknesses of a stack and tests fixes, `plan` previews a deploy, and `sweep` runs
a scenario over many seeds and parameter values.
"""
