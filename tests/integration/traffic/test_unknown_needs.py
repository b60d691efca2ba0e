"""A site doesn't pass on the outage of a service that it might need."""

import re
from itertools import pairwise

import pytest
import yaml
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.integration.traffic.deployments import (
    APP,
    CONFIGS,
    DB,
    SHOP,
    build_proxy,
    build_traefik,
    calling,
    list_verdicts,
    run,
)
from tests.searches import scale_examples

ONE_NODE = {"cluster": {"managers": 1, "workers": 0}, "until": "8s"}


def read_line(result):
    """Return the settings that the messages of a run's undecided expectations tell to write."""
    applications = {}
    for expectation in result.expectations:
        if line := re.search(r"if not, write (applications: \{.*\})", expectation.message):
            applications |= yaml.safe_load(line[1])["applications"]
    return {"applications": applications}


@pytest.mark.parametrize(
    ("others", "verdict"),
    [
        ({"db": DB}, "undecided"),
        ({"db": {"image": "redis:7"}}, "undecided"),
        ({"db": {"image": "acme/storage:1"}}, "undecided"),
        ({"db": DB, "backup": calling("db")}, "undecided"),
        ({"db": DB, "metrics": calling("db", image="acme/postgres-exporter")}, "undecided"),
        ({"db": DB, "tool": calling("db", image="adminer")}, "undecided"),
        ({"db": DB | {"ports": ["5432:5432"]}}, "undecided"),
        ({"db": DB, "blog": calling("db")}, "pass"),
        ({"db": DB | {"networks": ["host"]}}, "pass"),
    ],
)
def test_a_site_might_need_a_store_that_no_application_calls(tmp_path, others, verdict):
    services = {"shop": SHOP, **others}
    keys = {"stack": {"services": services, "networks": {"host": {"external": True}}}}
    if "networks" not in others["db"]:
        del keys["stack"]["networks"]
    result = run(tmp_path, services, ["shop"], stopped=["db"], **ONE_NODE, **keys)
    assert (result.verdict, list_verdicts(result)) == (verdict, [verdict])


@pytest.mark.parametrize(
    ("expectation", "verdict"),
    [
        ({"availability": {"service": "shop", "max_downtime": "5s"}}, "undecided"),
        ({"always": "flows.shop.failed_requests == 0"}, "undecided"),
        ({"availability": {"flow": "shop", "failed_requests": 0, "during": "0s..2s"}}, "pass"),
        ({"availability": {"service": "shop", "min": 1}}, "pass"),
    ],
)
def test_only_a_window_with_the_outage_and_requests_is_undecided(tmp_path, expectation, verdict):
    services = {"shop": SHOP, "db": DB}
    result = run(tmp_path, services, ["shop"], stopped=["db"], expect=[expectation], **ONE_NODE)
    assert result.verdict == verdict


def pin(service, node, replicas=1):
    placement = {"constraints": [f"node.hostname == {node}"]}
    return service | {"deploy": {"placement": placement, "replicas": replicas}}


@pytest.mark.parametrize(
    ("event", "limit", "verdict"),
    [
        ({"note": "nothing happens"}, {"failed_requests": 0}, "pass"),
        ({"crash": "w1"}, {"failed_requests": 0}, "undecided"),
        ({"freeze": "w1"}, {"failed_requests": 0}, "undecided"),
        ({"partition": [["w1"]]}, {"failed_requests": 0}, "undecided"),
        ({"remove": "cache"}, {"failed_requests": 0}, "undecided"),
        ({"scale": {"cache": 1}}, {"failed_requests": 0}, "undecided"),
        ({"scale": {"cache": 1}}, {"max_downtime": "2s"}, "pass"),
    ],
    ids=str,
)
def test_every_kind_of_outage_counts(tmp_path, event, limit, verdict):
    services = {"shop": pin(SHOP, "m1"), "cache": pin({"image": "memcached:1"}, "w1", replicas=2)}
    keys = {
        "events": [{"at": "2s", **event}],
        "expect": [{"availability": {"flow": "shop", **limit}}],
    }
    result = run(tmp_path, services, [{"to": "shop", "entry": "m1"}], until="8s", **keys)
    assert list_verdicts(result) == [verdict]


def test_the_printed_line_decides_the_run(tmp_path):
    services = {"shop": calling("api", ports=["80:80"]), "api": APP, "db": DB}
    undecided = run(tmp_path, services, ["shop"], stopped=["db"], **ONE_NODE)
    line = read_line(undecided)
    assert line == {"applications": {"shop": {"calls": ["api"]}, "api": {"calls": []}}}
    assert run(tmp_path, services, ["shop"], stopped=["db"], **ONE_NODE, **line).verdict == "pass"
    (other,) = re.findall(r"if it does, write (.*); if not", undecided.expectations[0].message)
    line = yaml.safe_load(other)
    assert run(tmp_path, services, ["shop"], stopped=["db"], **ONE_NODE, **line).verdict == "fail"


@pytest.mark.parametrize(
    ("program", "host", "keys", "verdict"),
    [
        ("nginx", "wikki", {}, "undecided"),
        ("haproxy", "wikki", {}, "undecided"),
        ("caddy", "wikki", {}, "pass"),
        ("nginx", "wiki.example.com", {}, "pass"),
        ("nginx", "m1", {}, "pass"),
        ("nginx", "nas", {"applications": {"edge": {"calls": ["wiki"]}}}, "undecided"),
    ],
)
def test_a_proxy_may_not_start_without_an_unknown_name(tmp_path, program, host, keys, verdict):
    services = {"edge": build_proxy(tmp_path, ["wiki", host], program), "wiki": APP}
    assert run(tmp_path, services, ["wiki"], **ONE_NODE, **keys).verdict == verdict


def test_an_extra_host_lets_a_proxy_start(tmp_path):
    edge = build_proxy(tmp_path, ["wiki", "nas"]) | {"extra_hosts": ["nas:192.0.2.1"]}
    assert run(tmp_path, {"edge": edge, "wiki": APP}, ["wiki"], **ONE_NODE).verdict == "pass"


@pytest.mark.parametrize(
    ("middleware", "verdict"), [("sso@file", "undecided"), ("both", "undecided"), ("zip", "pass")]
)
def test_a_middleware_from_a_file_may_be_a_guard(tmp_path, middleware, verdict):
    services = build_traefik(middleware) | {"gate": APP}
    assert run(tmp_path, services, ["wiki"], stopped=["gate"], **ONE_NODE).verdict == verdict


@pytest.mark.parametrize(("other", "verdict"), [("login", "undecided"), ("blog", "pass")])
def test_another_site_may_be_a_guard_only_if_it_suggests_sign_in(tmp_path, other, verdict):
    edge = build_proxy(tmp_path, ["wiki", other])
    edge["volumes"].append("/srv/more.conf:/etc/nginx/conf.d/more.conf")
    result = run(
        tmp_path, {"edge": edge, "wiki": APP, other: APP}, ["wiki", other], stopped=[other]
    )
    assert list_verdicts(result) == [verdict, "fail"]


def test_the_line_for_a_proxy_keeps_its_known_guards(tmp_path):
    edge = build_proxy(tmp_path, [], "caddy")
    site = ":80 {\nforward_auth gate:80\nreverse_proxy wiki:80\nimport /srv/more\n}\n"
    (tmp_path / "edge.conf").write_text(site)
    services = {"edge": edge, "wiki": APP, "gate": APP, "other": APP}
    line = read_line(run(tmp_path, services, ["wiki"], stopped=["other"], **ONE_NODE))
    for stopped, verdict in (("other", "pass"), ("gate", "fail")):
        result = run(tmp_path, services, ["wiki"], stopped=[stopped], **ONE_NODE, **line)
        assert result.verdict == verdict


# ── the law ──────────────────────────────────────────────────────────────────────────────────

GUARDED_SITE = {
    "nginx": (
        "server {{ include /etc/nginx/part.conf; location / {{ proxy_pass http://{}; }} }}",
        "auth_request /ask; location = /ask {{ internal; proxy_pass http://{}; }}",
    ),
    "caddy": (":80 {{\nimport /etc/caddy/part.conf\nreverse_proxy {}:80\n}}", "forward_auth {}:80"),
}
STORES = ["postgres:17", "mariadb:11", "mongo:8", "redis:7", "memcached:1", "acme/postgres:1"]


@st.composite
def hidden_needs(draw):
    """Draw a chain of applications, with a store or a guard whose place can be hidden."""
    return {
        "length": draw(st.integers(1, 3)),
        "caller": draw(st.integers(0, 2)),
        "program": draw(st.sampled_from([None, *GUARDED_SITE])),
        "store": draw(st.sampled_from([None, *STORES])),
        "name": draw(st.sampled_from(["sso", "data", "admin-db", "worker", "x1"])),
        "replicas": draw(st.integers(1, 2)),
        "has_backup": draw(st.booleans()),
        "is_addressed": draw(st.booleans()),
        "event": draw(st.sampled_from(["crash", "freeze", "partition", "scale", "update"])),
    }


def run_hidden_need(folder, case, *, is_hidden):
    name, program = case["name"], case["program"]
    is_guard = program is not None and case["store"] is None
    apps = [f"app{letter}" for letter in "abc"[: case["length"]]]
    services = {app: pin(APP, "m1") | {"environment": {}} for app in apps}
    for app, callee in pairwise(apps):
        services[app]["environment"]["API_URL"] = f"http://{callee}"
    image = "app:2" if is_guard else case["store"] or STORES[0]
    services[name] = pin({"image": image}, "w1", case["replicas"] if is_guard else 1)
    if not (is_guard or is_hidden):
        services[apps[case["caller"] % len(apps)]]["environment"]["DB_HOST"] = name
    if case["has_backup"]:
        services["backup"] = pin(calling(name), "m1")
    if program is None:
        services["appa"]["ports"] = ["80:80"]
    else:
        site, part = GUARDED_SITE[program]
        (folder / "site.conf").write_text(site.format("appa"))
        (folder / "part.conf").write_text(part.format(name) if is_guard else "")
        image, target = CONFIGS[program]
        source = "/srv/part.conf" if is_guard and is_hidden else "./part.conf"
        volumes = [f"./site.conf:{target}", f"{source}:/etc/{program}/part.conf"]
        services["edge"] = pin({"image": image, "ports": ["80:80"], "volumes": volumes}, "m1")
    action = {
        "partition": [["w1"]],
        "scale": {name: 0},
        "update": {"service": name, "force": True},
    }.get(case["event"], "w1")
    flow = {"to": "edge" if program and case["is_addressed"] else "appa", "entry": "m1"}
    return run(folder, services, [flow], events=[{"at": "2s", case["event"]: action}])


@pytest.mark.slow
@settings(max_examples=scale_examples(80), suppress_health_check=list(HealthCheck))
@given(hidden_needs())
def test_hiding_a_need_never_turns_a_failure_into_a_pass(tmp_path_factory, case):
    folder = tmp_path_factory.mktemp("stack")
    if run_hidden_need(folder, case, is_hidden=False).verdict == "fail":
        assert run_hidden_need(folder, case, is_hidden=True).verdict != "pass"
