"""A live run tells each line of its story once, as it happens, and never waits for the reader."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
from pathlib import Path
from threading import Thread

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.options import LiveOptions
from simswarm.live.runner import InterruptedRun
from simswarm.live.session import run_live
from simswarm.live.story import LiveStory
from simswarm.live.supervisor.state import StateFolder
from simswarm.report.story.story import Story
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from tests.report.records import record

SWARM_UP = record(0, "", "swarm.up", leader="m1", term=1)
ONE_NODE = """\
simswarm: 1
cluster: {managers: 1, workers: 0, raft: {tick: 100ms}}
stack: {services: {web: {image: "web:1"}}}
"""
PATIENCE_SECONDS = 120


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def tell(story, *records):
    story.add(records)
    return story.take_new_lines(records[-1].t_ns)


def test_a_line_that_is_completed_later_is_told_once_in_its_first_form():
    story = LiveStory()
    *_, no_leader = tell(story, SWARM_UP, record(1, "m1", "process.crash", lose="unsynced"))
    later = tell(story, record(5, "m2", "raft.role", role="leader", term=2))
    assert no_leader.text.startswith("no leader: ")
    assert [line.text for line in later] == ["m2 is leader, term 2"]


def test_the_output_of_a_slow_command_is_told_when_it_arrives():
    story = LiveStory()
    event = record(1, "", "event", action="docker", text="docker service ls")
    assert tell(story, SWARM_UP, event)[-1].text == "docker service ls"
    (line,) = tell(story, record(3, "", "call", method="service ls", result="ID  NAME\n"))
    assert (line.text, line.output) == ("output of docker service ls", ["ID  NAME"])
    assert story.take_new_lines(4 * SECOND) == []


def test_a_run_tells_its_lines_and_what_it_waits_for_before_it_ends():
    scenario = load_scenario(f"""{ONE_NODE}
begin: converged
events: [{{id: cut, at: 1500ms, crash: m1}}]
expect: [{{name: elected, leader_elected: {{after: cut, within: 60s}}}}]
""")
    statuses, lines = [], []

    def interrupt_after_crash(status):
        statuses.append(status)
        if any("m1 loses power" in line.text for line in lines):
            raise KeyboardInterrupt

    options = LiveOptions(engine="none")
    with pytest.raises(InterruptedRun) as raised:
        run_live(
            scenario,
            StateFolder("a"),
            options,
            print,
            progress=interrupt_after_crash,
            tell=lines.extend,
        )
    saved = raised.value.run._story_lines()
    assert lines[0].text.startswith("swarm has converged")
    assert [line.t for line in lines] == [line.t for line in saved]
    assert "ran 0 s, waiting for the next event" in statuses
    assert re.fullmatch(r"ran \d+ s, waiting for 'elected'", statuses[-1])


def test_a_run_ends_and_is_saved_although_nobody_reads_its_output():
    Path("a.yaml").write_text(f"""{ONE_NODE}
events: [{{at: 1500ms, scale: {{web: 2}}}}]
expect: [{{at_end: services.web.desired == 2}}]
until: 3s
""")
    command = [sys.executable, "-m", "simswarm", "live", "run", "a.yaml", "--engine", "none"]
    reading, writing = os.pipe()

    def fill_pipe():
        os.write(writing, b"\0" * 2_000_000)
        os.close(writing)

    with (
        subprocess.Popen([*command, "--out", "."], stdout=writing, stderr=writing) as process,
        open(reading, "rb") as pipe,
    ):
        pipe.readline(), pipe.readline()  # the header, which precedes the run
        Thread(target=fill_pipe).start()
        limit = time.monotonic() + PATIENCE_SECONDS
        while not (bundles := list(Path().glob("*.swrun"))) and time.monotonic() < limit:
            time.sleep(0.1)
        output = pipe.read().replace(b"\0", b"").decode()
    assert bundles, output
    assert process.returncode == 0, output
    saved = Story().tell(Bundle(bundles[0]).trace())
    assert len(saved) >= 3
    assert [output.count(f"{line.time}  {line.text}") for line in saved] == [1] * len(saved)


@pytest.mark.parametrize("options", [["-q"], ["--format", "json"]])
def test_quiet_and_other_formats_print_no_story(options, capsys):
    Path("a.yaml").write_text(f"{ONE_NODE}until: 500ms\n")
    simswarm(["live", "run", "a.yaml", "--engine", "none", *options])
    printed = "".join(capsys.readouterr())
    assert "ran live for" in printed
    assert "swarm is up" not in printed
