"""The facts that an audit reads from a stack before it runs anything."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.experiments import Setup
from simswarm.analysis.audit.profiles import assumed_to_end, left_out, profiles
from simswarm.analysis.audit.report import assumptions
from simswarm.analysis.audit.subject import read_subject
from simswarm.swarm.base.errors import ScenarioError
from tests.analysis.audit.audited import subject_of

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
def test_in_doubt_a_service_may_hold_state(tmp_path, keys, expected):
    assert profiles(subject_of(tmp_path, {"app": keys}))["app"].may_hold_state is expected


def test_the_user_can_say_that_there_is_no_state(tmp_path):
    services = {"app": {"image": "app:1", "volumes": ["data:/x"]}}
    subject = subject_of(tmp_path, services, applications={"app": {"state": "none"}})
    profile = profiles(subject)["app"]
    assert (profile.may_hold_state, profile.storage.local) == (False, ())


@pytest.mark.parametrize(
    ("mount", "expected"),
    [
        ("data:/x", ("volume data",)),
        ("/srv/db:/var/lib/mysql", ("folder /srv/db",)),
        ("/var/lib/mysql", ("unnamed volume at /var/lib/mysql",)),
        ("/srv/up:/var/www/uploads", ("folder /srv/up",)),
        ("/srv/films:/config", ("folder /srv/films",)),
        ("/srv/tls:/etc/letsencrypt", ("folder /srv/tls",)),
        ("/srv/app.db:/app/app.db", ("folder /srv/app.db",)),
        ("./nginx:/etc/nginx", ()),
        ("/mnt/nfs/db:/var/lib/mysql", ()),
        ("/storage/db:/var/lib/mysql", ()),
    ],
)
def test_only_data_on_one_node_can_stay_behind(tmp_path, mount, expected):
    services = {"app": {"image": "app:1", "volumes": [mount]}}
    subject = subject_of(tmp_path, services, audit={"shared": ["/storage"]})
    assert tuple(map(str, profiles(subject)["app"].storage.local)) == expected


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
    subject = subject_of(tmp_path, {"pg": {"image": "postgres:16"} | keys})
    assert profiles(subject)["pg"].storage.lacks_volume is expected


def test_services_that_are_meant_to_end_are_left_out(tmp_path):
    def restarted(**policy):
        return {"image": "app:1", "deploy": {"restart_policy": policy}}

    services = {
        "migrate": restarted(condition="on-failure"),
        "worker": restarted(condition="on-failure"),
        "prune": restarted(delay="24h"),
        "cron": {"image": "app:1", "deploy": {"replicas": 0}},
        "web": restarted(condition="none") | PORT,
    }
    subject = subject_of(tmp_path, services)
    assert (set(left_out(subject)), set(assumed_to_end(subject))) == (
        {"cron"},
        {"migrate", "prune"},
    )
    told = subject_of(tmp_path, services, audit={"one_shot": ["worker"]})
    assert set(left_out(told)) == {"worker", "cron"}
    assert assumed_to_end(told) == {}


@pytest.mark.parametrize(
    "policy", [{"condition": "on-failure"}, {"condition": "none"}, {"delay": "1h"}]
)
def test_no_assumption_skips_a_service_with_data(tmp_path, policy):
    common = {"command": "--init-file /init.sql", "deploy": {"restart_policy": policy}}
    services = {
        "volume": {"image": "mysql:8", "volumes": ["data:/var/lib/mysql"], **common},
        "container": {"image": "mysql:8", **common},
        "directory": {"image": "app:1", "volumes": ["/srv/app:/config"], **common},
        "nothing": {"image": "app:1", **common},
    }
    assert set(assumed_to_end(subject_of(tmp_path, services))) == {"nothing"}


def test_customers_reach_what_is_called_and_operators_the_dashboards(tmp_path):
    services = {
        "proxy": {"image": "traefik:3", **PORT},
        "web": {"image": "web:1", "environment": {"DB_HOST": "db"}},
        "db": {"image": "postgres:16"},
        "grafana": {"image": "grafana/grafana:11", "ports": ["3000:3000"]},
        "mail": {"image": "mail:1"},
    }
    services["web"]["deploy"] = {"labels": {"traefik.enable": "true"}}
    found = profiles(subject_of(tmp_path, services))
    assert found["db"].route.path == ("proxy", "web", "db")
    assert {name for name, one in found.items() if one.serves_customers} == {"proxy", "web", "db"}
    assert (found["grafana"].route.path, found["mail"].route) == (("grafana",), None)


def test_a_place_is_in_the_last_file_that_has_the_key(tmp_path):
    base, more = tmp_path / "base.yml", tmp_path / "more.yml"
    base.write_text(
        'version: "3.9"\nservices:\n  web:\n    image: a:1\n    deploy: {replicas: 2}\n'
    )
    more.write_text('version: "3.9"\nservices:\n  web:\n    deploy:\n      replicas: 1\n')
    subject = read_subject([base, more], None, {})
    assert subject.place("web", "deploy", "replicas")[:2] == (str(more), 5)
    assert subject.place("web", "deploy", "update_config")[:2] == (str(base), 3)


def test_a_constraint_on_a_nodes_id_holds_on_one_node(tmp_path):
    placement = {"constraints": ["node.id == ucd1c6zvm2yk"]}
    subject = subject_of(tmp_path, {"db": {"image": "db:1", "deploy": {"placement": placement}}})
    assert len(profiles(subject)["db"].nodes) == 1


def test_drained_managers_take_no_task(tmp_path):
    keys = {"cluster": {"managers": 3, "workers": 2}, "events": [{"at": "0s", "drain": "managers"}]}
    subject = subject_of(tmp_path, {"app": {"image": "app:1"}}, **keys)
    assert profiles(subject)["app"].nodes == ("w1", "w2")


def test_nodes_that_are_chosen_in_the_run_are_refused(tmp_path):
    with pytest.raises(ScenarioError, match="which nodes 'drain: leader' at 0s means"):
        subject_of(tmp_path, {"app": {"image": "app:1"}}, events=[{"at": "0s", "drain": "leader"}])


def test_a_proxy_in_another_stack_is_an_assumption(tmp_path):
    app = {"image": "app:1", "deploy": {"labels": {"traefik.enable": "true"}}}
    subject = subject_of(tmp_path, {"app": app})
    assumed = assumptions(Setup(subject, profiles(subject)), {})
    assert any(line.startswith("the proxy of app uses the virtual IP") for line in assumed)
