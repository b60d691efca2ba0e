"""An audit calls its guesses so, follows nginx's `resolver`, and notices a lost call or route."""

import pytest
import yaml

import simswarm
from simswarm.audits.checks.probes import list_probes
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from tests.audits.audited import diagnose, diagnosed, run_only
from tests.audits.probed import run_experiments, set_up, with_baseline
from tests.audits.test_proxy_routes import APP, SMALL, list_findings
from tests.integration.traffic.deployments import (
    DB,
    SHOP,
    build_proxy,
    build_traefik,
    calling,
    write_stack,
)
from tests.integration.traffic.test_unknown_needs import pin

pytestmark = pytest.mark.slow
ONE_NODE = {"cluster": {"managers": 1, "workers": 0}}


@run_only(Crash)
def test_a_guess_is_in_the_table_and_changes_no_finding(tmp_path):
    services = {"shop": pin(SHOP, "m1"), "db": pin(DB, "w1")}
    guessed = diagnosed(tmp_path, services, **SMALL)
    declared = diagnosed(tmp_path, services, applications={"shop": {"calls": []}}, **SMALL)
    assert [finding.message for finding in guessed.findings] == [
        finding.message for finding in declared.findings
    ]
    causes = [turn["flows"]["shop"]["cause"]["service"] for turn in guessed.sites.turns]
    assert (causes, guessed.sites.sites["shop"].guessed) == (["shop", "db"], ("db",))
    assert declared.sites.sites["shop"].path == ("shop",)
    assert any("a guess: shop needs db" in caveat for caveat in guessed.caveats)


@pytest.mark.parametrize(
    ("resolver", "host", "expected"),
    [
        ("", "api", [("outage", "unreachable")]),
        ("resolver 127.0.0.11;", "api", []),
        ("resolver 127.0.0.11;", "tasks.api", [("outage", "deploy-loses-requests")]),
        ("resolver 127.0.0.11 valid=30s;", "tasks.api", [("blip", "deploy-loses-requests")]),
    ],
)
def test_the_resolver_of_nginx_is_audited(tmp_path, resolver, host, expected):
    edge = build_proxy(tmp_path, [])
    location = f"location / {{ proxy_pass http://{host}$request_uri; }}"
    (tmp_path / "edge.conf").write_text(f"server {{ {resolver} {location} }}")
    setup = with_baseline(set_up(tmp_path, {"edge": edge, "api": APP}, **ONE_NODE))
    probes = list_probes(setup)
    assert [(found.severity, found.check) for found in run_experiments(setup, probes)] == expected
    assert not any("resolver" in probe.fix_description for probe in probes if resolver)


def with_hosts(*hosts):
    return lambda folder: {"edge": build_proxy(folder, hosts), "wiki": APP, "blog": APP}


def with_search(host, **others):
    return lambda _: {"api": calling(host), **others}


def with_tunnel(networks, **keys):
    def build(folder):
        edge = build_proxy(folder, ["wiki"]) | {"ports": [], "networks": networks, **keys}
        tunnel = {"image": "cloudflare/cloudflared", "networks": ["front"]}
        return {"tunnel": tunnel, "edge": edge, "wiki": APP | {"networks": ["back"]}}

    return build


TRAEFIK = build_traefik("zip")
CHANGES = {
    "a typo": (with_search("search", search=APP), with_search("serach", search=APP), "api"),
    "an outside host": (
        with_search("search", search=APP),
        with_search("a.example", search=APP),
        None,
    ),
    "a removed service": (with_search("search", search=APP), with_search("elsewhere"), None),
    "a lost label": (lambda _: TRAEFIK, lambda _: TRAEFIK | {"wiki": APP}, "wiki"),
    "a lost label for another stack": (
        lambda _: {"wiki": TRAEFIK["wiki"]},
        lambda _: {"wiki": APP},
        "wiki",
    ),
    "a lost location": (with_hosts("wiki", "blog"), with_hosts("wiki"), "blog"),
    "a lost tunnel": (with_tunnel(["front", "back"]), with_tunnel(["back"]), "edge"),
    "a port for a tunnel": (
        with_tunnel(["front", "back"]),
        with_tunnel(["back"], ports=["80:80"]),
        None,
    ),
}


@pytest.mark.parametrize("name", CHANGES)
@run_only(Probe)
def test_a_call_or_route_must_not_go_while_its_target_stays(tmp_path, name):
    def read(version, build):
        (folder := tmp_path / version).mkdir()
        write_stack(folder, build(folder), networks={"front": {}, "back": {}})
        (folder / "on.yaml").write_text(yaml.safe_dump({"simswarm": 1, **ONE_NODE}))
        return read_audit_input([folder / "stack.yml"], InputOptions(on=folder / "on.yaml"))

    old, new, service = CHANGES[name]
    findings = list_findings(diagnose(read("new", new), against=read("old", old)), "unreachable")
    assert [finding.service for finding in findings] == ([service] if service else [])
    assert all(simswarm.run(finding.scenario).verdict == "fail" for finding in findings)
