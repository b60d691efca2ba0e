"""The story shows the output of `docker:` events, and each finding only once."""

import json

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.report.story.command_output import (
    MAX_LINES,
    MAX_TOTAL_LINES,
    MAX_WIDTH,
    OutputLimiter,
)
from simswarm.report.viewer import RunDataBuilder

SCENARIO = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {labels: {simswarm.accept.a: "a\\e[2Jb"}}}}}
events:
  - {at: 1s, docker: node ls}
  - {at: 2s, docker: "service inspect web --format '{{index .Spec.Labels `simswarm.accept.a`}}'"}
  - {at: 3s, docker: swarm join-token -q worker}
  - {at: 4s, scale: {web: 2}}
"""


@pytest.mark.slow
def test_the_output_follows_its_command_and_is_escaped():
    story = simswarm.run(SCENARIO).story()
    start = story.index("    1.0s  docker node ls")
    assert story[start + 1].startswith(" " * 12 + "ID  ")
    assert story[start + 5] == " " * 12 + r"a\u001b[2Jb"
    assert story[start + 7].strip().startswith("SWMTKN:")  # the masked form of SWMTKN-1-…
    assert "web scaled to 2" not in "\n".join(story)


@pytest.mark.slow
def test_a_narrow_terminal_does_not_wrap_the_output(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "60")
    (tmp_path / "t.yaml").write_text(SCENARIO)
    assert run(["run", "t.yaml"]) == 0
    text = capsys.readouterr().out
    assert any("HOSTNAME" in line and "ENGINE VERSION" in line for line in text.splitlines())
    assert "\x1b" not in text


@pytest.mark.slow
def test_the_viewer_and_the_playground_do_not_repeat_the_output():
    finished = simswarm.run(SCENARIO)
    builder = RunDataBuilder(finished.scenario)
    builder.add(finished.trace)
    story = json.dumps(builder.build(finished.trace[-1].t_ns)["story"])
    assert "docker node ls" in story
    assert "HOSTNAME" not in story


def test_output_that_only_echoes_an_argument_is_omitted():
    assert OutputLimiter().select_lines("node update --availability drain w1", "w1\n") == []


def test_the_joining_instructions_of_swarm_init_are_omitted():
    story = simswarm.run("first-swarm").story()
    start = story.index("    1.0s  docker --host m1 swarm init")
    assert story[start + 1].strip().startswith("Swarm initialized")
    assert story[start + 2].startswith("    1.0s  m1 ")


def test_long_output_is_cut():
    lines = OutputLimiter().select_lines("info", ("x" * 1000 + "\n") * (MAX_LINES + 7))
    assert lines[MAX_LINES:] == ["(7 more lines)"]
    assert len(lines[0]) == MAX_WIDTH


def test_repeated_output_is_bounded():
    limiter = OutputLimiter()
    assert limiter.select_lines("node ls", "a\nb\n") == ["a", "b"]
    assert limiter.select_lines("node ls", "a\nb\n") == ["(the same output as before)"]
    lines = [line for count in range(500) for line in limiter.select_lines("ps", f"a\n{count}")]
    assert lines[MAX_TOTAL_LINES:] == ["(further output of this command is not shown)"]


@pytest.mark.slow
def test_data_left_behind_is_printed_once_and_stays_in_the_result(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "t.yaml").write_text("""\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    db:
      image: "db:1"
      volumes: ["data:/data"]
      deploy: {placement: {constraints: [node.role == worker]}}
  volumes: {data: {}}
events: [{at: 1s, crash: running(db)}]
until: 40s
""")
    run(["run", "t.yaml"])
    assert capsys.readouterr().out.count("db has moved to") == 1
    assert "db has moved to" in str(simswarm.run("t.yaml").result["warnings"])
