"""Lets users say what their system assumes, and which commands it supports.

Invariants:
    I1. Assumptions only change plans, so a plan alone repeats its run.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, TypeVar, get_args

from simswarm.files.problems import did_you_mean
from simswarm.hunt.raft.kv_state_machine import APPEND, OPS, READ, WRITE
from simswarm.hunt.raft.plan import (
    BadClock,
    BadDisk,
    Crash,
    CrashOnEvent,
    Fault,
    Link,
    Plan,
    PowerLoss,
    Replay,
)
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace

Network = Literal["tcp", "datagrams"]
Crashes = Literal["never", "kill", "power"]
ClockRates = Literal["steady", "wrong"]
MAX_COMMANDS = 2000
_WORDS = {
    "tcp": "messages arrive in order and at most once",
    "datagrams": "messages may be lost and reordered",
    "never": "members never crash",
    "kill": "members may be killed, but never lose power",
    "power": "members may be killed or lose power",
    "steady": "clocks are steady",
    "wrong": "clocks may drift and jump",
}


def require_choice(name: str, value: object, choices: Sequence[str]) -> None:
    """Raise `InvalidSpec` unless the value of a setting is one of its choices."""
    if value not in choices:
        hint = did_you_mean(str(value), choices) or f"there are {', '.join(map(repr, choices))}"
        raise InvalidSpec(f"lab: {name} can't be {value!r}; {hint}")


@dataclass(frozen=True)
class Assumes:
    """The faults that a system has to survive. By default a node must survive all of them."""

    network: Network | None = None
    """With `tcp` no message is repeated or overtaken, but connections can break."""
    crash: Crashes | None = None
    """A `kill` keeps all that was written. `power` adds power losses, and disks that fail."""
    clocks: ClockRates | None = None
    """`wrong` clocks drift and jump. With `steady` ones, members can still be paused."""

    def __post_init__(self) -> None:
        for name, kind in (("network", Network), ("crash", Crashes), ("clocks", ClockRates)):
            if (value := getattr(self, name)) is not None:
                require_choice(name, value, get_args(kind))

    def __str__(self) -> str:
        chosen = dataclasses.asdict(with_defaults(self, Assumes("datagrams", "power", "wrong")))
        return "; ".join(f"{_WORDS[value]} ({name}={value})" for name, value in chosen.items())

    def restrict(self, plan: Plan) -> Plan:
        """Return a plan without the faults that are assumed not to happen."""
        return replace(
            plan,
            faults=tuple(kept for fault in plan.faults for kept in self._allowed(fault)),
            transport="stream" if self.network == "tcp" else plan.transport,
            outside="cut" if (self.crash, plan.outside) == ("never", "down") else plan.outside,
        )

    def _allowed(self, fault: Fault) -> Iterator[Fault]:
        """Yield a fault, its milder forms, or nothing."""
        match fault:
            case Crash() | CrashOnEvent() | PowerLoss() if self.crash == "never":
                pass
            case Crash() | CrashOnEvent() if self.crash == "kill":
                yield replace(fault, lose="nothing")
            case PowerLoss(at, nodes, down) if self.crash == "kill":
                yield from (Crash(at, node, "nothing", down) for node in nodes)
            case BadDisk() if fault.fault and self.crash in ("never", "kill"):
                pass
            case BadClock() if self.clocks == "steady":
                pass
            case Replay() if self.network == "tcp":
                pass
            case Link() if self.network == "tcp":
                yield replace(fault, duplicate=0, reorder=0)
            case _:
                yield fault


@dataclass(frozen=True)
class Clients:
    """The commands that clients send. The defaults depend on the kind of node."""

    ops: Sequence[str] | None = None
    """Some of `read`, `write`, `append` and `cas`. If they are listed, a compare-and-set never
    expects a missing value."""
    repeat: bool | None = None
    """False if a command without an answer must not be sent again: the system has no sessions."""
    commands: int | None = None
    """The rough number of commands in a run, which gets more clients, time and faults for them."""

    def __post_init__(self) -> None:
        if self.ops is not None:
            if isinstance(self.ops, str):
                raise InvalidSpec(f"lab: ops is a list such as ('read', 'write'), not {self.ops!r}")
            for op in self.ops:
                require_choice("an operation", op, OPS)
            if READ not in self.ops or not (WRITE in self.ops or APPEND in self.ops):
                raise InvalidSpec("lab: ops needs read, and write or append, or nothing is checked")
        if self.commands is not None and self.commands not in range(1, MAX_COMMANDS + 1):
            raise InvalidSpec(f"lab: commands is from 1 to {MAX_COMMANDS:,}, not {self.commands!r}")

    def __str__(self) -> str:
        repeats = "never" if self.repeat is False else "may"
        return f"{', '.join(self.ops or OPS)}; they {repeats} repeat an unanswered command"

    def restrict(self, plan: Plan) -> Plan:
        """Return a plan whose clients send only these commands."""
        retry = plan.retry and self.repeat is not False
        return replace(plan, ops=tuple(self.ops or ()), retry=retry)


SettingsT = TypeVar("SettingsT", Assumes, Clients)


def with_defaults(given: SettingsT | None, defaults: SettingsT) -> SettingsT:
    """Return the settings, with defaults for those that are None."""
    if given is None:
        return defaults
    if type(given) is not type(defaults):
        raise InvalidSpec(f"lab: expected lab.{type(defaults).__name__}(…), found {given!r}")
    chosen = {name: value for name, value in vars(given).items() if value is not None}
    return dataclasses.replace(defaults, **chosen)
