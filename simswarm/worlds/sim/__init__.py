"""The simulator: a kernel, and on it networks, disks, clocks, container engines and nodes.

Reading order: `world` (the interface), `driver` (runs one node), `kernel` (time), `network` with
`streams`, `links` and `faults`, `disk`, `clock` with `timers`, `engine` with `containers` and
`images`, `distributions` and `profiles` (random durations), `digest` (a hash of all
steps) and `recorder` (the trace). `docs/model-card.md` says what is modelled and what isn't.
"""
