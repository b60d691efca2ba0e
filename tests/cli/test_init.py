"""`simswarm init STACK` writes a scenario that makes all assumptions explicit."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.inference import infer_applications
from simswarm.scenario.loading.load import check, load_scenario

SHOP = Path(__file__).resolve().parents[1] / "data" / "shop-behind-traefik.yml"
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


def test_nothing_is_left_to_infer_or_to_warn_of():
    shutil.copy(SHOP, "shop.yml")
    assert run(["init", "shop.yml"]) == 0
    scenario = load_scenario(SCENARIO)
    assert check(SCENARIO) == []
    assert (infer_applications(scenario).assumptions, scenario.assumed) == ((), ())
    assert [(flow.to.name, flow.through) for flow in scenario.traffic] == [("web", "proxy")]
    assert [call.to for call in scenario.applications["web"].calls] == ["db"]
    assert "# DB_HOST=db" in SCENARIO.read_text()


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


@pytest.mark.slow
def test_the_scenario_shows_that_the_shop_loses_its_data():
    shutil.copy(SHOP, "shop.yml")
    assert run(["init", "shop.yml"]) == 0
    results = simswarm.run(SCENARIO).result["expectations"]
    verdicts = {result["name"]: result["verdict"] for result in results}
    assert verdicts["db keeps its data"] == "fail"
    assert verdicts["proxy keeps its data"] == "pass"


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
    assert f"node: {{cpus: 4, memory: {size}," in SCENARIO.read_text()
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
    assert load_scenario(SCENARIO).images["job:1"].job is not None


def test_running_a_stack_file_points_to_init(capsys):
    shutil.copy(SHOP, "shop.yml")
    assert run(["run", "shop.yml"]) == 2
    assert "simswarm init shop.yml" in capsys.readouterr().err
