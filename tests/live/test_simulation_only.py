"""A live run doesn't use the parts that only a simulation has."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from simswarm.live.runner import LiveRunner
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.world import LiveWorld
from simswarm.scenario.model import Scenario
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.world import as_simulated


@pytest.fixture
def world(tmp_path: Path) -> Iterator[LiveWorld]:
    """A live swarm without nodes."""
    state = StateFolder("empty", tmp_path)
    state.create("none")
    with closing(LiveWorld(state)) as world:
        yield world


def test_a_live_world_is_refused_where_a_simulated_one_is_needed(world: LiveWorld) -> None:
    with pytest.raises(TypeError, match="needs a simulated world, but the run uses a LiveWorld"):
        as_simulated(world)


def test_a_live_run_builds_no_simulated_servers(
    world: LiveWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    built = []
    monkeypatch.setattr(Servers, "__init__", lambda servers, *arguments: built.append(servers))
    runner = LiveRunner(Scenario(simswarm=1, name="empty"), world)
    world.mark_origin()
    assert runner.simulation.describe_stale_routes() == ""
    runner.finish()
    assert built == []
