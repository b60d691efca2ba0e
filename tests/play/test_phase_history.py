"""The playground's record of what the swarm waits for, compared with the result of `converged`."""

from __future__ import annotations

import asyncio
import io

import pytest
import yaml

import simswarm
from simswarm.play.phase_history import TimedPhase
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.prompt import Prompt
from simswarm.play.terminal import Terminal
from simswarm.report.phases import Phase
from simswarm.swarm.base.time import SECOND
from tests.play.scripts import SWARM

pytestmark = pytest.mark.slow

SERVICE = f"{SWARM.replace('worker', 'manager')}docker service create --name web --replicas 3 nginx"


def record(*scripts: str) -> tuple[list[list[TimedPhase]], str]:
    """Return the periods after each script, and the recorded session."""

    async def run() -> tuple[list[list[TimedPhase]], str]:
        async with Playground(load_start_scenario()) as playground:
            terminal = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=False)
            prompt = Prompt(playground, terminal, "node1")
            periods = []
            for script in scripts:
                await prompt.execute(script)
                assert playground.history[-1].status == 0, playground.history[-1].output
                periods.append(playground.phases.list_periods(playground.session.now))
            return periods, playground.session.recording()

    return asyncio.run(run())


@pytest.mark.parametrize(
    ("disturbance", "expected"),
    [
        ("sim crash node1", Phase.ELECTION),
        ("sim partition node3", Phase.DETECTION),
        ("docker service update -d --force --update-delay 2s web", Phase.UPDATE_MONITOR),
        ("docker service update -d --image nginx:2 web", Phase.PULL),
    ],
)
def test_the_periods_are_those_of_converged(disturbance: str, expected: Phase) -> None:
    (before, after), recording = record(SERVICE, f"{disturbance}; sim wait")
    periods = after[len(before) :]
    assert expected in [period.phase for period in periods]
    scenario = yaml.safe_load(recording)
    del scenario["x-digest"]  # A verdict is part of the trace.
    scenario["expect"] = [{"converged": {"after": f"{periods[0].start}ns"}}]
    (result,) = simswarm.run(yaml.safe_dump(scenario)).result["expectations"]
    assert [tuple(period) for period in result["periods"]] == [
        (phase.key, start / SECOND, end and end / SECOND) for phase, start, end in periods
    ]


def test_a_rewind_keeps_the_past_and_forgets_how_the_current_wait_ended() -> None:
    (during, after, rewound), _ = record(
        f"{SERVICE}; sim crash node3; sleep 5", "sleep 30", "sim rewind 30s"
    )
    assert (during[-1].phase, during[-1].end) == (Phase.DETECTION, None)
    assert len(after) > len(during)
    assert rewound == during


def test_nothing_is_awaited_without_a_swarm_or_while_it_is_converged() -> None:
    (unformed, formed, idle, left, later), _ = record(
        "sleep 5",
        "docker swarm init; sleep 1",
        "sim crash node2; sim restart node2; sleep 10",
        "docker swarm leave --force; sleep 1",
        "sleep 10",
    )
    assert unformed == []
    assert idle == formed
    assert later == left
    assert None not in [period.end for period in later]
