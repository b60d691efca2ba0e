"""A fuzzer for bare Raft members: `RawNode`s without a clock, an encoding or a simulator.

    python -m tests.swarm.raft.search --seed 1 --seconds 60

    seed ──> settings ──> random events ──> only a bare quorum is healed ──> laws of liveness
                          └──────────────── laws of safety, after every step ───────────────┘

A bare quorum has no member to spare. It must come to rest, and then serve requests without a tick,
because an election, a retry or a spare member hides most liveness bugs.

Reading order:

    runs                             one run, the search, and shrinking
    settings, events                 the random choices
    group, host, network             the application around the members
    history                          the facts that the laws of safety need
    state_laws, message_laws         safety: a claim is checked when it is made, before it does harm
    application_laws                 safety, as an application sees it
    liveness_laws, bare_quorum       liveness
    exemptions                       where a correct Raft would violate a law
    report                           the text of a failure

Each law is stated in one place, so search for the text that a failure prints. The laws for a single
step of one member are the rules in `simswarm/hunt/raft/steps/`. Leases under clock drift are tested
with `../timed_group.py`, and the storage format with `simswarm.testing.raft_runs`.
"""
