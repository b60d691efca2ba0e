"""`simswarm init STACK` writes a scenario that tests what it expects, and states no defaults."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.loading.load import check, load_scenario
from tests.paths import DATA
from tests.searches import sizes

SHOP = DATA / "shop-behind-traefik.yml"
OWN_STACKS = SHOP.parent / "own-stacks"
FIRST_ANSWERS = DATA / "first-answers"
SCENARIO = Path("scenario.yaml")
WITH_VARIABLES = """\
version: "3.9"
services:
  web:
    image: web:${TAG}
    ports: ["80:80"]
    environment: {URL: "postgres://app:${DB_PASSWORD}@db:${PORT}", KEY: "redis://:literal@db"}
    deploy: {placement: {constraints: ["node.labels.site == ${SITE}"]}}
  db: {image: "db:1"}
"""


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_the_scenario_has_the_inferred_calls_and_no_warning():
    shutil.copy(SHOP, "shop.yml")
    assert run(["init", "shop.yml"]) == 0
    scenario = load_scenario(SCENARIO)
    assert check(SCENARIO) == []
    assert scenario.assumed == ()
    assert [(flow.to.name, flow.through) for flow in scenario.traffic] == [("web", "proxy")]
    assert [call.to for call in scenario.applications["web"].calls] == ["db"]
    assert "# DB_HOST=db" in SCENARIO.read_text()


@pytest.mark.parametrize(
    ("version", "web", "warning"),
    [
        ("3.2", {}, "or set an older `cluster.engine`"),
        ("3.6", {"networks": ["back"]}, "'web' shares no network with the proxy"),
        ("3.6", {}, None),  # `check` warns that the proxy may run on a worker.
        ("3.2", {"deploy": {}}, None),  # No request depends on the proxy's routes.
    ],
)
def test_only_a_mistake_that_is_certain_to_fail_requests_is_printed(version, web, warning, capsys):
    proxy = {
        "image": f"traefik:v{version}",
        "command": ["--providers.swarm"],
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
    }
    labels = ["traefik.http.services.web.loadbalancer.server.port=80"]
    services = {"proxy": proxy, "web": {"image": "web:1", "deploy": {"labels": labels}} | web}
    stack = {"version": "3.9", "services": services, "networks": {"back": {}}}
    Path("stack.yml").write_text(yaml.safe_dump(stack))
    assert run(["init", "stack.yml"]) == 0
    printed = capsys.readouterr().err
    if warning is None:
        assert printed == ""
    else:
        (line,) = printed.splitlines()
        assert line.startswith("warning: requests through proxy will fail: ")
        assert warning in line


def test_a_list_of_hosts_is_written_as_one_call():
    web = '{image: "web:1", ports: ["80:80"], environment: {ZK: "zk1:2181,zk2:2181"}}'
    services = f"{{web: {web}, zk1: {{image: 'zk:1'}}, zk2: {{image: 'zk:1'}}}}"
    Path("stack.yml").write_text(f'version: "3.9"\nservices: {services}')
    assert run(["init", "stack.yml"]) == 0
    assert "calls: [{any_of: [zk1, zk2]}]" in SCENARIO.read_text()
    assert check(SCENARIO) == []


def test_a_database_on_a_bind_mount_is_expected_to_keep_its_data():
    db = '{image: "mysql:8", volumes: ["/srv/db:/var/lib/mysql"]}'
    Path("stack.yml").write_text(f'version: "3.9"\nservices: {{db: {db}}}')
    assert run(["init", "stack.yml"]) == 0
    assert "data_kept: {service: db}" in SCENARIO.read_text()


@pytest.mark.parametrize(
    ("db", "web", "size"),
    [("2g", "1g", "8g"), ("12g", "1g", "16g"), ("12g", "6g", "32g")],
)
def test_nodes_are_large_enough_for_the_reservations(db, web, size):
    Path("stack.yml").write_text(f"""\
version: "3.9"
services:
  web:
    image: web:1
    deploy: {{mode: global, resources: {{reservations: {{memory: {web}}}}}}}
  db:
    image: db:1
    deploy:
      placement: {{constraints: [node.hostname == db01]}}
      resources: {{reservations: {{memory: {db}}}}}
""")
    assert run(["init"]) == 0
    assert f"node: {{cpus: 4, memory: {size}" in SCENARIO.read_text()
    assert check(SCENARIO) == []


def test_the_stack_in_the_directory_is_used_and_no_file_is_overwritten(capsys):
    shutil.copy(SHOP, "stack.yml")
    assert run(["init"]) == 0
    text = SCENARIO.read_text()
    assert "postgres:16" in text
    assert run(["init"]) == 2
    assert run(["init", "stack.yml", "--out", "stack.yml", "--force"]) == 2
    assert run(["init", "scenario.yaml", "--out", "other.yaml"]) == 2
    assert (SCENARIO.read_text(), Path("stack.yml").read_text()) == (text, SHOP.read_text())
    shutil.copy(SHOP, "other.yml")
    assert run(["init", "--force"]) == 2
    assert "several stack files (other.yml, stack.yml)" in capsys.readouterr().err


def test_the_stack_is_named_relative_to_the_scenario():
    shutil.copy(SHOP, "shop.yml")
    assert run(["init", "shop.yml", "--out", "checks/outage.yaml"]) == 0
    assert "stack: ../shop.yml\n" in Path("checks/outage.yaml").read_text()
    assert len(load_scenario("checks/outage.yaml").services) == 3


def test_no_variable_or_password_gets_into_the_scenario(capsys):
    Path("stack.yml").write_text(WITH_VARIABLES)
    Path("site.env").write_text("SITE=lisbon\nPORT=6543\n")
    given = ["--env", "TAG=v7rc", "--env", "DB_PASSWORD=hunter2"]
    assert run(["init", "stack.yml", "--env-file", "site.env", *given]) == 0
    shown = SCENARIO.read_text() + "".join(capsys.readouterr())
    assert [one for one in ("v7rc", "hunter2", "lisbon", "6543", "literal") if one in shown] == []
    assert "--env TAG=… --env DB_PASSWORD=…" in shown
    scenario = load_scenario(SCENARIO, {"env.TAG": "v7rc"})
    assert [call.to for call in scenario.applications["web"].calls] == ["db"]
    assert {one.value for one in scenario.assumed} == {"lisbon"}


def test_a_stack_with_a_job_gets_a_newer_client_and_a_job_that_ends():
    Path("stack.yml").write_text(
        'version: "3.9"\nservices: {job: {image: "job:1", deploy: {mode: replicated-job}}}\n'
    )
    assert run(["init"]) == 0
    assert check(SCENARIO) == []
    assert simswarm.run(SCENARIO).result["services"]["job"]["completed"] == 1


def test_what_the_scenario_does_not_test_is_left_to_audit(capsys):
    Path("my.yml").write_text("services: {web: {image: 'web:${TAG}'}}")
    assert run(["init", "my.yml", "--env", "TAG=1"]) == 0
    assert "run: simswarm audit my.yml --env TAG=…\n" in capsys.readouterr().out


def test_running_a_stack_file_points_to_init(capsys):
    shutil.copy(SHOP, "shop.yml")
    assert run(["run", "shop.yml"]) == 2
    assert "simswarm init shop.yml" in capsys.readouterr().err


def init_services(services, **keys):
    Path("stack.yml").write_text(yaml.safe_dump({"version": "3.9", "services": services, **keys}))
    assert run(["init", "stack.yml"]) == 0
    return load_scenario(SCENARIO)


def list_verdicts(source):
    results = simswarm.run(source).result["expectations"]
    return {result["name"]: result["verdict"] for result in results}


def test_calls_are_inferred_although_no_service_publishes_a_port():
    assert run(["init", str(OWN_STACKS / "behind-a-proxy.yml"), "--out", str(SCENARIO)]) == 0
    assert [call.to for call in load_scenario(SCENARIO).applications["wiki"].calls] == ["db"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stack", "expected"),
    [
        (SHOP, {"db keeps its data": "fail", "proxy keeps its data": "pass"}),
        (OWN_STACKS / "behind-a-proxy.yml", {"db keeps its data": "fail"}),
        (OWN_STACKS / "no-server.yml", {"begin": "fail"}),
    ],
    ids=["shop", "behind-a-proxy", "no-server"],
)
def test_a_flaw_is_found_with_and_without_the_written_images_and_applications(stack, expected):
    shutil.copy(stack, "stack.yml")
    assert run(["init"]) == 0
    data = yaml.safe_load(SCENARIO.read_text())
    bare = {key: data[key] for key in data if key not in ("images", "applications")}
    verdicts = list_verdicts(SCENARIO)
    assert verdicts.items() >= expected.items()
    assert bare == data or verdicts == list_verdicts(bare)


def test_the_verdict_lists_the_defaults_as_assumptions():
    init_services({"web": {"image": "web:1", "ports": ["80:80"]}})
    assumed = " ".join(simswarm.run(SCENARIO).result["model"]["assumptions"])
    for setting in (".listen=", ".start=", ".takes=", ".balancer=", ".boot="):
        assert setting in assumed


def test_each_service_with_data_loses_its_node():
    def pinned(node):
        deploy = {"placement": {"constraints": [f"node.hostname == {node}"]}}
        return {"image": "redis:7", "volumes": [f"{node}:/data"], "deploy": deploy}

    services = {"first": pinned("w1"), "second": pinned("w2"), "web": {"image": "web:1"}}
    init_services(services, volumes={"w1": {}, "w2": {}})
    results = simswarm.run(SCENARIO).result["expectations"]
    kept = [result["message"] for result in results if result["kind"] == "data_kept"]
    assert kept == ["1 new task started with the existing data"] * 2


def test_a_database_that_is_never_restarted_fails_instead_of_keeping_its_data():
    deploy = {"restart_policy": {"condition": "none"}}
    db = {"image": "mysql:8", "volumes": ["/srv/db:/var/lib/mysql"], "deploy": deploy}
    init_services({"db": db})
    assert list_verdicts(SCENARIO) == {"db recovers": "undecided", "converged": "fail"}


def test_one_off_commands_are_listed_and_not_expected_to_keep_data():
    def limited(command, **policy):
        return {"image": "app:1", "command": command, "deploy": {"restart_policy": policy}}

    volumes = {"volumes": ["/srv/app:/data"]}
    pinned = {"deploy": {"placement": {"constraints": ["node.hostname == w1"]}}}
    scenario = init_services(
        {
            "app": {"image": "app:1", **volumes, **pinned},
            "owner": limited("chown -R app /data", condition="on-failure") | volumes,
            "greet": limited("echo hello", condition="none"),
            "backup": limited("tar c /data", delay="24h") | volumes,
            "worker": limited("./work", condition="on-failure"),
        }
    )
    assert scenario.one_shot == ("greet", "owner")
    assert "# one_shot: [greet, owner, worker]" in SCENARIO.read_text()
    expected = {"app keeps its data": "pass", "app recovers": "pass", "converged": "pass"}
    assert list_verdicts(SCENARIO) == expected


def test_absent_files_are_declared_as_the_stack_spells_them():
    Path("here.env").write_text("A=1\n")
    web = {"image": "web:1", "env_file": ["here.env", "${DIR:-/srv}/web.env"], "secrets": ["key"]}
    web["deploy"] = {"replicas": 2}
    scenario = init_services({"web": web}, secrets={"key": {"file": "./key.txt"}})
    assert sorted(scenario.missing_files) == ["${DIR:-/srv}/web.env", "./key.txt"]
    assert run(["run", str(SCENARIO), "--seed", "1"]) == 0


def init_first_answer(name):
    shutil.copy(FIRST_ANSWERS / f"{name}.yml", "stack.yml")
    assert run(["init"]) == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stack", "failures"),
    [
        ("behind-a-proxy", ["site stays up"]),
        ("database-without-volume", ["db keeps its data"]),
        ("single-api", ["web is served"]),
    ],
)
def test_the_loss_of_a_service_that_clients_may_need_fails(stack, failures):
    init_first_answer(stack)
    assert [
        name for name, verdict in list_verdicts(SCENARIO).items() if verdict != "pass"
    ] == failures


@pytest.mark.slow
@pytest.mark.parametrize("stack", ["unknown-caller", "well-built"])
def test_a_pass_names_the_outages_that_no_setting_avoids(stack, capsys):
    init_first_answer(stack)
    assert run(["run", str(SCENARIO), "--seed", "1"]) == 0
    report = capsys.readouterr().out
    assert "( ) is accepted by `unless_down`" in report
    assert report.count("note  requests may fail for as long as db is down") == 1
    assert "Explanation" not in report


def list_gaps(source):
    remarks = simswarm.run(source, seed=1, until="10s").remarks
    codes = ("unreached-services", "data-without-volume")
    return [remark.message for remark in remarks if remark.code in codes]


WEB = {"image": "web:1", "ports": ["80:80"], "deploy": {"replicas": 2}}


@pytest.mark.slow
@pytest.mark.parametrize(
    "correction",
    [
        {"applications": {"web": {"calls": ["api"]}}},
        {"applications": {"web": {"calls": [{"to": "api", "optional": True}]}}},
        {"traffic": [{"name": to, "to": to, "via": "vip", "rate": "1/s"} for to in ("web", "api")]},
    ],
)
def test_a_server_without_requests_is_named_until_the_scenario_is_corrected(correction):
    idle = {"image": "alpine:3", "command": "sleep infinity"}
    init_services({"web": WEB, "api": {"image": "api:1"}, "idle": idle})
    (note,) = list_gaps(SCENARIO)
    assert note.startswith("no simulated request reaches api, so")
    SCENARIO.write_text(yaml.safe_dump(yaml.safe_load(SCENARIO.read_text()) | correction))
    assert list_gaps(SCENARIO) == []


@pytest.mark.slow
def test_data_without_a_volume_is_named_until_it_has_one():
    web = WEB | {"environment": {"AMQP_URL": "amqp://queue:5672"}}
    queue = {"image": "rabbitmq:3", "hostname": "queue"}
    init_services({"web": web, "queue": queue})
    (note,) = list_gaps(SCENARIO)
    assert note.startswith("no volume keeps the data of queue:")
    services = {"web": web, "queue": queue | {"volumes": ["/srv/queue:/var/lib/rabbitmq"]}}
    Path("stack.yml").write_text(yaml.safe_dump({"version": "3.9", "services": services}))
    assert list_gaps(SCENARIO) == []


@pytest.mark.slow
def test_a_stack_whose_services_are_all_tested_gets_no_caveat():
    init_first_answer("well-built")
    assert list_gaps(SCENARIO) == []


PINNED = {"placement": {"constraints": ["node.hostname == w1"]}}
DATABASE = {"image": "postgres:16", "volumes": ["/srv/db:/var/lib/postgresql/data"]}


@pytest.mark.parametrize(
    ("callee", "hosts", "accepted"),
    [
        (DATABASE, "a1:1", ("a1",)),
        (DATABASE | {"deploy": {"mode": "global"}}, "a1:1", ()),
        (DATABASE, "a1:1,a2:1", ()),
        ({"image": "api:1"}, "a1:1", ()),
        ({"image": "api:1", "deploy": PINNED | {"replicas": 2}}, "a1:1", ("a1",)),
    ],
)
def test_only_outages_that_no_second_replica_avoids_are_accepted(callee, hosts, accepted):
    web = {"image": "web:1", "ports": ["80:80"], "environment": {"HOSTS": hosts}}
    scenario = init_services({"web": web, "a1": callee, "a2": callee})
    checks = [entry.availability for entry in scenario.expect if entry.availability]
    assert {check.unless_down for check in checks if check.flow} == {accepted}


def test_there_is_one_event_and_one_limit_for_each_site_and_each_other_database():
    database = DATABASE | {"deploy": PINNED}
    elsewhere = DATABASE | {"deploy": {"placement": {"constraints": ["node.hostname == w2"]}}}
    web = WEB | {"environment": {"DB_HOST": "db"}}
    scenario = init_services({"web": web, "log": database, "db": database, "other": elsewhere})
    assert [event.id for event in scenario.events] == ["outage"]
    kept = [entry.data_kept.service for entry in scenario.expect if entry.data_kept]
    assert kept == ["db", "log", "other"]
    assert [entry.name for entry in scenario.expect if entry.availability] == [
        "web is served",
        "log recovers",
        "other recovers",
    ]
    assert not scenario.look_for


@pytest.mark.slow
def test_a_late_election_does_not_fail_a_stack_with_a_long_monitor_period():
    init_first_answer("long-monitor")
    # The election outlasts the last window, and a run that ends without a leader is undecided.
    assert simswarm.run(SCENARIO, seed=2, until="12m").verdict == "pass"


@pytest.mark.slow
@pytest.mark.parametrize("seeds", sizes(10))
def test_a_redundant_stack_passes_with_nearly_every_seed(seeds):
    init_first_answer("redundant")
    verdicts = [simswarm.run(SCENARIO, seed=seed).verdict for seed in range(1, seeds + 1)]
    assert verdicts.count("pass") >= 0.9 * seeds


@pytest.mark.slow
def test_the_report_on_eight_services_is_short_and_has_one_hint_for_both_databases(capsys):
    init_first_answer("eight-services")
    capsys.readouterr()
    assert run(["run", str(SCENARIO)]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) <= 60
    assert ["db0 and db1" in line for line in lines if line.startswith("  hint  ")] == [True]


def test_every_flow_is_limited_in_every_outage():
    init_first_answer("eight-services")
    scenario = load_scenario(SCENARIO)
    limits = [entry.availability for entry in scenario.expect if entry.availability]
    assert [limit.flow for limit in limits] == [flow.name for flow in scenario.traffic]
    assert {limit.during.id for limit in limits} == {"outage"}


@pytest.mark.slow
def test_a_proxy_behind_traefik_has_limits_for_its_sites():
    Path("edge.conf").write_text("server { location / { proxy_pass http://api:80; } }")
    traefik = {
        "image": "traefik:v3.6",
        "command": ["--providers.swarm", "--providers.swarm.exposedByDefault=false"],
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
        "deploy": {"mode": "global", "placement": {"constraints": ["node.role == manager"]}},
    }
    labels = ["traefik.enable=true", "traefik.http.services.edge.loadbalancer.server.port=80"]
    edge = {
        "image": "nginx:1.27",
        "volumes": ["./edge.conf:/etc/nginx/conf.d/default.conf:ro"],
        "deploy": {"replicas": 2, "labels": labels},
    }
    init_services({"traefik": traefik, "edge": edge, "api": {"image": "api:1"}})
    assert list_verdicts(SCENARIO)["edge is served"] == "fail"


def test_many_images_with_the_same_defaults_share_a_line():
    init_services({f"web{n}": {"image": f"web:{n}"} for n in range(9)})
    (line,) = (line for line in SCENARIO.read_text().splitlines() if "{pull:" in line)
    assert line.endswith("# the same for 8 more images")


def test_a_service_that_never_listens_has_no_limit_on_its_downtime():
    init_services({"idle": {"image": "alpine:3", "command": "sleep infinity"}})
    assert list_verdicts(SCENARIO) == {"converged": "pass"}
