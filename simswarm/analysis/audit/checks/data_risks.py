"""Defines how a deploy can endanger the data in a directory that the new version still mounts.

The simulator follows directories, not the files in them, so these risks are read from the specs.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Loss:
    """A change whose effect on the data is known. It is reported as a finding."""

    effect: str
    """The consequence for the service, such as `starts without its data`."""
    cause: str
    key: str
    """The key of the service that has changed."""
    advice: str
    assumptions: tuple[str, ...] = ()


@dataclass(frozen=True)
class Doubt:
    """A change whose effect depends on the program or its files. It is listed as not checked."""

    cause: str


@dataclass(frozen=True)
class Caveat:
    """A change that is usually harmless. Its assumption is printed next to the verdict."""

    assumption: str


DataRisk = Loss | Doubt | Caveat
