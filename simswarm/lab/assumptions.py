"""Settings that limit fuzzing to the faults and client operations that a system supports.

Invariants:
    I1. Assumptions only change plans, so a plan is enough to reproduce its run.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator, Sequence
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
from simswarm.lab.arguments import LabError, require_type
from simswarm.swarm.base.values import replace

Network = Literal["tcp", "datagrams"]
Crashes = Literal["never", "kill", "power"]
ClockRates = Literal["steady", "wrong"]
MAX_COMMANDS = 2000
_DESCRIPTIONS = {
    "tcp": "messages arrive in order and at most once",
    "datagrams": "messages may be lost and reordered",
    "never": "members never crash",
    "kill": "members may be killed, but never lose power",
    "power": "members may be killed or lose power",
    "steady": "clocks are steady",
    "wrong": "clocks may drift and jump",
}


def require_choice(name: str, value: object, choices: Sequence[str]) -> None:
    """Raise `InvalidSpec` if the `value` of the setting `name` is not one of `choices`."""
    if value not in choices:
        hint = (
            did_you_mean(str(value), choices) or f"expected one of {', '.join(map(repr, choices))}"
        )
        raise LabError(f"{name} can't be {value!r}; {hint}")


@dataclass(frozen=True)
class Assumes:
    """The fault model of the system under test. By default, all kinds of faults are injected.

    A field that is None takes the default for the kind of node.

    Raises:
        InvalidSpec: A field has an unknown value.
    """

    network: Network | None = None
    """`datagrams`: messages may be lost, duplicated and reordered. `tcp`: messages arrive in order
    and at most once, but connections can break.
    """
    crash: Crashes | None = None
    """`never`: no crashes. `kill`: processes are killed, but all written data survives. `power`:
    power losses and disk failures occur too.
    """
    clocks: ClockRates | None = None
    """`wrong`: clocks drift and jump. `steady`: they don't, but members can still be paused."""

    def __post_init__(self) -> None:
        for name, kind in (("network", Network), ("crash", Crashes), ("clocks", ClockRates)):
            if (value := getattr(self, name)) is not None:
                require_choice(name, value, get_args(kind))

    def __str__(self) -> str:
        chosen = dataclasses.asdict(with_defaults(self, Assumes("datagrams", "power", "wrong")))
        return "; ".join(
            f"{_DESCRIPTIONS[value]} ({name}={value})" for name, value in chosen.items()
        )

    def restrict(self, plan: Plan) -> Plan:
        """Remove or weaken the faults that this fault model excludes.

        Args:
            plan: The plan to restrict.

        Returns:
            A new plan with only the allowed faults.
        """
        return replace(
            plan,
            faults=tuple(kept for fault in plan.faults for kept in self._restrict_fault(fault)),
            transport="stream" if self.network == "tcp" else plan.transport,
            outside="cut" if (self.crash, plan.outside) == ("never", "down") else plan.outside,
        )

    def _restrict_fault(self, fault: Fault) -> Iterator[Fault]:
        """Yield the fault if it is allowed; otherwise yield its allowed substitutes, if any."""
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
    """The client workload settings. Fields that are None default to values for the node type.

    Raises:
        InvalidSpec: A field is invalid.
    """

    ops: Sequence[str] | None = None
    """The operations to use, from `read`, `write`, `append` and `cas`. If they are listed
    explicitly, a compare-and-set never expects a register to be unset.
    """
    repeat: bool | None = None
    """False if clients must not retry a command after a timeout, because the system doesn't
    deduplicate commands.
    """
    commands: int | None = None
    """The approximate number of commands per run, up to 2,000. Setting it adds clients, time and
    faults to each run.
    """

    def __post_init__(self) -> None:
        require_type("repeat", self.repeat, bool | None, "True, False or None")
        if self.ops is not None:
            if isinstance(self.ops, str) or not isinstance(self.ops, Collection):
                raise LabError(f"ops must be a list such as ('read', 'write'), not {self.ops!r}")
            for op in self.ops:
                require_choice("an operation", op, OPS)
            if READ not in self.ops or not (WRITE in self.ops or APPEND in self.ops):
                raise LabError(
                    "ops must include read, and write or append; otherwise nothing is checked"
                )
        if self.commands is not None and self.commands not in range(1, MAX_COMMANDS + 1):
            raise LabError(
                f"commands must be between 1 and {MAX_COMMANDS:,}, not {self.commands!r}"
            )

    def __str__(self) -> str:
        repeats = "never" if self.repeat is False else "may"
        return f"{', '.join(self.ops or OPS)}; clients {repeats} retry a command after a timeout"

    def restrict(self, plan: Plan) -> Plan:
        """Restrict a fault plan's client workload to the allowed operations and retry policy.

        Args:
            plan: The plan to restrict.

        Returns:
            A new plan whose clients follow these settings.
        """
        retry = plan.retry and self.repeat is not False
        return replace(plan, ops=tuple(self.ops or ()), retry=retry)


SettingsT = TypeVar("SettingsT", Assumes, Clients)


def with_defaults(settings: SettingsT | None, defaults: SettingsT) -> SettingsT:
    """Return `settings` with every field that is None filled in from `defaults`."""
    if settings is None:
        return defaults
    if type(settings) is not type(defaults):
        raise LabError(f"expected lab.{type(defaults).__name__}(…), found {settings!r}")
    chosen = {name: value for name, value in vars(settings).items() if value is not None}
    return dataclasses.replace(defaults, **chosen)
