"""Loads and validates scenario files, and serializes scenarios back to YAML."""
