"""Extract the Raft role changes of a real Docker manager from its dockerd log.

The Engine API does not expose Raft terms, and reports no roles while there is no leader. At log
level `info`, dockerd logs every role change:

    time="2026-01-05T10:00:01.5Z" level=info msg="5c1a0f3c became leader at term 2" module=raft

Source: etcd raft/raft.go (becomeLeader and others), swarmkit manager/manager.go (Stop), moby
daemon/daemon.go (NewDaemon).
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Literal

from simswarm.worlds.live.guest.commands import LoggedRole, LoggedRoles

_ROLE = re.compile(
    r'^time="([^"]+)" level=info msg="'
    r"(?:[0-9a-f]+ became (follower|candidate|leader) at term (\d+)|"
    r'(Docker daemon|Stopping manager))"',
    re.MULTILINE,
)
_STEPS: dict[str, Literal["started", "stopped"]] = {
    "Docker daemon": "started",
    "Stopping manager": "stopped",
}
"""Log messages that mark the start of dockerd and the stop of its manager.

dockerd logs "Docker daemon" just before it starts its swarm node; its API may respond much later.
"""


def read_raft_role_changes(log: Path, position: int) -> LoggedRoles:
    """Return the role changes in the complete log lines after the byte offset `position`."""
    with log.open("rb") as file:
        file.seek(position)
        lines, newline, _ = file.read().rpartition(b"\n")
    matches = _ROLE.findall(lines.decode(errors="replace"))
    roles = tuple(
        LoggedRole(time, role or _STEPS[step], int(term or 0)) for time, role, term, step in matches
    )
    return LoggedRoles(roles, position + len(lines) + len(newline))
