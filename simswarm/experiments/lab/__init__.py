"""Tests a user's Raft in the simulator. `simswarm.lab` has the public names.

Reading order: `vocabulary` (the inputs and effects of a node), `adapter` (their translation for the
simulator), `watching` and `sharing` (the checks), `clients`, `recovery`, `run` (one run),
`assumptions`, `planning`, `search`, `recorder`, `finding`, `report`. `programs` runs members as
real processes, and `grading` grades hand-ins. `process` runs unmodified Python programs. `students`
holds three Rafts with one mistake each, and an adapter for them.
"""
