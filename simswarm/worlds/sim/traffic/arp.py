"""Models the ARP caches that let containers respond to callers missing from the peer table.

Simplified: entries never expire, and a node's containers on one network share them until the last
container exits. In Linux each container has its own cache, but then too many requests would fail,
because gaps in the peer tables are more frequent here than on real engines (see
`docs/model-card.md`). Sharing is optimistic, so a run that relies on it names it as an assumption.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field


@dataclass(slots=True, eq=False)
class SharedArpCache:
    """The addresses of the callers to which a node's containers on one network have responded."""

    addresses: set[str] = field(default_factory=set)
    containers: int = 0


@dataclass(slots=True, eq=False)
class ArpCache:
    """One container's view of the shared cache."""

    _shared: SharedArpCache = field(default_factory=SharedArpCache)
    _on_borrow: Callable[[], None] | None = None
    """Called when a response depends on an entry that only another container has resolved."""
    _own: set[str] = field(default_factory=set)
    """The entries that the container would have in Linux."""

    def add(self, addresses: Sequence[str]) -> None:
        """Store the addresses of a caller that the container has resolved."""
        self._own.update(addresses)
        self._shared.addresses.update(addresses)

    def try_resolve(self, missing: Sequence[str], addresses: Sequence[str]) -> bool:
        """Return True if the cache has one of a caller's addresses that the peer table lacks.

        Args:
            missing: The caller's addresses that are not in the peer table.
            addresses: All addresses of the caller, which are stored if the result is True.
        """
        if not self._own.isdisjoint(missing):
            self.add(addresses)
            return True
        if self._shared.addresses.isdisjoint(missing):
            return False
        self._shared.addresses.update(addresses)
        if self._on_borrow is not None:
            self._on_borrow()
        return True
