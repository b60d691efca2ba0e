"""`docker service logs` on full swarms: output, errors, and `--follow`."""

from __future__ import annotations

import re

import pytest

from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import InvalidSpec, Unsupported
from simswarm.testing.cluster import ClusterUnderTest

INCOMPLETE = (
    "error from daemon in stream: Error grabbing logs: rpc error: code = Unknown desc = warning: "
    "incomplete log stream. some logs could not be retrieved for the following reasons: "
)


@pytest.fixture(scope="module")
def shop() -> Cluster:
    """Services `web` with ten replicas, `one` with a health check, and one that finds no node."""
    swarm = Cluster(3, 2, images={"shop/one:1": {"healthy": "1s"}})
    swarm.docker("service create --name web --replicas 10 shop/web:1")
    swarm.docker("service create --name one --constraint node.hostname==w1 shop/one:1")
    swarm.docker("service create --name lost --constraint node.labels.x==y shop/web:1")
    swarm.docker("service create --name screen --tty shop/web:1")
    swarm.advance("20s")
    return swarm


def refused(swarm: Cluster, line: str) -> str:
    with pytest.raises(CommandFailed) as raised:
        swarm.docker(line)
    return raised.value.message


def ids_of(swarm: Cluster) -> dict[str, str]:
    """Every node's id."""
    listed = swarm.docker("node ls --format '{{.Hostname}} {{.ID}}'")
    return dict(line.split() for line in listed.splitlines())


def test_agt11_every_node_returns_the_output_of_its_containers(shop):
    lines = shop.docker("service logs web").splitlines()
    assert len(lines) == 10
    names = {id: name for name, id in ids_of(shop).items()}
    for task in shop.tasks("web"):
        where = f"web.{task.slot}.{task.id[:12]}@{names[task.node_id]}"
        padding = " " * (task.slot < 10)
        assert f"{where}{padding}    | started" in lines
    assert sorted(shop.docker("--host m2 service logs web").splitlines()) == sorted(lines)


@pytest.mark.parametrize(
    ("flags", "lines"),
    [
        ("", ["one.1.TASK@w1    | started", "one.1.TASK@w1    | health check passed"]),
        ("--tail 1", ["one.1.TASK@w1    | health check passed"]),
        ("-n 0", []),
        ("-n +1 --no-task-ids", ["one.1@w1    | health check passed"]),
        ("-n 1 --no-trunc", ["one.1.WHOLE@w1    | health check passed"]),
        ("-n 1 --no-resolve", ["SERVICE.1.TASK@NODE    | health check passed"]),
        ("-n 1 --details", ["one.1.TASK@w1    |  health check passed"]),
        ("-n 1 -t", ["MOMENT one.1.TASK@w1    | health check passed"]),
        ("-n 1 --raw", ["health check passed"]),
        ("-n 1 --raw -t", ["MOMENT health check passed"]),
        (
            "-n 1 --raw --details",
            [
                "com.docker.swarm.node.id=NODE,com.docker.swarm.service.id=SERVICE,"
                "com.docker.swarm.task.id=WHOLE health check passed"
            ],
        ),
        ("--since 5s", []),
        ("--since 1h -n 1", ["one.1.TASK@w1    | health check passed"]),
        ("--since 2090-01-02", []),
        ("--since 2013-01-02T13:23 --tail 1", ["one.1.TASK@w1    | health check passed"]),
    ],
)
def test_flags_do_what_they_do_in_docker(shop, flags, lines):
    """The forms were recorded from docker 20.10.24."""
    (task,) = shop.tasks("one")
    said = shop.docker(f"service logs {flags} one")
    said = re.sub(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z", "MOMENT", said)
    ids = {"WHOLE": task.id, "TASK": task.id[:12], "SERVICE": task.service_id, "NODE": task.node_id}
    for name, id in ids.items():
        said = said.replace(id, name)
    assert said.splitlines() == lines


def test_a_task_is_found_by_the_beginning_of_its_id(shop):
    (task,) = shop.tasks("one")
    assert len(shop.docker(f"service logs {task.id}").splitlines()) == 2
    assert len(shop.docker(f"service logs {task.id[:12]}").splitlines()) == 2


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("nosuch", "no such task or service: nosuch"),
        ("-n x nosuch", "no such task or service: nosuch"),
        ("''", "no such task or service: "),
        ("screen", "tty service logs only supported with --raw"),
        (
            "-n x one",
            'Error response from daemon: tail value must be a positive integer or "all"',
        ),
        ("-n -1 one", "Error response from daemon: negative tail values not supported"),
        (
            "-n x --since 1.x one",
            'invalid value for "since": failed to parse value as time or duration: "1.x"',
        ),
        (
            "--since 2013-13-01 one",
            'invalid value for "since": parsing time "2013-13-01": month out of range',
        ),
    ],
)
def test_refusals_are_dockers(shop, line, words):
    """Recorded from docker 20.10.24."""
    assert refused(shop, f"service logs {line}") == words


def test_agt11_missing_logs_are_reported_at_the_end():
    swarm = Cluster(1, 2)
    swarm.docker("service create --name web --replicas 3 shop/web:1")
    swarm.docker("service create --name lost --constraint node.labels.x==y shop/web:1")
    swarm.advance("20s")
    (lost,) = swarm.tasks("lost")
    assert swarm.docker("service logs lost") == ""
    said = refused(swarm, f"service logs {lost.id}")
    assert said == f"{INCOMPLETE}task {lost.id} has not been scheduled"
    gone = ids_of(swarm)["w1"]
    swarm.crash("w1")
    with pytest.raises(CommandFailed) as raised:
        swarm.docker("service logs web")
    assert raised.value.message == f"{INCOMPLETE}node {gone} disconnected unexpectedly"
    assert len(raised.value.output.splitlines()) == 2, "the others have said what they have"
    swarm.advance("30s")
    assert refused(swarm, "service logs web") == f"{INCOMPLETE}node {gone} is not available"


def test_agt11_a_followed_log_grows_with_new_tasks_until_it_is_stopped():
    swarm = Cluster(3, 2)
    swarm.docker("service create --name web --replicas 1 shop/web:1")
    swarm.advance("20s")
    log = swarm.follow("--host m2 service logs --raw -n 0 web")
    swarm.advance("1s")
    assert log.lines == ()
    swarm.docker("service scale web=3")
    swarm.advance("20s")
    assert log.lines == ("started", "started")
    swarm.docker("service scale web=2")
    swarm.advance("20s")
    assert log.lines[2:] == ("SIGTERM received, stopping", "done")
    log.stop()
    swarm.docker("service scale web=5")
    swarm.advance("20s")
    assert len(log.lines) == 4
    assert log.error is None


def test_a_followed_log_ends_with_the_leader_that_it_comes_from():
    swarm = Cluster(3, 0)
    swarm.docker("service create --name web shop/web:1")
    swarm.advance("20s")
    log = swarm.follow("--host m2 service logs web")
    swarm.advance("1s")
    assert len(log.lines) == 1
    assert log.error is None
    swarm.crash("m1")
    swarm.advance("30s")
    assert "the connection to the leader was lost" in log.error


def test_following_is_refused_where_nothing_could_end_it(shop):
    with pytest.raises(Unsupported, match="--follow never terminates"):
        shop.docker("service logs -f web")
    with pytest.raises(InvalidSpec, match="only service logs"):
        shop.follow("service ls")
    with pytest.raises(Unsupported, match="doesn't support streaming output"):
        ClusterUnderTest(1, 0).follow("service logs web")
