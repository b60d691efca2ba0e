"""A live swarm applies or refuses each fault, and uses no part that only a simulation has."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from simswarm.live.fault_support import check_faults
from simswarm.live.options import LiveOptions
from simswarm.live.runner import LiveRunner
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.world import LiveWorld
from simswarm.scenario.loading.load import read_scenario
from simswarm.scenario.model import Scenario
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.world import as_simulated

COLUMNS = (LiveOptions(), LiveOptions(kind="docker"), LiveOptions(engine="none"))


def codes(text: str) -> tuple[str, ...]:
    reading, wrong = read_scenario(f"simswarm: 1\n{text}\n", {})
    assert reading is not None, wrong
    found = (check_faults(reading.scenario, options) for options in COLUMNS)
    return tuple(" ".join(code for code, *_ in findings) for findings in found)


@pytest.mark.parametrize(
    ("action", "expected"),
    [
        ("crash: w1", ("", "", "")),
        ("crash: {target: w1, lose: unsynced}", ("", "", "W401")),
        ("crash: {target: w1, graceful: true}", ("", "", "E401")),
        ("crash: {target: w1, containers: stop}", ("", "", "E401")),
        ("crash: {target: w1, at_effect: 3}", ("E401",) * 3),
        ("patch: w1", ("", "", "E401")),
        ("slow: {target: w1, service_time: 1ms}", ("E401",) * 3),
        ("disk: {target: w1, full: true}", ("E401",) * 3),
        ("memory: {target: w1, used: 1g}", ("E401",) * 3),
        ("image: {'web:1': {memory: 1g}}", ("E402", "E402", "E402 E401")),
        ("clock: {target: w1, jump: 1h}", ("E401",) * 3),
        ("partition: {groups: [w1], only: gossip}", ("", "", "E401")),
        ("link: {latency: 1s, loss: 5%, duplicate: 1%, reorder: 1%}", ("", "", "")),
        ("link: {loss: 5%, burst: 3, hold: true}", ("", "", "E401 E401")),
        ("link: {mtu: 300b}", ("", "", "E401")),
        ("link: {mtu: 1420b}", ("E401",) * 3),
        ("link: {drop: AppendEntries}", ("E401",) * 3),
    ],
)
def test_each_kind_of_swarm_refuses_the_faults_that_it_cannot_apply(action, expected):
    assert codes(f"events: [{{at: 1s, {action}}}]") == expected


def test_each_kind_of_swarm_refuses_a_backup_a_restore_and_an_input():
    events = """events:
  - {id: key, at: 1s, docker: swarm unlock-key -q}
  - {id: nightly, at: 2s, backup: m1}
  - {at: 3s, crash: m1}
  - {at: 4s, restore: {node: m1, from: nightly}}
  - {at: 5s, docker: {command: swarm unlock, input: key}}
"""
    assert codes(events) == ("E401 E401 E401",) * 3


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        ("network: wan", ("", "", "E402")),
        ("network: flaky", ("W401", "W401", "E402")),
        ("zones: [a, b], between_zones: {latency: 5ms}", ("", "", "E402")),
        ("nodes: {m1: {service_time: 1ms, clock: {skew: 1s}}}", ("E402 E402",) * 3),
    ],
)
def test_each_kind_of_swarm_refuses_the_settings_that_it_cannot_apply(cluster, expected):
    assert codes(f"cluster: {{{cluster}}}") == expected


def test_each_kind_of_swarm_refuses_the_memory_usage_of_an_image():
    assert codes("images: {'web:1': {memory: 1g}}") == ("E402",) * 3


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
