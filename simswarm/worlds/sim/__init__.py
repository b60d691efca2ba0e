"""The discrete-event simulator: a kernel that runs nodes, networks, disks, clocks and engines.

Suggested reading order: `world` (injects faults), `driver` (runs one node), `kernel` (the event
queue), `network` with `streams`, `links` and `faults`, `disk`, `clock` with `timers`, `engine` with
`containers` and `images`, `distributions` and `profiles` (random durations), `digest` (a hash of
all steps) and `recorder` (the trace). `docs/model-card.md` lists what is and isn't modelled.
"""
