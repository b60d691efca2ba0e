"""Compares simulated requests with recorded requests to nginx in a real swarm."""
