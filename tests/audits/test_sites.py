"""The audit's first screen says what takes each site down, and agrees with `run`."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from statistics import median

import pytest

import simswarm
from simswarm.audits.experiments import site_outages
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.output.page.sections import Sections
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.summary import summarize
from simswarm.cli.app import run
from simswarm.report.site_table import count_seconds
from simswarm.runner.run_length import WorkLimitExceeded
from tests.audits.audited import audited, diagnosed, run_only
from tests.audits.sites import (
    APP,
    TRAEFIK,
    audit_sites,
    build_backend,
    pin,
    read_rows,
    run_sites,
    write_generated_stack,
)
from tests.integration.traffic.deployments import DB, SHOP, build_proxy, calling
from tests.searches import keep
from tools.pictures import ROOT, write_examples

pytestmark = pytest.mark.slow
SMALL = {"cluster": {"managers": 1, "workers": 2}}


def format_screen(report, width=None, **options):
    text = TextReport(report, summarize(report), None, width, **options)
    return "\n".join((*text.format_body(), *text.format_verdict()))


@pytest.mark.parametrize("number", keep(range(36), pinned=[8, 12, 19, 29]))
def test_the_audit_understates_no_loss_that_run_measures(tmp_path, number):
    write_generated_stack(tmp_path, number)
    rows, runs = audit_sites(tmp_path), run_sites(tmp_path)
    assert rows.keys() == runs.keys()
    for site, losses in runs.items():
        if any(loss["ended_by"] == "return" for loss in losses):
            assert rows[site].loss == "until it returns"
        else:
            figure = re.fullmatch(r"(?:up to )?(\d+) s", rows[site].loss)
            assert int(figure[1]) >= 0.7 * median(map(count_seconds, losses))


def test_the_report_of_the_tutorial_fits_one_screen(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    write_examples(ROOT / "docs/tutorial.md", tmp_path)
    assert run(["audit", "stack.yml", "-j", "1"]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) <= 28
    assert max(map(len, lines)) <= 120
    (scenario,) = tmp_path.glob(".simswarm/audit/*/sites.yaml")
    turns = simswarm.run(scenario).result["turns"]
    worst = max(count_seconds(turn["flows"]["web"]) for turn in turns)
    assert any(re.match(rf"web +its port +{worst:.0f} s ", line) for line in lines)


@pytest.fixture(scope="module")
def shared_labels(tmp_path_factory):
    """Audit two sites, one of which uses a middleware that the labels of the other define."""
    admin = build_backend("admin", "traefik.http.middlewares.zip.compress=true")
    blog = build_backend("blog", "traefik.http.routers.blog.middlewares=zip", replicas=2)
    services = {"edge": pin(TRAEFIK, "alpha"), "admin": pin(admin, "beta"), "blog": blog}
    nodes = {"m1": {"hostname": "alpha"}, "w1": {"hostname": "beta"}, "w2": {"hostname": "gamma"}}
    cluster = SMALL["cluster"] | {"nodes": nodes}
    return audited(tmp_path_factory.mktemp("stack"), services, cluster=cluster)


def test_a_site_is_down_with_the_service_whose_labels_it_needs(shared_labels):
    causes = {turn["nodes"][0]: turn["flows"]["blog"] for turn in shared_labels.sites.turns}
    assert causes["w1"]["cause"]["text"] == "admin is down, and its labels are needed"
    assert causes["w1"]["ended_by"] == "return"


def test_a_release_of_another_service_and_the_polls_are_not_left_out(shared_labels):
    assert "A release of edge" in format_screen(shared_labels)
    own = shared_labels.effects["admin"]["deploy"].seconds
    assert read_rows(shared_labels)["admin"].deploy == f"{own + 15:.0f} s"


def test_the_screen_uses_the_host_names_and_fits_a_narrow_terminal(shared_labels):
    screen = format_screen(shared_labels, 80)
    assert not re.search(r"\b[mw][12]\b", screen)
    lines = [line for line in screen.splitlines() if "stack.yml" not in line]
    assert max(map(len, lines)) <= 80


def test_the_page_and_the_json_have_the_same_table(shared_labels):
    body = Sections(shared_labels, summarize(shared_labels), None, {}).render()
    assert re.findall(r"<h2>(.*?)</h2>", body)[0] == "Sites"
    assert all(text in body for row in read_rows(shared_labels).values() for text in row)
    sites = json.loads(json.dumps(shared_labels.to_json()))["sites"]
    assert sites["routes"]["blog"]["path"][:2] == ["edge", "blog"]
    assert sites["turns"] == list(shared_labels.sites.turns)


def test_advice_that_no_finding_has_is_in_the_detailed_report(shared_labels):
    report = replace(shared_labels, entries=())
    assert "retry middleware" in " ".join(format_screen(report, is_verbose=True).split())


@run_only(Crash)
def test_caddy_is_told_to_use_virtual_ips(tmp_path):
    caddy = pin(TRAEFIK, "m1") | {"image": "lucaslorentz/caddy-docker-proxy:2.10", "command": []}
    labels = {"caddy": "shop.example", "caddy.reverse_proxy": "{{upstreams 80}}"}
    services = {"edge": caddy, "shop": APP | {"deploy": {"replicas": 2, "labels": labels}}}
    screen = format_screen(diagnosed(tmp_path, services, **SMALL))
    assert " - edge: CADDY_DOCKER_PROXY_SERVICE_TASKS=false" in screen


@run_only(Crash)
def test_a_loss_that_lasts_is_blamed_on_what_it_waits_for(tmp_path):
    services = {"shop": calling("db", ports=["80:80"]), "db": pin(DB, "m1")}
    row = read_rows(diagnosed(tmp_path, services, cluster={"managers": 3, "workers": 0}))["shop"]
    assert (row.loss, row.cause) == ("until it returns", "db is down")


@run_only(Crash)
def test_what_remains_includes_the_causes_that_another_one_hides(tmp_path):
    services = {"shop": calling("cache", ports=["80:80"]), "cache": {"image": "memcached:1.6"}}
    screen = format_screen(diagnosed(tmp_path, services, cluster={"managers": 3, "workers": 0}))
    (names,) = re.findall(r"down until Swarm has moved it: (.*)", screen)
    assert sorted(names.split(", ")) == ["cache (and so shop)", "shop"]


@run_only(Crash)
def test_an_old_address_lasts_until_someone_steps_in(tmp_path):
    services = {"edge": pin(build_proxy(tmp_path, ["tasks.api"]), "m1"), "api": APP}
    services["api"] = APP | {"deploy": {"placement": {"constraints": ["node.role == worker"]}}}
    row = read_rows(diagnosed(tmp_path, services, **SMALL))["api"]
    assert (row.loss, row.cause) == ("until you step in", "edge uses an old address")


@run_only(Crash)
def test_a_site_that_never_works_gets_the_reason(tmp_path):
    report = diagnosed(tmp_path, {"web": {"image": "nginx:1.27", "ports": ["443:443"]}}, **SMALL)
    row = read_rows(report)["web"]
    assert (row.loss, row.deploy) == ("always down", "not checked")
    assert "listens on port 80, not on 443" in " ".join(format_screen(report).split())


@pytest.mark.parametrize("absent", ["shop", "db"])
@run_only(Crash)
def test_a_site_is_down_if_a_service_that_it_needs_never_starts(tmp_path, absent):
    services = {"shop": calling("db", ports=["80:80"]), "db": DB}
    services[absent] = pin(services[absent], "nowhere")
    row = read_rows(diagnosed(tmp_path, services, **SMALL))["shop"]
    assert (row.loss, row.cause) == ("always down", f"{absent} doesn't start")


def test_what_remains_includes_every_service_that_the_fixes_pin(tmp_path):
    database = DB | {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    screen = format_screen(audited(tmp_path, {"db": database}, **SMALL))
    assert "down until it returns: db" in screen


@run_only(Crash)
def test_a_run_without_a_result_changes_no_verdict(tmp_path, monkeypatch):
    def give_up(*_):
        raise WorkLimitExceeded("it needs too much work")

    measured = diagnosed(tmp_path, {"shop": SHOP}, **SMALL)
    monkeypatch.setattr(site_outages, "check_work_limit", give_up)
    unmeasured = diagnosed(tmp_path, {"shop": SHOP}, **SMALL)
    assert read_rows(unmeasured)["shop"].loss == "not checked"
    assert summarize(unmeasured).verdict == summarize(measured).verdict


@run_only(Crash)
def test_a_second_replica_is_offered_with_the_files_that_it_needs(tmp_path):
    front = build_proxy(tmp_path, ["notes"])
    front["volumes"].append("data:/etc/letsencrypt:ro")
    report = audited(tmp_path, {"front": front, "notes": APP}, cluster={"managers": 3})
    text = " ".join(format_screen(report).split())
    assert re.search(r"replicas: 2.* needs the files of ./edge.conf and the volume data", text)
