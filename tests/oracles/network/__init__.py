"""Checks the results of gossip: membership, routing tables, and the requests that they route.

Two modules are helpers: `disturbances` measures how long gossip has been undisturbed, and
`expected` computes the entries that each node's tables must and may contain. The rest are checks.
"""
