"""Tests what several stacks of one audit share, and what stays separate."""

import shlex
from pathlib import Path

import pytest

from simswarm.audits.experiments.kinds import Baseline
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.inputs.stack_selection import list_stack_arguments, select_stacks
from simswarm.audits.services.profiles import build_profiles
from simswarm.cli.app import run
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.errors import ScenarioError
from tests.audits.audited import diagnose, share_runs
from tests.audits.fixes.test_fixes import propose

DB = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
WEB = {"image": "web:1"}


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def stack(services, data=None, **keys):
    return {"services": services, "volumes": {"data": data or {}}, **keys}


def write(**stacks):
    paths = {name: Path(name, "stack.yml") for name in stacks}
    for name, path in paths.items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(format_scenario_data(stacks[name]))
    return paths


def read(on=None, **stacks):
    if on is not None:
        Path("on.yaml").write_text(format_scenario_data({"simswarm": 1, **on}))
    options = InputOptions(on=on and Path("on.yaml"))
    selected = select_stacks(list_stack_arguments(write(**stacks)), options)
    return read_audit_input(selected, options)


def starts(audit_input):
    setup = Setup(audit_input, build_profiles(audit_input))
    return observe(build_job(setup, Baseline())).has_begun


def find(audit_input, check):
    findings = diagnose(audit_input).findings
    return [finding for finding in findings if finding.check == check]


def test_each_web_calls_the_db_of_its_own_stack():
    def shop(port):
        web = WEB | {"ports": [f"{port}:80"], "environment": {"DB_HOST": "db"}}
        return stack({"web": web, "db": DB})

    profiles = build_profiles(read(wiki=shop(80), forum=shop(81)))
    assert profiles["wiki_db"].route.path == ("wiki_web", "wiki_db")
    assert profiles["forum_db"].route.path == ("forum_web", "forum_db")


@pytest.mark.parametrize(
    ("source", "data", "is_shared"),
    [
        ("data", {}, False),
        ("data", {"external": True}, True),
        ("data", {"name": "pages"}, True),
        ("./data", {}, False),
        ("../data", {}, True),
        ("/srv/data", {}, True),
    ],
)
def test_stacks_share_only_the_storage_that_they_share_in_docker(source, data, is_shared):
    content = stack({"db": DB | {"volumes": [f"{source}:/var/lib/postgresql/data"]}}, data)
    first, second = build_profiles(read(wiki=content, forum=content)).values()
    assert first.storage.local
    assert (first.storage.local == second.storage.local) == is_shared


def test_keys_are_located_and_changed_in_the_stack_of_their_service():
    audit_input = read(wiki=stack({"db": DB}), forum=stack({"web": WEB, "db": DB}))
    place = audit_input.locate_key("forum_db")
    assert place.file == str(Path("forum/stack.yml"))
    assert Path(place.file).read_text().splitlines()[place.line - 1].lstrip().startswith("db:")
    changed = audit_input.with_override({"forum_db": {"deploy": {"replicas": 2}}}, {})
    profiles = build_profiles(changed.without_services(["forum_web"]))
    assert {name: profile.tasks for name, profile in profiles.items()} == {
        "wiki_db": 1,
        "forum_db": 2,
    }


def test_each_stack_reads_the_files_in_its_own_directory():
    content = stack({"web": WEB | {"env_file": "web.env"}})
    for name, path in write(wiki=content, forum=content).items():
        path.with_name("web.env").write_text(f"{name.upper()}=1\n")
    services = read(wiki=content, forum=content).scenario.services
    assert [spec.task.container.env[0].partition("=")[0] for spec in services] == ["WIKI", "FORUM"]


@pytest.mark.slow
@pytest.mark.parametrize(("network", "name"), [({}, "edge_public"), ({"name": "lb"}, "lb")])
def test_traefik_routes_to_another_stack_on_a_network_that_its_stack_creates(network, name):
    traefik = {
        "image": "traefik:v3.7",
        "command": ["--providers.swarm"],
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock"],
        "networks": ["public"],
    }
    labels = ["traefik.enable=true", "traefik.http.services.a.loadbalancer.server.port=80"]
    web = WEB | {"networks": ["proxy"], "deploy": {"labels": labels}}
    audit_input = read(
        app=stack({"web": web}, networks={"proxy": {"external": True, "name": name}}),
        edge=stack({"traefik": traefik}, networks={"public": network}),
    )
    profile = build_profiles(audit_input)["app_web"]
    assert profile.route.path == ("edge_traefik", "app_web")
    assert profile.is_polled
    assert not profile.route.is_idealized
    assert not any("existing" in assumption.key for assumption in audit_input.assumptions)
    assert starts(audit_input.without_services(["edge_traefik"]))


@pytest.mark.slow
def test_a_secret_of_a_later_stack_can_be_external_and_equal_keys_do_not_collide():
    def with_secrets(shared):
        secrets = {"own": {"file": "own.txt"}, "shared": shared}
        return stack({"web": WEB | {"secrets": ["own", "shared"]}}, secrets=secrets)

    stacks = {
        "app": with_secrets({"external": True, "name": "base_shared"}),
        "base": with_secrets({"file": "own.txt"}),
    }
    for name, path in write(**stacks).items():
        path.with_name("own.txt").write_text(name)
    audit_input = read(**stacks)
    assert starts(audit_input)
    assert starts(audit_input.without_services(["app_web"]))


@pytest.mark.parametrize(
    ("first", "second", "conflicts"),
    [
        ({}, {}, True),
        ({"mode": "host"}, {}, True),
        ({"mode": "host"}, {"mode": "host"}, False),
        ({"protocol": "udp"}, {}, False),
    ],
)
def test_a_port_that_swarm_would_refuse_is_an_error(first, second, conflicts):
    wiki, forum = (
        stack({"web": WEB | {"ports": [{"target": 80, "published": 80, **keys}]}})
        for keys in (first, second)
    )
    if conflicts:
        with pytest.raises(ScenarioError, match="forum_web publishes port 80/tcp, which wiki_web"):
            read(wiki=wiki, forum=forum)
    else:
        assert len(read(wiki=wiki, forum=forum).scenario.services) == 2


def test_a_network_that_two_stacks_create_is_an_error():
    content = stack({"web": WEB}, networks={"default": {"name": "shared"}})
    with pytest.raises(ScenarioError, match=r"wiki/stack\.yml creates the network shared too"):
        read(wiki=content, forum=content)
    external = stack({"web": WEB}, networks={"default": {"name": "shared", "external": True}})
    assert not read(wiki=content, forum=external).warnings


@pytest.mark.parametrize("members", [["a", "b", "c"], ["a", "b", "third"]])
def test_the_declared_quorums_of_two_stacks_are_separate(members):
    services = {"a": WEB, "b": WEB, "c": WEB | {"networks": {"default": {"aliases": ["third"]}}}}
    settings = {"x-simswarm": {"applications": {"a": {"state": {"quorum": members}}}}}
    content = stack(services, **settings)
    profiles = build_profiles(read(wiki=content, forum=content))
    assert profiles["wiki_b"].quorum == ("wiki_a", "wiki_b", "wiki_c")
    assert profiles["forum_c"].quorum == ("forum_a", "forum_b", "forum_c")


def test_a_short_name_of_a_skipped_service_does_not_pass_to_another_stack():
    settings = {"x-simswarm": {"applications": {"web": {"needs": {"db": "exit"}}}}}
    content = stack({"web": WEB, "db": DB}, **settings)
    reduced = read(wiki=content, forum=content).without_services(["wiki_db"])
    applications = reduced.scenario.applications
    assert (applications["wiki_web"].needs, applications["forum_web"].needs) == ({}, {"db": "exit"})


def test_the_name_of_a_stack_says_nothing_about_its_services():
    content = stack({"zk": {"image": "zookeeper:3.9"}})
    profiles = build_profiles(read(app1=content, app2=content, app3=content))
    assert not any(profile.quorum for profile in profiles.values())


def test_a_scenario_refers_to_services_by_their_full_names():
    on = {"cluster": {"managers": 1}, "applications": {"wiki_web": {"state": "none"}}}
    profiles = build_profiles(read(on, wiki=stack({"web": WEB}), forum=stack({"web": WEB})))
    assert [profile.may_hold_state for profile in profiles.values()] == [False, True]


def test_settings_for_a_service_without_its_prefix_get_a_warning():
    on = {"stack": "wiki/stack.yml", "applications": {"web": {"state": "none"}}}
    (warning,) = read(on, wiki=stack({"web": WEB}), forum=stack({"db": DB})).warnings
    assert "applications.web is ignored" in warning
    assert "wiki_web" in warning


def test_an_old_version_restricts_only_the_fixes_of_its_own_stack():
    services = {"web": WEB | {"image": "nginx:1", "ports": ["80"], "healthcheck": {"test": "ok"}}}
    audit_input = read(old=stack(services, version="3.3"), new=stack(services))
    changes = propose(audit_input, ["deploy-loses-requests"], ["old_web", "new_web"])
    assert list(changes.override) == ["new_web"]


@pytest.mark.slow
def test_databases_of_two_stacks_on_one_export_are_two_writers():
    nfs = {"driver_opts": {"type": "nfs", "o": "addr=10.0.0.9", "device": ":/pg"}}
    on, content = {"cluster": {"managers": 1, "workers": 1}}, stack({"db": DB}, nfs)
    findings = find(read(on, wiki=content, forum=content), "two-writers")
    assert any("wiki_db" in entry.message and "forum_db" in entry.message for entry in findings)


@pytest.mark.slow
def test_stacks_compete_for_the_capacity_of_nodes():
    deploy = {
        "resources": {"reservations": {"memory": "3G"}},
        "placement": {"constraints": ["node.role == worker"]},
    }
    nodes = {name: {"memory": "4G"} for name in ("w1", "w2")}
    on = {"cluster": {"managers": 1, "workers": 2, "nodes": nodes}}
    content = stack({"web": WEB | {"deploy": deploy}})
    findings = find(read(on, wiki=content, forum=content), "no-room")
    assert {finding.service for finding in findings} == {"wiki_web", "forum_web"}


@pytest.mark.slow
def test_each_stack_gets_an_override_with_which_the_next_audit_passes(capsys, monkeypatch):
    share_runs(monkeypatch)
    write(wiki=stack({"db": DB}), forum=stack({"db": DB}))
    options = ["--nodes", "2", "-j", "1"]
    assert (
        run(["audit", "wiki=wiki/stack.yml", "forum=forum/stack.yml", "--fix", "fixes", *options])
        == 1
    )
    output = "".join(capsys.readouterr())
    assert "docker stack deploy -c wiki/stack.yml -c fixes/fixes.wiki.yml wiki\n" in output
    assert "desired-state=running forum_db " in output
    wiki, forum = (Path(f"fixes/fixes.{name}.yml").read_text() for name in ("wiki", "forum"))
    assert "node.labels.wiki_db-data-" in wiki
    assert "node.labels.forum_db-data-" in forum
    assert "forum" not in wiki
    (command,) = (line for line in output.splitlines() if line.startswith("  simswarm audit"))
    assert "--against" not in command
    assert run([*shlex.split(command)[1:], *options]) == 0


@pytest.mark.slow
def test_the_commands_for_a_single_stack_use_its_given_name(capsys):
    write(wiki=stack({"db": DB}))
    run(["audit", "prod=wiki/stack.yml", "--fix", "fixes.yml", "--nodes", "2", "-j", "1"])
    output = "".join(capsys.readouterr())
    assert "-c fixes.yml prod\n" in output
    assert "desired-state=running prod_db " in output
    assert "simswarm audit prod=wiki/stack.yml,fixes.yml --nodes 2\n" in output
    assert "STACK" not in output + Path("fixes.yml").read_text()
