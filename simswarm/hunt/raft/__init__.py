"""Fuzzes a Raft group of managers with a small state machine; each run takes milliseconds.

    seed ──draw──> Plan ──run──> Outcome ──shrink──> the smallest Plan that still fails

Reading order: `plan` (what one hunt does), `draw` and `fault_generators` (random plans), `node` and
`kv_state_machine` (the members), `nemesis` (injects the faults), `clients`, `oracles` (invariants),
`run` (one hunt), `simplifications`.
"""
