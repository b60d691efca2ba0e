"""Checks the outcome of gossip: members, tables, and the requests that are routed by them.

Two modules establish premises: `disturbances` says for how long nothing has disturbed gossip, and
`expected` what each node's tables must and may hold. The others are checks.
"""
