"""Tests a user's Raft, or another replicated state machine, in the simulator with random faults.

    from simswarm import lab

    class MyNode:
        def __init__(self, setup: lab.Setup): …
        def step(self, given, now): …          # -> [lab.Send(…), lab.Save(…), …]

    print(lab.hunt(MyNode, members=3, seeds=200))

Reading order: `vocabulary` (the inputs and effects of a node), `adapter` (their translation for the
simulator), `watching` (the checks), `run` (one run), `planning`, `search`, `recorder`, `report`.
`programs` runs members as processes, and `grading` grades hand-ins. `students` holds three Rafts
with one mistake each, and an adapter for them.
"""

import importlib
from typing import TYPE_CHECKING, Any

from simswarm.hunt.kv_state_machine import Command as Command
from simswarm.lab.registers import Registers as Registers
from simswarm.lab.vocabulary import Answer as Answer
from simswarm.lab.vocabulary import Effect as Effect
from simswarm.lab.vocabulary import Input as Input
from simswarm.lab.vocabulary import Message as Message
from simswarm.lab.vocabulary import Node as Node
from simswarm.lab.vocabulary import NotLeader as NotLeader
from simswarm.lab.vocabulary import Request as Request
from simswarm.lab.vocabulary import Save as Save
from simswarm.lab.vocabulary import Saved as Saved
from simswarm.lab.vocabulary import Send as Send
from simswarm.lab.vocabulary import Setup as Setup
from simswarm.lab.vocabulary import Start as Start
from simswarm.lab.vocabulary import Stop as Stop
from simswarm.lab.vocabulary import Timeout as Timeout
from simswarm.lab.vocabulary import Timer as Timer
from simswarm.lab.vocabulary import View as View

if TYPE_CHECKING:
    from simswarm.hunt.plan import BadClock as BadClock
    from simswarm.hunt.plan import BadDisk as BadDisk
    from simswarm.hunt.plan import Crash as Crash
    from simswarm.hunt.plan import CrashOnEvent as CrashOnEvent
    from simswarm.hunt.plan import Isolate as Isolate
    from simswarm.hunt.plan import Late as Late
    from simswarm.hunt.plan import Link as Link
    from simswarm.hunt.plan import Partition as Partition
    from simswarm.hunt.plan import Pause as Pause
    from simswarm.hunt.plan import Plan as Plan
    from simswarm.hunt.plan import PowerLoss as PowerLoss
    from simswarm.hunt.plan import Replay as Replay
    from simswarm.hunt.plan import Reset as Reset
    from simswarm.hunt.plan import Slow as Slow
    from simswarm.hunt.run import Outcome as Outcome
    from simswarm.lab.planning import read_plan as read_plan
    from simswarm.lab.programs import program as program
    from simswarm.lab.report import Counterexample as Counterexample
    from simswarm.lab.report import Report as Report
    from simswarm.lab.run import play as play
    from simswarm.lab.search import hunt as hunt
    from simswarm.lab.search import shrink as shrink
    from simswarm.lab.strategies import plans as plans

_PLAN_NAMES = (
    *("BadClock", "BadDisk", "Crash", "CrashOnEvent", "Isolate", "Late", "Link", "Partition"),
    *("Pause", "Plan", "PowerLoss", "Replay", "Reset", "Slow"),
)
_LAZY_MODULES = {
    **dict.fromkeys(_PLAN_NAMES, "simswarm.hunt.plan"),
    "Outcome": "simswarm.hunt.run",
    "read_plan": "simswarm.lab.planning",
    "program": "simswarm.lab.programs",
    "Counterexample": "simswarm.lab.report",
    "Report": "simswarm.lab.report",
    "play": "simswarm.lab.run",
    "hunt": "simswarm.lab.search",
    "shrink": "simswarm.lab.search",
    "plans": "simswarm.lab.strategies",
}
"""Names that are loaded on first use: the process of a hand-in doesn't need the simulator."""


def __getattr__(name: str) -> Any:
    if name in _LAZY_MODULES:
        return getattr(importlib.import_module(_LAZY_MODULES[name]), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted([*globals(), *_LAZY_MODULES])
