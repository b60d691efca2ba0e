"""Generates the faults of dense plans, in which rare situations coincide without a script.

    an outage + a crash + a request + any other kind + membership changes + a lasting network fault
      └─> each kind several times, briefly, so that the recovery from one fault meets the next

Many real bugs need two rare situations at once, such as a second snapshot while the first is half
received. Independent faults seldom bring that about, so these faults share their targets, their
moments and their parameters.

The settings of dense plans are drawn in `draw.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from simswarm.hunt.raft.chooser import Draw, PlanChooser, T
from simswarm.hunt.raft.fault_generators import KINDS
from simswarm.hunt.raft.plan import (
    ANY,
    CHANGES,
    LEADER,
    Burst,
    Change,
    CrashOnEvent,
    Fault,
    Link,
    Plan,
    Replay,
    Transfer,
)

REPEATS = 4
"""The number of times that each chosen kind of fault occurs."""
CHANGES_PER_REPEAT = 3
"""Many random membership changes are impossible at their time, so more of them are requested."""
_NO_FAULT = ""


class DenseChooser(PlanChooser):
    """Draws faults that tend to share their target, their parameters and their moments."""

    def __init__(self, draw: Draw, plan: Plan) -> None:
        super().__init__(draw, plan)
        self._moments: list[int] = []
        """The times at which the faults drawn so far begin and end."""
        self._fixed: dict[tuple[Any, ...], tuple[Any, ...]] = {}
        """The options of each choice made so far → the options that remain for it."""

    def record(self, fault: Fault) -> None:
        """Remember when a fault begins and ends, so that later faults can follow it closely."""
        duration = getattr(fault, "span", getattr(fault, "down", 0))
        self._moments += [fault.at, fault.at + duration]

    def pick(self, *options: T) -> T:
        """Return a random option. Half of all choices keep their first result throughout a plan."""
        if options not in self._fixed:
            self._fixed[options] = (self.pick_anew(*options),) if self.flip_coin() else options
        remaining: tuple[T, ...] = self._fixed[options]
        return self.pick_anew(*remaining)

    def pick_anew(self, *options: T) -> T:
        """Return a random option, regardless of earlier choices."""
        return super().pick(*options)

    def draw_start_time(self) -> int:
        """Draw any time or, half of the time, one just after another fault begins or ends."""
        if self._moments and self.flip_coin():
            offset = self.pick_anew(0, 1, self.draw_integer(0, self.plan.tick))
            return self.pick_anew(*self._moments) + offset
        return self.draw_integer(0, self.plan.fault_phase - 1)

    def draw_duration(self) -> int:
        """Draw a duration of at most two maximum election timeouts."""
        return self.election_timeout * self.pick(1, 2, 3, 4, 6, 8) // 4

    def draw_downtime(self) -> int:
        """Draw a downtime of at most one maximum election timeout."""
        return self.pick(10, 50, self.election_timeout // 2, self.election_timeout)

    def draw_target(self) -> str:
        """Draw a target: usually the leader, or the same victim as for the plan's other faults."""
        victim = self.names[-1]
        target = self.pick(victim, victim, LEADER, LEADER, ANY)
        return self.draw_machine() if target == ANY else target


def _draw_crash_on_event(chooser: DenseChooser) -> list[Fault]:
    return [
        CrashOnEvent(
            chooser.draw_start_time(),
            chooser.draw_target(),
            chooser.draw_crash_event(),
            chooser.draw_data_loss(),
            chooser.draw_downtime(),
            chooser.pick(1, 1, 2),
        )
    ]


def _draw_transfer(chooser: DenseChooser) -> list[Fault]:
    return [Transfer(chooser.draw_start_time(), chooser.draw_machine())]


def _draw_burst(chooser: DenseChooser) -> list[Fault]:
    return [Burst(chooser.draw_start_time(), LEADER, chooser.pick(2, 5, 10))]


def _draw_membership_change(chooser: DenseChooser) -> list[Fault]:
    spares = chooser.plan.machines[len(chooser.names) :]
    if not spares:
        return []
    kind = chooser.pick_anew(*CHANGES)
    spare = chooser.pick_anew(*spares)
    form = chooser.pick("single", "joint", "stay")
    change = Change(
        chooser.draw_start_time(),
        kind,
        spare if kind in ("add", "learn") else chooser.draw_target(),
        by=spare if kind == "replace" else "",
        joint=form != "single" or kind == "replace",
        stay=form == "stay",
        span=2 * chooser.election_timeout,
    )
    return [change]


def _draw_lasting_network_fault(chooser: DenseChooser) -> list[Fault]:
    """Draw replay, loss or delay for the whole fault phase, or none of them."""
    span = chooser.plan.fault_phase
    match chooser.pick("none", "replay", "loss", "delay"):
        case "replay":
            delay = chooser.election_timeout * chooser.draw_integer(1, 4) // 2
            first_leader = chooser.names[0]
            return [Replay(0, span, ANY, delay, node=chooser.pick(ANY, first_leader, first_leader))]
        case "loss":
            return [Link(0, span, ANY, chooser.names[-1], loss=chooser.pick(10, 30))]
        case "delay":
            delay = chooser.plan.tick // chooser.pick(4, 2)
            return [Link(0, span, ANY, ANY, latency=delay, jitter=delay, duplicate=10, reorder=10)]
    return []


_SINGLE_KINDS = (
    "crash", "effect", "power_loss", "pause", "slow", "late",
    "partition", "isolate", "link", "filter", "clog", "reset", "replay",
    "disk", "wipe", "corrupt", "clock", "campaign", "rotate",
)  # fmt: skip
"""The kinds in `fault_generators.py` that aren't scripted sequences."""
_GENERATORS: Mapping[str, Callable[[DenseChooser], list[Fault]]] = {
    **{kind: KINDS[kind][0] for kind in _SINGLE_KINDS},
    "crash_on_event": _draw_crash_on_event,
    "members": _draw_membership_change,
    "transfer": _draw_transfer,
    "burst": _draw_burst,
}
_GROUPS = (
    ("isolate", "isolate", "isolate", "partition", "pause", "crash"),
    ("crash_on_event", "crash_on_event", "effect", _NO_FAULT),
    ("transfer", "campaign", "burst", "burst", _NO_FAULT),
    tuple(_GENERATORS),
)
"""A plan has one kind of fault from each group."""


def draw_dense_faults(draw: Draw, plan: Plan) -> list[Fault]:
    """Draw the faults of a dense plan, in no particular order."""
    chooser = DenseChooser(draw, plan)
    chosen = [chooser.pick(*group) for group in _GROUPS]
    kinds = [kind for kind in chosen if kind != _NO_FAULT] + CHANGES_PER_REPEAT * ["members"]
    faults = _draw_lasting_network_fault(chooser)
    for kind in REPEATS * kinds:
        for fault in _GENERATORS[kind](chooser):
            chooser.record(fault)
            faults.append(fault)
    return [fault for fault in faults if fault.at < plan.fault_phase]
