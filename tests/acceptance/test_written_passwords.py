"""A password that is written in a stack or an event reaches no output and no file."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import simswarm
from simswarm.cli.app import run
from simswarm.files.secret_values import replace_secrets_in_line
from simswarm.scenario.loading.load import load_locked, load_scenario, read_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from tests.unpacking import unpack

pytestmark = pytest.mark.slow

PLANTED = re.compile(rb"planted\d+|abc123")
STACK = """\
x-common: &common {API_TOKEN: planted1}
services:
  db:
    image: postgres:16
    environment: {POSTGRES_PASSWORD: planted2, PIN_PASSWORD: abc123, <<: *common}
    healthcheck: {test: [CMD, check, -a, planted2], interval: 1s}
    volumes: ["share:/share"]
    deploy: {restart_policy: {condition: none}, labels: {backup.password: planted3}}
  web:
    image: shop/web:1
    command: [serve, --requirepass, planted4, --api-key=planted5]
    entrypoint: start --password planted6
    environment:
      - DATABASE_URL=postgres://me:planted7@db:5432/shop
      - JWT_SECRET=${JWT_SECRET:-planted8}
      - DB_PASSWORD_FILE=/run/secrets/db
    labels: [registry.token=planted9]
    logging: {driver: loki, options: {loki-token: planted10}}
volumes:
  share: {driver_opts: {type: cifs, o: "username=me,password=planted11", device: "//nas/share"}}
"""
SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 2, log_drivers: [loki]}
stack: stack.yml
events:
  - {at: 5s, update: {service: web, env: {DB_PASSWORD: planted12}, labels: {app.secret: planted13}}}
  - {at: 6s, docker: "service update -d --env-add PASSWORD=planted14 nothing", may_fail: true}
  - {at: 7s, docker: "service create -d --name job -e TOKEN=planted15 job:1 --password=planted16"}
  - {at: 8s, docker: "volume create --type mount -d nfs -o password=planted17 a", may_fail: true}
  - {at: 9s, deploy: {more: {services: {a: {image: "a:1", environment: [PASSWORD=planted18]}}}}}
  - {at: 10s, docker: "service inspect db"}
  - {id: loss, at: 20s, crash: "running(db)"}
expect: [{converged: {after: loss, within: 5s}}]
"""
COMMANDS = [
    "check shop.yaml",
    "run shop.yaml -v --out a --trace a.ndjson",
    "run shop.yaml --format junit --set stack.services.db.environment.ROOT_PASSWORD=planted19",
    "run shop.yaml --out b --set stack.services.db.environment.PIN_PASSWORD=planted20",
    "diff a.swrun b.swrun",
    "view a.swrun --out page.html",
    "trace a.swrun",
    "shrink a.swrun",
    "sweep shop.yaml --seeds 1 -j1 --grid cluster.workers=1,2",
    "sweep shop.yaml --seeds 1 -j1 --grid stack.services.db.environment.PASS=planted21,planted22",
    "hunt shop.yaml --set expect=[] --set events=[] --seeds 2 -j1 --shrink-for 1s",
    "audit stack.yml -j1 --fix fixes.yml --save audit.html -v",
    "init stack.yml",
]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("stack.yml").write_text(STACK)
    Path("shop.yaml").write_text(SCENARIO)


def read(path: Path) -> bytes:
    return b"".join(unpack(path.read_bytes()))


@pytest.mark.usefixtures("project")
def test_no_command_prints_or_saves_a_written_password(capsys):
    found = {}
    for command in COMMANDS:
        for bundle in Path().glob("[ab]/*.swrun"):
            shutil.copy(bundle, f"{bundle.parent}.swrun")
        code = run(command.split())
        output = "".join(capsys.readouterr())
        assert code in (0, 1) or "seems to be a secret" in output, output
        found[command] = PLANTED.findall(output.encode())
    for path in Path().rglob("*"):
        if path.is_file() and str(path) not in ("stack.yml", "shop.yaml"):
            found[str(path)] = PLANTED.findall(read(path))
    assert "page.html" in found
    assert {where: set(passwords) for where, passwords in found.items() if passwords} == {}
    assert run(["replay", "a.swrun", "--verify"]) == 0


@pytest.mark.usefixtures("project")
@pytest.mark.parametrize("file", ["stack.yml", "shop.yaml"])
@pytest.mark.parametrize("mistake", ["]", "unknown: 1"])
def test_no_excerpt_of_an_error_shows_one(capsys, file, mistake):
    lines = Path(file).read_text().splitlines()
    for number, line in enumerate(lines):
        if PLANTED.search(line.encode()):
            indent = re.match(r" *", line)[0]
            Path(file).write_text("\n".join([*lines[: number + 1], indent + mistake]))
            run(["check", file])
            assert not PLANTED.findall("".join(capsys.readouterr()).encode()), line


@pytest.mark.usefixtures("project")
def test_masking_keeps_calls_paths_and_the_run_but_a_live_run_gets_the_real_values():
    scenario = load_scenario("shop.yaml")
    locked = format_locked_scenario(scenario)
    assert "DB_PASSWORD_FILE=/run/secrets/db" in locked
    assert format_locked_scenario(load_locked(locked)) == locked
    done = simswarm.run(scenario, 1, until="4s")
    assert simswarm.run(locked, 1, until="4s").digest == done.digest
    with_requests = load_scenario("shop.yaml", {"cluster.requests": True})
    assumed = simswarm.run(with_requests, 1, until="1s").assumptions
    assert ("applications.web.calls", "[db]") in [(item.key, item.value) for item in assumed]
    reading, _ = read_scenario("shop.yaml", {}, keep_secrets=True)
    assert "POSTGRES_PASSWORD=planted2" in reading.scenario.services[0].task.container.env


@pytest.mark.usefixtures("project")
def test_only_a_changed_password_starts_an_update_and_a_client_reads_its_own():
    Path("db.yml").write_text("services: {db: {image: 'db:1', environment: {PASSWORD: planted1}}}")
    swarm = simswarm.Cluster(1, 0, stack={"shop": "db.yml"}, begin="converged")
    for command, tasks in (
        ("stack deploy -c db.yml shop", 1),
        ("service update --env-add PASSWORD=planted1 shop_db", 1),
        ("service update --env-add PASSWORD=planted2 shop_db", 2),
    ):
        swarm.docker(command)
        swarm.advance("10s")
        assert len(swarm.tasks("shop_db")) == tasks, command
    assert "PASSWORD=planted2" in swarm.docker("service inspect shop_db")
    swarm.finish().save("a.swrun")
    assert not PLANTED.findall(read(Path("a.swrun")))
    assert run(["replay", "a.swrun", "--verify"]) == 0


@given(st.text("ab PASS=:-\"',{}$", max_size=40))
def test_hiding_keeps_the_columns_of_any_line(line):
    assert len(replace_secrets_in_line(line, lambda _, secret: "*" * len(secret))) == len(line)
