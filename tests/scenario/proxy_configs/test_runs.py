"""Runs, checks and `init` use the guards and startup lookups that the readers find."""

import pytest

from simswarm.cli.app import run as run_command
from simswarm.scenario.entry_points import list_entry_flows
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.programs.reachability import find_unknown_hosts, find_unreachable_hosts
from simswarm.scenario.programs.services import Services
from tests.integration.traffic.deployments import (
    APP,
    HIDDEN,
    build_proxy,
    list_verdicts,
    run,
    write_scenario,
    write_stack,
)

GUARDED = {
    "caddy": "a.example {\nforward_auth login:80\nreverse_proxy api:80\n}\n"
    "b.example {\nreverse_proxy blog:80\n}\n",
    "nginx": "server { location = /auth { internal; proxy_pass http://login; }"
    "location / { auth_request /auth; proxy_pass http://api; } }"
    "server { location / { proxy_pass http://blog; } }",
}
NEEDED_TO_START = {
    "nginx": "upstream old { server login; }"
    "server { resolver 127.0.0.11 valid=5s;"
    "set $to tasks.api; location / { proxy_pass http://$to; } }",
    "haproxy": "backend a\n default-server init-addr libc resolvers docker\n"
    " server one tasks.api:80\n"
    "backend b\n server one login:80 resolvers docker init-addr last,libc\n",
}


def build_services(folder, program, text):
    edge = build_proxy(folder, [], program)
    (folder / "edge.conf").write_text(text)
    return {"edge": edge, "api": APP, "blog": APP, "login": APP}


@pytest.mark.parametrize("program", GUARDED)
def test_only_a_guarded_site_needs_its_guard(tmp_path, program):
    services = build_services(tmp_path, program, GUARDED[program])
    result = run(tmp_path, services, ["api", "blog", "edge"], stopped=["login"])
    assert list_verdicts(result) == ["fail", "pass", "fail"]


@pytest.mark.parametrize("program", GUARDED)
def test_clients_send_no_requests_to_a_guard(tmp_path, program):
    path = write_scenario(tmp_path, build_services(tmp_path, program, GUARDED[program]))
    flows = list_entry_flows(Services(load_scenario(path)), {})
    assert [flow["to"] for flow in flows] == ["api", "blog"]


@pytest.mark.parametrize("program", ["nginx", "caddy", "unused upstream"])
@pytest.mark.parametrize("find", [find_unreachable_hosts, find_unknown_hosts])
def test_a_host_that_the_proxy_cannot_resolve_is_reported_once(tmp_path, program, find):
    text = GUARDED.get(program, NEEDED_TO_START["nginx"])
    stack = build_services(tmp_path, program if program in GUARDED else "nginx", text)
    del stack["login"]
    if find is find_unreachable_hosts:
        stack["login"] = APP | {"networks": ["back"]}
    path = write_scenario(tmp_path, stack)
    write_stack(tmp_path, stack, networks={"back": {}})
    services = Services(load_scenario(path))
    assert [mention.host for mention in find(services.by_name["edge"], services)] == ["login"]


@pytest.mark.parametrize("program", NEEDED_TO_START)
def test_a_proxy_can_need_a_name_to_start_and_keep_no_address(tmp_path, program):
    services = build_services(tmp_path, program, NEEDED_TO_START[program])
    keys = {"applications": {"edge": {"resolve": "once"}}, "until": "40s"}
    expect = [{"availability": {"flow": "api", "failed_requests": 0, "during": "30s..40s"}}]

    def restart(name, **stopped):
        events = [{"at": "1s", "scale": {name: 0, **stopped}}, {"at": "10s", "scale": {name: 1}}]
        return run(tmp_path, services, ["api"], events=events, expect=expect, **keys)

    blocked = restart("edge", login=0)
    assert blocked.verdict == "fail"
    assert any("edge can't start while login" in remark.message for remark in blocked.remarks)
    assert restart("api").verdict == "pass"


def test_init_guesses_no_route_to_certbot(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_stack(tmp_path, {"edge": HIDDEN, "api": APP, "certbot": {"image": "certbot/certbot"}})
    assert run_command(["init", "stack.yml"]) == 0
    flows = load_scenario(tmp_path / "scenario.yaml").traffic
    assert [flow.service for flow in flows] == ["api"]
