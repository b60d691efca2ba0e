"""Runs playground scripts in process, as `simswarm play --terminal < script` does."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import simswarm
from simswarm.play import terminal
from simswarm.play.playground import (
    DEFAULT_NODES,
    FinishedCommand,
    Playground,
    load_start_scenario,
)
from simswarm.play.shell import HOME
from simswarm.serve.app import BUG_PREFIX

SWARM = """\
docker swarm init
ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
"""


@dataclass(frozen=True)
class Transcript:
    text: str
    notices: str
    exit_code: int
    commands: list[FinishedCommand]
    recording: str
    digest: str

    @property
    def last(self) -> FinishedCommand:
        return self.commands[-1]

    def output(self, prefix: str) -> str:
        """Return the output of the last command whose line starts with `prefix`."""
        return [command for command in self.commands if command.line.startswith(prefix)][-1].output

    def assert_replays(self) -> None:
        run = simswarm.run(self.recording)
        assert run.digest == self.digest, self.recording
        assert run.result["verdict"] == "pass", self.recording


def run_script(
    script: str,
    *,
    nodes: Sequence[str] = DEFAULT_NODES,
    file: str | None = None,
    files: Mapping[str, str] | None = None,
    seed: int | None = None,
) -> Transcript:
    async def run() -> Transcript:
        output, notices = io.StringIO(), io.StringIO()
        scenario = load_start_scenario(file, nodes, {} if seed is None else {"seed": seed})
        async with Playground(scenario) as playground:
            for name, content in (files or {}).items():
                playground.files.write(f"{HOME}/{name}", content.encode())
            front_end = terminal.Terminal(playground, output, notices, is_interactive=False)
            await terminal.run_script(front_end, io.StringIO(script))
            outcome = front_end.outcome
            return Transcript(
                text=output.getvalue(),
                notices=notices.getvalue(),
                exit_code=1 if outcome.has_violation else 2 if outcome.has_unknown_command else 0,
                commands=list(playground.history),
                recording=playground.session.recording(),
                digest=playground.session.world.digest,
            )

    transcript = asyncio.run(run())
    assert BUG_PREFIX not in transcript.text, transcript.text
    return transcript
