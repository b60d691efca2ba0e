"""A Raft as students hand it in, with three classic mistakes to find.

    ada     saves the log, but not her vote               two leaders in one term
    ben     cuts his log off where a message ends         committed entries are gone
    cleo    confirms entries before her disk has them     acknowledged entries are gone

The assignment: a class `Raft(me, others, saved, random)` with `tick()`, `receive(sender, message)`
and `propose(command)`, which puts its output into `records` (to be saved), `outbox` (recipient,
message, whether to wait for the disk) and `decided` (index, term, command). It doesn't know
simswarm: `glue` connects them.

    from simswarm import lab
    print(lab.hunt(lab.glued(lab.VERSIONS["ada"])))
"""

from typing import Any

from simswarm.lab.students.glue import Glue, glued
from simswarm.lab.students.raft import Ada, Ben, Cleo, Raft

VERSIONS: dict[str, Any] = {
    "ada": Ada,
    "ben": Ben,
    "cleo": Cleo,
    **{f"{name}-corrected": Raft for name in ("ada", "ben", "cleo")},
}
"""Every version by name."""

__all__ = ["VERSIONS", "Glue", "glued"]
