"""Plants a bug: replaces functions of modules and classes, and puts them back.

    @bug("R18", "rejections are ignored", changes="swarm.raft.leader._on_rejection", …)
    def _rejection_is_ignored(original, raft, message, progress): ...

The decorated function takes the place of the one that `changes` names. A bug that needs more than
that is a `patched_bug`: its function gets a `Patch`. A planted bug acts on the whole process:
searches plant it in their workers, never in the calling process.

Most bugs are always wrong. A *rare* one is wrong about once in a hundred calls. Which calls is a
function of the member's state, so that a run repeats exactly.

Invariants:
    I1. After `with planted(id)` everything is as before, even if an exception ends the block.
    I2. A planted bug remembers nothing from one run to the next.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, MutableMapping
from pkgutil import resolve_name
from struct import Struct
from typing import Any, cast
from zlib import crc32

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.rawnode import RawNode
from simswarm.swarm.raft.step import RULES

RARE = "-RARE"
"""Ends the id of a bug that shows once in a hundred calls."""
_ONE_IN = 100
_pack = Struct("<9q").pack
_ABSENT = object()


class Patch:
    """Replaced attributes, with the values to restore."""

    def __init__(self) -> None:
        self._undo: list[tuple[Any, Any, Any, bool]] = []

    def attribute(self, owner: Any, name: str, value: Any) -> None:
        """Replace an attribute of a module or class, also in Raft's tables of rules."""
        original = owner.__dict__[name]
        self._undo.append((owner, name, original, False))
        setattr(owner, name, value)
        for rules in RULES.values():
            for message in [kind for kind, rule in rules.items() if rule is original]:
                self.item(rules, message, value)

    def item(self, table: Mapping[Any, Any], key: Any, value: Any) -> None:
        """Replace an entry of a table, or add one."""
        self._undo.append((table, key, table.get(key, _ABSENT), True))
        cast("MutableMapping[Any, Any]", table)[key] = value

    def absorb(self, other: Patch) -> None:
        """Put back with this one what the other one has replaced."""
        self._undo += other._undo
        other._undo = []

    def undo(self) -> None:
        """Put everything back, the last first."""
        while self._undo:
            owner, name, value, is_item = self._undo.pop()
            if not is_item:
                setattr(owner, name, value)
            elif value is _ABSENT:
                del owner[name]
            else:
                owner[name] = value


class RarePatch(Patch):
    """Plants functions that are wrong only now and then; their first argument is a member's Raft,
    its log or its node."""

    def attribute(self, owner: Any, name: str, value: Any) -> None:
        """Replace a function by one that is mostly the right one."""
        super().attribute(owner, name, _seldom(value, owner.__dict__[name]))


def _seldom(wrong: Callable[..., Any], original: Callable[..., Any]) -> Callable[..., Any]:
    def mostly_right(*args: Any, **named: Any) -> Any:
        rule = wrong if _is_rare_call(args[0]) else original
        return rule(*args, **named)

    return mostly_right


def _is_rare_call(subject: Any) -> bool:
    raft = subject.raft if isinstance(subject, RawNode) else subject
    log = raft.log if isinstance(raft, Raft) else raft
    assert isinstance(log, Log), "a rare bug is one of a member's Raft or log"
    state = [log.last_index, log.last_term, log.committed, log.submitted_index, log.persisted]
    if isinstance(raft, Raft):
        state += [raft.id, raft.term, raft.ticks, raft.election_elapsed]
    else:
        state += [0, 0, 0, 0]
    return crc32(_pack(*state)) % _ONE_IN == 0


Plant = Callable[[Patch], None]


class Mutant(Value, frozen=True):
    """One planted bug."""

    id: str
    """As in the catalogue of consensus bugs; a suffix tells variants apart."""
    mutation: str
    """The bug, in one sentence."""
    caught_by: tuple[str, ...]
    """The invariants of which one should be the first to be found broken."""
    plant: Plant
    equivalent: str = ""
    """The reason why no run can differ from the correct code; empty for bugs that can be found."""
    changes: str = ""
    """The module and name of the code that it changes."""
    rule: str = ""
    """The rule of Raft that this breaks: a section of the Raft paper or thesis, or a rule's
    name."""
    report: str = ""
    """A public report of such a bug; empty where none is known."""

    @property
    def is_safety(self) -> bool:
        """True if it breaks something that must hold at every moment; else the group doesn't
        recover, or clients wait."""
        return self.caught_by[0] not in LIVENESS

    @property
    def is_rare(self) -> bool:
        """True if it is wrong only now and then."""
        return self.id.endswith(RARE)


LIVENESS = (
    "a leader is elected",
    "progress",
    "members catch up",
    "a stable leader",
    "joint configurations end",
    "leadership transfers end",
    "learners are promoted",
    "no follower is stuck",
    "few probes per term",
    "every read is answered",
    "no endless loop",
    "members follow the leader they hear",
    "live leaders keep their followers",
    "election timeouts start elections",
    "pre-votes are answered",
)
"""Invariants about progress: they are checked after the faults, or concern election timeouts."""


ALL: dict[str, Mutant] = {}
"""Every mutant, by its id."""


def _add(mutant: Mutant) -> None:
    assert mutant.id not in ALL, "an id is one mutant's"
    ALL[mutant.id] = mutant


def patched_bug(
    id: str, mutation: str, *, rare: bool = False, **fields: Any
) -> Callable[[Plant], Plant]:
    """Define a bug that the decorated function plants. With `rare` there is a second one that is
    seldom wrong."""

    def take(plant: Plant) -> Plant:
        _add(Mutant(id, mutation, plant=plant, **fields))
        if rare:
            seldom = f"one time in {_ONE_IN}, {mutation}"
            _add(Mutant(id + RARE, seldom, plant=_rarely(plant), **fields))
        return plant

    return take


def bug(
    id: str,
    mutation: str,
    *,
    changes: str,
    also: Mapping[str, Callable[..., Any]] | None = None,
    **fields: Any,
) -> Callable[[Any], Any]:
    """Define a bug that replaces the function named by `changes` (or several, separated by commas)
    by the decorated one, which gets the original as its first argument. `also` replaces further
    functions in the same way, each by its own."""

    def take(wrong: Callable[..., Any]) -> Callable[..., Any]:
        def plant(patch: Patch) -> None:
            replacements = {**dict.fromkeys(changes.split(", "), wrong), **(also or {})}
            for place, replacement in replacements.items():
                _replace_function(patch, replacement, *place.rsplit(".", 1))

        patched_bug(id, mutation, changes=changes, **fields)(plant)
        return wrong

    return take


def then_set(**values: Any) -> Callable[..., Any]:
    """Return a wrong function that calls the right one, and then sets attributes of its subject."""

    def wrong(original: Any, subject: Any, *args: Any, **named: Any) -> Any:
        output = original(subject, *args, **named)
        for name, value in values.items():
            setattr(subject, name, value)
        return output

    return wrong


def _replace_function(patch: Patch, wrong: Callable[..., Any], owner: str, name: str) -> None:
    where = resolve_name(f"simswarm.{owner}")
    original = where.__dict__[name]

    def mutant(*args: Any, **named: Any) -> Any:
        return wrong(original, *args, **named)

    patch.attribute(where, name, property(mutant) if type(original) is property else mutant)


def _rarely(plant: Plant) -> Plant:
    def plant_rarely(patch: Patch) -> None:
        seldom = RarePatch()
        try:
            plant(seldom)
        finally:
            patch.absorb(seldom)

    return plant_rarely
