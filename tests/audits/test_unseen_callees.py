"""A host that names no service, or that is only guessed, lets no broken site pass."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.checks.host_names import describe_foreign_hosts
from simswarm.audits.checks.probes import list_probes
from simswarm.audits.checks.reachability import describe_doubtful_routes
from simswarm.audits.comparison import compare_versions
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.experiments.transition import plan_transition
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.results import prepare_results
from simswarm.audits.services.sites import describe_sites
from tests.audits.probed import run_experiments, with_baseline
from tests.audits.sites import TRAEFIK, build_backend
from tests.integration.traffic.deployments import build_proxy, write_stack

FRONT = {"networks": ["front"]}
BACK = {"networks": ["back"]}
BOTH = {"networks": ["front", "back"]}
APP = {"image": "app:1"}
LOGIN = {"image": "login:1"}
DB = {"image": "postgres:16"} | BACK
SHOP = {"image": "shop:1", "ports": ["80:80"], "environment": {"DATABASE_URL": "${DATABASE_URL}"}}
HIDDEN = {"image": "nginx:1.27", "ports": ["80:80"], "volumes": ["/srv/edge:/etc/nginx:ro"]} | FRONT
EXTERNAL = {"external": True}


def read(folder, services, front=None):
    folder.mkdir(exist_ok=True)
    path = write_stack(folder, services, networks={"front": front or {}, "back": {}})
    return read_audit_input([path], InputOptions())


def list_name_probes(setup):
    probes = list_probes(with_baseline(setup))
    return [probe for probe in probes if probe.weakness.check == "unreachable"]


def build_guarded_site(host):
    labels = (
        "traefik.http.routers.admin.rule=Host(`admin.example`)",
        "traefik.http.routers.admin.middlewares=sso",
        f"traefik.http.middlewares.sso.forwardauth.address=http://{host}:4181",
    )
    return {"edge": TRAEFIK | FRONT, "admin": build_backend("admin", *labels) | FRONT}


def build_site(folder, kind, host):
    if kind == "guard":
        return build_guarded_site(host) | {"login": LOGIN | FRONT}
    return {"edge": build_proxy(folder, [host]) | FRONT, "login": LOGIN | FRONT}


def list_deploy_messages(old, new):
    """Return the `unreachable` findings of a deploy, and verify that their scenarios fail."""
    names = [[spec.name for spec in version.scenario.services] for version in (old, new)]
    transition = plan_transition(old, new, *names)
    deploy = transition, observe(transition.build_job())
    comparison = compare_versions(prepare_results(old), prepare_results(new), deploy)
    findings = [item for item in comparison.deploy_findings.values() if item.check == "unreachable"]
    assert all(simswarm.run(finding.scenario).verdict == "fail" for finding in findings)
    return [finding.message for finding in findings]


@pytest.mark.parametrize("kind", ["guard", "upstream"])
def test_a_proxys_host_that_no_stack_can_provide_is_unreachable(tmp_path, kind):
    setup = build_setup(read(tmp_path, build_site(tmp_path, kind, "lgoin")))
    (finding,) = run_experiments(setup, list_name_probes(setup))
    assert finding.message == "edge can't reach lgoin, so every call fails"
    assert list(describe_doubtful_routes(setup, ["edge"])) == []


@pytest.mark.parametrize("kind", ["guard", "upstream"])
@pytest.mark.parametrize("front", [EXTERNAL, {"name": "proxy"}, {"attachable": True}])
def test_a_host_that_another_stack_may_provide_is_named_in_a_note(tmp_path, kind, front):
    setup = build_setup(read(tmp_path, build_site(tmp_path, kind, "wiki"), front))
    assert list_name_probes(setup) == []
    (note,) = (*describe_foreign_hosts(setup, []), *describe_doubtful_routes(setup, []))
    assert note.startswith("assumed that another stack has a service wiki")


@pytest.mark.parametrize("kind", ["guard", "upstream"])
def test_a_service_that_the_audit_leaves_out_is_no_unknown_host(tmp_path, kind):
    audit_input = read(tmp_path, build_site(tmp_path, kind, "login"))
    assert list_name_probes(build_setup(audit_input.without_services(["login"]))) == []


@pytest.mark.parametrize("host", ["sso.example.com", "localhost", "10.0.0.5", "${SSO_HOST}"])
def test_a_guard_that_needs_no_service_is_no_unknown_host(tmp_path, host):
    assert list_name_probes(build_setup(read(tmp_path, build_guarded_site(host)))) == []


def test_a_guard_on_another_network_is_unreachable(tmp_path):
    setup = build_setup(read(tmp_path, build_guarded_site("login") | {"login": LOGIN | BACK}))
    (finding,) = run_experiments(setup, list_name_probes(setup))
    assert finding.message == "edge can't reach login, so every call fails"


@pytest.mark.parametrize(("host", "service"), [("login", "sso"), ("lgoin", "login")])
def test_a_deploy_that_loses_a_guard_fails_on_an_external_network_too(tmp_path, host, service):
    old = read(tmp_path / "old", build_guarded_site("login") | {"login": LOGIN | FRONT}, EXTERNAL)
    new = read(tmp_path / "new", build_guarded_site(host) | {service: LOGIN | FRONT}, EXTERNAL)
    assert list_deploy_messages(old, new) == [f"edge can't reach {host}, so every call fails"]


def test_the_callee_of_an_empty_address_is_a_stated_part_of_the_site(tmp_path):
    setup = build_setup(read(tmp_path, {"shop": SHOP | BOTH, "db": DB}))
    sites = describe_sites(setup.site_plan, setup.audit_input)
    assert sites["shop"].required == ("shop", "db")
    (note,) = describe_doubtful_routes(setup, [])
    assert note.startswith("assumed that shop calls db, because ${DATABASE_URL} has no value")


@pytest.mark.parametrize(
    ("shop", "expected"),
    [
        (SHOP | FRONT, ["shop can't reach db, so every call fails"]),
        (SHOP | BACK, []),
        (SHOP | FRONT | {"environment": {}}, []),
    ],
)
def test_a_deploy_must_not_cut_off_the_callee_of_an_empty_address(tmp_path, shop, expected):
    old = read(tmp_path / "old", {"shop": SHOP | BOTH, "db": DB})
    new = read(tmp_path / "new", {"shop": shop, "db": DB})
    assert list_deploy_messages(old, new) == expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"blog": APP | BACK}, ["edge can't reach blog, so every call fails"]),
        ({"blog": APP | BOTH}, []),
        ({}, []),
    ],
)
def test_a_deploy_must_not_cut_off_a_guessed_site(tmp_path, changes, expected):
    old = read(tmp_path / "old", {"edge": HIDDEN, "blog": APP | FRONT})
    new = read(tmp_path / "new", {"edge": HIDDEN, **changes})
    assert list_deploy_messages(old, new) == expected
