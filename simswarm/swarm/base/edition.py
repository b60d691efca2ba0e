"""The version of the simulation. Only runs of the same version can be compared."""

ENGINE = 16
"""Increased by every change after which the same input may give different records."""
