"""Adapts a student's Raft to the interface that the lab expects of a node."""

from __future__ import annotations

from typing import Any, ClassVar

from simswarm import lab

TICK = 20
"""Milliseconds between two calls of `tick`."""


class Glue:
    """A node of the lab that runs the Raft of the assignment."""

    handed_in: ClassVar[Any]

    def __init__(self, setup: lab.Setup) -> None:
        self.raft = self.handed_in(setup.name, setup.others, setup.log, setup.random)
        self.registers = lab.Registers()
        self.waiting: dict[int, tuple[int, int]] = {}

    def step(self, given: lab.Input, now: int) -> list[lab.Effect]:
        """Give one input to the Raft, and return the effects that it requests."""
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
        """Return the effects that the Raft has queued: writes, then messages, then answers."""
        raft = self.raft
        effects: list[lab.Effect] = [lab.Save((record,)) for record in raft.records]
        effects += [lab.Send(to, data, waits) for to, data, waits in raft.outbox]
        for index, term, command in raft.decided:
            output = self.registers.apply(command)
            proposed, id = self.waiting.pop(index, (0, 0))
            if proposed == term:
                effects.append(lab.Answer(id, output))
        raft.records, raft.outbox, raft.decided = [], [], []
        return effects

    def view(self) -> lab.View:
        """Return the Raft's state, which allows the lab to check more."""
        raft = self.raft
        return lab.View(raft.term, raft.role == "leader", raft.log, raft.commit)


def glued(raft: type) -> type[Glue]:
    """Return a class of nodes that run this Raft."""
    return type(raft.__name__, (Glue,), {"handed_in": raft})
