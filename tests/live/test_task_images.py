"""Task images in hosts: their settings, refused images, and the records of containers."""

from __future__ import annotations

import io
import sys
import tarfile
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock, Mock

import pytest

from simswarm.live.containers import StubPlanner, image_names, list_runnable_services
from simswarm.live.hosts import task_images
from simswarm.live.hosts.task_images import RealImage
from simswarm.live.options import LiveOptions
from simswarm.live.outlooks import Outlooks
from simswarm.live.session import run_live
from simswarm.live.supervisor.containers import ContainerRecords
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.support import check_live_support
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario, read_scenario
from simswarm.swarm.base.engine import ContainerConfig, ContainerOptions, HealthCheck
from simswarm.swarm.base.errors import InvalidSpec, Unavailable
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.guest import engine_api
from simswarm.worlds.live.guest.commands import Image, Service, UseImages
from simswarm.worlds.live.guest.images import Images, resolve_source_image
from simswarm.worlds.live.guest.listening import parse_listening_sockets
from simswarm.worlds.live.guest.roles import sample_lifecycle
from simswarm.worlds.live.guest.stub_image import (
    BUSYBOX,
    CHECK_INTERVAL,
    CHECK_TEST,
    build_image_archive,
)
from simswarm.worlds.live.guest.watcher import parse_task_labels
from simswarm.worlds.live.stub.role import Application, Callee
from simswarm.worlds.live.traces import Observed
from simswarm.worlds.sim.distributions import Fixed, Uniform
from simswarm.worlds.sim.machine.images import CannotStart, ImageBehaviour, Missing, NeverHealthy
from tests.records import make_record

DIGEST = "sha256:" + "ab" * 32
SHOP = """
simswarm: 1
stack:
  services:
    web:
      image: web:1
      entrypoint: [./start.sh]
      working_dir: /srv
      environment: {API: "http://api:3000", DB: "postgres://db"}
      ports: ["80:8080"]
      healthcheck: {test: [CMD, curl, -f, localhost], interval: 1s}
    api: {image: api, deploy: {labels: {traefik.http.services.a.loadbalancer.server.port: "9000"}}}
    db: {image: db}
applications: {api: {needs: {db: unhealthy}}}
images: {spare: {}}
x-live: {images: {"db:latest": mine/db}}
events:
  - {at: 1s, update: {service: web, image: "web:2"}}
  - {at: 1s, docker: service create unnamed}
"""


def test_the_stub_image_gets_the_behavior_that_its_services_expect():
    scenario = load_scenario(SHOP)
    services = list_runnable_services(scenario)
    names = [name.removesuffix(":latest") for name in image_names(scenario, services)]
    assert names == ["web:1", "web:2", "api", "db", "unnamed", "spare"]
    cast = StubPlanner(scenario, services)
    assert (cast.list_program_paths("web:2"), cast.list_program_paths("api")) == (
        ("/bin/curl", "/srv/start.sh"),
        (),
    )
    assert [cast.check(name) for name in ("web:1", "api", "db")] == [
        "never",
        "always",
        "if written",
    ]
    parts = {
        service.name: service.application
        for service in cast.services({"db": RealImage("x", Mock(ports=(5432,)))})
    }
    assert (parts["web"].ports, parts["api"].ports) == ([80, 8080], [80, 3000, 9000])
    assert [call.names for call in parts["web"].calls] == [("api",), ("db",)]
    assert parts["web"].callees["api"] == Callee("api")
    assert parts["web"].callees["db"] == Callee("db", 5432, is_real=True)


def findings(text, options=None):
    reading, wrong = read_scenario(text, {})
    assert reading is not None, wrong
    found = check_live_support(reading, options or LiveOptions(), lambda name: name == "mine/db")
    return [(one.code, one.message) for one in found]


@pytest.mark.parametrize(
    ("settings", "ignored"),
    [
        ("listen: never", []),
        ("listen: never, sigterm: ignore", ["sigterm"]),
        ("listen: 1s", ["listen"]),
    ],
)
def test_listen_never_applies_to_a_real_image(settings, ignored):
    found = findings(SHOP.replace("spare: {}", f"db: {{{settings}}}"))
    assert [text.rpartition(": ")[2] for code, text in found if code == "W401"] == ignored


def test_images_missing_from_the_engine_are_named():
    ((code, message),) = findings(SHOP)
    assert code == "W404"
    assert message.replace(":latest", "").startswith(
        "a stub runs in place of api, spare, unnamed, web:1, web:2,"
    )


@pytest.mark.parametrize(
    ("event", "code"),
    [
        ("container: {target: db.1, exit: 137}", None),
        ("container: {target: db.1, exit: 1}", "E401"),
        ("container: {target: db.1, unhealthy: true}", "E401"),
        ("container: {target: api.1, exit: 1}", None),
        ("container: {target: api.1, unhealthy: true}", None),
        ("container: {target: web.1, unhealthy: true}", "W401"),
        ("image: {db: {pull: missing, start: fail}}", None),
        ("image: {db: {healthy: never}}", "E401"),
        ("image: {api: {healthy: never}}", None),
        ("image: {api: {pull: 9s}}", "W401"),
    ],
)
def test_only_a_stub_image_accepts_commands(event, code):
    text = f"{SHOP}  - {{at: 2s, {event}}}\n"
    assert [found for found, _ in findings(text)][1:] == [code] * bool(code)
    assert "E401" in dict(findings(text, LiveOptions(engine="none")))


@pytest.mark.parametrize(
    ("image", "was_pulled", "source"),
    [
        (Image("a", ImageBehaviour()), False, "plain"),
        (Image("a", ImageBehaviour(healthy=Fixed(1))), False, "checked"),
        (Image("a", ImageBehaviour(healthy=Fixed(1)), check="never"), False, "plain"),
        (Image("a", ImageBehaviour(pull=Missing()), "x:copy"), False, ""),
        (Image("a", ImageBehaviour(pull=Missing()), "x:copy"), True, "copy"),
        (Image("a", ImageBehaviour(start=CannotStart()), "x:copy"), True, "cannot-start"),
    ],
)
def test_a_name_leads_to_the_image_that_behaves_as_written(image, was_pulled, source):
    found = resolve_source_image(image, was_pulled=was_pulled).partition(":")[2]
    assert (found.rpartition("-")[0] or found) == source


def life(behaviour=None, *, is_job=False, **config):
    service = Service("web", Application([0], 1, 1), is_job)
    container = ContainerConfig("", "a", "t1", "web", 1, **config)
    return sample_lifecycle(container, behaviour or ImageBehaviour(), 5 * SECOND, service)


@pytest.mark.parametrize(
    ("error", "outcome"),
    [(ConnectionRefusedError, nullcontext()), (ConnectionResetError, pytest.raises(Unavailable))],
)
def test_only_an_engine_that_is_down_may_get_its_images_later(error, outcome, run, monkeypatch):
    monkeypatch.setattr(Images, "update_engine", AsyncMock(side_effect=error))
    with outcome:
        run(Images(None).use(UseImages(())))


def test_the_stub_archive_has_no_padding_that_the_engine_would_leave_unread():
    packed = build_image_archive(b"runtime", [["/bin/app"]])
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        assert "manifest.json" in archive.getnames()
        assert packed[archive.offset :] == bytes(2 * tarfile.BLOCKSIZE)


@pytest.mark.parametrize(
    ("message", "outcome"),
    [("invalid tag format", nullcontext()), ("no space left", pytest.raises(InvalidSpec))],
)
def test_only_an_invalid_name_may_stay_without_its_tag(message, outcome, run, monkeypatch):
    monkeypatch.setattr(Images, "_load_stub_images", AsyncMock())
    monkeypatch.setattr(engine_api, "request", AsyncMock(side_effect=InvalidSpec(message)))
    with outcome:
        run(Images(None).use(UseImages((Image("web:1", ImageBehaviour()),))))


def test_a_containers_lifecycle_has_the_simulations_defaults_and_its_own_draws():
    plain = life(health=HealthCheck(("CMD", "curl"), SECOND))
    assert plain[:6] == (5, 2, 2, "drop", 0, None)
    assert not plain.probe_hold
    extra = life(health=HealthCheck(CHECK_TEST, CHECK_INTERVAL, 3600 * SECOND))
    assert (extra.healthy, extra.probe_hold) == (0, 30)
    assert life(ImageBehaviour(healthy=NeverHealthy())).healthy is None
    drawn = {life(ImageBehaviour(listen=Uniform(SECOND, 2 * SECOND))).listen for _ in range(9)}
    assert 1 <= min(drawn) < max(drawn) <= 2
    job = ImageBehaviour(job=Fixed(3 * SECOND))
    assert (life(job).exit_after, life(job, is_job=True).exit_after) == (None, 3)


def test_a_command_runs_only_if_the_simulation_would_interpret_it():
    words = ("/bin/bash", "-c", "while true; do sleep 1; done")
    assert life(args=words).command == (BUSYBOX, "sh", *words[1:])
    assert life(args=("httpd", "-f")).command == ()
    assert life().command == ()
    assert life(health=HealthCheck(("CMD", "false"))).healthy is None


def test_a_stub_exits_and_listens_like_a_simulated_container():
    shell = life(args=("sh",))
    assert (shell.exit_after, shell.exit_code) == (0.01, 0)
    assert life(args=("sh",), options=ContainerOptions(tty=True)).exit_after is None
    assert life(ImageBehaviour(is_described=True), args=("sh",)).exit_after is None
    assert life(args=("sleep", "9")).listen is None
    assert life(ImageBehaviour(is_server=True), args=("sleep", "9")).listen == 2


@pytest.mark.parametrize(("middle", "slot"), [("12", 12), ("1" * 25, None)])
def test_the_labels_of_dockers_containers_name_their_task(middle, slot):
    names = {"task.id": "t1", "service.name": "a.b", "task.name": f"a.b.{middle}.t1"}
    labels = {f"com.docker.swarm.{name}": value for name, value in names.items()}
    assert parse_task_labels({**labels, "image": "x:1"}) == ContainerConfig(
        "", "x:1", "t1", "a.b", slot
    )
    assert parse_task_labels({"image": "x:1"}) is None


@pytest.mark.skipif(sys.byteorder != "little", reason="the kernel's table has the machine's order")
def test_only_sockets_that_others_can_reach_count_as_listening():
    rows = [
        ("0B00007F:A3F1", "0A"),
        ("00000000:0050", "0A"),
        ("0501000A:0050", "01"),
        ("0" * 24 + "01000000:0050", "0A"),
        ("0" * 16 + "FFFF00000100007F:0050", "0A"),
        ("0" * 32 + ":0050", "0A"),
    ]
    lines = [f"0: {at} 0:0 {state} 0:0 0:0 0 0 0 {n}" for n, (at, state) in enumerate(rows)]
    assert list(parse_listening_sockets("\n".join(["head", *lines]))) == [
        "socket:[1]",
        "socket:[5]",
    ]


def observed(at, kind, **fields):
    return Observed(at, make_record(0, "", kind, fields))


def test_a_container_listens_only_after_its_start():
    listens = observed(1, "engine.listen", task="t1")
    starts = observed(2, "engine.container", task="t1", action="start")
    early = ContainerRecords()
    found = [early.complete_entry("w1", entry) for entry in (listens, starts, listens)]
    assert found == [[], [starts, listens], [listens]]


def test_a_polling_proxy_receives_the_selected_tasks():
    runner = ScenarioRunner(
        load_scenario("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack:
  services:
    proxy: {image: a, ports: ["80:80"]}
    blue: {image: a, deploy: {replicas: 2, labels: {live: "true"}}}
    green: {image: a}
applications: {proxy: {resolve: 1s}}
traffic: [{to: labels.live==true, through: proxy, rate: 1/s}]
""")
    )
    runner.form()
    outlooks = Outlooks(runner.world, runner.simulation.view, runner.simulation.inferred)
    outlook = outlooks.of("proxy", "m1")
    assert outlook.selected == {"labels.live==true": ["blue"]}
    assert [name for name, _ in outlook.tasks["labels.live==true"]] == ["blue", "blue"]
    assert outlooks.of("blue", "m1").tasks is None


ON_HOSTS = f"""
simswarm: 1
begin: converged
until: 15s
cluster: {{managers: 1, workers: 0, dispatcher_heartbeat: 60s}}
images: {{"test/web:1": {{listen: 0s, healthy: 1s}}}}
stack:
  services:
    web: {{image: "test/web:1", deploy: &once {{restart_policy: {{condition: none}}}}}}
    db:
      image: "test/db:1@{DIGEST}"
      entrypoint: [./start.sh]
      working_dir: /srv
      user: "70"
      read_only: true
      init: true
      healthcheck: {{test: pg_isready, interval: 1s, retries: 60}}
      deploy: *once
    own: {{image: "test/own:1", command: /bin/busybox httpd -f -p 8080, deploy: *once}}
events:
  - {{at: 0s, container: {{target: web.1, unhealthy: true}}}}
  - {{at: 0s, container: {{target: db.1, exit: 3}}}}
  - {{at: 0s, container: {{target: own.1, exit: 137}}}}
"""


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("kind", ["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def test_stubs_and_real_images_leave_the_records_of_a_simulation(machine, images, tmp_path, kind):
    scenario = load_scenario(f'{ON_HOSTS}x-live: {{images: {{"test/own:1": "{images["web"]}"}}}}')
    run = run_live(scenario, StateFolder("images", tmp_path), LiveOptions(kind), print)
    assert run.result["live"]["stub_images"] == [f"test/db:1@{DIGEST}", "test/web:1"]

    def lives(trace):
        found = {}
        for record in (one for one in trace if one.kind.startswith("engine.")):
            if record.kind == "engine.network":
                continue  # Its id is random, and Docker's own swarm doesn't record it.
            # Engines differ in whether they stop a container that has ended.
            if record.get("action", None) not in ("stop", "remove"):
                fields = {name: value for name, value in record.fields if name != "task"}
                found.setdefault(record.get("service", None), []).append((record.kind, fields))
        return found

    assert lives(run.trace) == lives(ScenarioRunner(scenario).run().trace)


def test_a_crash_ends_the_containers_that_it_kills():
    records = ContainerRecords()
    for node, task, action in (
        ("w1", "a", "start"),
        ("w2", "b", "start"),
        ("w1", "c", "start"),
        ("w1", "c", "die"),
    ):
        records.complete_entry(node, observed(1, "engine.container", task=task, action=action))
    dockerd_only = observed(2, "process.crash", containers="run")
    assert records.complete_entry("w1", dockerd_only) == [dockerd_only]
    crash = observed(3, "process.crash", lose="unsynced")
    die = observed(3, "engine.container", task="a", action="die", exit_code=255)
    assert records.complete_entry("w1", crash) == [crash, die]


def test_a_host_gets_and_tags_an_image_only_after_it_has_booted(monkeypatch):
    up, loaded, tagged = {"m1"}, [], set()

    def ask_all_hosts(command, result_type):
        tagged.update((host, image.name) for host in ("m1", "w1") for image in command(host).images)

    source = Mock(id="sha256:ab", size=1)
    monkeypatch.setattr(task_images, "find_image", lambda machines, name: source)
    monkeypatch.setattr(task_images, "connect_to_engine", MagicMock())
    monkeypatch.setattr(task_images, "_is_engine_up", up.__contains__)
    monkeypatch.setattr(task_images, "_has_image_copy", lambda host, tag: host in loaded)
    monkeypatch.setattr(task_images, "_load_image_archive", lambda hosts, *_: loaded.extend(hosts))
    images = task_images.TaskImages(
        SimpleNamespace(hosts={"m1": "m1", "w1": "w1"}, plan=Mock(), ask_all_hosts=ask_all_hosts)
    )

    real = images.copy("app:1", print, skips_down_hosts=True)
    images.use(UseImages((Image("app:1", ImageBehaviour(), real.copy),), only_adds=True))
    images.catch_up(print)
    assert (loaded, tagged) == (["m1"], {("m1", "app:1")})

    up.add("w1")
    images.catch_up(print)
    assert (loaded, tagged) == (["m1", "w1"], {("m1", "app:1"), ("w1", "app:1")})
