"""Tests that a plausible mistake doesn't complete a step of a shipped lesson."""

from __future__ import annotations

import asyncio

import pytest

from simswarm.play.lessons import load_lesson
from tests.play.student import take_lesson


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "number", "right", "wrong"),
    [
        ("swarm-init", 6, "-q worker", "-q manager"),
        ("follow-a-task", 4, "--constraint node.labels.disk==ssd", ""),
        ("life-cycle", 5, "--restart-condition none", ""),
        ("life-cycle", 6, "name=once", "name=web"),
        ("scaling", 2, "web=6", "web=7"),
        ("scaling", 3, "web=3", "web=0"),
        ("scaling", 4, "--reserve-cpu", "--limit-cpu"),
        ("scaling", 4, "--reserve-cpu 3", "--reserve-cpu 30"),
        ("scaling", 5, "sleep 5", "docker service scale -d big=5; sleep 5"),
        ("failover", 4, "node4", "node3"),
        ("rolling-updates", 3, "--detach", "--quiet"),
        ("placement", 1, "--replicas 4", "--replicas 5"),
        ("placement", 4, "--placement-pref spread=node.labels.zone", ""),
        ("networks", 1, "--replicas 2 --constraint node.role==worker", "--replicas 3"),
        ("networks", 5, ":8080", ":8800"),
        ("trust", 1, "-q worker", "-q manager"),
        ("trust", 4, "-q worker", "-q manager"),
        ("secrets", 3, "--secret source=password-1,target=password", ""),
        (
            "secrets",
            7,
            "--secret-rm password-1 --secret-add source=password-2,target=password",
            "--secret-add password-2",
        ),
        ("secrets", 7, ",target=password", ""),
        ("minority-leader", 2, "node1;", "node1; sleep 20;"),
        ("minority-leader", 4, "sim heal;", ""),
        ("gossip", 2, "4s", "40s"),
        ("blue-green", 4, "--publish-rm 80", "--label-add live=no"),
    ],
)
def test_a_wrong_command_does_not_complete_its_step(
    name: str, number: int, right: str, wrong: str
) -> None:
    lesson = load_lesson(name)
    *earlier, step = lesson.steps[:number]

    async def make_mistake() -> int:
        async with take_lesson(lesson) as student:
            for done in earlier:
                await student.type(done.node, done.command)
            await student.type(step.node, step.command.replace(right, wrong))
            await student.wait(10)
            return student.progress.done

    assert asyncio.run(make_mistake()) == number - 1
