"""Requests follow the tables of the node where they enter, and fail where those are stale."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.cli.app import run as cli
from simswarm.runner.fork import fork_scenario
from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.runner.state.requests import RequestLog
from simswarm.scenario.loading.load import check, load_locked, load_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.sim.traffic.tcp import get_routing_tables

SCENARIO = """
simswarm: 1
name: traffic
cluster: {managers: 1, workers: 3}
stack:
  services:
    web: {image: "web:1", networks: [front], ports: ["8080:80"], deploy: {replicas: 3}}
  networks: {front: {}}
"""


def run(more: str = "", seed: int = 1, **settings: Any) -> Run:
    text = SCENARIO if "stack:" not in more else "simswarm: 1\nname: traffic\n"
    return play(load_scenario(text + more, settings, runnable=True), RunOptions(seed=seed))


def failures(run: Run, start: float) -> list[dict[str, Any]]:
    """Return the failed requests that were sent from this second on."""
    records = run.trace.records("request.failed")
    return [dict(record.fields) for record in records if record.t - record.get("duration") >= start]


@pytest.mark.parametrize("via", ["ingress", "vip", "dnsrr"])
@pytest.mark.slow
def test_requests_reach_a_running_service(via):
    done = run(f"traffic: [{{to: web, rate: 20/s, via: {via}}}]\nuntil: 20s\n")
    (flow,) = done.result["traffic"]
    assert flow["requests"] == 400
    assert failures(done, 6) == []
    assert 0.01 < flow["latency"]["p99"] < 0.02


def test_requests_fail_until_gossip_knows_that_a_node_is_lost():
    done = run(
        """
images: {"web:1": {listen: 0s}}
traffic: [{to: web, rate: 20/s, balancer: perfect}]
events: [{id: crash, at: 20s, crash: "random(running(web))"}]
expect: [{availability: {service: web, failed_requests: 5, during: crash..end}}]
"""
    )
    lost = failures(done, 20)
    assert {one["error"] for one in lost} == {"timed out"}
    assert len({one["target"] for one in lost}) == 1
    (expectation,) = done.result["expectations"]
    assert (expectation["verdict"], expectation["measured"]) == ("fail", len(lost))


def test_a_service_without_published_port_refuses_requests_from_outside():
    done = run(
        """
stack: {services: {web: {image: "web:1"}}}
traffic: [{to: web, rate: 5/s, balancer: dns}]
until: 10s
"""
    )
    (flow,) = done.result["traffic"]
    assert flow["failed"] == flow["requests"] > 0
    assert set(flow["errors"]) == {"connection refused"}


LABELLED = """
cluster: {managers: 1, workers: 1}
stack:
  services:
    back: {image: "back:1", deploy: {labels: {tier: front}}}
    web: {image: "web:1", ports: ["8080:80"], deploy: {labels: {tier: front}}}
traffic: [{to: labels.tier==front, rate: 20/s}]
until: 10s
"""


def test_a_selector_sends_requests_to_each_service_in_turn():
    done = run(LABELLED, **{"traffic.0.balancer": "dns"})
    assert {failure["service"] for failure in failures(done, 6)} == {"back"}
    assert done.result["traffic"][0]["answered_by"].keys() == {"web"}


def test_requests_to_a_removed_service_fail():
    done = run(
        """
traffic: [{to: web, rate: 10/s}, {to: web, rate: 10/s, via: vip}]
events: [{id: rm, at: 15s, docker: service rm web}]
until: 20s
"""
    )
    assert [flow["requests"] for flow in done.result["traffic"]] == [200, 200]
    assert len(failures(done, 18)) == 2 * 20


def test_failures_are_undecided_without_requests():
    expected = "expect: [{availability: {service: other, failed_requests: 0}}]\n"
    (expectation,) = run(LABELLED + expected).result["expectations"]
    assert (expectation["verdict"], expectation["message"]) == (
        "undecided",
        "no request was sent to 'other' in the window",
    )


def test_a_service_without_network_has_no_name():
    create = "events: [{at: 0s, docker: service create --name alone web:1}]\n"
    done = run(create + "traffic: [{to: alone, rate: 20/s, via: vip}]\nuntil: 8s\n")
    errors = {failure["error"] for failure in failures(done, 5)}
    assert errors == {"client and service have no network in common"}


UPDATE = """
cluster: {{managers: 3, workers: 3}}
stack:
  services:
    web:
      image: "web:1"
      networks: [front]
      healthcheck: {health}
      deploy: {{endpoint_mode: dnsrr, replicas: 4, update_config: {{order: {order}}}}}
  networks: {{front: {{}}}}
images:
  "web:1": {{pull: 0s, start: 300ms, listen: 2s}}
  "web:2": {{pull: 0s, start: 300ms, listen: 2s}}
traffic: [{{to: web, rate: 40/s, via: dnsrr}}]
events: [{{id: update, at: 25s, docker: service update --image web:2 web}}]
expect: [{{update: {{service: web, state: completed, after: update}}}}]
"""
CHECK = "{test: [CMD, check], interval: 500ms, start_period: 10s}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("order", "checked", "least", "most"),
    [
        ("stop-first", False, 79 - 25, 95 + 25),
        ("start-first", False, 55 - 20, 57 + 20),
        ("stop-first", True, 0, 0),
        ("start-first", True, 0, 0),
    ],
)
def test_an_update_loses_as_many_requests_as_in_docker(order, checked, least, most):
    """Recorded in three runs: 79 to 95 failures with stop-first, 55 to 57 with start-first, none
    with a health check. The margin is 2.8 times the standard deviation of such a count."""
    done = run(UPDATE.format(order=order, health=CHECK if checked else "{disable: true}"))
    assert done.result["verdict"] == "pass"
    assert least <= len(failures(done, 25)) <= most


API = """
stack:
  services:
    web: {image: "web:1", networks: [front], deploy: {replicas: 2}}
    api: {image: "api:1", networks: [front]}
    far: {image: "far:1", networks: [back]}
  networks: {front: {}, back: {}}
until: 20s
"""


def test_requests_can_come_from_another_service():
    done = run(API + "traffic: [{to: web, from: api, rate: 20/s, via: vip}]\n")
    (flow,) = done.result["traffic"]
    assert flow["from"] == "api"
    assert flow["requests"] > 200
    assert failures(done, 6) == []


def test_a_service_on_another_network_has_no_name():
    (flow,) = run(API + "traffic: [{to: far, from: api, rate: 5/s, via: vip}]\n").result["traffic"]
    assert flow["failed"] == flow["requests"] > 0
    assert set(flow["errors"]) == {"client and service have no network in common"}


def test_no_requests_without_a_client():
    done = run(
        API
        + "traffic: [{to: web, from: w1, rate: 20/s, via: vip}]\nevents: [{at: 10s, crash: w1}]\n"
    )
    (flow,) = done.result["traffic"]
    assert flow["requests"] < 210
    assert failures(done, 10.1) == []


def test_requests_enter_by_the_nodes_of_a_load_balancer():
    done = run(
        """
traffic: [{to: web, rate: 20/s, entry: [w1, w2], balancer: perfect}]
events: [{at: 10s, crash: [w1, w2]}]
until: 15s
"""
    )
    assert {failure["error"] for failure in failures(done, 10.1)} == {
        "no node is up where the request could enter"
    }


def judged(availability: str, more: str = "") -> dict[str, Any]:
    text = f"traffic: [{{to: web, rate: 20/s}}]\nexpect: [{{availability: {{{availability}}}}}]\n"
    (expectation,) = run(text + more + "until: 20s\n").result["expectations"]
    return expectation


def test_latency_is_evaluated_over_the_whole_window():
    during = "during: 10s..end"
    assert judged(f"service: web, latency: {{p99: 20ms}}, {during}")["verdict"] == "pass"
    slow = judged(f"service: web, latency: {{p50: 100us}}, {during}")
    assert slow["verdict"] == "fail"
    assert slow["measured"] > 0.0001


def test_limits_without_any_request_are_undecided():
    found = judged("service: web, failed_requests: 0, during: 0s..100us")
    assert (found["verdict"], found["message"]) == (
        "undecided",
        "no request was sent to 'web' in the window",
    )


def test_downtime_counts_the_time_in_which_all_requests_fail():
    text = """
traffic: [{to: web, rate: 20/s, entry: w1, balancer: perfect}]
events: [{at: 10s, crash: {target: w1, containers: stop}, for: 3s}]
expect:
  - availability: {service: web, max_downtime: 2s, during: 8s..end}
  - availability: {service: web, max_downtime: 2s, during: 12s..end}
"""
    whole, part = run(text).result["expectations"]
    assert (whole["verdict"], part["verdict"]) == ("fail", "pass")
    assert (whole["measured"], part["measured"]) == pytest.approx((3, 1), abs=0.06)


def test_latencies_are_sorted_once(monkeypatch):
    calls = []
    monkeypatch.setattr(RequestLog, "latencies", lambda *given: calls.append(given) or [1])
    judged("service: web, latency: {p99: 1s}, during: 5s..6s", "events: [{at: 9s, crash: w1}]\n")
    assert len(calls) == 1


@pytest.mark.parametrize(
    "fault", ["latency: 600ms", "hold: true", "mtu: 1499b", "bandwidth: 8kbit"]
)
@pytest.mark.slow
def test_requests_time_out_on_a_link_that_is_not_cut(fault):
    link = f"events: [{{at: 8s, link: {{{fault}, only: overlay}}, for: 2s}}]\n"
    done = run("traffic: [{to: web, rate: 20/s, timeout: 1s, balancer: dns}]\n" + link)
    assert {failure["error"] for failure in failures(done, 8)} == {"timed out"}
    assert failures(done, 10) == []


HOST = """
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: "web:1"
      networks: [front]
      ports: [{target: 80, published: 8080, mode: host}]
      deploy: {placement: {constraints: [node.role == worker]}}
    m1: {image: "api:1"}
  networks: {front: {}}
until: 10s
"""


@pytest.mark.parametrize(
    ("flow", "refusing"),
    [
        ("via: host", {"m1"}),
        ("via: host, entry: running(web)", set()),
        ("via: host, port: 81", {"m1", "w1"}),
        ("via: ingress, port: 8080", {"m1", "w1"}),
    ],
)
def test_a_host_port_responds_only_on_the_node_of_its_task(flow, refusing):
    done = run(HOST + f"traffic: [{{to: web, rate: 10/s, balancer: perfect, {flow}}}]\n")
    assert {
        record.node for record in done.trace.records("request.failed") if record.t_ns > 5e9
    } == refusing


def test_a_client_on_a_node_is_attached_to_the_network():
    """The node m1 has no task on the network, and the service m1 is on another one."""
    done = run(HOST + "traffic: [{to: web, from: m1, via: vip, rate: 10/s}]\n")
    assert done.result["traffic"][0]["requests"] >= 90
    assert failures(done, 5) == []


def test_requests_fail_while_no_service_matches_their_selector():
    text = """
traffic: [{to: labels.live!=no, rate: 10/s}]
events: [{at: 10s, docker: service update --label-add live=no web}]
"""
    assert {failure["error"] for failure in failures(run(text), 6)} == {
        "no service matches the selector"
    }


def test_a_rebooted_node_fetches_its_tables_at_once():
    text = "traffic: [{to: web, rate: 20/s, entry: w1, balancer: dns}]\n"
    text += "events: [{at: 8s, crash: w1, for: 30s}]\nuntil: 50s\n"
    # Gossip joins a second after the start; a sync of tables would take 30 s.
    assert failures(run(text, **{"cluster.node.boot": "0s"}), 39.1) == []


@pytest.mark.parametrize(("missing", "errors"), [(1, set()), (4, {"no route to host"})])
@pytest.mark.slow
def test_a_request_waits_a_moment_for_a_missing_peer_entry(missing, errors):
    runner = ScenarioRunner(load_scenario(SCENARIO + "traffic: [{to: web, rate: 9/s, entry: w1}]"))
    runner.form()
    runner.advance(10 * SECOND)
    tables = get_routing_tables(runner.world.host("w1"))
    peers = tables.overlays[tables.discovery.ingress]
    known, peers.reachable = peers.reachable, {}
    runner.advance((10 + missing) * SECOND)
    peers.reachable = known
    runner.advance(20 * SECOND)
    done = runner.finish()
    assert {failure["error"] for failure in failures(done, 10)} == errors
    assert done.result["traffic"][0]["latency"]["p99"] >= 1


CAREFUL = "begin: converged" + (
    UPDATE.format(order="start-first", health=CHECK)
    .replace("dnsrr", "vip")
    .replace("at: 25s", "at: 1s")
)


@pytest.mark.slow
def test_a_careful_update_breaks_persistent_connections_and_loses_no_request():
    limits = [
        {"availability": {"service": "web", key: 0, "during": "update..update + 30s"}}
        for key in ("failed_requests", "broken_connections")
    ]
    flow = {"to": "web", "rate": "40/s", "via": "vip", "from": "w1"}
    done = run(CAREFUL, traffic=[flow, flow | {"connections": "kept"}], expect=limits)
    new, kept = (flow["broken_connections"] for flow in done.result["traffic"])
    assert new == 0
    assert [
        (expectation["verdict"], expectation["measured"])
        for expectation in done.result["expectations"]
    ] == [
        ("pass", 0),
        ("fail", kept),
    ]
    causes = {record.get("cause") for record in done.trace.records("connection.broken")}
    assert causes == {"the container has ended"}


@pytest.mark.slow
def test_a_careful_update_loses_requests_without_the_wait_for_gossip(monkeypatch):
    faster = {"traffic.0.rate": "150/s"}
    assert failures(run(CAREFUL, **faster), 1) == []
    monkeypatch.setattr("simswarm.swarm.agent.task.GOSSIP_CONVERGENCE", 0)
    assert "connection refused" in {
        failure["error"] for failure in failures(run(CAREFUL, **faster), 1)
    }


def test_a_persistent_connection_breaks_with_its_entry_node():
    flow = "traffic: [{to: web, rate: 10/s, connections: kept, entry: w1, balancer: perfect}]\n"
    done = run(flow + "events: [{at: 8s, crash: w1}]\nuntil: 10s\n")
    assert [record.get("cause") for record in done.trace.records("connection.broken")] == [
        "w1 went down"
    ]


@pytest.mark.slow
def test_the_digest_includes_gossip_and_successful_requests():
    flow = "traffic: [{to: web, rate: 10/s}]\nuntil: 10s\n"
    late = "events: [{at: 8s, link: {latency: %s, only: %s}}]\n"
    texts = [
        flow + late % (span, kind) for span in ("1ms", "2ms") for kind in ("overlay", "gossip")
    ]
    digests = [run(text).digest for text in texts]
    assert len(set(digests)) == 4
    assert run(texts[0]).digest == digests[0]


@pytest.mark.slow
def test_a_fork_has_the_same_gossip_and_requests_until_it_begins():
    plain = run("traffic: [{to: web, rate: 50/s, timeout: 1s}]\nuntil: 15s\n")
    fork = play(
        fork_scenario(plain.scenario, 10 * SECOND, ["partition: {groups: [w1], only: overlay}"])
    )
    before = [play(one.scenario, RunOptions(until=10 * SECOND - 1)).digest for one in (plain, fork)]
    assert before[0] == before[1]
    assert failures(fork, 10) != failures(plain, 10) == []
    assert play(load_locked(fork.lock())).digest == fork.digest != plain.digest


@pytest.mark.slow
def test_a_successful_request_is_explained_by_replaying_the_run(tmp_path, capsys):
    bundle = tmp_path / "run.swrun"
    run("traffic: [{to: web, from: w1, via: vip, rate: 10/s}]\nuntil: 10s\n").save(bundle)
    assert cli(["explain", str(bundle), "request", "80"]) == 0
    first, _, *tables, _ = capsys.readouterr().out.splitlines()
    assert first.startswith("request 80 to web, sent at 8.1 s, succeeded after 1")
    names = [line.strip().partition(" of w1: ")[0] for line in tables]
    assert names == ["DNS", "load balancer", "overlay peers"]
    assert cli(["explain", str(bundle), "request", "800"]) == 2


@pytest.mark.parametrize(
    ("flow", "message"),
    [
        ("to: web, rate: 10001/s", "a rate is at most 10000/s, found 10001/s"),
        ("to: web, rate: 1000000000/s", "a rate is at most 10000/s, found 1000000000/s"),
        ("to: live==true, rate: 1/s", "'live==true' is neither a service nor a selector"),
        ("to: labels.a==b, rate: 1/s", "no service matches 'labels.a==b'"),
        ("to: web, rate: 1/s, via: host", "'web' publishes no port in host mode"),
        ("to: web, rate: 1/s, port: 80", "'web' doesn't publish port 80"),
        ("to: web, rate: 1/s, from: w9", "there is no node or service 'w9'"),
    ],
)
def test_check_finds_mistakes_in_flows(flow, message):
    assert [problem.message for problem in check(SCENARIO + f"traffic: [{{{flow}}}]")] == [message]


def test_a_request_that_ends_late_counts_when_it_was_sent():
    log = RequestLog()
    for second in (1, 2, 4, 6, 7):
        log.begin(second * SECOND)
    for second, latency in ((1, 5), (6, 7), (7, None), (2, None), (4, None)):
        log.add(second * SECOND, latency)
    span = (0, 5 * SECOND)
    assert (log.sent(span), log.failed(span)) == (3, 2)


@pytest.mark.parametrize(
    "expectation",
    [
        "always: services.web.broken_connections == 0",
        "availability: {service: web, broken_connections: 0}",
    ],
)
def test_a_limit_on_connections_needs_persistent_ones(expectation):
    (problem,) = check(SCENARIO + f"traffic: [{{to: web, rate: 1/s}}]\nexpect: [{{{expectation}}}]")
    assert problem.message == "'broken_connections' needs persistent connections to 'web'"
