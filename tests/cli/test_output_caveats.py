"""`shrink`, `replay --to` and the story say what their output would otherwise hide."""

from __future__ import annotations

from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run

SWARM = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {placement: {constraints: [node.role==worker]}}}}}
"""
IMPOSSIBLE = f"""{SWARM}\
until: 5s
events: [{{at: 1s, pause: w1, for: 1s}}]
expect:
- {{name: two, at_end: "services.web.running == 2"}}
- {{name: three, at_end: "services.web.running == 3"}}
"""
CRASH = f"""{SWARM}\
until: 5s
events: [{{at: 1s, crash: w1}}]
expect: [{{availability: {{service: web, min: 1}}}}]
"""


@pytest.fixture
def output_after_run(tmp_path, monkeypatch, capsys):
    """Return a function that runs a failing scenario, and returns another command's output."""
    monkeypatch.chdir(tmp_path)

    def get_output(scenario: str, *command: str) -> str:
        Path("scenario.yaml").write_text(scenario)
        assert run(["run", "scenario.yaml", "-q"]) == 1
        capsys.readouterr()
        assert run(list(command)) == 0
        return " ".join("".join(capsys.readouterr()).split())

    return get_output


@pytest.mark.slow
@pytest.mark.parametrize(("scenario", "is_said"), [(IMPOSSIBLE, True), (CRASH, False)])
def test_shrink_says_what_it_did_not_need_or_keep(output_after_run, scenario, is_said):
    output = output_after_run(scenario, "shrink", "last")
    assert ("fails without any fault" in output) is is_said
    assert ("failure of 'two'; the run also failed 'three'" in output) is is_said
    assert ("to shrink another" in output) is is_said


@pytest.mark.parametrize(("to", "is_past_end"), [("5s", False), ("6s", True)])
def test_replay_labels_its_view_and_a_time_past_the_end(output_after_run, to, is_past_end):
    output = output_after_run(CRASH, "replay", "last", "--to", to)
    assert "in the managers' view" in output
    assert ("the saved run ended at 5 s" in output) is is_past_end


@pytest.mark.parametrize(
    ("events", "is_late"), [("[{at: 1s, partition: [[w1]], for: 8s}]", True), ("[]", False)]
)
def test_the_story_says_when_an_exit_is_reported_late(events, is_late):
    image = 'images: {"web:1": {exit: {after: 10s, code: 1}}}'
    finished = simswarm.run(f"{SWARM}{image}\nuntil: 20s\nevents: {events}\n")
    exits = [line.text for line in finished._story_lines() if "fails on w1" in line.text]
    assert ("reported only now" in exits[0]) is is_late


@pytest.mark.slow
def test_shrink_does_not_deny_that_a_remaining_operation_is_needed(output_after_run):
    scenario = CRASH.replace("crash: w1", "drain: w1")
    output = output_after_run(scenario, "shrink", "last")
    assert "Every event is necessary" in output
    assert "normal operations" in output
    assert "without any fault" not in output


@pytest.mark.parametrize("command", ["explain last task web.1", "view last"])
@pytest.mark.parametrize(
    ("at", "message"),
    [("6s", "the run ends at 5 s"), ("-1s", "times before t = 0 can't be selected")],
)
def test_a_time_outside_the_run_is_refused(output_after_run, capsys, command, at, message):
    output_after_run(CRASH, "--version")
    assert run([*command.split(), "--at", at]) == 2
    assert message in capsys.readouterr().err
