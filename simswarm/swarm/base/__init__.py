"""Basic types and interfaces that every other package uses. This package imports no other one.

Reading order: `values` (immutable records), `time`, `entropy` (random numbers), `ids`, `effects`
(the inputs and outputs of a node), `engine` (commands to a container engine), `records` (the format
of files), `errors`, `trace` and `trace_schema` (the format of the trace).
"""
