"""Tests the completion of command lines."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Iterator
from contextlib import AsyncExitStack

import pytest

from simswarm.play import terminal
from simswarm.play.completion import Completion, complete
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.shell import HOME

SETUP = """\
docker swarm init
mkdir shop; echo 'services: {web: {image: nginx}}' > 'shop/my stack.yml'
echo x | docker secret create password -
docker stack deploy --detach=false -c 'shop/my stack.yml' shop
"""


@pytest.fixture(scope="module")
def playground() -> Iterator[Playground]:
    stack = AsyncExitStack()

    async def prepare() -> Playground:
        playground = await stack.enter_async_context(Playground(load_start_scenario()))
        output = io.StringIO()
        front_end = terminal.Terminal(playground, output, output, is_interactive=False)
        await terminal.run_script(front_end, io.StringIO(SETUP))
        return playground

    with asyncio.Runner() as runner:
        yield runner.run(prepare())
        runner.run(stack.aclose())


@pytest.mark.parametrize(
    ("text", "candidates"),
    [
        ("hostn", ["hostname"]),
        ("__", []),
        ("echo a | sudo docker se", ["secret", "service"]),
        ("X=$(docker swarm join-token ", ["manager", "worker"]),
        ("ssh node2 docker service sc", ["scale"]),
        ("docker -H node2 exe", ["exec"]),
        ("docker service create --replicas", ["--replicas", "--replicas-max-per-node"]),
        ("docker service create --secret ", ["password"]),
        ("docker service create --name ", []),
        ("docker service update --network-add sh", ["shop_default"]),
        ("docker service update --image nginx ", ["shop_web"]),
        ("docker service update shop_web ", []),
        ("docker service scale ", ["shop_web="]),
        ("docker node inspect ", ["node1", "node2", "node3", "self"]),
        ("docker node update --availability d", ["drain"]),
        ("docker stack down ", ["shop"]),
        ("docker stack deploy -c sh", ["shop/"]),
        ("docker nonsense ", []),
        ("cat shop/my\\ s", ["shop/my\\ stack.yml"]),
        ("docker info >sh", ["shop/"]),
        ("sim cr", ["crash"]),
        ("sim crash l", ["leader"]),
        ("sim explain task ", ["shop_web.1"]),
    ],
)
def test_the_last_word_is_completed_according_to_its_position(
    playground: Playground, text: str, candidates: list[str]
) -> None:
    assert list(complete(text, playground, HOME).candidates) == candidates


def test_containers_are_completed_by_name(playground: Playground) -> None:
    (name,) = complete("docker exec -it ", playground, HOME).candidates
    assert name.startswith("shop_web.1.")


def test_a_completion_starts_at_the_last_word(playground: Playground) -> None:
    assert complete("true;ssh  node3", playground, HOME) == Completion(10, ("node3",))
