"""Tests that a condition can't compare a variable with a value that the variable never has."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.files.problems import ScenarioErrors
from simswarm.play.lessons import load_lesson
from simswarm.scenario.loading.load import load_scenario


def load(condition: str) -> None:
    load_scenario(f"""simswarm: 1
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: 'web:1'}}}}}}
traffic: [{{name: users, to: web, via: vip, from: web, rate: 1/s}}]
expect: [always: "{condition}"]
""")


@pytest.mark.parametrize(
    ("condition", "hint"),
    [
        ("nodes.w1.status != 'Down'", "did you mean 'down'?"),
        ("time > 1 && !('DOWN' == nodes['w1'].status)", "did you mean 'down'?"),
        ("nodes.all(name, nodes[name].availability != 'drained')", "did you mean 'drain'?"),
        ("nodes.w1.role in ['worker', 'x']", "its values are 'worker', 'manager'"),
        ("tasks['web.1'].state != 'completed'", "did you mean 'complete'?"),
        ("tasks['web.1'].desired_state != 'failed'", "'shutdown'"),
        ("!services.web.update_state.startsWith('Rollback')", "rollback_"),
        ("flows.users.last_error != 'timeout'", "did you mean 'timed out'?"),
        ("raft.leader != 'M1'", "did you mean 'm1'?"),
        ("tasks['web.1'].node != 'worker'", "its values are 'm1', 'w1', ''"),
        ("services.web.running != '2'", "a number without quotes"),
        ("'2' == services.web.images['web:1']", "a number without quotes"),
        ("services.web.running in [1, '2']", "a number without quotes"),
        ("nodes.all(name, nodes[name].up != 'false')", "true or false without quotes"),
        ("nodes.w1.leader != 1", "true or false without quotes"),
        ("raft.term != true", "a number without quotes"),
        ("raft.leader != 1", "a string in quotes"),
        ("nodes.w1.gossip_mismatch != true", "a string in quotes"),
        ("nodes.w1.resolves['web'] != '10.0.1.2'", "a list"),
    ],
)
def test_an_impossible_value_is_an_error_with_a_hint(condition: str, hint: str) -> None:
    with pytest.raises(ScenarioErrors) as caught:
        load(condition)
    (problem,) = [problem for problem in caught.value.problems if problem.code == "E144"]
    assert hint in problem.hint


@pytest.mark.parametrize(
    "condition",
    [
        "nodes.w1.status in ['ready', 'down'] && raft.leader != ''",
        "services.web.update_state == '' || services.web.update_state.contains('back')",
        "services.web.last_error != 'anything'",
        "services.web.running == 2.0 && time != 3 && nodes.w1.up == true",
        "string(services.web.running) == '2' && size(raft.leader) == 2",
        "raft.leader == 'm' + '1' && 'm' + '1' == raft.leader",
        "'x' + raft.leader == 'xm1' && 'xm1' == 'x' + raft.leader",
        "raft.leader in ['m' + '1', nodes.w1.role]",
    ],
)
def test_a_possible_or_computed_value_is_accepted(condition: str) -> None:
    load(condition)


def test_a_lesson_is_checked_too(tmp_path: Path) -> None:
    path = tmp_path / "lesson.yaml"
    path.write_text("""title: t
question: q
conclusion: c
steps: [{text: t, node: node1, command: c, done_when: {cluster: "nodes.node1.status == 'Ready'"}}]
""")
    with pytest.raises(ScenarioErrors, match="'status' can never be 'Ready'"):
        load_lesson(str(path))
