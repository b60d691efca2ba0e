"""Demos and their variations: hints, explanations and the pauses of `--predict`."""

from __future__ import annotations

import io
import sys

import pytest

from simswarm.cli.app import run
from simswarm.cli.demo import suggest_variation
from simswarm.scenario.shipped import list_shipped_scenarios
from tests.searches import sample

LESSON = "{simswarm: 1, cluster: {managers: 1, workers: 0}, until: 1s, look_for: It is fine.}"
CAVEAT = "written for the unchanged scenario"
SECOND_CRASH = ("--fork-at", "22s", "--with", "crash: m2")


class Keyboard(io.StringIO):
    def readline(self):
        sys.stdout.write("KEY\n")
        return "\n"


@pytest.fixture
def cli(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "stdin", Keyboard())
    (tmp_path / "lesson.yaml").write_text(LESSON)

    def call(*words: str) -> str:
        run(words)
        return capsys.readouterr().out

    return call


@pytest.mark.slow
def test_only_a_lesson_suggests_a_variation(cli):
    assert "try it    simswarm run jobs --seed 2\n" in cli("demo", "jobs")
    assert "try it" not in cli("demo", "quorum-lost")


@pytest.mark.slow
@pytest.mark.parametrize("name", sample(list_shipped_scenarios(), first=2))
def test_every_suggested_variation_passes(tmp_path, name):
    if variation := suggest_variation(list_shipped_scenarios()[name]):
        assert run(["run", name, *variation, "--out", str(tmp_path)]) == 0


@pytest.mark.slow
@pytest.mark.parametrize("command", ["run", "view"])
@pytest.mark.parametrize("options", [(), ("--set", "cluster.workers=1")])
def test_the_explanation_of_a_changed_scenario_has_a_caveat(cli, tmp_path, command, options):
    if command == "run":
        report = cli("run", "lesson.yaml", *options)
    else:
        cli("view", "lesson.yaml", "--out", "page.html", *options)
        report = (tmp_path / "page.html").read_text()
    assert "It is fine." in report
    assert (CAVEAT in report) == bool(options)


@pytest.mark.slow
def test_predict_pauses_after_all_lines_of_an_instant(cli):
    parts = cli("demo", "no-managers", "--predict").split("KEY\n")
    for action in ("is drained", "loses power", "is switched on"):
        assert [part.count(action) for part in parts if action in part] == [3]


@pytest.mark.slow
def test_predict_hides_an_outcome_that_depends_on_a_later_event(cli):
    story = cli("run", "leader-crash", *SECOND_CRASH, "--predict")
    assert "! no leader: nothing can be scheduled" in story
    assert "no leader for" not in story
