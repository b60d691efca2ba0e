"""No proposed fix can lose or split data, or repeat a one-off command."""

from __future__ import annotations

from dataclasses import replace
from hashlib import sha256
from types import SimpleNamespace

import pytest

from simswarm.audits.experiments.kinds import Release
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.fixes.changes import combine_proposals
from simswarm.audits.fixes.proposing import build_proposals
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.output.earlier_override import read_earlier_override
from simswarm.audits.output.override_file import format_override_file
from simswarm.audits.services.profiles import build_profiles
from simswarm.swarm.base.errors import FailedPrecondition
from tests.audits.audited import HEALTH, subject_of

CHECKS = ("broken-release", "deploy-loses-requests", "never-restarted", "single-replica")
PORT = {"ports": ["80:80"]}
HOST_PORT = {"ports": [{"target": 80, "published": 80, "mode": "host"}]}
PROXIED = {"traefik.enable": "true"}
VOLUME = {"volumes": ["data:/x"]}
DB = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}


def propose(audit_input, checks=CHECKS, services=("app",)):
    """Return the changes for some findings, without running an experiment."""
    known = build_profiles(audit_input)
    setup = Setup(audit_input, known, SimpleNamespace(services=known))
    found = [
        SimpleNamespace(
            alternatives=(),
            cause="",
            obstacle=None,
            experiment=Release(name, "good"),
            check=check,
            service=name,
            key=(check, name),
            severity="blip",
        )
        for check in checks
        for name in services
    ]
    return combine_proposals(build_proposals(setup, found))


def app(**deploy):
    return {"image": "app:1", "deploy": {"restart_policy": {"condition": "on-failure"}, **deploy}}


def constrained(constraint, **deploy):
    return app(placement={"constraints": [constraint]}, **deploy) | PORT | VOLUME


@pytest.mark.parametrize(
    ("service", "scenario", "expected"),
    [
        (app() | PORT, {}, False),
        (app() | PORT, {"applications": {"app": {"state": "none"}}}, True),
        (app() | PORT | {"image": "nginx:1"}, {}, True),
        (app() | HOST_PORT | {"image": "nginx:1"}, {}, False),
        (
            app(resources={"reservations": {"memory": "1g"}}) | PORT | {"image": "nginx:1"},
            {},
            False,
        ),
    ],
)
def test_only_a_stateless_replica_that_fits_gets_a_second_task(
    tmp_path, service, scenario, expected
):
    service = service | {"healthcheck": HEALTH}
    deploy = propose(subject_of(tmp_path, {"app": service}, **scenario)).override["app"]["deploy"]
    assert ("replicas" in deploy, "order" in deploy["update_config"]) == (expected, expected)
    assert deploy["restart_policy"] == {"condition": "any"}
    assert deploy["update_config"]["failure_action"] == "rollback"


@pytest.mark.parametrize(
    "service",
    [
        app(),
        app() | {"command": "python manage.py loaddata prices.json"},
        app() | {"image": "postgres:16", "command": "psql -U postgres -f prices.sql"},
        app(restart_policy={"max_attempts": 1}),
        app() | VOLUME,
        app() | DB | {"command": "vacuumdb postgres"},
    ],
)
def test_a_possible_one_off_command_is_not_changed(tmp_path, service):
    web = {"image": "web:1", "depends_on": ["app"], "ports": ["81:80"]}
    web["deploy"] = {"labels": PROXIED}
    audit_input = subject_of(tmp_path, {"app": service, "web": web})
    assert propose(audit_input, (*CHECKS, "data-left-behind")).override == {}


@pytest.mark.parametrize(
    ("service", "expected"),
    [
        (app() | PORT | {"volumes": ["/srv/films:/config"]}, False),
        (app() | PORT | {"volumes": ["/srv/nfs-export:/files"]}, False),
        (app() | PORT | {"volumes": ["/files"]}, False),
        (app() | PORT | {"image": "gitea/gitea:1"}, False),
        (app() | PORT | {"image": "rabbitmq:3"}, False),
        (constrained("node.labels.zone == a"), False),
        (constrained("node.hostname == a", update_config={"order": "start-first"}), False),
        (constrained("node.hostname == a"), True),
        (app() | {"command": "celery -A shop worker", "healthcheck": HEALTH}, True),
        (app(labels=PROXIED) | {"command": "node app.js --reload"}, True),
        (app() | PORT | {"volumes": ["./nginx.conf:/etc/nginx/nginx.conf"]}, True),
        (app() | PORT | {"command": "sh -c 'manage.py migrate && gunicorn shop'"}, True),
    ],
)
def test_a_fix_replaces_a_task_only_if_its_data_stays(tmp_path, service, expected):
    audit_input = subject_of(tmp_path, {"app": service})
    assert bool(propose(audit_input, ("never-restarted", "slow-start")).override) is expected


@pytest.mark.parametrize(
    ("other", "losing"),
    [
        (constrained("node.hostname == a"), ["app"]),
        ({"image": "app:1", "volumes": ["data:/x", "/srv/own:/own"]}, ["app", "other"]),
    ],
)
def test_no_pin_separates_writers_from_each_other_or_from_their_data(tmp_path, other, losing):
    audit_input = subject_of(tmp_path, {"app": {"image": "app:1", **VOLUME}, "other": other})
    assert propose(audit_input, ["data-left-behind"], losing).override == {}


def describe_fix(audit_input, check, services=("app",)):
    known = build_profiles(audit_input)
    found = [
        SimpleNamespace(
            alternatives=(),
            cause="",
            obstacle=None,
            experiment=None,
            check=kind,
            service=name,
            key=(kind, name),
            severity="outage",
        )
        for kind in dict.fromkeys(("data-left-behind", check))
        for name in services
    ]
    proposals = build_proposals(Setup(audit_input, known, SimpleNamespace(services=known)), found)
    return proposals[check, "app"].description


@pytest.mark.parametrize(
    ("service", "condition"),
    [(app() | DB, "only together with the pin"), (app() | VOLUME, "first make sure that it keeps")],
)
def test_the_text_of_a_fix_warns_if_its_restart_can_lose_data(tmp_path, service, condition):
    assert condition in describe_fix(subject_of(tmp_path, {"app": service}), "never-restarted")


def test_the_text_of_a_shared_pin_names_all_its_services(tmp_path):
    services = {name: {"image": "app:1", **VOLUME} for name in ("app", "other")}
    description = describe_fix(subject_of(tmp_path, services), "data-left-behind", services)
    assert "pin all of app, other to it" in description


def test_advice_on_a_constraint_protects_the_data_that_its_label_pins(tmp_path):
    placement = {"deploy": {"placement": {"constraints": ["node.labels.big == true"]}}}
    services = {"app": {"image": "nginx:1", **PORT, **placement}, "db": DB | placement}
    audit_input = subject_of(tmp_path, services)
    setup, key = Setup(audit_input, build_profiles(audit_input)), ("single-node", "app")
    found = SimpleNamespace(
        alternatives=(),
        cause="",
        obstacle=None,
        experiment=None,
        check=key[0],
        service="app",
        key=key,
        severity="outage",
    )
    assert "db can lose data" in build_proposals(setup, [found])[key].description


def pin_of(audit_input):
    (pin,) = propose(audit_input, ["data-left-behind"]).pins
    return pin


def test_a_label_differs_between_stacks_and_stays_across_releases(tmp_path):
    def label(directory, services):
        (tmp_path / directory).mkdir(parents=True, exist_ok=True)
        return pin_of(subject_of(tmp_path / directory, services)).label

    first = label("wiki/deploy", {"app": DB})
    assert label("wiki/deploy", {"app": DB | {"image": "postgres:16.4"}}) == first
    assert label("forum/deploy", {"app": DB}) != first
    assert label("wiki/deploy", {"app": DB, "forum": {"image": "forum:1"}}) != first


def test_a_label_differs_between_stages_and_says_nothing_about_secrets(tmp_path):
    def label(stage, password):
        variables = {'env["STAGE"]': stage, 'env["PASSWORD"]': password}
        return pin_of(
            read_audit_input([tmp_path / "stack.yml"], InputOptions(variables=variables))
        ).label

    subject_of(tmp_path, {"app": DB | {"environment": ["A=${STAGE:-}", "B=${PASSWORD:-}"]}})
    assert label("live", "hunter22") == label("live", "hunter33") != label("test", "hunter22")


def test_a_label_says_nothing_about_a_private_value_but_one_of_0_5_0_stays(tmp_path):
    def label(value, earlier=None):
        options = InputOptions(variables={'env["PIN"]': value})
        audit_input = read_audit_input([tmp_path / "stack.yml"], options)
        return pin_of(replace(audit_input, earlier_labels=earlier or {})).label

    subject_of(tmp_path, {"app": DB | {"environment": ["A=${PIN:-}"]}})
    assert label("Tulip1") == label("Tulip2")
    deployment = repr(([str(tmp_path / "stack.yml")], [("PIN", "Tulip1")]))
    older = f"app-data-{sha256(deployment.encode()).hexdigest()[:4]}abcdef"
    assert label("Tulip1", {"app": older}) == older


def test_a_pin_is_tried_on_the_node_that_has_its_label_already(tmp_path):
    label = pin_of(subject_of(tmp_path, {"app": DB})).label
    cluster = {"managers": 3, "workers": 2, "nodes": {"w2": {"labels": {label: "true"}}}}
    assert pin_of(subject_of(tmp_path, {"app": DB}, cluster=cluster)).node == "w2"


def test_a_stage_in_an_image_tag_changes_the_label_but_a_version_does_not(tmp_path):
    def label(tag):
        return pin_of(
            read_audit_input([tmp_path / "stack.yml"], InputOptions(variables={'env["TAG"]': tag}))
        ).label

    subject_of(tmp_path, {"app": DB, "web": {"image": "web:${TAG:-1}"}})
    assert label("staging") != label("production")
    assert label("v1.2") == label("v1.3")


def write_override(directory, service=DB):
    audit_input = subject_of(directory, {"app": service})
    report = SimpleNamespace(
        entries=(), name="stack", changes=propose(audit_input, ["data-left-behind"])
    )
    text = format_override_file(report, audit_input.origins[0], "deploy", {})
    (directory / "fixes.yml").write_text(text)
    return read_earlier_override(directory / "fixes.yml")


@pytest.mark.parametrize(("directory", "is_kept"), [(".", True), ("copy", False)])
def test_a_changed_stack_keeps_its_label_and_a_copy_is_warned(tmp_path, directory, is_kept):
    earlier = write_override(tmp_path)
    (tmp_path / directory).mkdir(exist_ok=True)
    audit_input = subject_of(tmp_path / directory, {"app": DB, "web": {"image": "web:1"}})
    fixes = propose(replace(audit_input, earlier_labels=earlier.labels), ["data-left-behind"])
    earlier.require_data_protection_kept(audit_input, fixes)
    assert (fixes.pins[0].label == earlier.labels["app"]) is is_kept
    assert any(earlier.describe_new_labels(fixes)) is not is_kept


def test_a_new_override_drops_only_what_the_data_no_longer_needs(tmp_path):
    def replace_without_fixes(service):
        earlier.require_data_protection_kept(
            subject_of(tmp_path, {"app": service}), combine_proposals({})
        )

    start_first = {"update_config": {"order": "start-first"}}
    earlier = write_override(tmp_path, DB | {"deploy": start_first})
    replace_without_fixes(app())
    replace_without_fixes(constrained(f"node.labels.{earlier.labels['app']} == true"))
    with pytest.raises(FailedPrecondition, match=earlier.labels["app"]):
        replace_without_fixes(constrained("node.labels.disk == ssd"))
    with pytest.raises(FailedPrecondition, match="lack 'order: stop-first' of app"):
        replace_without_fixes(constrained("node.hostname == a", **start_first))


@pytest.mark.parametrize(("engine", "has_override"), [("20.10", False), ("28", True)])
def test_only_newer_clients_can_override_max_attempts(tmp_path, engine, has_override):
    service = {"image": "nginx:1", **PORT, "deploy": {"restart_policy": {"max_attempts": 3}}}
    audit_input = subject_of(tmp_path, {"app": service}, cluster={"engine": engine})
    assert bool(propose(audit_input, ["never-restarted"]).override) == has_override
    assert ("remove max_attempts" in describe_fix(audit_input, "never-restarted")) != has_override
