"""Parses the options that several commands share."""

from __future__ import annotations

from simswarm.cli.exits import InvalidUsage


def read_seeds(text: str, *, start: int = 1, is_limited: bool = True) -> range:
    """Parse `--seeds N` or `--seeds A..B`, with the arguments of `parse_seed_range`."""
    from simswarm.scenario.grammar.quantities import parse_seed_range

    try:
        return parse_seed_range(text, start=start, is_limited=is_limited)
    except ValueError as error:
        raise InvalidUsage(f"--seeds {text}: {error}") from None
