"""Dead connections in a service's pool, and health checks that wait behind requests."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.report.story.story import Story
from simswarm.report.task_path.follower import TaskPaths
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.serve.probes import ProbeHistory
from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.time import MINUTE
from simswarm.swarm.model.versions import DEFAULT_RULES
from simswarm.worlds.sim.machine.health_commands import is_request_to_server
from tests.integration.traffic.harness import WEB, causes, flow_of, on, run, scenario

# ── pools ────────────────────────────────────────────────────────────────────────────────────

POOL = {"calls": [{"to": "db", "connections": "kept"}]}
KEEPALIVE = {"sysctls": {"net.ipv4.tcp_keepalive_time": "40"}}
DNSRR = {"deploy": {"endpoint_mode": "dnsrr"}}


def visit(rate: str = "3/h", web: Any = (), db: Any = (), pool: Any = POOL, **keys: Any) -> Run:
    """Send rare requests to a service that calls a database on another node."""
    services = {"web": WEB | dict(web), "db": on("w2", **dict(db))}
    return run(
        services,
        {"name": "web", "rate": rate},
        applications={"web": pool},
        **{"until": "41m", **keys},
    )


@pytest.mark.slow
def test_an_idle_pool_fails_the_next_request_and_the_default_is_named():
    done = visit()
    assert causes(done) == {
        "web used a dead persistent connection to db "
        "(the load balancer forgot it after 15 idle minutes)"
    }
    assert flow_of(done)["failed"] == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workaround", "failed"),
    [
        ({}, 1),
        ({"pool": POOL | {"retries": 1}}, 0),
        ({"pool": {"calls": ["db"]}}, 0),
        ({"rate": "75/h"}, 0),
        ({"db": DNSRR}, 0),
        ({"db": KEEPALIVE}, 0),
        ({"web": KEEPALIVE}, 0),
    ],
)
def test_an_idle_pool_is_harmless_only_with_a_workaround(workaround, failed, monkeypatch):
    monkeypatch.setattr("simswarm.worlds.sim.traffic.exchange.IDLE_TIMEOUT", MINUTE)
    flow = flow_of(visit(**{"rate": "45/h", "until": "165s", **workaround}))
    assert flow["requests"] >= 2
    assert flow["failed"] == failed


def interrupt(event: dict[str, Any], **keys: Any) -> Run:
    """Interrupt the database between two requests, and let it recover before the second one."""
    first = {"id": "first", "when": "flows.web.requests == 1", "docker": "node ls"}
    events = [first, {"after": "first + 2s", **event}]
    done = visit("40/h", events=events, until="181s", **keys)
    assert flow_of(done)["requests"] >= 2
    return done


@pytest.mark.parametrize("db", [{}, DNSRR])
@pytest.mark.parametrize(
    ("event", "sigterm"),
    [
        ({"container": {"target": "db.1", "exit": 137}}, "drop"),
        ({"docker": "service update --force db"}, "drop"),
        ({"docker": "service update --force db"}, "finish"),
        ({"patch": {"target": "w2", "down": "10s"}}, "drop"),
        ({"crash": {"target": "w2", "lose": "nothing"}, "for": "10s"}, "drop"),
    ],
)
@pytest.mark.slow
def test_a_pool_replaces_a_connection_that_the_server_has_closed(event, sigterm, db):
    done = interrupt(event, db=db, images={"app:1": {"sigterm": sigterm}})
    assert flow_of(done)["failed"] == 0


@pytest.mark.parametrize(("retries", "failed"), [(0, 1), (1, 0)])
@pytest.mark.slow
def test_a_power_loss_leaves_a_dead_connection_in_the_pool(retries, failed):
    done = interrupt({"crash": "w2", "for": "20s"}, pool=POOL | {"retries": retries})
    assert flow_of(done)["failed"] == failed
    assert all("dead persistent connection" in cause for cause in causes(done))


# ── health checks ────────────────────────────────────────────────────────────────────────────

CHECK = {"test": "curl -f http://localhost/", "interval": "2s", "timeout": "1s", "retries": 3}


def overload(check: Any = (), rate: str = "3/s", **application: Any) -> Any:
    """Return a scenario in which a task that can serve two requests per second receives more."""
    return scenario(
        {"web": WEB | {"healthcheck": CHECK | dict(check)}},
        {"rate": rate, "timeout": "10s"},
        applications={"web": {"takes": "1s", "capacity": 2, **application}},
        until="25s",
    )


def count_unhealthy(done: Run) -> int:
    return sum(not record.get("healthy") for record in done.trace.records("engine.health"))


def test_an_overloaded_task_is_stopped_and_the_cause_is_named():
    done = play(overload({"start_period": "1m"}))
    first = done.trace.records("application.overloaded")[0]
    steps = TaskPaths(done.trace.records()).paths[first.get("task")].steps
    assert sum("overloaded: the check timed out after 1 s" in step.text for step in steps) >= 3
    assert count_unhealthy(done) == 1
    assert "is stopped; the server is overloaded" in str(Story().tell(done.trace))


@pytest.mark.parametrize(
    "change",
    [
        {"check": {"test": ["CMD", "true"]}},
        {"check": {"timeout": "20s"}},
        {"check": {"retries": 20}},
        {"capacity": 4},
        {"capacity": None},
        {"capacity": 100, "takes": "5s"},
    ],
)
@pytest.mark.slow
def test_a_task_stays_healthy_unless_enough_checks_time_out(change):
    assert count_unhealthy(play(overload(**change))) == 0


def test_a_passed_check_resets_the_failing_streak():
    done = play(overload({"interval": "1s", "retries": 2}, "12/m", takes="2500ms", capacity=1))
    assert len(done.trace.records("application.overloaded")) > 2
    assert count_unhealthy(done) == 0


def test_checks_in_the_queue_change_no_figure_of_a_flow():
    queued, local = ({"timeout": "20s"}, {"timeout": "20s", "test": "true"})
    assert flow_of(play(overload(queued))) == flow_of(play(overload(local)))


def test_inspect_shows_the_probes_that_timed_out():
    runner = ScenarioRunner(overload({"retries": 20}))
    runner.run()
    (container,) = runner.world.hosts["w1"].engine.containers.values()
    history = ProbeHistory()
    history.catch_up(container, DEFAULT_RULES, runner.world.now)
    assert history.log[-1][2:] == (-1, "Health check exceeded timeout (1s)")
    assert history.failing_streak > 3
    assert history.catch_up(container, DEFAULT_RULES, runner.world.now) == []


@pytest.mark.parametrize(
    ("command", "is_request"),
    [
        ("curl -f http://localhost:8080/health || exit 1", True),
        ("wget -qO- http://127.0.0.1/ 2>&1 | grep -q ok", True),
        ("curl -f http://$HOSTNAME/", True),
        ("test -f /ready && timeout 2 /healthcheck.sh", True),
        ('[ "$(redis-cli ping)" = PONG ]', True),
        ("exit 0", False),
        ("/usr/bin/test -f /tmp/ready", False),
        ("ps aux | grep -q '[n]ginx' >/dev/null 2>&1 || exit 1", False),
        ("nc -z localhost 80", False),
        ("timeout 1 bash -c '</dev/tcp/localhost/80'", False),
        ("curl -f http://db:8080/", False),
    ],
)
def test_the_command_decides_whether_a_check_is_a_request(command, is_request):
    assert is_request_to_server(HealthCheck(test=("CMD-SHELL", command))) is is_request
