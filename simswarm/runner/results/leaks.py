"""Points out the memory leaks that would have killed a container in a longer run."""

from __future__ import annotations

from simswarm.swarm.base.time import SECOND, format_duration
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import World


def format_leak_notes(world: World) -> list[str]:
    """Return a note for each node on which a leak causes an OOM kill after the end of the run."""
    notes = []
    for node, host in world.hosts.items():
        kill = host.engine.memory.predict_kill() if isinstance(host, Host) else None
        if kill is None:
            continue
        config, seconds = kill.victim.config, kill.at // SECOND
        name = f"{config.service}.{config.slot or node}"
        cause = "at its memory limit" if kill.cause == "limit" else "when the node's memory is full"
        until = format_duration((seconds // 60 + 2) * 60 * SECOND)
        notes.append(
            f"the run ends before a memory leak takes effect: {name} on {node} would be killed "
            f"{cause}, at about {format_duration(seconds * SECOND)}; "
            f"set `until: {until}` to include that"
        )
    return notes
