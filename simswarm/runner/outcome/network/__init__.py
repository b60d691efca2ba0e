"""Checks the outcome of gossip: members, keys, tables, and the requests that are routed by them.

Two modules establish premises: `calm` says since when nothing has disturbed gossip, and `expected`
what each node's tables must and may hold. The others are checks.
"""
