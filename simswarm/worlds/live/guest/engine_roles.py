"""Read the roles of a manager of Docker's own swarm from the log of its dockerd.

The Engine API shows no terms, and nothing at all without a leader. At the level `info`, dockerd
logs every change of its Raft member:

    time="2026-01-05T10:00:01.5Z" level=info msg="5c1a0f3c became leader at term 2" module=raft

Source: etcd raft/raft.go (becomeLeader and others), swarmkit manager/manager.go (Stop), moby
daemon/daemon.go (NewDaemon).
"""

from __future__ import annotations

import re
from pathlib import Path

from simswarm.worlds.live.guest.orders import LoggedRole, LoggedRoles

_ROLE = re.compile(
    r'^time="([^"]+)" level=info msg="'
    r"(?:[0-9a-f]+ became (follower|candidate|leader) at term (\d+)|"
    r'(Docker daemon|Stopping manager))"',
    re.MULTILINE,
)
_STEPS = {"Docker daemon": "started", "Stopping manager": "stopped"}
"""dockerd logs the first one just before it starts its node, and may answer much later."""


def read_roles(log: Path, position: int) -> LoggedRoles:
    """Return the roles in the complete lines of a log after a position, in bytes."""
    with log.open("rb") as file:
        file.seek(position)
        lines, newline, _ = file.read().rpartition(b"\n")
    found = _ROLE.findall(lines.decode(errors="replace"))
    roles = tuple(
        LoggedRole(time, role or _STEPS[step], int(term or 0)) for time, role, term, step in found
    )
    return LoggedRoles(roles, position + len(lines) + len(newline))
