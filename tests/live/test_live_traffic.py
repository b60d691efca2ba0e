"""`traffic` in live runs: its requirements, and real requests on hosts."""

from __future__ import annotations

import itertools
from unittest.mock import Mock

import pytest

from simswarm.live.client import Entry, LiveClient
from simswarm.live.options import LiveOptions
from simswarm.live.session import run_live
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.support import check_live_support
from simswarm.live.tables import KnownTasks
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.runner.state.dependencies import find_called_virtual_ip
from simswarm.runner.state.readiness import describe_stale_tables
from simswarm.scenario.loading.load import load_scenario, read_scenario
from simswarm.scenario.model.applications import Call
from simswarm.swarm.base.time import MILLISECOND, SECOND

SHOP = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    proxy: {image: proxy, ports: [{target: 80, published: 80, mode: host}]}
    web: {image: web, deploy: {replicas: 3, endpoint_mode: dnsrr}}
    db: {image: db}
traffic: [{to: web, through: proxy, rate: 1/s}]
"""
ON_HOSTS = """
simswarm: 1
begin: converged
until: 5s
cluster: {managers: 1, workers: 1, raft: {tick: 200ms}, dispatcher_heartbeat: 60s}
stack:
  services:
    proxy:
      image: test/proxy:1
      ports: [{target: 80, published: 80, mode: host}]
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == worker]}}
    web:
      image: test/web:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == manager]}}
images: {"test/proxy:1": {listen: 0s}, "test/web:1": {listen: 0s}}
traffic:
  - {name: proxied, to: web, through: proxy, entry: w1, balancer: dns, rate: 4/s, timeout: 2s}
  - {name: named, to: proxy, via: dnsrr, from: web, rate: 4/s, timeout: 2s}
events: [{at: 2s, crash: w1}]
expect: [{eventually: "flows.proxied.errors['timed out'] > 0"}]
"""
NGINX_SITES = """
server { server_name shop.example; location / { proxy_pass http://shop.default:8080; } }
server { server_name blog.example; location / { proxy_pass http://blog:2368; } }
"""
WITH_SITES = """
simswarm: 1
begin: converged
until: 7s
cluster: {managers: 1, workers: 0, raft: {tick: 200ms}}
stack:
  services:
    nginx:
      image: test/nginx:1
      ports: ["81:80"]
      configs: [{source: sites, target: /etc/nginx/conf.d/default.conf}]
    traefik: {image: test/traefik:3, command: [--providers.swarm], ports: ["80:80"]}
    blog: {image: test/web:1}
    shop:
      image: test/web:1
      deploy:
        labels:
          - traefik.http.services.shop.loadbalancer.server.port=8080
          - traefik.http.middlewares.sso.forwardauth.address=http://blog:2368/verify
    admin:
      image: test/web:1
      deploy:
        labels:
          - traefik.http.services.admin.loadbalancer.server.port=80
          - traefik.http.routers.admin.middlewares=sso
  configs: {sites: {file: sites.conf}}
applications: {traefik: {resolve: {every: 1s, network: default}}}
traffic:
  - {name: shop, to: shop, through: nginx, rate: 4/s, timeout: 2s}
  - {name: blog, to: blog, through: nginx, rate: 4/s, timeout: 2s}
  - {name: open, to: shop, through: traefik, rate: 4/s, timeout: 2s}
  - {name: guarded, to: admin, through: traefik, rate: 4/s, timeout: 2s}
events: [{at: 2s, scale: {blog: 0}}]
"""


@pytest.mark.parametrize(
    ("applications", "upstream", "name"),
    [
        ("{}", "web", ""),
        ("{}", "db", "db"),
        ("{web: {calls: [db]}}", "web", "db"),
        ("{web: {calls: [tasks.db]}}", "web", ""),
        ("{web: {calls: [db], resolve: 15s}}", "web", ""),
        ("{proxy: {calls: [db]}}", "web", "db"),
    ],
)
def test_a_virtual_ip_is_found_anywhere_behind_the_entry(applications, upstream, name):
    runner = ScenarioRunner(load_scenario(f"{SHOP}applications: {applications}\n"))
    runner.form()
    assert find_called_virtual_ip(runner.simulation.view, "proxy", [Call(to=upstream)]) == name


def test_trace_records_show_when_the_tables_of_the_nodes_are_stale():
    events = "events: [{at: 1s, scale: {web: 5}}, {at: 6s, crash: w1}]"
    runner = ScenarioRunner(load_scenario(SHOP + events))
    view = runner.simulation.view
    tasks = KnownTasks(view)
    runner.form()
    seen, applied = set(), 0
    while runner.end < 40 * SECOND:
        runner.advance(runner.end + 100 * MILLISECOND)
        for record in itertools.islice(runner.world.trace, applied, None):
            tasks.on_record(record)
        applied = len(runner.world.trace)
        assert describe_stale_tables(view) or not tasks.describe_stale_tables()
        seen.add(
            tasks.describe_stale_tables().partition("'s gossip table ")[2].partition(" of ")[0]
        )
    assert seen == {"", "is missing a task", "has a stale task"}


@pytest.mark.parametrize(
    ("text", "engine", "messages"),
    [
        ("traffic: [{to: web, rate: 1/s}]", "none", ["requests need real containers"]),
        ("expect: [{data_kept: {service: db}}]", "none", ["'data_kept' needs real containers"]),
        (
            "traffic: [{to: web, rate: 101/s}]",
            "docker",
            ["the rate exceeds the live limit of 100 requests a second"],
        ),
        ("traffic: [{to: web, through: proxy, rate: 1/s, balancer: dns}]", "docker", []),
    ],
)
def test_only_what_a_live_client_cannot_do_is_refused(text, engine, messages):
    reading, _ = read_scenario(f"simswarm: 1\n{text}\n", {})
    found = check_live_support(reading, LiveOptions(engine=engine))
    assert [problem.message for problem in found if problem.is_error] == messages


@pytest.mark.parametrize(
    ("error", "cause", "is_hidden"),
    [
        ("connection refused", "", False),
        ("timed out", "", True),
        ("server error", "", True),
        ("server error", '{"caller": "web", "callee": "api", "error": "unknown host"}', False),
        ("server error", '{"caller": "web", "callee": "api", "error": "timed out"}', True),
    ],
)
def test_a_timeout_or_a_real_server_error_may_hide_its_cause(error, cause, is_hidden):
    client = Mock(_is_up=lambda node: True, _add_failure_details=lambda outcome, name: outcome)
    result = Mock(error=error, cause=cause)
    outcome = LiveClient._build_outcome(client, Mock(), Entry("m1"), result)
    assert outcome.may_hide_cause == is_hidden


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("kind", ["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def test_requests_succeed_from_the_start_until_a_power_loss_silences_them(machine, tmp_path, kind):
    folder = StateFolder("traffic", tmp_path)
    run = run_live(load_scenario(ON_HOSTS), folder, LiveOptions(kind), print)
    assert not [note for note in run.result["warnings"] if note.startswith("the run began")]
    errors = {flow["name"]: set(flow["errors"]) for flow in run.result["traffic"]}
    assert errors["proxied"] <= {"timed out"}
    assert errors["named"] <= {"timed out", "unknown host"}
    (crash,) = (record.t_ns for record in run.trace if record.kind == "process.crash")
    assert all(record.t_ns > crash for record in run.trace if record.kind == "request.failed")
    # The verdict is given when the run ends, so its record is the easiest one to lose.
    assert [record for record in run.trace if record.kind == "expect"]
    if not any("unmeasured" in note for note in run.result["warnings"]):
        answerers = [list(flow["answered_by"]) for flow in run.result["traffic"]]
        assert answerers == [["web"], ["proxy"]]
        assert run.expectations[0].verdict == "pass"


@pytest.mark.slow
@pytest.mark.live
def test_stubs_follow_the_routes_of_a_simulation(machine, tmp_path):
    """`blog` is both one of nginx's sites, and the `forwardauth` of one of Traefik's."""
    (tmp_path / "sites.conf").write_text(NGINX_SITES)
    (tmp_path / "sites.yaml").write_text(WITH_SITES)
    scenario = load_scenario(tmp_path / "sites.yaml")
    live = run_live(scenario, StateFolder("sites", tmp_path), LiveOptions(), print)
    for run in (play(scenario), live):
        flows = run.result["traffic"]
        answerers = [list(flow["answered_by"]) for flow in flows]
        assert answerers == [["shop"], ["blog"], ["shop"], ["admin"]]
        assert [flow["name"] for flow in flows if flow["failed"]] == ["blog", "guarded"]
