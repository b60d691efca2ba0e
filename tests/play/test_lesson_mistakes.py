"""Tests that a plausible mistake doesn't complete a step of a shipped lesson."""

from __future__ import annotations

import asyncio

import pytest

from simswarm.play.lessons import load_lesson
from tests.play.student import take_lesson


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "right", "wrong"),
    [
        ("swarm-init", "-q worker)", "-q manager)"),
        ("follow-a-task", "--constraint node.labels.disk==ssd", ""),
        ("life-cycle", "--restart-condition none", ""),
        ("life-cycle", "name=once", "name=web"),
        ("scaling", "web=6", "web=7"),
        ("scaling", "web=3", "web=0"),
        ("scaling", "--reserve-cpu", "--limit-cpu"),
        ("scaling", "--reserve-cpu 3", "--reserve-cpu 30"),
        (
            "scaling",
            "docker service ps --no",
            "docker service scale -d big=5; docker service ps --no",
        ),
        ("failover", "restart node4", "restart node3"),
        ("rolling-updates", "--detach", "--quiet"),
        ("placement", "--replicas 4", "--replicas 5"),
        ("placement", "--placement-pref spread=node.labels.zone", ""),
        ("networks", "--replicas 2 --constraint node.role==worker", "--replicas 3"),
        ("networks", "curl node1:8080", "curl node1:8800"),
        ("trust", "-q worker", "-q manager"),
        ("trust", "--rotate -q worker", "--rotate -q manager"),
        ("secrets", "--secret source=password-1,target=password", ""),
        (
            "secrets",
            "--secret-rm password-1 --secret-add source=password-2,target=password",
            "--secret-add password-2",
        ),
        ("secrets", "password-2,target=password", "password-2"),
        ("minority-leader", "partition node1", "partition node2"),
        ("minority-leader", "sim heal", "sim status"),
        ("gossip", "pause node4", "pause node3"),
        ("blue-green", "live=false blue", "live=false green"),
    ],
)
def test_a_wrong_command_does_not_complete_its_step(name: str, right: str, wrong: str) -> None:
    lesson = load_lesson(name)
    index, step = next(item for item in enumerate(lesson.steps) if right in (item[1].command or ""))

    async def make_mistake() -> int:
        async with take_lesson(lesson) as student:
            for earlier in lesson.steps[:index]:
                await student.do(earlier)
            await student.type(step.node, step.command.replace(right, wrong))
            await student.type(step.node, "sleep 10")
            return student.progress.done

    assert asyncio.run(make_mistake()) == index
