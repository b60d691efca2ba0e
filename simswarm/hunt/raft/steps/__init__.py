"""Checks each step of a Raft member against the rules of the protocol.

    state before + input ──RawNode──> state after + messages sent
                            └── does the protocol allow that?

A check that waits for harm reports a late consequence, or nothing if a retry or a spare member
prevents the harm. These rules report the first step that the protocol doesn't allow.

Reading order:

    step          a step, and the inputs that cause one
    ledger        what the member has been told and has sent; `recording` keeps it up to date
    rule          a rule, and the steps to which it applies
    terms         figure 2, "All Servers"
    votes         figure 2, "RequestVote RPC"
    followers     figure 2, "AppendEntries RPC", and figure 13
    elections     figure 2, "Followers" and "Candidates"
    leaders       figure 2, "Leaders"
    transfers, membership, reads      the extensions of the dissertation
    checked_node  a `RawNode` that applies all rules to its own steps

Invariants:
    I1. The rules read a member and never change it. A step costs O(members + entries sent).
    I2. They call none of Raft's decisions, such as its quorums or its comparison of logs.
    I3. Where the protocol leaves a choice, such as the size of an append, they allow every option.

Source: PAPER is the Raft paper (Ongaro and Ousterhout, 2014), THESIS is Ongaro's dissertation.
"""
