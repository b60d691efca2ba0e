"""Pools and nginx's `resolver` lose requests in a simulation exactly if they do in reality."""

from typing import NamedTuple

import pytest

from tests.integration.traffic.deployments import APP, run
from tests.scenario.proxy_configs.examples import (
    LISTEN,
    RESOLVER,
    Example,
    caddy,
    haproxy,
    nginx,
    write_files,
)
from tests.scenario.proxy_configs.real_proxy import count_failures, find_obstacle
from tests.searches import sample


class Case(NamedTuple):
    example: Example
    fails: bool
    change: str = "blue stops"


def pool(second):
    servers = f"upstream app {{ server blue; server green{second}; }}"
    return nginx("location / { proxy_pass http://app; }", http=servers)


def balance(options="", lines=""):
    return haproxy(
        f"{LISTEN} balance roundrobin\n retries 1\n timeout connect 100ms\n {lines}\n"
        f" server one blue:80 {options}\n server two green:80 {options}"
    )


def reverse_proxy(settings):
    return caddy(f"reverse_proxy blue:80 green:80 {{\nlb_policy round_robin\n{settings}\n}}")


def look_up(address, server="", http=""):
    return nginx(f"{server} location / {{ proxy_pass http://{address}$request_uri; }}", http=http)


CHECK = "check inter 50ms fall 1"
UPSTREAM = "upstream app { server blue; }"
CASES = {
    "nginx": Case(pool(""), fails=False),
    "nginx with a backup": Case(pool(" backup"), fails=False),
    "HAProxy": Case(balance(), fails=True),
    "HAProxy with check": Case(balance(CHECK), fails=False),
    "HAProxy with default-server": Case(balance(lines=f"default-server {CHECK}"), fails=False),
    "HAProxy with no-check": Case(balance("no-check", f"default-server {CHECK}"), fails=True),
    "HAProxy with redispatch": Case(balance(lines="option redispatch"), fails=False),
    "Caddy": Case(reverse_proxy(""), fails=True),
    "Caddy with retries": Case(reverse_proxy("lb_retries 1"), fails=False),
    "Caddy without retries": Case(reverse_proxy("lb_retries 0"), fails=True),
    "Caddy with checks": Case(reverse_proxy("health_uri /\nhealth_interval 50ms"), fails=False),
    "no resolver": Case(look_up("blue"), fails=True, change="none"),
    "a resolver in http": Case(look_up("blue", http=RESOLVER), fails=False, change="none"),
    "a resolver beside": Case(
        look_up("blue", f"location /a {{ {RESOLVER} }}"), fails=True, change="none"
    ),
    "another resolver": Case(
        look_up("blue", "resolver 127.0.0.12; resolver_timeout 100ms;"), fails=True, change="none"
    ),
    "an upstream block": Case(look_up("app", http=UPSTREAM), fails=False, change="none"),
    "an upstream block and a port": Case(
        look_up("blue:80", http=UPSTREAM.replace("app", "blue")), fails=True, change="none"
    ),
    "the same constant address": Case(
        look_up("blue", "location /a { proxy_pass http://blue:80; }"), fails=False, change="none"
    ),
    "a constant address with another port": Case(
        look_up("blue", "location /a { proxy_pass http://blue:8080; }"), fails=True, change="none"
    ),
    "Docker's TTL": Case(look_up("tasks.blue", RESOLVER), fails=True, change="blue moves"),
    "valid": Case(
        look_up("tasks.blue", "resolver 127.0.0.11 valid=1s;"), fails=False, change="blue moves"
    ),
}
EVENTS = {
    "none": [],
    "blue stops": [{"at": "1s", "scale": {"blue": 0}}],
    "blue moves": [{"at": "2s", "update": {"service": "blue", "force": True}}],
}
REAL_CHANGES = {
    "none": {},
    "blue stops": {"stopped": ["blue"], "wait": 0.5},
    "blue moves": {"moved": ["tasks.blue"], "wait": 2.5},
}


def simulate(folder, case, **keys):
    program, files, *_ = case.example
    write_files(folder / "conf", files)
    edge = {"image": f"{program}:2", "ports": ["80:80"], "volumes": [f"./conf:/etc/{program}"]}
    settings = {
        "cluster": {"managers": 1, "workers": 0},
        "events": EVENTS[case.change],
        "expect": [{"availability": {"flow": "edge", "failed_requests": 0, "during": "11s..end"}}],
    }
    return run(folder, {"edge": edge, "blue": APP, "green": APP}, ["edge"], **(settings | keys))


@pytest.mark.parametrize("name", CASES)
def test_the_simulated_proxy_loses_requests_in_these_cases(tmp_path, name):
    assert simulate(tmp_path, CASES[name]).verdict == ("fail" if CASES[name].fails else "pass")


@pytest.mark.slow
@pytest.mark.parametrize("name", sample(CASES, pinned=["Docker's TTL", "Caddy"]))
def test_the_real_proxy_loses_requests_in_these_cases(tmp_path, name):
    (program, files, *_), fails, change = CASES[name]
    if obstacle := find_obstacle(program):
        pytest.skip(obstacle)
    write_files(tmp_path / "conf", files)
    hosts = ["blue", "green", "tasks.blue"]
    assert bool(count_failures(tmp_path, program, hosts, **REAL_CHANGES[change])) == fails


@pytest.mark.parametrize(
    "server", ["include /srv/common.conf;", "resolver ${DNS};", "resolver 127.0.0.11 8.8.8.8;"]
)
def test_a_doubtful_resolver_leaves_a_run_undecided_until_the_calls_are_written(tmp_path, server):
    case = Case(look_up("blue", server), fails=False, change="none")
    result = simulate(tmp_path, case)
    assert result.verdict == "undecided"
    assert "applications: {edge: {calls: [blue]}}" in result.unmet_premises[-1].message
    assert simulate(tmp_path, case, applications={"edge": {"calls": ["blue"]}}).verdict == "pass"


def test_the_hint_for_a_cache_names_only_the_virtual_ip(tmp_path):
    result = simulate(tmp_path, CASES["Docker's TTL"])
    (hint,) = (remark.message for remark in result.remarks if remark.code == "startup-lookup")
    assert "keeps the addresses of tasks.blue for 600 s" in hint
    assert "virtual IP" in hint
    assert "resolver" not in hint
