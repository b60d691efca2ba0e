"""Checks the latency and the amount of a swarm's work, and the guarantees of rolling updates."""
