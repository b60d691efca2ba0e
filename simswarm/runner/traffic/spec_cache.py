"""Remembers what was read from each service's spec, so that labels aren't parsed at every use."""

from __future__ import annotations

from collections.abc import Callable
from typing import Generic, TypeVar

from simswarm.swarm.model.specs import ServiceSpec

T = TypeVar("T")


class SpecCache(Generic[T]):
    """A pure function of a service's spec, with the result for the latest spec of each service."""

    def __init__(self, read: Callable[[ServiceSpec], T]) -> None:
        self._read = read
        self._known: dict[str, tuple[ServiceSpec, T]] = {}

    def __call__(self, spec: ServiceSpec) -> T:
        """Return the function's result for a spec."""
        known = self._known.get(spec.name)
        # Specs are immutable, and comparing their contents would cost as much as reading them.
        if known is None or known[0] is not spec:
            known = self._known[spec.name] = spec, self._read(spec)
        return known[1]
