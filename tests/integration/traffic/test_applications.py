"""Simulated applications: request latency, calls between services, and load balancer checks."""

from __future__ import annotations

import gc
import weakref
from itertools import pairwise
from typing import Any

import pytest

from simswarm.cli.app import run as cli
from simswarm.report.story.story import Story
from simswarm.runner.fork import fork_scenario
from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.sim.traffic import servers
from simswarm.worlds.sim.traffic.exchange import Exchange
from simswarm.worlds.sim.traffic.tcp import get_routing_tables
from tests.integration.traffic.harness import WEB, causes, failures, flow_of, on, run, scenario
from tests.paths import ROOT

# ── a request is an exchange ─────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(("connections", "round_trips"), [("new", 2), ("kept", 1)])
def test_a_handshake_takes_a_round_trip(connections, round_trips):
    slow = [{"at": "0s", "link": {"latency": "50ms", "only": "overlay"}}]
    latency = flow_of(run({"web": WEB}, {"connections": connections}, events=slow))["latency"]
    assert latency["p50"] == pytest.approx(round_trips * 0.1 + 0.01, abs=0.005)


@pytest.mark.parametrize(("connections", "p99"), [("new", 1.0), ("kept", 0.8)])
def test_a_short_cut_delays_requests_and_fails_none(connections, p99):
    cut = [{"at": "2s", "partition": {"groups": [["w1"]], "only": "overlay"}, "for": "900ms"}]
    flow = flow_of(run({"web": WEB}, {"connections": connections}, events=cut))
    assert (flow["failed"], flow["broken_connections"]) == (0, 0)
    assert flow["latency"]["p99"] == pytest.approx(p99, abs=0.05)


def test_losses_slow_a_large_response_down():
    def median(loss: str) -> float | None:
        lossy = [{"at": "0s", "link": {"loss": loss, "only": "overlay"}}]
        flow = {"size": "10m", "rate": "1/s", "timeout": "8s"}
        return flow_of(run({"web": WEB}, flow, events=lossy))["latency"]["p50"]

    assert median("0%") < 0.05
    assert 0.2 < median("1%") < 1 < median("5%") < 8
    assert median("20%") is None


def test_a_download_dies_with_its_container():
    events = [
        {"at": "0s", "link": {"bandwidth": "8mbit", "only": "overlay"}},
        {"at": "3s", "container": {"target": "web.1", "exit": 1}},
    ]
    done = run({"web": WEB}, {"size": "5m", "rate": "1/s", "timeout": "1m"}, events=events)
    open_then = [failure for failure in failures(done) if failure["sent"] < 3]
    assert [one["error"] for one in open_then] == ["connection reset"] * 3


def test_a_request_to_a_node_that_loses_power_gets_no_reset():
    slow = {"web": {"takes": "2s"}}
    done = run({"web": WEB}, applications=slow, events=[{"at": "3s", "crash": "w1"}])
    assert {failure["error"] for failure in failures(done) if failure["sent"] < 3} == {"timed out"}


@pytest.mark.parametrize(
    ("sigterm", "grace", "lost", "code"),
    [
        ("finish", "10s", 0, 0),
        ("finish", "1s", 2, 137),
        ("drop", "10s", 2.9, 0),
        ("ignore", "10s", 0, 137),
    ],
)
@pytest.mark.slow
def test_open_requests_at_a_stop(sigterm, grace, lost, code):
    """The task gets requests until 2 s before SIGTERM, and each takes 5 s."""
    done = run(
        {"web": WEB | {"stop_grace_period": grace}},
        {"timeout": "20s"},
        images={"app:1": {"sigterm": sigterm}},
        applications={"web": {"takes": "5s"}},
        events=[{"at": "6s", "scale": {"web": 0}}],
        until="20s",
    )
    resets = [failure for failure in failures(done) if failure["error"] == "connection reset"]
    assert len(resets) == pytest.approx(10 * lost, abs=4 * bool(lost))
    (end,) = [
        record for record in done.trace.records("engine.container") if record.get("action") == "die"
    ]
    assert end.get("exit_code") == code


def test_the_response_needs_the_tables_of_the_server():
    runner = ScenarioRunner(scenario({"web": WEB}, {"timeout": "1s"}))
    runner.form()
    tables = get_routing_tables(runner.world.host("w1"))
    tables.overlays[tables.discovery.ingress].reachable.clear()
    runner.advance(3 * SECOND)
    assert causes(runner.finish()) == {"w1 doesn't know the way back to m1"}


@pytest.mark.slow
def test_after_all_managers_restart_requests_can_fail_while_every_name_is_right():
    workers = ("w1", "w2", "w3")
    knows_all = " && ".join(f"size(nodes.{node}.resolves['web']) == 6" for node in workers)
    settings = {"expect": [{"always": knows_all, "during": "85s..100s"}], "until": "105s"}
    file = ROOT / "scenarios" / "fidelity" / "names-manager-faults.yaml"
    done = play(load_scenario(file, settings, runnable=True), RunOptions(seed=1))
    assert [expectation.verdict for expectation in done.expectations] == ["pass"]
    assert all(invariant.holds for invariant in done.invariants)
    assert {premise.cause for premise in done.unmet_premises} == {"trigger"}  # after `until`
    lost = {
        (failure["error"], failure["cause"])
        for failure in failures(done)
        if 85 <= failure["sent"] < 100
    }
    assert lost >= {("timed out", f"m3 doesn't know the way back to {node}") for node in workers}


def test_a_server_that_has_answered_a_caller_no_longer_needs_the_tables():
    runner = ScenarioRunner(scenario({"web": WEB}, {"timeout": "1s"}))
    runner.form()
    runner.advance(SECOND)
    tables = get_routing_tables(runner.world.host("w1"))
    tables.overlays[tables.discovery.ingress].reachable.clear()
    runner.advance(3 * SECOND)
    assert causes(runner.finish()) == set()


# ── applications ─────────────────────────────────────────────────────────────────────────────

SHOP = {"web": WEB, "db": on("w2")}
DB_DIES = [{"at": "2s", "crash": "w2"}]


def test_a_request_fails_with_its_dependency_and_the_story_reports_it_once():
    calls = {"web": {"calls": ["db"]}}
    done = run(SHOP, {"name": "customers"}, applications=calls, events=DB_DIES, until="20s")
    assert {
        (failure["caller"], failure["callee"], failure["cause"]) for failure in failures(done)
    } == {("web", "db", "db is down")}
    told = [line.text for line in Story().tell(done.trace) if "customers" in line.text]
    assert told == ["customers of web fail: db is down (timed out)"]
    assert flow_of(done)["reached"] == ["db", "web"]


ENSEMBLE = {
    "web": on("m1", ports=["80:80"], environment={"ZK": "zk1:2181,zk2:2181"}),
    "zk1": on("w1"),
    "zk2": on("w2"),
}


@pytest.mark.parametrize(("lost", "fails"), [("w1", False), ("w2", False), ("workers", True)])
def test_a_client_of_a_list_of_hosts_needs_any_one(lost, fails):
    flow = flow_of(run(ENSEMBLE, events=[{"at": "1050ms", "crash": lost}]))
    assert bool(flow["failed"]) == fails
    assert fails or flow["latency"]["p50"] < 0.1, "it stays with the host that answers"


def test_a_host_of_a_list_that_has_accepted_gets_all_the_time_that_is_left():
    slow = {name: {"takes": "700ms"} for name in ("zk1", "zk2")}
    flow = flow_of(run(ENSEMBLE, {"timeout": "1s"}, applications=slow, until="2s"))
    assert (flow["failed"], flow["reached"]) == (0, ["web", "zk1"])


def test_an_optional_call_may_fail():
    call = {"to": "db", "optional": True, "timeout": "100ms"}
    flow = flow_of(run(SHOP, applications={"web": {"calls": [call]}}, events=DB_DIES))
    assert flow["failed"] == 0
    assert flow["latency"]["p99"] == pytest.approx(0.11, abs=0.005)


@pytest.mark.parametrize(("retries", "fails"), [(0, True), (3, False)])
def test_a_retry_reaches_another_task(retries, fails):
    spread = {"placement": {"constraints": ["node.hostname != w1"]}, "replicas": 2}
    web = {"calls": [{"to": "db", "timeout": "50ms"}], "retries": retries}
    services = {"web": WEB, "db": {"image": "app:1", "deploy": spread}}
    done = run(services, {"rate": "5/s"}, applications={"web": web}, events=DB_DIES)
    assert bool(failures(done)) == fails


def test_requests_beyond_the_capacity_wait_and_time_out():
    def web(capacity: int) -> Run:
        return run(
            {"web": WEB}, applications={"web": {"takes": "1s", "capacity": capacity}}, until="20s"
        )

    assert flow_of(web(11))["latency"]["p99"] < 1.01
    assert causes(web(4)) == {"web is overloaded"}


def test_a_name_can_be_an_alias():
    services = {"web": WEB, "db": on("w2", networks={"default": {"aliases": ["store"]}})}
    flow = flow_of(run(services, applications={"web": {"calls": ["store", "tasks.store"]}}))
    assert (flow["failed"], flow["reached"]) == (0, ["db", "web"])


def test_a_polling_caller_finds_a_name_in_any_case():
    calls = {"web": {"calls": ["Tasks.DB"], "resolve": "1s"}}
    flow = flow_of(run(SHOP, applications=calls, until="1s"))
    assert (flow["failed"], flow["reached"]) == (0, ["db", "web"])


def test_two_services_with_one_alias_share_its_requests():
    alias = {"networks": {"default": {"aliases": ["db"]}}}
    services = {"web": WEB, "one": on("w2", **alias), "two": on("w2", **alias)}
    flow = {"to": "db", "from": "web", "via": "vip", "entry": None, "balancer": None}
    assert flow_of(run(services, flow))["answered_by"].keys() == {"one", "two"}


PROXIED = {"proxy": on("m1", ports=["80:80"]), "web": on("w1", deploy={"endpoint_mode": "dnsrr"})}
REPLACED = [{"at": "1s", "docker": "service update --force --update-order start-first web"}]


@pytest.mark.parametrize(("resolve", "until"), [("always", 0), ("10s", 10), ("once", 30)])
@pytest.mark.slow
def test_a_proxy_keeps_an_old_address_as_long_as_it_resolves(resolve, until):
    done = run(
        PROXIED,
        {"through": "proxy", "timeout": "200ms"},
        images={"app:1": {"listen": "0s"}},
        applications={"proxy": {"resolve": resolve}},
        events=REPLACED,
        until="30s",
    )
    last = max((failure["sent"] for failure in failures(done)), default=0)
    assert last == pytest.approx(until, abs=1.5)
    assert ("proxy still uses the address of an old task of web" in causes(done)) == bool(until)


def test_a_proxy_that_resolves_once_exits_while_the_name_is_unknown():
    services = PROXIED | {"web": PROXIED["web"] | {"image": "slow:1"}}
    keys = {"applications": {"proxy": {"resolve": "once"}}, "images": {"slow:1": {"pull": "6s"}}}
    done = run(services, {"through": "proxy"}, **keys)
    errors = [task["error"] for task in done.result["services"]["proxy"]["tasks"]]
    assert errors == ["task: non-zero exit (1)", ""]
    assert failures(done) == []


def test_a_proxy_follows_a_selector_at_its_next_poll():
    def colour(live: str) -> dict[str, Any]:
        return on("w1", deploy={"labels": {"live": live}})

    done = run(
        {"proxy": PROXIED["proxy"], "blue": colour("yes"), "green": colour("no")},
        {"to": "labels.live==yes", "through": "proxy"},
        applications={"proxy": {"resolve": "6s"}},
        events=[
            {"at": "1s", "docker": "service update --label-add live=yes green"},
            {"at": "1s", "docker": "service update --label-add live=no blue"},
        ],
    )
    assert flow_of(done)["answered_by"] == pytest.approx({"blue": 55, "green": 45}, abs=8)


@pytest.mark.parametrize(
    ("lost", "expected"), [(["w2"], set()), (["w1", "w2"], {"db has no quorum"})]
)
def test_a_quorum_counts_members_that_are_down(lost, expected):
    services = {
        "web": on("m1", ports=["80:80"]),
        "db": {"image": "app:1", "deploy": {"mode": "global"}},
    }
    keys = {"applications": {"web": {"calls": ["db"]}, "db": {"state": "quorum"}}, "until": "30s"}
    done = run(services, events=[{"at": "1s", "crash": lost}], **keys)
    assert {failure["cause"] for failure in failures(done) if failure["sent"] > 20} == expected


def test_a_member_that_is_not_healthy_yet_does_not_count_for_a_quorum():
    services = {"web": WEB, "one": on("w1"), "two": on("w2", image="checked:1")}
    keys = {
        "applications": {"web": {"calls": ["one"]}, "one": {"state": {"quorum": ["two"]}}},
        "images": {"checked:1": {"listen": "0s", "healthy": "20s"}},
        "events": [{"at": "0s", "docker": "service update --force two"}],
    }
    late = [
        failure
        for failure in failures(run(services, {"rate": "2/s"}, **keys))
        if failure["sent"] > 8
    ]
    assert {one["cause"] for one in late} == {"one has no quorum"}


def test_a_container_exits_until_its_dependency_responds():
    services = {"web": WEB, "db": on("w2", image="slow:1")}
    keys = {
        "applications": {"web": {"needs": {"db": "exit"}}},
        "images": {"slow:1": {"listen": "8s"}},
    }
    done = run(services, **keys)
    errors = [task["error"] for task in done.result["services"]["web"]["tasks"]]
    assert errors == ["task: non-zero exit (1)"] * 2 + [""]


@pytest.mark.parametrize(("keys", "gives_up"), [({}, False), ({"needs_timeout": "1s"}, True)])
def test_a_starting_container_waits_for_a_response_until_its_timeout(keys, gives_up):
    applications = {"web": {"needs": {"db": "exit"}, **keys}, "db": {"takes": "2s"}}
    done = run(SHOP, {"rate": "1/s"}, applications=applications, begin=None, until="20s")
    errors = {record.get("error") for record in done.trace.records("application.needs")}
    assert ("timed out" in errors) == gives_up


def test_a_container_turns_unhealthy_without_its_dependency():
    checked = WEB | {"healthcheck": {"test": ["CMD", "check"], "interval": "1s", "timeout": "1s"}}
    needs = {"web": {"needs": {"db": "unhealthy"}, "calls": []}}
    done = run(SHOP | {"web": checked}, applications=needs, events=DB_DIES, until="15s")
    assert 5 < min(failure["sent"] for failure in failures(done)) < 10
    assert causes(done) == {"web is down"}


# ── the way in ───────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("balancer", "earliest", "latest"),
    [
        (None, 7, 10),
        ({"check": "500ms", "failures": 2}, 2, 3.5),
        ("dns", 13, 15),
        ("perfect", 0, 2),
    ],
)
def test_requests_go_to_a_dead_entry_node_until_the_balancer_notices(balancer, earliest, latest):
    flow = {"entry": ["w1", "w2"], "balancer": balancer, "timeout": "500ms"}
    done = run({"web": WEB}, flow, events=DB_DIES, until="15s")
    assert earliest <= max((failure["sent"] for failure in failures(done)), default=0) <= latest
    assert causes(done) <= {"w2 is down"}


def test_the_balancer_takes_a_node_back_after_two_good_checks():
    flow = {"entry": "w2", "balancer": {"check": "1s", "failures": 1}, "timeout": "100ms"}
    cut = {"at": "2s", "partition": {"groups": [["w2"]], "only": "overlay"}, "for": "3s"}
    done = run({"web": WEB}, flow, events=[cut])
    changes = [record for record in done.trace.records("traffic.balancer") if record.t_ns > 0]
    assert [change.get("action") for change in changes] == ["drop", "restore"]
    assert 6 <= changes[1].t <= 7
    assert causes(done) == {
        "no packets pass from w2 to w1",
        "the load balancer has dropped all nodes",
    }


HANG = [{"at": "2s", "pause": "w1", "for": "2s"}]
HUNG_LOOKUP = "dockerd on w1 answers no DNS lookups"


@pytest.mark.slow
@pytest.mark.parametrize("via", ["host", "ingress"])
@pytest.mark.parametrize("balancer", ["perfect", {"check": "500ms", "failures": 1}])
def test_a_node_whose_dockerd_hangs_still_forwards_requests(via, balancer):
    web = on("w1", ports=[{"target": 80, "published": 80, "mode": via}])
    flow = {"via": via, "entry": "w1", "balancer": balancer, "timeout": "500ms"}
    assert flow_of(run({"web": web}, flow, events=HANG, until="5s"))["failed"] == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("application", "expected"),
    [
        ({"calls": ["db"]}, {HUNG_LOOKUP}),
        ({"calls": ["db"], "resolve": "once"}, set()),
        ({"calls": [{"to": "db", "connections": "kept"}]}, set()),
    ],
)
def test_a_hung_dockerd_blocks_only_the_calls_that_look_a_name_up(application, expected):
    services = {"web": WEB, "db": on("w2")}
    keys = {"applications": {"web": application}, "events": HANG, "until": "5s"}
    assert causes(run(services, {"timeout": "500ms"}, **keys)) == expected


@pytest.mark.slow
@pytest.mark.parametrize("source", ["w1", "client"])
@pytest.mark.parametrize(("timeout", "expected"), [("500ms", {HUNG_LOOKUP}), ("2500ms", set())])
def test_a_client_beside_a_hung_dockerd_waits_for_its_lookup(source, timeout, expected):
    flow = {"via": "vip", "from": source, "entry": None, "balancer": None, "timeout": timeout}
    done = run({"web": on("w2"), "client": on("w1")}, flow, events=HANG, until="5s")
    assert causes(done) == expected
    assert expected or flow_of(done)["latency"]["p99"] > 1


def test_a_client_that_tries_again_draws_another_entry():
    flow = {"entry": ["w1", "w2"], "timeout": "200ms", "retries": 12}
    found = flow_of(run({"web": WEB}, flow, events=DB_DIES))
    assert found["failed"] == 0
    assert found["latency"]["p99"] > 0.4


def test_a_host_port_is_known_to_the_balancer_from_the_start():
    port = {"target": 80, "published": 80, "mode": "host"}
    done = run({"web": on("w1", ports=[port])}, {"via": "host", "entry": None, "balancer": None})
    assert failures(done) == []


# ── limits, digests and explanations ─────────────────────────────────────────────────────────


def test_too_many_open_requests_leave_the_verdict_undecided(monkeypatch):
    monkeypatch.setattr(servers, "MAX_OPEN_EXCHANGES", 20)
    done = run(
        {"web": WEB},
        {"timeout": "1m"},
        applications={"web": {"takes": "4s"}},
        expect=[{"availability": {"service": "web", "failed_requests": 0, "during": "0s..5s"}}],
    )
    assert flow_of(done)["requests"] < 70
    assert done.result["verdict"] == "undecided"


@pytest.mark.parametrize(("size", "takes", "most"), [("1t", "0s", 1000), ("1k", "1h", 60)])
def test_a_long_request_needs_few_steps(monkeypatch, size, takes, most):
    steps = []
    for name in ("_advance_request_coroutine", "_check_deadline"):
        method = getattr(Exchange, name)
        monkeypatch.setattr(Exchange, name, lambda *args, to=method: steps.append(to(*args)))
    flow = {"rate": "1/m", "timeout": "2m", "size": size}
    run({"web": WEB}, flow, applications={"web": {"takes": takes}}, until="110s")
    assert 0 < len(steps) < most


@pytest.mark.slow
def test_retries_that_fail_at_once_are_limited_and_freed(monkeypatch):
    monkeypatch.setattr(servers, "MAX_RETRIES_PER_SECOND", 30)
    retrying = {"web": {"calls": ["db"], "retries": 100}}
    gone = [{"at": "0s", "remove": "db"}]
    runner = ScenarioRunner(scenario(SHOP, applications=retrying, events=gone))
    runner.form()
    runner.advance(5 * SECOND)
    started, start = [], Exchange.start

    def note_and_start(exchange):
        started.append(weakref.ref(exchange))
        start(exchange)

    monkeypatch.setattr(Exchange, "start", note_and_start)
    runner.advance(6 * SECOND)
    requests = calls = 10
    assert requests + calls < len(started) <= requests + calls + 2 * servers.MAX_RETRIES_PER_SECOND
    gc.collect()
    assert all(one() is None or not one().is_reported for one in started)


def test_a_storm_of_retries_is_bounded():
    names = ["web", "a", "b", "c", "db"]
    chain = {
        name: {"calls": [following], "retries": 100, "takes": "0s"}
        for name, following in pairwise(names)
    }
    services = {name: on("w1") for name in names} | SHOP
    gone = [{"at": "0s", "remove": "db"}]
    runner = ScenarioRunner(scenario(services, {"rate": "12/m"}, applications=chain, events=gone))
    runner.simulation.traffic.traced = 2
    calls = runner.run().trace.records("request.call")
    assert servers.MAX_CALLS_PER_REQUEST <= len(calls) <= servers.MAX_CALLS_PER_REQUEST + len(names)


@pytest.mark.slow
def test_replays_and_forks_include_the_applications():
    def shop(takes: str) -> Run:
        return run(SHOP, applications={"web": {"calls": ["db"]}, "db": {"takes": takes}})

    plain = shop("5ms..9ms")
    assert play(load_locked(plain.lock())).digest == plain.digest != shop("5ms..8ms").digest
    fork = play(fork_scenario(plain.scenario, 3 * SECOND, ["crash: w2"]))
    before = [play(one.scenario, RunOptions(until=3 * SECOND - 1)).digest for one in (plain, fork)]
    assert before[0] == before[1]
    assert (causes(plain), causes(fork)) == (set(), {"db is down"})


def test_explain_follows_the_whole_chain(tmp_path, capsys):
    services = PROXIED | {"db": on("w2")}
    keys = {"applications": {"web": {"calls": ["db"]}}, "events": DB_DIES}
    run(services, {"through": "proxy"}, **keys).save(tmp_path / "run.swrun")
    assert cli(["explain", str(tmp_path / "run.swrun"), "request", "30"]) == 0
    lines = [line.strip() for line in capsys.readouterr().out.splitlines()]
    assert lines[0].endswith("failed after 5.0 s: timed out, because db is down")
    calls = [line.partition(":")[0] for line in lines if " called " in line]
    assert calls == ["proxy on m1 called web", "web on w1 called db"]
    assert "w2 is down (since 2.0 s)" in lines
