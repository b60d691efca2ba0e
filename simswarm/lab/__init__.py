"""Tests a user's Raft implementation, or another replicated state machine, by fault injection.

from simswarm import lab

class MyNode:
    def __init__(self, setup: lab.Setup): …
    def step(self, given, now): …          # -> [lab.Send(…), lab.Save(…), …]

print(lab.hunt(MyNode, members=3, seeds=200))

Reading order: `vocabulary` (the inputs and effects of a node), `adapter` (their translation for the
simulator), `view_checks` and `sharing` (the checks), `clients`, `recovery`, `run` (one run),
`assumptions`, `planning`, `search`, `recorder`, `finding`, `report`. `programs` runs members as
real processes, and `grading` grades submissions. `process` runs unmodified Python programs.
`students` has three Raft implementations with one bug each, and an adapter for them.
"""

import importlib
import sys
from typing import TYPE_CHECKING, Any

from simswarm.hunt.register_commands import Command as Command
from simswarm.lab.registers import Registers as Registers
from simswarm.lab.vocabulary import Effect as Effect
from simswarm.lab.vocabulary import Input as Input
from simswarm.lab.vocabulary import Message as Message
from simswarm.lab.vocabulary import Node as Node
from simswarm.lab.vocabulary import NotLeader as NotLeader
from simswarm.lab.vocabulary import PeerLost as PeerLost
from simswarm.lab.vocabulary import Request as Request
from simswarm.lab.vocabulary import Response as Response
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
    from simswarm.hunt.raft.plan import Plan as Plan
    from simswarm.hunt.raft.run import Outcome as Outcome
    from simswarm.lab.assumptions import Assumes as Assumes
    from simswarm.lab.assumptions import Clients as Clients
    from simswarm.lab.finding import Finding as Finding
    from simswarm.lab.hosting import NotSimulated as NotSimulated
    from simswarm.lab.planning import read_plan as read_plan
    from simswarm.lab.process.maelstrom import maelstrom as maelstrom
    from simswarm.lab.process.program import Process as Process
    from simswarm.lab.process.program import Refused as Refused
    from simswarm.lab.programs import program as program
    from simswarm.lab.report import Report as Report
    from simswarm.lab.run import run_plan as run_plan
    from simswarm.lab.search import hunt as hunt
    from simswarm.lab.search import shrink as shrink
    from simswarm.lab.strategies import plans as plans
    from simswarm.lab.students import VERSIONS as VERSIONS
    from simswarm.lab.students import adapt_raft as adapt_raft

_LOADED_NAMES = (
    "Command", "Effect", "Input", "Message", "Node", "NotLeader", "PeerLost", "Registers",
    "Request", "Response", "Save", "Saved", "Send", "Setup", "Start", "Stop", "Timeout",
    "Timer", "View",
)  # fmt: skip
_LAZY_MODULES = {
    "Plan": "simswarm.hunt.raft.plan",
    "Outcome": "simswarm.hunt.raft.run",
    "read_plan": "simswarm.lab.planning",
    "program": "simswarm.lab.programs",
    "Report": "simswarm.lab.report",
    "run_plan": "simswarm.lab.run",
    "hunt": "simswarm.lab.search",
    "shrink": "simswarm.lab.search",
    "plans": "simswarm.lab.strategies",
    "Finding": "simswarm.lab.finding",
    "Assumes": "simswarm.lab.assumptions",
    "Clients": "simswarm.lab.assumptions",
    "NotSimulated": "simswarm.lab.hosting",
    "Process": "simswarm.lab.process.program",
    "Refused": "simswarm.lab.process.program",
    "maelstrom": "simswarm.lab.process.maelstrom",
    "VERSIONS": "simswarm.lab.students",
    "adapt_raft": "simswarm.lab.students",
}
"""Names that are loaded on first use: a graded submission's process doesn't need the simulator."""
_OPTIONAL_PACKAGES = {
    "Process": "greenlet",
    "Refused": "greenlet",
    "maelstrom": "greenlet",
    "plans": "hypothesis",
}
"""The optional package that each of these names needs."""


def _list_importable_public_names() -> list[str]:
    from simswarm.extras import is_installed

    # `help` loads every name, so names whose extra is missing are left out
    missing = [name for name, package in _OPTIONAL_PACKAGES.items() if not is_installed(package)]
    if sys.platform == "win32":
        missing += [name for name, module in _LAZY_MODULES.items() if ".process." in module]
    return sorted({*_LOADED_NAMES, *_LAZY_MODULES}.difference(missing))


def __getattr__(name: str) -> Any:
    if name == "__all__":  # Without it, `help` omits the names that submodules define.
        return _list_importable_public_names()
    if name in _LAZY_MODULES:
        return getattr(importlib.import_module(_LAZY_MODULES[name]), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), "__all__", *_list_importable_public_names()})
