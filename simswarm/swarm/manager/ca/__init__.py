"""The swarm's certificate authority.

Reading order: `bootstrap` (the root CA of a new swarm), `server` (node certificates, removed
nodes), `external_ca`, `rotation` (replaces the root).
"""
