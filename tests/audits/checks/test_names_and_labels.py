"""Host names and Traefik labels that break a call or a route don't pass unnoticed."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.checks.host_names import (
    check_lost_hosts,
    describe_ambiguous_hosts,
    describe_new_hosts,
)
from simswarm.audits.checks.reachability import describe_doubtful_routes
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.experiments.transition import plan_transition
from simswarm.audits.fixes.releases import propose_release_fix
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.origin import OVERRIDE_HEADER
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.inputs.versions import read_versions
from simswarm.audits.output.page.table import render_table
from simswarm.audits.summary import summarize
from simswarm.scenario.loading.stack_arguments import StackArgument
from tests.audits.audited import audited
from tests.audits.checks.test_reachability import ROUTE, api, traefik, web
from tests.audits.probed import TWO_NODES, set_up
from tests.audits.test_comparison import compare, write_stack

DB = {"image": "prices:1"}


def client(host, password="pw"):
    return {"image": "api:1", "environment": {"DB_URL": f"pg://app:{password}@{host}:5432/app"}}


def check_hosts(folder, old, new):
    before, after = set_up(folder, old), set_up(folder, new)
    inputs = before.audit_input, after.audit_input
    transition = plan_transition(*inputs, before.profiles, after.profiles)
    weaknesses, unchecked = check_lost_hosts(*inputs, transition)
    assert not unchecked
    return weaknesses, list(describe_new_hosts(*inputs, transition))


@pytest.mark.parametrize("password", ["pw", "${DB_PASSWORD}"])
@pytest.mark.parametrize(
    ("host", "services", "expected"),
    [
        ("db", {"pg": DB}, (1, 0)),
        ("db", {}, (1, 0)),
        ("bd", {"db": DB}, (1, 0)),
        ("bd", {}, (0, 1)),
        ("pg", {"pg": DB}, (0, 0)),
        ("db", {"pg": DB | {"networks": {"default": {"aliases": ["db"]}}}}, (0, 0)),
    ],
)
@pytest.mark.slow
def test_a_host_that_only_the_old_version_resolves_is_reported(
    tmp_path, monkeypatch, password, host, services, expected
):
    monkeypatch.setenv("DB_PASSWORD", "correct-horse-battery")
    old = {"api": client("db", password), "db": DB}
    found = check_hosts(tmp_path, old, {"api": client(host, password)} | services)
    assert tuple(map(len, found)) == expected


@pytest.mark.parametrize(("old", "new"), [("db", "db.example.com"), ("legacy", "other")])
def test_a_move_to_a_qualified_host_or_between_unknown_hosts_is_no_doubt(tmp_path, old, new):
    versions = ({"api": client(host), "db": DB} for host in (old, new))
    assert check_hosts(tmp_path, *versions) == ([], [])


@pytest.mark.slow
def test_the_scenario_of_a_lost_host_shows_the_caller_down(tmp_path):
    report = compare(tmp_path, {"api": client("db"), "db": DB}, {"api": client("db"), "pg": DB})
    (finding,) = (finding for finding in report.findings if finding.check == "unreachable")
    assert report.decide_verdict() == "fail"
    assert simswarm.run(finding.scenario).verdict == "fail"


@pytest.mark.parametrize(
    ("host", "network", "count"), [("db", "public", 1), ("a_db", "public", 0), ("db", "own", 0)]
)
def test_a_name_that_two_stacks_share_gets_a_note(tmp_path, host, network, count):
    networks, public = {"public": {"external": True}, "own": {}}, {"networks": ["public"]}
    stacks = {
        "a": {"api": client(host) | public, "db": DB | public},
        "b": {"db": DB | {"networks": [network]}},
    }
    files = [
        write_stack(tmp_path / f"{name}.yml", services, networks=networks)
        for name, services in stacks.items()
    ]
    arguments = [StackArgument((file,), file.stem) for file in files]
    setup = build_setup(read_versions(arguments, None, InputOptions()).current)
    assert len(list(describe_ambiguous_hosts(setup))) == count


@pytest.mark.parametrize(
    ("network", "count"), [({}, 1), ({"external": True}, 0), ({"name": "public"}, 0)]
)
def test_a_private_network_is_doubtful_if_traefik_is_not_audited(tmp_path, network, count):
    file = write_stack(tmp_path / "stack.yml", {"web": web("net")}, networks={"net": network})
    setup = build_setup(read_audit_input([file], InputOptions()))
    assert len(list(describe_doubtful_routes(setup, ()))) == count


@pytest.mark.parametrize(
    ("tag", "labels", "group"),
    [
        ("v3.3", {}, "swarm"),
        ("v3.1", {}, "docker"),
        ("v3.3", {"traefik.docker.network": "a_front"}, "docker"),
    ],
)
def test_the_lbswarm_label_suits_the_version_and_the_other_labels(tmp_path, tag, labels, group):
    service = api(deploy={"replicas": 2, "labels": ROUTE | labels})
    services = {"proxy": traefik(image=f"traefik:{tag}"), "web": service}
    setup = set_up(tmp_path, services, cluster={"engine": "28"})  # 29 refuses these releases
    proposal = propose_release_fix(setup, setup.profiles["web"], is_broken=False)
    assert ("deploy", "labels", f"traefik.{group}.lbswarm") in proposal.suggestion.keys


def test_labels_are_located_in_the_users_file_rather_than_the_generated_override(tmp_path):
    stack = write_stack(tmp_path / "stack.yml", {"web": web()})
    fixes = write_stack(tmp_path / "fixes.yml", {"web": {"deploy": {"labels": {"a": "b"}}}})
    fixes.write_text(f"# {OVERRIDE_HEADER} web.\n{fixes.read_text()}")
    audit_input = read_audit_input([stack, fixes], InputOptions())
    (name,) = audit_input.origins[0].keys
    assert audit_input.locate_key(name, "deploy", "labels").file.endswith("stack.yml")


@pytest.mark.slow
def test_a_downtime_that_lasts_for_lack_of_a_quorum_is_linked_to_the_managers(tmp_path):
    pinned = DB | {"deploy": {"placement": {"constraints": ["node.hostname == m1"]}}}
    report = audited(tmp_path, {"free": DB, "pinned": pinned}, cluster=TWO_NODES)
    assert report.effects["free"]["node failure"].lacks_quorum
    assert not report.effects["pinned"]["node failure"].lacks_quorum
    assert render_table(report, summarize(report)).count('href="#managers"') == 1
