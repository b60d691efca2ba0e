"""Measures how far simulated times are from those of Docker's own swarm."""
