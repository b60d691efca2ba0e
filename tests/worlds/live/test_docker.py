"""The engine commands on a real Docker engine, through queues."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator
from typing import Any
from uuid import uuid4

import pytest

from simswarm.swarm.base.engine import (
    ContainerConfig,
    ContainerDied,
    ContainerFile,
    ContainerLogBatch,
    ContainerUnhealthy,
    CreateContainer,
    Done,
    Failed,
    HealthCheck,
    ListContainers,
    PullImage,
    ReadLog,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.worlds.live.memoryfiles import MEMORY
from tests.worlds.live.docker_harness import Bench

pytestmark = pytest.mark.live


@pytest.fixture
def swarm(engine: Any) -> Iterator[str]:
    name = f"test-{uuid4().hex[:8]}"
    yield name
    for entry in engine.containers(all=True, filters={"label": f"simswarm.swarm={name}"}):
        engine.remove_container(entry["Id"], v=True, force=True)
    shutil.rmtree(MEMORY / f"simswarm-{os.getuid()}" / name, ignore_errors=True)


def config(image: str, task: str = "t1", **words: Any) -> ContainerConfig:
    name = f"web.1.{task}-{uuid4().hex[:6]}"
    return ContainerConfig(name=name, image=image, task=task, service="web", slot=1, **words)


def test_secrets_are_in_the_container_and_on_no_disk(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    files = (
        ContainerFile("/run/secrets/db/password", b"correct horse", "70", "70", 0o400),
        ContainerFile("/etc/app.conf", b"fsync = on"),
    )
    home = MEMORY / f"simswarm-{os.getuid()}" / swarm

    def inside(container: str, *command: str) -> str:
        made = engine.exec_create(container, ["/bin/busybox", *command])
        return engine.exec_start(made["Id"]).decode()

    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        created = await bench.do(CreateContainer(config(images["web"], files=files)))
        assert isinstance(created, Done)
        assert isinstance(await bench.do(StartContainer(created.container, "t1")), Done)
        assert inside(created.container, "cat", "/run/secrets/db/password") == "correct horse"
        shown = inside(created.container, "stat", "-c", "%a %u %g", "/run/secrets/db/password")
        assert shown.split()[0] == "400"
        assert inside(created.container, "cat", "/etc/app.conf") == "fsync = on"
        assert "horse" not in json.dumps(engine.inspect_container(created.container))
        assert len([path for path in home.rglob("*") if path.is_file()]) == 2
        await bench.do(RemoveContainer(created.container, "t1"))
        assert [path for path in home.rglob("*") if path.is_file()] == []
        await bench.engine.close()

    run(script())


def test_a_container_lives_from_create_to_remove(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        assert await bench.do(PullImage(images["web"], "t1")) == Done()
        created = await bench.do(
            CreateContainer(config(images["web"], hostname="web-1", env=("A=1",)))
        )
        assert isinstance(created, Done)
        made = engine.inspect_container(created.container)["Config"]
        assert (made["Hostname"], made["Env"][0]) == ("web-1", "A=1")
        started = await bench.do(StartContainer(created.container, "t1"))
        assert isinstance(started, Done)
        assert started.pid > 0
        assert isinstance(await bench.do(StopContainer(created.container, "t1", SECOND)), Done)
        died = await bench.occurrence(ContainerDied)
        assert died == ContainerDied(created.container, "t1", 0)
        listed = await bench.do(ListContainers())
        assert isinstance(listed, Done)
        (info,) = listed.containers
        assert (info.container, info.task, info.running) == (created.container, "t1", False)
        assert isinstance(await bench.do(RemoveContainer(created.container, "t1")), Done)
        await bench.until(lambda: [act for act in bench.acts if act[0] == "remove"])
        assert [act[0] for act in bench.acts] == ["create", "start", "die", "stop", "remove"]
        assert bench.acts[2][1:] == (ContainerConfig("", images["web"], "t1", "web", 1), 0)
        missing = await bench.do(StartContainer(created.container, "t1"))
        assert isinstance(missing, Failed)
        assert missing.missing
        await bench.engine.close()

    run(script())


def test_an_absent_image_is_missing_and_never_pulled(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        outcome = await bench.do(PullImage("simswarm-test/absent:1", "t1"))
        assert outcome == Failed("No such image: simswarm-test/absent:1", missing=True)
        outcome = await bench.do(CreateContainer(config("simswarm-test/absent:1")))
        assert outcome == Failed("No such image: simswarm-test/absent:1", missing=True)
        await bench.engine.close()

    run(script())


def test_an_exit_code_is_reported_and_a_missing_command_is_a_failed_start(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        created = await bench.do(CreateContainer(config(images["ends"], env=("CODE=7", "K=0.1"))))
        assert isinstance(created, Done)
        assert isinstance(await bench.do(StartContainer(created.container, "t1")), Done)
        assert (await bench.occurrence(ContainerDied)).exit_code == 7
        created = await bench.do(
            CreateContainer(config(images["ends"], "t2", command=("/no/such",)))
        )
        assert isinstance(created, Done)
        failed = await bench.do(StartContainer(created.container, "t2"))
        assert isinstance(failed, Failed)
        assert failed.exit_code == 127
        await bench.engine.close()

    run(script())


@pytest.mark.slow
def test_a_start_with_a_health_check_ends_when_it_is_healthy_or_unhealthy(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    def check(test: str) -> HealthCheck:
        return HealthCheck(
            ("CMD-SHELL", test), interval=200 * MILLISECOND, timeout=5 * SECOND, retries=1
        )

    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        flag = "/bin/busybox test ! -e /tmp/sick"
        created = await bench.do(CreateContainer(config(images["web"], "good", health=check(flag))))
        assert isinstance(created, Done)
        started = await bench.do(StartContainer(created.container, "good"))
        assert isinstance(started, Done)
        assert started.pid > 0
        assert [act[0] for act in bench.acts] == ["create", "start", "healthy"]
        made = engine.exec_create(created.container, ["/bin/busybox", "touch", "/tmp/sick"])
        engine.exec_start(made["Id"])
        sick = await bench.occurrence(ContainerUnhealthy)
        assert sick == ContainerUnhealthy(created.container, "good")

        bad = config(images["web"], "bad", health=check("/bin/busybox false"))
        created = await bench.do(CreateContainer(bad))
        assert isinstance(created, Done)
        outcome = await bench.do(StartContainer(created.container, "bad"))
        assert isinstance(outcome, Failed)
        assert "unhealthy" in outcome.error

        dies = config(images["ends"], "dies", health=check("/bin/busybox true"), env=("K=0",))
        bench2 = Bench(engine, swarm, "w2")
        await bench2.engine.open(bench2)
        created = await bench2.do(CreateContainer(dies))
        assert isinstance(created, Done)
        outcome = await bench2.do(StartContainer(created.container, "dies"))
        if isinstance(outcome, Failed):  # unless the check was quicker than the exit
            assert outcome.exit_code == 1
            later = [entry for entry in bench2.log if isinstance(entry, ContainerDied)]
            assert bench2.log.index((2, outcome)) < bench2.log.index(later[0])
        await bench.engine.close()
        await bench2.engine.close()

    run(script())


def test_a_node_sees_only_its_own_containers(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    async def script() -> None:
        mine = Bench(engine, swarm, "w1")
        other = Bench(engine, swarm, "w2")
        await mine.engine.open(mine)
        await other.engine.open(other)
        created = await mine.do(CreateContainer(config(images["web"])))
        assert isinstance(created, Done)
        await mine.until(lambda: mine.acts)
        assert await other.do(ListContainers()) == Done()
        assert other.acts == []
        await mine.engine.close()
        await other.engine.close()

    run(script())


def test_a_container_whose_creation_was_not_recorded_is_found_again(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        twice = config(images["web"])
        first = await bench.do(CreateContainer(twice))
        assert await bench.do(CreateContainer(twice)) == first
        foreign = Bench(engine, swarm, "w2")
        await foreign.engine.open(foreign)
        assert isinstance(await foreign.do(CreateContainer(twice)), Failed)
        await bench.engine.close()
        await foreign.engine.close()

    run(script())


def test_a_cancelled_wait_for_health_gives_no_result_and_frees_the_lane(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        never = HealthCheck(("CMD-SHELL", "/bin/busybox false"), 60 * SECOND, SECOND, 3)
        created = await bench.do(CreateContainer(config(images["web"], health=never)))
        assert isinstance(created, Done)
        start = bench.submit(StartContainer(created.container, "t1"))
        await bench.until(lambda: [act for act in bench.acts if act[0] == "start"])
        bench.engine.cancel(start)
        assert isinstance(await bench.do(StopContainer(created.container, "t1", SECOND)), Done)
        assert all(not isinstance(entry, tuple) or entry[0] != start for entry in bench.log)
        await bench.engine.close()

    run(script())


@pytest.mark.slow
def test_container_logs_are_read_in_order_and_followed_to_the_end(
    run: Any, engine: Any, images: dict[str, str], swarm: str
) -> None:
    said = "echo one; sleep 1; echo two >&2; sleep 1; echo three; sleep 2; echo four; exit 3"

    async def script() -> None:
        bench = Bench(engine, swarm, "w1")
        await bench.engine.open(bench)
        command = ("/bin/busybox", "sh", "-c", said.replace("sleep", "/bin/busybox sleep"))
        created = await bench.do(CreateContainer(config(images["web"], command=command)))
        assert isinstance(created, Done)

        def told(reader: int) -> list[Any]:
            events = [event for event in bench.log if isinstance(event, ContainerLogBatch)]
            return [line for event in events if event.reader == reader for line in event.lines]

        container = created.container
        follow = bench.submit(ReadLog(container, "t1", 1, follow=True))
        assert isinstance(await bench.do(StartContainer(container, "t1")), Done)
        await bench.until(lambda: len(told(1)) >= 3)
        await bench.do(ReadLog(container, "t1", 2, tail=2))
        assert [line.text for line in told(2)] == ["two", "three"]
        assert [line.is_error for line in told(2)] == [True, False]
        await bench.until(lambda: any(isinstance(e, tuple) and e[0] == follow for e in bench.log))
        assert [line.text for line in told(1)] == ["one", "two", "three", "four"]
        await bench.do(ReadLog(container, "t1", 3, since=told(1)[-1].at))
        assert [line.text for line in told(3)] == ["four"]
        cancelled = bench.submit(ReadLog(container, "t1", 4))
        bench.engine.cancel(cancelled)
        await bench.do(RemoveContainer(container, "t1"))
        missing = await bench.do(ReadLog(container, "t1", 5))
        assert isinstance(missing, Failed)
        assert missing.missing
        await bench.engine.close()

    run(script())
