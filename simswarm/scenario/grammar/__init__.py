"""Parsers and formatters for scenario values, such as durations, targets and conditions."""
