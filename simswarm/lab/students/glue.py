"""Adapts a student's Raft to the interface that the lab expects of a node."""

from __future__ import annotations

from typing import Any, ClassVar

from simswarm import lab
from simswarm.lab.arguments import require_type

TICK = 20
"""Milliseconds between two calls of `tick`."""


class RaftAdapter:
    """An adapter that makes the example student Raft class testable with `lab.hunt`."""

    raft_class: ClassVar[Any]

    def __init__(self, setup: lab.Setup) -> None:
        self.raft = self.raft_class(setup.name, setup.others, setup.log, setup.random)
        self.registers = lab.Registers()
        self.waiting: dict[int, tuple[int, int]] = {}

    def step(self, given: lab.Input, now: int) -> list[lab.Effect]:
        """Pass one input to the Raft instance, and return the resulting effects."""
        effects: list[lab.Effect] = []
        match given:
            case lab.Start():
                effects.append(lab.Timer("tick", TICK))
            case lab.Timeout():
                effects.append(lab.Timer("tick", TICK))
                self.raft.tick()
            case lab.Message(source, data):
                self.raft.receive(source, data)
            case lab.Request(id, command):
                index = self.raft.propose(command)
                if index is None:
                    effects.append(lab.NotLeader(id, self.raft.leader))
                else:
                    self.waiting[index] = (self.raft.term, id)
        return effects + self.collect()

    def collect(self) -> list[lab.Effect]:
        """Return the effects that are queued: writes, then messages, then responses."""
        raft = self.raft
        effects: list[lab.Effect] = [lab.Save((record,)) for record in raft.records]
        effects += [lab.Send(to, data, waits) for to, data, waits in raft.outbox]
        for index, term, command in raft.decided:
            output = self.registers.apply(command)
            proposed, id = self.waiting.pop(index, (0, 0))
            if proposed == term:
                effects.append(lab.Response(id, output))
        raft.records = []
        raft.outbox = []
        raft.decided = []
        return effects

    def view(self) -> lab.View:
        """Return the Raft state, so that the lab can check Raft's safety properties."""
        raft = self.raft
        return lab.View(raft.term, raft.role == "leader", raft.log, raft.commit)


def adapt_raft(raft: type) -> type[RaftAdapter]:
    """Wrap a Raft class that has the example assignment's interface in a lab node class.

    Args:
        raft: A class such as those in `VERSIONS`. `simswarm.lab.students` describes the interface.

    Returns:
        A node class with the same name, for `hunt` or `run_plan`.
    """
    require_type("raft", raft, type, "a class")
    return type(raft.__name__, (RaftAdapter,), {"raft_class": raft})
