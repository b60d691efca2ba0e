"""The audit uses the routes in a proxy's configuration."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.experiments.probe import Probe
from tests.audits.audited import diagnose, diagnosed, run_only, subject_of
from tests.audits.checks.test_reachability import list_probes
from tests.audits.probed import run_experiments, set_up
from tests.audits.sites import TRAEFIK, build_backend, pin, read_rows
from tests.integration.traffic.deployments import build_proxy

APP = {"image": "app:1"}
SMALL = {"cluster": {"managers": 1, "workers": 1}}


def list_findings(report, check):
    return [entry.finding for entry in report.entries if entry.finding.check == check]


@pytest.mark.parametrize("resolve", ["always", "once"])
@pytest.mark.parametrize("is_declared", [False, True])
def test_an_upstream_on_another_network_is_unreachable(tmp_path, resolve, is_declared):
    edge = build_proxy(tmp_path, [] if is_declared else ["api"]) | {"networks": ["front"]}
    traffic = [{"to": "api", "through": "edge", "rate": "1/s"}] if is_declared else []
    services = {"edge": edge, "api": APP | {"networks": ["back"]}}
    setup = set_up(tmp_path, services, traffic=traffic, applications={"edge": {"resolve": resolve}})
    (finding,) = run_experiments(setup, list_probes(setup))
    assert (finding.check, finding.message) == (
        "unreachable",
        "edge can't reach api, so every call fails",
    )


@pytest.mark.parametrize(("host", "is_kept"), [("tasks.api", True), ("api", False)])
def test_a_deploy_takes_a_site_down_if_nginx_keeps_its_addresses(tmp_path, host, is_kept):
    report = diagnosed(tmp_path, {"edge": build_proxy(tmp_path, [host]), "api": APP}, **SMALL)
    findings = list_findings(report, "deploy-loses-requests")
    assert any(finding.severity == "outage" for finding in findings) == is_kept
    expected = "until you step in" if is_kept else "3 s"
    assert read_rows(report)["api"].deploy == expected


@pytest.mark.parametrize(
    ("hosts", "backend", "named"),
    [(["apy"], "api", "apy"), (["api", "blog"], "api", "blog"), (["api"], "app", "api")],
)
@run_only(Probe)
def test_a_change_that_cuts_a_site_off_fails_the_comparison(tmp_path, hosts, backend, named):
    def read(version, hosts, backend):
        (folder := tmp_path / version).mkdir()
        return subject_of(folder, {"edge": build_proxy(folder, hosts), backend: APP}, **SMALL)

    report = diagnose(read("new", hosts, backend), against=read("old", ["api"], "api"))
    findings = {finding.message: finding for finding in list_findings(report, "unreachable")}
    cause = f"edge can't reach {named}, so every call fails"
    effects = [] if backend in hosts else [f"no proxy has a route to {backend} any more"]
    assert sorted(findings) == [cause, *effects]
    assert simswarm.run(findings[cause].scenario).verdict == "fail"


def test_guessed_routes_are_assumptions(tmp_path):
    services = {"edge": {"image": "acme/nginx:1", "ports": ["80:80"]}, "api": APP}
    report = diagnosed(tmp_path, services, **SMALL)
    assert report.profiles["api"].route.path == ("edge", "api")
    assert any("assumed that edge passes requests to api" in line for line in report.caveats)


@run_only(Crash)
def test_a_site_is_down_with_its_forwardauth_service(tmp_path):
    labels = (
        "traefik.http.routers.admin.rule=Host(`admin.example`)",
        "traefik.http.routers.admin.middlewares=sso",
        "traefik.http.middlewares.sso.forwardauth.address=http://login:4181",
    )
    edge = TRAEFIK | {"deploy": {"placement": {"constraints": ["node.role == manager"]}}}
    services = {"edge": edge, "admin": build_backend("admin", *labels), "login": pin(APP, "w1")}
    report = diagnosed(tmp_path, services)
    row = read_rows(report)["admin"]
    assert (row.loss, row.cause) == ("until it returns", "login is down")
    assert report.profiles["login"].route.path == ("edge", "login")
