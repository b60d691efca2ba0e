"""Points out the memory leaks that would have killed a container in a longer run."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.scenario.assumptions import MEMORY_LEAK, Assumption
from simswarm.swarm.base.time import SECOND, format_duration
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.memory import PredictedKill
from simswarm.worlds.sim.world import World


def _predict_kills(world: World) -> Iterator[tuple[str, PredictedKill]]:
    """Yield each node on which a leak will cause an OOM kill, with its next kill."""
    for node, host in world.hosts.items():
        if isinstance(host, Host) and (kill := host.engine.memory.predict_kill()) is not None:
            yield node, kill


def find_leak_assumptions(world: World) -> Iterator[Assumption]:
    """Yield the assumption that limits a verdict if the run ends before a leak causes a kill."""
    if services := sorted({kill.victim.config.service for _, kill in _predict_kills(world)}):
        reason = f"optimistic: the run ends before a memory leak kills {', '.join(services)}"
        yield Assumption(MEMORY_LEAK, "unfinished", reason)


def format_leak_notes(world: World) -> list[str]:
    """Return a note for each node on which a leak causes an OOM kill after the end of the run."""
    notes = []
    for node, kill in _predict_kills(world):
        config, seconds = kill.victim.config, (kill.at - world.origin) // SECOND
        name = f"{config.service}.{config.slot or node}"
        cause = "at its memory limit" if kill.cause == "limit" else "when the node's memory is full"
        until = format_duration((seconds // 60 + 2) * 60 * SECOND)
        notes.append(
            f"the run ends before a memory leak takes effect: {name} on {node} would be killed "
            f"{cause}, at about {format_duration(seconds * SECOND)}; "
            f"set `until: {until}` to include that"
        )
    return notes
