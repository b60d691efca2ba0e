"""The table gives the downtime that a site's clients see, and names its cause."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.audits.experiments.kinds import Crash, Patch, Release
from simswarm.audits.experiments.observation import Effect, Observation
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.experiments.weakness import INDEFINITE
from simswarm.audits.fixes.changes import Changes
from simswarm.audits.output.content import HEADINGS, describe_cell, explain_table
from simswarm.audits.output.page.table import render_table
from simswarm.audits.output.text_report import TextReport
from simswarm.audits.output.text_table import format_table
from simswarm.audits.report import Report, summarize_effects
from simswarm.audits.summary import summarize
from tests.audits.audited import CAREFUL, HEALTH, diagnosed, subject_of
from tests.searches import scale_examples

APP = {"image": "app:1"}
PUBLISHED = APP | {"ports": ["80:80"]}
TRAEFIK = {
    "image": "traefik:v3.6",
    "command": ["--providers.swarm"],
    "ports": ["80:80"],
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
}
CADDY = TRAEFIK | {"image": "lucaslorentz/caddy-docker-proxy:2.10", "command": []}
VIRTUAL_IP = "traefik.swarm.lbswarm=true"
W1 = Crash(("w1",))
UNAFFECTED = Effect(
    down=0,
    is_down=False,
    failing=0,
    is_failing=False,
    has_lost_data=False,
    rivals=(),
    peak_tasks=1,
    shortage="",
    pending="",
    update="completed",
    nodes=("m1",),
    start_time=0,
)


def pin(service, node):
    return service | {"deploy": {"placement": {"constraints": [f"node.hostname == {node}"]}}}


def build_backend(name, *labels, **deploy):
    port = f"traefik.http.services.{name}.loadbalancer.server.port=80"
    return {"image": f"{name}:1", "deploy": {"labels": [port, *labels], **deploy}}


def tabulate(folder, services, downtimes, **scenario):
    """Return a report for which each experiment has the given downtimes or effects."""
    setup = build_setup(subject_of(folder, services, **scenario))

    def build_effect(seconds):
        if isinstance(seconds, Effect):
            return seconds
        return replace(UNAFFECTED, down=min(seconds, 100), is_down=seconds == INDEFINITE)

    observations = {}
    for experiment, affected in downtimes.items():
        left_out = experiment.restarted if isinstance(experiment, Patch) else ()
        names = [experiment.service] if isinstance(experiment, Release) else services
        effects = {
            name: build_effect(affected.get(name, 0)) for name in names if name not in left_out
        }
        observations[experiment] = Observation(1, 0, 0, effects, "m1", True, "", True)
    table = summarize_effects(setup, observations)
    return Report("stack", setup.profiles, (), (), (), (), table, Changes({}, ()), (), 0, False)


def describe_column(report, column="node failure"):
    return {name: describe_cell(report, name, column) for name in report.effects}


@st.composite
def call_graphs(draw):
    """Draw the calls of six services, each of which calls only later ones."""
    names = list("abcdef")
    graph = {"f": []}
    for index, name in enumerate(names[:-1]):
        callees = st.lists(st.sampled_from(names[index + 1 :]), min_size=1, max_size=3, unique=True)
        calls = st.tuples(callees, st.booleans())
        graph[name] = draw(st.lists(calls, max_size=2, unique_by=lambda call: frozenset(call[0])))
    return graph


@pytest.mark.slow
@settings(max_examples=scale_examples(60), deadline=None)
@given(
    call_graphs(),
    st.dictionaries(st.sampled_from("abcdefp"), st.sampled_from([20, 47, INDEFINITE])),
)
def test_a_site_is_down_until_its_proxy_and_its_required_calls_respond(
    tmp_path_factory, graph, down
):
    def compute_recovery(name):
        calls = (
            min(map(compute_recovery, names)) for names, optional in graph[name] if not optional
        )
        return max((down.get(name, 0), *calls))

    applications = {
        name: {
            "calls": [
                ({"any_of": names} if names[1:] else {"to": names[0]}) | {"optional": optional}
                for names, optional in calls
            ]
        }
        for name, calls in graph.items()
    }
    report = tabulate(
        tmp_path_factory.mktemp("stack"),
        dict.fromkeys(graph, APP) | {"p": PUBLISHED},
        {W1: down},
        applications=applications,
        traffic=[{"name": site, "to": site, "through": "p", "rate": "5/s"} for site in "ab"],
    )
    for name, cells in report.effects.items():
        cell = cells["node failure"]
        if name in "ab":
            assert cell.seconds == max(down.get("p", 0), compute_recovery(name))
            assert cell.seconds == down.get(cell.cause.service if cell.cause else name, 0)
        else:
            assert (cell.seconds, cell.cause) == (down.get(name, 0), None)


@pytest.mark.parametrize("scenario", [{}, {"traffic": [{"to": "proxy", "rate": "5/s"}]}])
def test_a_backend_takes_down_neither_its_proxy_nor_another_site(tmp_path, scenario):
    services = {"proxy": TRAEFIK, "web": build_backend("web"), "wiki": build_backend("wiki")}
    report = tabulate(tmp_path, services, {W1: {"wiki": INDEFINITE}}, **scenario)
    assert describe_column(report) == {
        "proxy": "keeps a task",
        "web": "keeps a task",
        "wiki": "until it returns (wiki on w1)",
    }


def test_a_poll_is_added_only_if_the_proxy_has_to_find_a_new_task(tmp_path):
    proxy = TRAEFIK | {"command": ["--providers.swarm", "--providers.swarm.refreshSeconds=20s"]}
    services = {
        "proxy": proxy,
        "polled": build_backend("polled"),
        "balanced": build_backend("balanced", VIRTUAL_IP),
        "spared": build_backend("spared"),
        "caller": build_backend("caller") | {"depends_on": ["db"]},
        "db": APP,
    }
    down = {"polled": 47, "balanced": 47, "db": 47}
    report = tabulate(tmp_path, services, {W1: down, Release("polled", "good"): {"polled": 3}})
    assert describe_column(report) == {
        "proxy": "keeps a task",
        "polled": "67 s (with a poll)",
        "balanced": "47 s",
        "spared": "keeps a task",
        "caller": "47 s (db)",
        "db": "47 s",
    }
    assert describe_cell(report, "polled", "deploy") == "23 s (with a poll)"


def test_caddy_adds_a_poll_unless_an_event_shows_it_the_new_task(tmp_path):
    def build_site(node, target="{{upstreams 80}}"):
        site = pin(APP, node)
        site["deploy"]["labels"] = {"caddy": "a.example", "caddy.reverse_proxy": target}
        return site

    sites = {
        "remote": build_site("w1"),
        "named": build_site("w1", "named:80"),
        "local": build_site("m1"),
        "checked": build_site("m1") | {"healthcheck": HEALTH},
    }
    downtimes = {Patch(): dict.fromkeys(sites, 68), Release("remote", "good"): {"remote": 8}}
    report = tabulate(tmp_path, {"proxy": pin(CADDY, "m1"), **sites}, downtimes)
    assert [describe_cell(report, name, "maintenance") for name in sites] == [
        "98 s (with a poll)",
        "68 s",
        "68 s",
        "98 s (with a poll)",
    ]
    assert describe_cell(report, "remote", "deploy") == "8 s"


def test_any_proxy_that_is_declared_to_poll_adds_its_interval(tmp_path):
    report = tabulate(
        tmp_path,
        {"proxy": PUBLISHED, "web": APP},
        {W1: {"web": 47}},
        applications={"proxy": {"resolve": "30s"}},
        traffic=[{"to": "web", "through": "proxy", "rate": "5/s"}],
    )
    assert describe_cell(report, "web", "node failure") == "77 s (with a poll)"


@pytest.mark.parametrize(("node", "expected"), [("w1", "68 s (a on w1)"), ("w2", "keeps a task")])
def test_maintenance_stops_all_alternatives_only_if_they_share_a_node(tmp_path, node, expected):
    services = {"web": PUBLISHED, "a": pin(APP, "w1"), "b": pin(APP, node)}
    applications = {"web": {"calls": [{"any_of": ["a", "b"]}]}}
    report = tabulate(tmp_path, services, {Patch(): {"a": 68, "b": 70}}, applications=applications)
    assert describe_cell(report, "web", "maintenance") == expected


def test_maintenance_that_left_out_a_required_service_gives_only_a_lower_bound(tmp_path):
    services = {"web": PUBLISHED | {"depends_on": ["db"]}, "db": APP}
    for seconds, expected in ((3, "at least 3 s"), (0, "not checked")):
        report = tabulate(tmp_path, services, {Patch(("db",)): {"web": seconds}})
        assert describe_cell(report, "web", "maintenance") == expected


def test_a_cell_says_how_the_service_that_causes_it_recovers(tmp_path):
    db = APP | {"deploy": {"restart_policy": {"condition": "none"}}}
    services = {"web": PUBLISHED | {"depends_on": ["db"]}, "db": db}
    report = tabulate(tmp_path, services, {W1: {"db": INDEFINITE}})
    assert describe_cell(report, "web", "node failure") == "until you step in (db on w1)"


def test_a_member_that_loses_its_quorum_is_not_said_to_be_on_the_failed_node(tmp_path):
    services = {"web": PUBLISHED | {"depends_on": ["a"]}, "a": pin(APP, "w2"), "b": pin(APP, "w1")}
    down = {W1: {"a": INDEFINITE, "b": INDEFINITE}}
    report = tabulate(
        tmp_path, services, down, applications={"a": {"state": {"quorum": ["a", "b"]}}}
    )
    assert describe_cell(report, "web", "node failure") == "until it returns (a without w1)"


def test_only_a_sites_own_data_counts_as_lost(tmp_path):
    services = {"web": PUBLISHED | {"depends_on": ["db"]}, "db": APP}
    lost = replace(UNAFFECTED, down=47, has_lost_data=True)
    for down, expected in (
        ({"db": lost}, "47 s (db)"),
        ({"web": lost, "db": 60}, "60 s (db), data lost"),
    ):
        assert describe_column(tabulate(tmp_path, services, {W1: down}))["web"] == expected


def test_a_note_names_the_releases_that_a_sites_row_leaves_out(tmp_path):
    services = {"web": PUBLISHED | {"depends_on": ["api"]}, "api": APP | {"depends_on": ["db"]}}
    services |= {"db": APP, "other": APP}
    releases = {
        Release(name, "good"): {name: 3 if name in ("db", "other") else 0} for name in services
    }
    notes = explain_table(tabulate(tmp_path, services, releases))
    assert "A release of db also interrupts the sites that need it." in notes


def test_the_table_of_thirty_services_fits_a_terminal_and_keeps_every_cause(tmp_path):
    services = {"edge_proxy": TRAEFIK}
    downtimes = {W1: {}, Patch(): {}}
    for number in range(15):
        site, db = f"customer{number}_site", f"customer{number}_db"
        services |= {site: build_backend(site) | {"depends_on": [db]}, db: pin(APP, "w1")}
        downtimes[W1][db] = replace(UNAFFECTED, is_down=True, has_lost_data=True)
        downtimes[Patch()][db] = 68
        downtimes[Release(site, "good")] = {site: 3}
        downtimes[Release(site, "broken")] = {site: INDEFINITE}
    report = tabulate(tmp_path, services, downtimes)
    for width in (80, 90, 100):
        lines = format_table(report, width, may_overflow=False)
        assert max(map(len, lines)) <= width
        assert len(lines) < 2.5 * len(services)
        text = "\n".join(lines)
        causes = dict(re.findall(r"\[(\d+)\] (\w+ on w1|with a poll)", text))
        for number in range(15):
            row = re.search(rf"^customer{number}_site .*68 s \[(\d+)\] +18 s \[(\d+)\]", text, re.M)
            assert [causes[mark] for mark in row.groups()] == [
                f"customer{number}_db on w1",
                "with a poll",
            ]
    log = format_table(report, 80, may_overflow=True)
    assert len(log) == 2 + len(services)
    assert "until it returns (customer14_db on w1)" in log[-2]


@pytest.mark.slow
def test_an_audit_follows_each_site_through_its_proxy_to_its_database(tmp_path):
    web = build_backend("web", VIRTUAL_IP, mode="global", update_config=CAREFUL)
    services = {
        "proxy": pin(TRAEFIK, "m1"),
        "web": web | {"environment": {"DB_HOST": "db"}, "healthcheck": HEALTH},
        "wiki": build_backend("wiki"),
        "db": pin({"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}, "w1"),
    }
    report = diagnosed(tmp_path, services, cluster={"managers": 3, "workers": 1})
    summary = summarize(report)
    text = "\n".join(TextReport(report, summary, None).format_body())
    page = render_table(report, summary)
    route = r"until it returns \(proxy on m1\) +\d\d s \((proxy on m1|db on w1)\)"
    assert re.search(rf"^web +{route} +none +none$", text, re.M)
    assert re.search(rf"^wiki +{route} +18 s \(with a poll\)", text, re.M)
    for output in (text, page):
        assert "A failure of w1 (db) also takes down web." in output
        assert all(describe_cell(report, "wiki", column) in output for column in HEADINGS)
    assert page.count('<a href="#single-node-proxy">until it returns (proxy on m1)<') == 2
    assert {finding.service for finding in report.findings if finding.check == "single-node"} == {
        "proxy",
        "db",
    }
