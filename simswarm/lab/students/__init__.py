"""An example of a student's Raft implementation, with three classic bugs to find as an exercise.

    ada     saves the log, but not her vote               two leaders in one term
    ben     truncates his log after every message         committed entries are gone
    cleo    confirms entries before her disk has them     acknowledged entries are gone

The assignment: a class `Raft(me, others, saved, random)` with `tick()`, `receive(sender, message)`
and `propose(command)`, which puts its output into `records` (to be saved), `outbox` (recipient,
message, whether to wait for the disk) and `decided` (index, term, command). It doesn't import
simswarm; `glue.py` adapts it to the lab.

    from simswarm import lab
    print(lab.hunt(lab.adapt_raft(lab.VERSIONS["ada"])))
"""

from typing import Any

from simswarm.lab.students.glue import RaftAdapter, adapt_raft
from simswarm.lab.students.raft import Ada, Ben, Cleo, Raft

VERSIONS: dict[str, Any] = {
    "ada": Ada,
    "ben": Ben,
    "cleo": Cleo,
    **{f"{name}-corrected": Raft for name in ("ada", "ben", "cleo")},
}
"""The example Raft classes by name: `ada`, `ben` and `cleo` have one bug each, and `NAME-corrected`
has none. Pass them to `adapt_raft`.
"""

__all__ = ["VERSIONS", "RaftAdapter", "adapt_raft"]
