"""A request to a site follows its route, or the run can't pass."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.integration.traffic.deployments import (
    APP,
    CONFIGS,
    HIDDEN,
    build_proxy,
    list_verdicts,
    run,
)
from tests.searches import scale_examples

TRAEFIK = {
    "image": "traefik:v3.6",
    "command": ["--providers.swarm"],
    "ports": ["80:80"],
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
    "deploy": {"placement": {"constraints": ["node.role == manager"]}},
}
SITES = ("api", "blog", "shop")


@pytest.mark.slow
@settings(max_examples=scale_examples(20), deadline=None)
@given(st.sampled_from(list(CONFIGS)), st.sets(st.sampled_from(SITES)), st.booleans())
def test_a_site_fails_exactly_if_its_own_backend_is_gone(tmp_path_factory, program, gone, is_once):
    folder = tmp_path_factory.mktemp("sites")
    services = {"edge": build_proxy(folder, SITES, program), **dict.fromkeys(SITES, APP)}
    applications = {"edge": {"resolve": "once" if is_once else "always"}}
    result = run(folder, services, [*SITES, "edge"], stopped=gone, applications=applications)
    expected = [site in gone for site in SITES] + [bool(gone)]
    assert list_verdicts(result) == ["fail" if is_gone else "pass" for is_gone in expected]


def test_a_proxy_behind_traefik_needs_its_upstreams(tmp_path):
    labels = ["traefik.http.services.edge.loadbalancer.server.port=80"]
    edge = build_proxy(tmp_path, ["api"]) | {"ports": [], "deploy": {"labels": labels}}
    result = run(
        tmp_path, {"traefik": TRAEFIK, "edge": edge, "api": APP}, ["edge"], stopped=["api"]
    )
    assert list_verdicts(result) == ["fail"]


@pytest.mark.parametrize("address", ["http://login:4181", "http://tasks.login/verify"])
def test_only_the_sites_that_use_forwardauth_need_its_service(tmp_path, address):
    services = {
        "traefik": TRAEFIK,
        "login": APP,
        "blog": build_site("blog", f"traefik.http.middlewares.sso.forwardauth.address={address}"),
        "admin": build_site("admin", "traefik.http.routers.admin.middlewares=sso"),
    }
    result = run(tmp_path, services, ["blog", "admin"], stopped=["login"])
    assert list_verdicts(result) == ["pass", "fail"]


def build_site(name, *labels):
    port = f"traefik.http.services.{name}.loadbalancer.server.port=80"
    rule = f"traefik.http.routers.{name}.rule=Host(`{name}.example`)"
    return APP | {"deploy": {"labels": [port, rule, *labels]}}


def test_a_site_fails_if_its_forwardauth_names_no_service(tmp_path):
    labels = (
        "traefik.http.routers.admin.middlewares=sso",
        "traefik.http.middlewares.sso.forwardauth.address=http://lgoin:4181",
    )
    services = {
        "traefik": TRAEFIK,
        "blog": build_site("blog"),
        "admin": build_site("admin", *labels),
    }
    assert list_verdicts(run(tmp_path, services, ["blog", "admin"])) == ["pass", "fail"]


def test_the_sites_of_an_entry_point_need_its_forwardauth_service(tmp_path):
    flags = [
        "--providers.swarm",
        "--entrypoints.open.address=:80",
        "--entrypoints.inner.address=:81",
        "--entrypoints.inner.http.middlewares=sso@swarm",
    ]
    sso = "traefik.http.middlewares.sso.forwardauth.address=http://login:4181"
    services = {
        "traefik": TRAEFIK | {"command": flags},
        "login": APP,
        "blog": build_site("blog", "traefik.http.routers.blog.entrypoints=open", sso),
        "admin": build_site("admin", "traefik.http.routers.admin.entrypoints=inner"),
        "wiki": build_site("wiki"),
    }
    result = run(tmp_path, services, ["blog", "admin", "wiki"], stopped=["login"])
    assert list_verdicts(result) == ["pass", "fail", "fail"]


def test_requests_that_end_at_a_proxy_with_unknown_routes_decide_nothing(tmp_path):
    result = run(tmp_path, {"edge": HIDDEN, "api": APP, "db": {"image": "postgres:16"}}, ["edge"])
    assert result.verdict == "undecided"
    (remark,) = (remark for remark in result.remarks if "routes aren't visible" in remark.message)
    assert "none reaches api; for each site, write a flow such as {to: api, through: edge}" in (
        remark.message
    )


@pytest.mark.parametrize(
    ("targets", "keys"),
    [
        ([{"to": "api", "through": "edge"}], {}),
        (["edge"], {"applications": {"edge": {"calls": []}}}),
        (["edge"], {"applications": {"edge": {"calls": ["api"]}}}),
        (["edge"], {"expect": [{"converged": {"within": "10s"}}]}),
    ],
)
def test_the_lines_that_the_message_names_decide_the_run(tmp_path, targets, keys):
    assert run(tmp_path, {"edge": HIDDEN, "api": APP}, targets, **keys).verdict == "pass"


@pytest.mark.parametrize("has_config", [False, True])
def test_an_nginx_that_only_serves_files_passes(tmp_path, has_config):
    edge = build_proxy(tmp_path, [])
    edge |= {} if has_config else {"volumes": []}
    assert run(tmp_path, {"edge": edge, "api": APP}, ["edge"], stopped=["api"]).verdict == "pass"


def list_hints(result):
    return [remark.message for remark in result.remarks if remark.code == "startup-lookup"]


@pytest.mark.parametrize(("program", "remedy"), [("nginx", "resolver"), ("haproxy", "init-addr")])
def test_the_hint_names_the_remedy_if_one_site_keeps_a_proxy_from_starting(
    tmp_path, program, remedy
):
    services = {"edge": build_proxy(tmp_path, SITES, program), **dict.fromkeys(SITES, APP)}
    events = [
        {"at": "1s", "scale": {"blog": 0, "edge": 0}},
        {"at": "10s", "scale": {"edge": 1}},
    ]
    keys = {
        "events": events,
        "until": "40s",
        "expect": [{"availability": {"flow": "api", "failed_requests": 0, "during": "30s..40s"}}],
    }
    result = run(tmp_path, services, ["api"], applications={"edge": {"resolve": "once"}}, **keys)
    (hint,) = list_hints(result)
    assert "edge can't start while blog" in hint
    assert remedy in hint
    assert run(tmp_path, services, ["api"], **keys).verdict == "pass"


def test_nginx_keeps_the_addresses_of_tasks(tmp_path):
    services = {"edge": build_proxy(tmp_path, ["tasks.api", "blog"]), "api": APP, "blog": APP}
    events = [{"at": "1s", "update": {"service": name, "force": True}} for name in ("api", "blog")]
    expect = [
        {"availability": {"flow": name, "failed_requests": 0, "during": "30s..40s"}}
        for name in ("api", "blog")
    ]
    result = run(tmp_path, services, ["api", "blog"], events=events, expect=expect, until="40s")
    assert list_verdicts(result) == ["fail", "pass"]
    assert "edge keeps the addresses that tasks.api had" in list_hints(result)[0]
