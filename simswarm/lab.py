"""Tests a user's Raft, or another replicated state machine, in the simulator with random faults.

from simswarm import lab

class MyNode:
    def __init__(self, setup: lab.Setup): …
    def step(self, given, now): …          # -> [lab.Send(…), lab.Save(…), …]

print(lab.hunt(MyNode, members=3, seeds=200))
"""

import importlib
from typing import TYPE_CHECKING, Any

from simswarm.experiments.hunt.register_commands import Command as Command
from simswarm.experiments.lab.registers import Registers as Registers
from simswarm.experiments.lab.vocabulary import Answer as Answer
from simswarm.experiments.lab.vocabulary import Effect as Effect
from simswarm.experiments.lab.vocabulary import Input as Input
from simswarm.experiments.lab.vocabulary import Message as Message
from simswarm.experiments.lab.vocabulary import Node as Node
from simswarm.experiments.lab.vocabulary import NotLeader as NotLeader
from simswarm.experiments.lab.vocabulary import PeerLost as PeerLost
from simswarm.experiments.lab.vocabulary import Request as Request
from simswarm.experiments.lab.vocabulary import Save as Save
from simswarm.experiments.lab.vocabulary import Saved as Saved
from simswarm.experiments.lab.vocabulary import Send as Send
from simswarm.experiments.lab.vocabulary import Setup as Setup
from simswarm.experiments.lab.vocabulary import Start as Start
from simswarm.experiments.lab.vocabulary import Stop as Stop
from simswarm.experiments.lab.vocabulary import Timeout as Timeout
from simswarm.experiments.lab.vocabulary import Timer as Timer
from simswarm.experiments.lab.vocabulary import View as View

if TYPE_CHECKING:
    from simswarm.experiments.hunt.raft.plan import Plan as Plan
    from simswarm.experiments.hunt.raft.run import Outcome as Outcome
    from simswarm.experiments.lab.assumptions import Assumes as Assumes
    from simswarm.experiments.lab.assumptions import Clients as Clients
    from simswarm.experiments.lab.finding import Finding as Finding
    from simswarm.experiments.lab.hosting import NotSimulated as NotSimulated
    from simswarm.experiments.lab.planning import read_plan as read_plan
    from simswarm.experiments.lab.process.maelstrom import maelstrom as maelstrom
    from simswarm.experiments.lab.process.program import Process as Process
    from simswarm.experiments.lab.process.program import Refused as Refused
    from simswarm.experiments.lab.programs import program as program
    from simswarm.experiments.lab.report import Report as Report
    from simswarm.experiments.lab.run import play as play
    from simswarm.experiments.lab.search import hunt as hunt
    from simswarm.experiments.lab.search import shrink as shrink
    from simswarm.experiments.lab.strategies import plans as plans
    from simswarm.experiments.lab.students import VERSIONS as VERSIONS
    from simswarm.experiments.lab.students import glued as glued

_LAZY_MODULES = {
    "Plan": "simswarm.experiments.hunt.raft.plan",
    "Outcome": "simswarm.experiments.hunt.raft.run",
    "read_plan": "simswarm.experiments.lab.planning",
    "program": "simswarm.experiments.lab.programs",
    "Report": "simswarm.experiments.lab.report",
    "play": "simswarm.experiments.lab.run",
    "hunt": "simswarm.experiments.lab.search",
    "shrink": "simswarm.experiments.lab.search",
    "plans": "simswarm.experiments.lab.strategies",
    "Finding": "simswarm.experiments.lab.finding",
    "Assumes": "simswarm.experiments.lab.assumptions",
    "Clients": "simswarm.experiments.lab.assumptions",
    "NotSimulated": "simswarm.experiments.lab.hosting",
    "Process": "simswarm.experiments.lab.process.program",
    "Refused": "simswarm.experiments.lab.process.program",
    "maelstrom": "simswarm.experiments.lab.process.maelstrom",
    "VERSIONS": "simswarm.experiments.lab.students",
    "glued": "simswarm.experiments.lab.students",
}
"""Names that are loaded on first use: the process of a hand-in doesn't need the simulator."""


def __getattr__(name: str) -> Any:
    if name in _LAZY_MODULES:
        return getattr(importlib.import_module(_LAZY_MODULES[name]), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted([*globals(), *_LAZY_MODULES])
