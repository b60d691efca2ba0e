"""The facts that an audit reads from a stack before it runs anything."""

from __future__ import annotations

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.services.profiles import build_profiles
from simswarm.scenario.one_shots import find_short_lived_services, infer_one_shots
from simswarm.swarm.base.errors import ScenarioError
from tests.audits.audited import subject_of

REPLICATED = {"image": "app:1", "deploy": {"replicas": 2}}
PORT = {"ports": ["80:80"]}


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({"image": "app:1", **PORT}, True),
        ({"image": "shop/nginx:1", **PORT}, True),
        ({"image": "library/nginx:1", **PORT}, False),
        ({"image": "nginx:1", **PORT, "volumes": ["data:/x:ro"]}, True),
        ({"image": "nginx:1", "deploy": {"labels": {"traefik.enable": "true"}}}, False),
        ({**REPLICATED, **PORT, "volumes": ["data:/x:ro", "/run/a.sock:/a.sock"]}, False),
        ({"image": "app:1"}, True),
        ({"image": "app:1", **PORT, "volumes": ["data:/x"]}, True),
        ({"image": "app:1", **PORT, "volumes": ["/srv/uploads:/x"]}, True),
        ({"image": "redis:7", **PORT}, True),
    ],
)
def test_a_service_is_assumed_stateful_when_in_doubt(tmp_path, keys, expected):
    assert build_profiles(subject_of(tmp_path, {"app": keys}))["app"].may_hold_state is expected


def test_the_user_can_say_that_there_is_no_state(tmp_path):
    services = {"app": {"image": "app:1", "volumes": ["data:/x"]}}
    audit_input = subject_of(tmp_path, services, applications={"app": {"state": "none"}})
    profile = build_profiles(audit_input)["app"]
    assert (profile.may_hold_state, profile.storage.local) == (False, ())


@pytest.mark.parametrize(
    ("mount", "expected"),
    [
        ("data:/x", ("volume data",)),
        ("/srv/db:/var/lib/mysql", ("directory /srv/db",)),
        ("/var/lib/mysql", ("unnamed volume at /var/lib/mysql",)),
        ("/srv/up:/var/www/uploads", ("directory /srv/up",)),
        ("/srv/films:/config", ("directory /srv/films",)),
        ("/srv/tls:/etc/letsencrypt", ("directory /srv/tls",)),
        ("/srv/app.db:/app/app.db", ("directory /srv/app.db",)),
        ("./nginx:/etc/nginx", ()),
        ("/mnt/nfs/db:/var/lib/mysql", ()),
        ("/storage/db:/var/lib/mysql", ()),
    ],
)
def test_only_data_on_one_node_can_stay_behind(tmp_path, mount, expected):
    services = {"app": {"image": "app:1", "volumes": [mount]}}
    audit_input = subject_of(tmp_path, services, audit={"shared": ["/storage"]})
    assert tuple(map(str, build_profiles(audit_input)["app"].storage.local)) == expected


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({}, True),
        ({"volumes": ["./init.sql:/docker-entrypoint-initdb.d/init.sql"]}, True),
        ({"volumes": ["data:/var/lib/postgresql"]}, True),
        ({"volumes": ["data:/var/lib/postgresql"], "image": "postgres:18"}, False),
        ({"volumes": ["data:/var/lib/postgresql/data"]}, False),
        ({"volumes": ["data:/pg"], "environment": {"PGDATA": "/pg/16"}}, False),
        ({"volumes": ["data:/bitnami"], "image": "bitnami/postgresql:16"}, False),
        ({"volumes": ["/mnt/disk1:/export"], "image": "minio/minio"}, False),
        ({"command": "sh -c 'pg_dump -h postgres'"}, False),
    ],
)
def test_a_database_needs_a_volume_where_its_data_is(tmp_path, keys, expected):
    audit_input = subject_of(tmp_path, {"pg": {"image": "postgres:16"} | keys})
    assert build_profiles(audit_input)["pg"].storage.is_volume_missing is expected


def test_services_that_are_meant_to_end_are_left_out(tmp_path):
    def restarted(**policy):
        return {"image": "app:1", "deploy": {"restart_policy": policy}}

    services = {
        "migrate": restarted(condition="on-failure") | {"command": "./migrate"},
        "worker": restarted(condition="on-failure"),
        "prune": restarted(delay="24h"),
        "cron": {"image": "app:1", "deploy": {"replicas": 0}},
        "web": restarted(condition="none") | PORT,
    }
    audit_input = subject_of(tmp_path, services)
    assert set(find_short_lived_services(audit_input.scenario)) == {"cron"}
    assert infer_one_shots(audit_input.scenario) == (("prune",), ("migrate",))
    told = subject_of(tmp_path, services, one_shot=["worker"])
    assert set(find_short_lived_services(told.scenario)) == {"worker", "cron"}
    assert infer_one_shots(told.scenario) == ((), ())


@pytest.mark.parametrize(
    "policy", [{"condition": "on-failure"}, {"condition": "none"}, {"delay": "1h"}]
)
def test_no_assumption_skips_a_service_with_data(tmp_path, policy):
    common = {"command": "mysqld --init-file /init.sql", "deploy": {"restart_policy": policy}}
    services = {
        "volume": {"image": "mysql:8", "volumes": ["data:/var/lib/mysql"], **common},
        "container": {"image": "mysql:8", **common},
        "directory": {"image": "app:1", "volumes": ["/srv/app:/config"], **common},
        "nothing": {"image": "app:1", **common},
    }
    one_shots, ambiguous = infer_one_shots(subject_of(tmp_path, services).scenario)
    assert one_shots + ambiguous == ("nothing",)


def test_clients_reach_called_services_and_operators_reach_dashboards(tmp_path):
    services = {
        "proxy": {"image": "traefik:3", **PORT},
        "web": {"image": "web:1", "environment": {"DB_HOST": "db"}},
        "db": {"image": "postgres:16"},
        "grafana": {"image": "grafana/grafana:11", "ports": ["3000:3000"]},
        "mail": {"image": "mail:1"},
    }
    services["web"]["deploy"] = {"labels": {"traefik.enable": "true"}}
    found = build_profiles(subject_of(tmp_path, services))
    assert found["db"].route.path == ("proxy", "web", "db")
    assert {name for name, one in found.items() if one.serves_clients} == {"proxy", "web", "db"}
    assert (found["grafana"].route.path, found["mail"].route) == (("grafana",), None)


def test_the_location_of_a_key_is_in_the_last_file_that_sets_it(tmp_path):
    base, more = tmp_path / "base.yml", tmp_path / "more.yml"
    base.write_text(
        'version: "3.9"\nservices:\n  web:\n    image: a:1\n    deploy: {replicas: 2}\n'
    )
    more.write_text('version: "3.9"\nservices:\n  web:\n    deploy:\n      replicas: 1\n')
    audit_input = read_audit_input([base, more], InputOptions())
    assert audit_input.locate_key("web", "deploy", "replicas")[:2] == (str(more), 5)
    assert audit_input.locate_key("web", "deploy", "update_config")[:2] == (str(base), 3)


def test_a_constraint_on_a_nodes_id_holds_on_one_node(tmp_path):
    placement = {"constraints": ["node.id == ucd1c6zvm2yk"]}
    audit_input = subject_of(
        tmp_path, {"db": {"image": "db:1", "deploy": {"placement": placement}}}
    )
    assert len(build_profiles(audit_input)["db"].nodes) == 1


def test_drained_managers_take_no_task(tmp_path):
    keys = {"cluster": {"managers": 3, "workers": 2}, "events": [{"at": "0s", "drain": "managers"}]}
    audit_input = subject_of(tmp_path, {"app": {"image": "app:1"}}, **keys)
    assert build_profiles(audit_input)["app"].nodes == ("w1", "w2")


def test_nodes_that_are_chosen_in_the_run_are_refused(tmp_path):
    with pytest.raises(ScenarioError, match="which nodes 'drain: leader' at 0s refers to"):
        subject_of(tmp_path, {"app": {"image": "app:1"}}, events=[{"at": "0s", "drain": "leader"}])


def test_a_command_that_would_exit_during_an_experiment_is_excluded(tmp_path):
    commands = {"migrate": "sh -c 'sleep 3; echo done'", "idle": "sleep 1d", "app": "./serve"}
    services = {name: {"image": "app:1", "command": command} for name, command in commands.items()}
    assert list(find_short_lived_services(subject_of(tmp_path, services).scenario)) == ["migrate"]
