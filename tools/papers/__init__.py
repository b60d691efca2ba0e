"""Repeats published experiments on gossip and Raft, and compares the results."""
