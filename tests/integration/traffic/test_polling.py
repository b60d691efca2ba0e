"""Traefik finds its backends by the rules of its Swarm provider, and `check` warns about them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as cli
from simswarm.live.container_support import check_container_support
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.inference import infer_applications
from simswarm.scenario.programs.traefik.constraints import matches_constraints
from tests.integration.traffic.traefik import (
    NAMED,
    PORT,
    SOCKET,
    SWARM,
    app,
    build,
    flags,
    load,
    on,
    portless_app,
)
from tests.paths import DATA

REPORT = DATA / "applications" / "proxy-picks-the-wrong-network.yaml"
V2 = {"image": "traefik:v2.11", "command": ["--providers.docker.swarmMode=true"]}
RULE = "traefik.http.routers.app.rule=Path(`/`)"


def measure(scenario: Scenario) -> str:
    """Return how many requests fail: `none`, `some` or `all`."""
    (flow,) = play(scenario).result["traffic"]
    assert flow["requests"] > 10
    failed = flow["failed"]
    return "none" if not failed else "all" if failed >= flow["requests"] - 2 else "some"


def check(data: dict[str, Any], folder: Path, capsys: pytest.CaptureFixture[str]) -> str:
    (folder / "file.yaml").write_text(json.dumps(data, indent=1))
    cli(["check", str(folder / "file.yaml")])
    return "".join(capsys.readouterr())


def list_codes(output: str) -> str:
    return " ".join(code for code in ("W240", "W241", "W242", "W243") if code in output)


CASES = {
    "no network named": ({}, app(), "some", "W240"),
    "label": ({}, app(NAMED), "none", ""),
    "older label": ({}, app("traefik.docker.network=front"), "none", ""),
    "both labels": ({}, app(NAMED, "traefik.docker.network=front"), "all", "W243"),
    "flag": (flags(f"{SWARM}.network=front"), app(), "none", ""),
    "label over flag": (flags(f"{SWARM}.network=back"), app(NAMED), "none", ""),
    "variable": (
        {"command": [], "environment": ["TRAEFIK_PROVIDERS_SWARM_NETWORK=front"]},
        app(),
        "none",
        "",
    ),
    "variable and flags": (
        {"environment": ["TRAEFIK_PROVIDERS_SWARM_NETWORK=front"]},
        app(),
        "some",
        "W240",
    ),
    "unknown network": ({}, app("traefik.swarm.network=frnt"), "some", "W241"),
    "foreign network": ({}, app("traefik.swarm.network=a_back"), "all", "W241"),
    "prefixed network": ({"networks": ["back"]}, app("traefik.swarm.network=a_back"), "none", ""),
    "missing prefix": ({"networks": ["back"]}, app("traefik.swarm.network=back"), "some", "W241"),
    "missing prefix in the flag": (
        {"networks": ["back"], **flags(f"{SWARM}.network=back")},
        app(),
        "some",
        "W241",
    ),
    "missing prefix, one network": (
        {"networks": ["back"]},
        app("traefik.swarm.network=back") | {"networks": ["back"]},
        "none",
        "",
    ),
    "all networks shared": ({"networks": ["front", "back"]}, app(), "none", ""),
    "one network": ({}, app() | {"networks": ["front"]}, "none", ""),
    "no shared network": ({}, app() | {"networks": ["back"]}, "all", "W241"),
    "ingress": ({}, app() | {"networks": ["front"], "ports": ["81:80"]}, "some", "W240"),
    "version 2": (V2, app("traefik.docker.network=front"), "none", ""),
    "version 2, new label": (V2, app(NAMED), "some", "W240"),
    "version 3.1, new label": ({"image": "traefik:v3.1"}, app(NAMED), "some", "W240"),
    "version 3.2, new label": ({"image": "traefik:v3.2"}, app(NAMED), "none", ""),
    "version 3, swarmMode": (V2 | {"image": "traefik:3"}, app(), "all", "W243"),
    "no swarm provider": ({"command": ["--providers.docker"]}, app(NAMED), "all", "W243"),
    "virtual IP": ({}, app(NAMED, "traefik.swarm.lbswarm=true"), "none", ""),
    "any virtual IP": ({}, app("traefik.swarm.lbswarm=true"), "some", "W240"),
    "no virtual IP": ({}, app("traefik.swarm.lbswarm=true", endpoint_mode="dnsrr"), "all", "W243"),
    "worker": (on("worker"), app(NAMED), "all", "W242"),
    "worker, remote": (on("worker") | flags(f"{SWARM}.endpoint=tcp://m:1"), app(NAMED), "none", ""),
    "container labels": ({}, {"labels": ["traefik.enable=true", NAMED]}, "all", "W243"),
    "not enabled": (
        flags(f"{SWARM}.exposedByDefault=false"),
        {"deploy": {"labels": [NAMED, RULE, PORT]}},
        "all",
        "W243",
    ),
    "router and port": ({}, app(NAMED, RULE), "none", ""),
    "router without port": ({}, portless_app(NAMED, RULE), "all", "W243"),
    "neither router nor port": ({}, portless_app(NAMED), "all", "W243"),
    "constraint met": (flags(f"{SWARM}.constraints=Label(`a`,`b`)"), app(NAMED, "a=b"), "none", ""),
    "constraint not met": (flags(f"{SWARM}.constraints=Label(`a`,`b`)"), app(NAMED), "all", ""),
    "file provider": (flags("--providers.file.directory=/d"), {}, "none", ""),
    "unreadable file": ({"volumes": ["/t.yml:/etc/traefik/traefik.yml"]}, app(), "none", "W240"),
}


@pytest.mark.parametrize("case", CASES)
@pytest.mark.slow
def test_requests_and_warnings_follow_the_providers_rules(
    case: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    proxy, backend, failures, codes = CASES[case]
    data = build(proxy, backend)
    data["cluster"] |= {"engine": "28"}  # 29 refuses the older releases of Traefik
    assert (measure(load(data)), list_codes(check(data, tmp_path, capsys))) == (failures, codes)


@pytest.mark.slow
def test_the_reported_stack_loses_requests_only_without_the_label() -> None:
    unnamed, named = play(load_scenario(REPORT.read_text(), runnable=True)).result["traffic"]
    assert (unnamed["failed"] > 0, named["failed"]) == (True, 0)


@pytest.mark.parametrize(("role", "failures"), [("manager", "none"), ("worker", "all")])
def test_a_socket_proxy_must_run_on_a_manager(role: str, failures: str) -> None:
    socket_proxy = {"image": "socket:1", "volumes": SOCKET, "networks": ["front"], **on(role)}
    proxy = on("worker") | flags(f"{SWARM}.endpoint=tcp://api:2375") | {"volumes": []}
    assert measure(load(build(proxy, app(NAMED), services={"api": socket_proxy}))) == failures


@pytest.mark.slow
@pytest.mark.parametrize(
    ("host", "events", "verdict"),
    [
        ("m2", [], "pass"),
        ("m3", [{"at": "0s", "crash": "m2"}], "pass"),
        ("M2", [{"at": "0s", "crash": "m2"}], "fail"),
        ("10.20.0.12", [{"at": "0s", "crash": "m2"}], "fail"),
        ("m2", [{"at": "0s", "partition": [["m2"]]}], "fail"),
    ],
)
def test_an_endpoint_that_names_a_node_asks_that_node(
    host: str, events: list[dict[str, Any]], verdict: str
) -> None:
    place = {"placement": {"constraints": ["node.hostname == w1"]}}
    command = [SWARM, f"{SWARM}.endpoint=tcp://{host}:2375", f"{SWARM}.refreshSeconds=2"]
    proxy = {"image": "traefik:v3.6", "command": command, "ports": ["80:80"], "deploy": place}
    backend = {"image": "app:1", "deploy": place | {"labels": [PORT]}}
    flow = {"to": "app", "through": "proxy", "rate": "1/s", "entry": ["w1"], "timeout": "2s"}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 3, "workers": 1},
        "stack": {"services": {"proxy": proxy, "app": backend}},
        "traffic": [flow],
        "events": [*events, {"at": "15s", "update": {"service": "app", "force": True}}],
        "until": "40s",
        "expect": [
            {"availability": {"service": "app", "failed_requests": 0, "during": "30s..35s"}}
        ],
    }
    assert play(load(scenario)).verdict == verdict


@pytest.mark.parametrize(
    ("proxy", "applications", "failures", "codes"),
    [
        ({}, {}, "all", "W242"),
        ({}, {"traefik": {"resolve": "1s"}}, "none", ""),
        ({"command": []}, {}, "none", ""),
        ({"volumes": ["/srv/api.sock:/run/docker.sock"]}, {}, "none", ""),
        (flags(f"{SWARM}.endpoint=tcp://m1:2375"), {}, "none", ""),
    ],
)
@pytest.mark.slow
def test_traefik_needs_a_socket_or_an_endpoint(
    proxy: dict[str, Any],
    applications: dict[str, Any],
    failures: str,
    codes: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    data = build({"volumes": [], **proxy}, app(NAMED), applications=applications)
    assert (measure(load(data)), list_codes(check(data, tmp_path, capsys))) == (failures, codes)


OLD = {"image": "traefik:v3.6.0"}
ON_CONTAINER = {"labels": ["traefik.enable=true", PORT], **on("manager")}
API_CASES = {
    "2.10": ("29.3", V2 | {"image": "traefik:v2.10"}, None, True),
    "2.11.30": ("29", V2 | {"image": "traefik:2.11.30"}, None, True),
    "3.5": ("29.0", {"image": "traefik:v3.5"}, None, True),
    "3.6.0": ("29", OLD, None, True),
    "invisible settings": ("29", OLD | {"command": []}, None, True),
    "endpoint": ("29", OLD | flags(f"{SWARM}.endpoint=tcp://m1:2375"), None, True),
    "containers": ("29", OLD | {"command": ["--providers.docker"]}, ON_CONTAINER, True),
    "Engine 28": ("28", OLD, None, False),
    "2.11.31": ("29", V2 | {"image": "traefik:v2.11.31"}, None, False),
    "2.11": ("29", V2, None, False),
    "3.6.1": ("29", {"image": "traefik:v3.6.1"}, None, False),
    "3": ("29", {}, None, False),
    "latest": ("29", {"image": "traefik"}, None, False),
    "file provider": ("29", OLD | {"command": ["--providers.file.directory=/routes"]}, {}, False),
    "no sign of a provider": ("29", OLD | {"command": []}, {}, False),
}


@pytest.mark.parametrize(
    ("engine", "proxy", "backend", "is_refused"), API_CASES.values(), ids=API_CASES
)
@pytest.mark.slow
def test_engine_29_refuses_the_api_version_of_old_traefik(
    engine: str,
    proxy: dict[str, Any],
    backend: dict[str, Any] | None,
    is_refused: bool,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    backend = app("traefik.docker.network=front") if backend is None else backend
    data = build(proxy, backend, applications={})
    data["cluster"]["engine"] = engine
    expected = ("all", "W242") if is_refused else ("none", "")
    assert (measure(load(data)), list_codes(check(data, tmp_path, capsys))) == expected


def test_resolve_does_not_make_the_engine_accept_old_traefik() -> None:
    data = build(OLD, app(NAMED))
    data["cluster"]["engine"] = "29"
    assert measure(load(data)) == "all"


def test_a_run_warns_about_a_mistake_that_it_tolerates() -> None:
    proxy = flags(f"{SWARM}.endpoint=tcp://sokc:2375") | {"volumes": []}
    result = play(load(build(proxy, app(NAMED), applications={}))).result
    assert any("endpoint names 'sokc'" in warning for warning in result["warnings"])


def test_a_run_warns_about_a_missing_socket() -> None:
    result = play(load(build({"volumes": []}, app(NAMED), applications={}))).result
    assert any("'traefik' can't reach Docker" in warning for warning in result["warnings"])


@pytest.mark.parametrize(
    ("host", "is_reported"),
    [("sokc", True), ("tasks.sokc", True), ("sock", False), ("a_sock", False), ("sokc.lan", False)],
)
def test_check_warns_about_a_misspelled_endpoint(
    host: str, is_reported: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    sock = {"image": "socket:1", "volumes": SOCKET, "networks": ["front"], **on("manager")}
    proxy = flags(f"{SWARM}.endpoint=tcp://{host}:2375") | {"volumes": []}
    data = build(proxy, app(NAMED), services={"sock": sock}, applications={})
    output = check(data, tmp_path, capsys)
    assert ("W242" in output, "did you mean 'sock'?" in output) == (is_reported, is_reported)


@pytest.mark.parametrize(
    ("resolve", "proxy", "failures"),
    [
        ({"network": "front"}, {}, "none"),
        ({"network": "back"}, {"networks": ["back"], **flags(f"{SWARM}.network=back")}, "none"),
        ({"network": "any", "every": "1s"}, flags(f"{SWARM}.network=front"), "some"),
        ({"network": "front", "asks": "managers"}, on("worker"), "none"),
        ({"asks": "socket"}, {"image": "lb:1", "command": [], **on("worker")}, "all"),
        ("always", on("worker"), "none"),
    ],
)
@pytest.mark.slow
def test_resolve_overrides_what_is_inferred(
    resolve: object, proxy: dict[str, Any], failures: str
) -> None:
    scenario = load(build(proxy, app(), applications={"traefik": {"resolve": resolve}}))
    assert measure(load_locked(format_locked_scenario(scenario))) == failures


@pytest.mark.slow
@pytest.mark.parametrize("is_updated", [False, True])
def test_traefik_keeps_its_last_routes_on_a_demoted_node(is_updated: bool) -> None:
    proxy = {"deploy": {"placement": {"constraints": ["node.hostname == m1"]}}}
    events = [{"at": "1s", "docker": "node demote m1"}]
    if is_updated:
        events.append({"at": "20s", "docker": "service scale app=1"})
    data = build(proxy, app(NAMED), cluster={"managers": 3}, events=events, until="60s")
    (flow,) = play(load(data)).result["traffic"]
    # Half of the 80 requests after the update go to the task that no longer exists.
    assert flow["failed"] > 30 if is_updated else flow["failed"] == 0


@pytest.mark.slow
def test_a_redeployed_traefik_uses_its_new_flags() -> None:
    fixed = build(flags(f"{SWARM}.network=front"), app())["stack"]
    data = build(flags(f"{SWARM}.network=a_back"), app(), events=[{"at": "5s", "deploy": fixed}])
    assert measure(load(data | {"until": "40s"})) == "some"


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("traefik.yml", "providers: {swarm: {network: back, refreshSeconds: 5}}"),
        ("traefik.toml", '[providers.swarm]\nnetwork = "back"\nrefreshSeconds = "5s"'),
    ],
)
def test_a_config_replaces_the_flags(name: str, text: str, tmp_path: Path) -> None:
    (tmp_path / name).write_text(text)
    proxy = {"configs": [{"source": "static", "target": f"/etc/traefik/{name}"}]}
    data = build(proxy, app(), applications={}, stack={"configs": {"static": {"file": name}}})
    (tmp_path / "scenario.yaml").write_text(json.dumps(data))
    scenario = load_scenario(tmp_path / "scenario.yaml")
    for loaded in (scenario, load_locked(format_locked_scenario(scenario))):
        (assumption,) = infer_applications(loaded).assumptions
        assert assumption.value == "{every: 5s, network: back, asks: socket}"


def test_the_default_cluster_puts_the_label_of_traefiks_constraint_on_a_manager() -> None:
    data = build(
        {"deploy": {"placement": {"constraints": ["node.labels.certs == true"]}}}, app(NAMED)
    )
    del data["cluster"]
    assert measure(load(data)) == "none"


@pytest.mark.parametrize(
    ("resolve", "expected"),
    [
        ({"network": "frnt"}, ("E183", "did you mean 'front'?")),
        ({"every": "once", "asks": "socket"}, ("E125", "set 'every' to a duration")),
        ({"asks": "sockets"}, ("E104", "socket")),
    ],
)
def test_an_invalid_resolve_is_an_error_with_a_hint(
    resolve: object, expected: tuple[str, str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    output = check(
        build({}, app(), applications={"traefik": {"resolve": resolve}}), tmp_path, capsys
    )
    assert all(text in output for text in expected)


@pytest.mark.parametrize(
    ("proxy", "backend", "codes"),
    [
        ({}, app(NAMED), ""),
        ({}, portless_app() | {"networks": ["front"]}, "W243"),
        ({}, app(NAMED, "traefik.swarm.lbswam=true"), "W243"),
        ({"volumes": []}, app(NAMED), "W242"),
        (flags(f"{SWARM}.endpoint=tcp://elsewhere:2375"), app(NAMED), ""),
        ({"deploy": {}}, app(NAMED), "W242"),
        ({"networks": ["back"]}, app("traefik.swarm.network=back"), "W241"),  # no prefix
        ({"networks": ["back"]}, app("traefik.swarm.network=shop_back"), ""),
        ({"image": "other:1", "command": []}, app(), "W240"),  # Traefik is in another stack
    ],
)
def test_check_warns_about_plain_stack_files(
    proxy: dict[str, Any],
    backend: dict[str, Any],
    codes: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    stack = build(proxy, backend)["stack"] | {"version": "3.9"}
    assert list_codes(check(stack, tmp_path, capsys)) == codes


@pytest.mark.parametrize(("backend", "is_rejected"), [(app(), True), (app(NAMED), False)])
def test_a_live_run_rejects_a_random_network(backend: dict[str, Any], is_rejected: bool) -> None:
    codes = [code for code, *_ in check_container_support(load(build({}, backend)), None)]
    assert ("E402" in codes) == is_rejected


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ('Label("a", "1") && !Label(`b`, `2`)', False),
        ("Label(`a`, `1`) || Label(`a`, `2`) && Label(`b`, `3`)", True),
        ("(Label(`a`, `1`) || Label(`a`, `2`)) && Label(`b`, `3`)", False),
        ("LabelRegex(`b`, `^[3-9]`)", False),
        ("Label(`a`", True),
    ],
)
def test_constraints_combine_label_tests(expression: str, expected: bool) -> None:
    assert matches_constraints(expression, {"a": "1", "b": "2"}) == expected


@pytest.mark.slow
def test_any_polling_proxy_takes_addresses_on_the_network_that_resolve_names():
    scenario = """simswarm: 1
seed: 1
begin: converged
until: 10s
cluster: {managers: 1, workers: 1}
stack:
  networks: {front: {}, back: {}}
  services:
    proxy: {image: "proxy:1", ports: ["80:80"], networks: [front]}
    web: {image: "web:1", networks: [front, back], deploy: {replicas: 2}}
applications: {proxy: {resolve: {every: 1s, network: front}}}
traffic: [{to: web, through: proxy, rate: 5/s, timeout: 500ms}]
"""
    assert measure(load_locked(scenario)) == "none"


@pytest.mark.parametrize("is_deployed_later", [False, True])
def test_a_written_password_hides_no_warning(
    is_deployed_later: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    data = build({}, app() | {"environment": {"DB_PASSWORD": "tulip-7"}})
    if is_deployed_later:
        data["events"] = [{"at": "1s", "deploy": data["stack"]}]
        data["stack"] = {"services": {"other": {"image": "other:1"}}}
    assert list_codes(check(data, tmp_path, capsys)) == "W240"
    assert any("at random" in warning for warning in load(data).origin.warnings)


@pytest.mark.parametrize(
    ("proxy_flags", "blog_labels", "verdict"),
    [
        ((), ["traefik.swarm.network=shop_back"], "pass"),
        ((), ["traefik.swarm.network=shops_back"], "undecided"),
        ((f"{SWARM}.network=shop_back",), [], "pass"),
        ((f"{SWARM}.network=shops_back",), [], "undecided"),
    ],
)
def test_an_unnamed_stack_cannot_have_two_prefixes(
    proxy_flags: tuple[str, ...], blog_labels: list[str], verdict: str
) -> None:
    port = "traefik.http.services.blog.loadbalancer.server.port=80"
    blog = {"image": "blog:1", "networks": ["back", "front"], **portless_app(port, *blog_labels)}
    data = build(
        {"networks": ["back"], **flags(*proxy_flags)},
        app("traefik.swarm.network=shop_back"),
        services={"blog": blog},
        traffic=[{"to": name, "through": "traefik", "rate": "2/s"} for name in ("app", "blog")],
        expect=[{"availability": {"service": "blog", "failed_requests": 0}}],
    )
    result = play(load(data)).result
    assert result["verdict"] == verdict
    assert ("'shops' for blog" in str(result["unmet_premises"])) == (verdict == "undecided")


@pytest.mark.parametrize(("prefix", "verdict"), [("shop", "pass"), ("shops", "undecided")])
@pytest.mark.parametrize("changed", ["label", "flag"])
def test_a_later_deploy_cannot_give_an_unnamed_stack_another_prefix(
    changed: str, prefix: str, verdict: str
) -> None:
    def build_version(name: str, image: str) -> dict[str, Any]:
        own = [f"{SWARM}.network={name}_back"] if changed == "flag" else []
        labels = [f"traefik.swarm.network={name}_back"] if changed == "label" else []
        return build({"networks": ["back"], **flags(*own)}, app(*labels) | {"image": image})

    data = build_version("shop", "app:1") | {
        "events": [{"at": "1s", "deploy": build_version(prefix, "app:2")["stack"]}],
        "until": "60s",
        "expect": [{"running": {"service": "app", "at_least": 1, "during": "end"}}],
    }
    result = play(load(data)).result
    assert result["verdict"] == verdict
    assert ("'shops' for app" in str(result["unmet_premises"])) == (verdict == "undecided")
