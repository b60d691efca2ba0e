"""Basic types and interfaces that all other simswarm packages depend on.

This package imports no other simswarm package. Suggested reading order: `values` (immutable
records), `time`, `entropy` (random numbers and IDs), `effects` (the inputs and outputs of a node),
`engine` (commands to a container engine), `records` (the file format), `errors` and `trace`
(the records of a run).
"""
