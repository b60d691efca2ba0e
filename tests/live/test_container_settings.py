"""Every setting of a task reaches the engine or is reported; privileges need a flag."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from operator import attrgetter
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import docker
import pytest

from simswarm.cli.app import run as simswarm
from simswarm.docker.spec_fields import edit_field
from simswarm.live.bind_mounts import list_node_directories
from simswarm.live.docker_swarm.translation import Directory, Translator
from simswarm.live.options import LiveOptions
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.support import check_live_support
from simswarm.scenario.loading.load import load_scenario, read_scenario
from simswarm.swarm.agent.container import build_container_config
from simswarm.swarm.base.engine import CreateContainer, Done, Failed, HealthCheck, Ulimit
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import NodeDescription, Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import ClusterSpec, ContainerSpec, Mount, ServiceSpec, TaskSpec
from simswarm.swarm.wire import control
from simswarm.worlds.live.container_settings import LEFT_OUT
from simswarm.worlds.live.docker import DockerEngine

PASSED_TO_ENGINE = (
    "container.image",
    "container.command",
    "container.args",
    "container.env",
    "container.hostname",
    "container.labels",
    "container.health",
    "container.stop_signal",
    "container.mounts",
    "container.options.user",
    "container.options.directory",
    "container.options.groups",
    "container.options.init",
    "container.options.tty",
    "container.options.open_stdin",
    "container.options.read_only",
    "container.options.pids",
    "container.options.hosts",
    "container.options.nameservers",
    "container.options.dns_search",
    "container.options.dns_options",
    "container.options.sysctls",
    "container.options.capabilities_add",
    "container.options.capabilities_drop",
    "container.options.ulimits",
    "container.options.log_options",
    "log_driver",
    "limits.nano_cpus",
    "limits.memory_bytes",
)
"""Fields that are passed to the Docker engine when a container is created."""

HANDLED_BY_NODES = (
    "container.stop_grace",
    "container.secrets",
    "container.configs",
    "networks",
    "reservations",
    "limits.generic",
    "restart",
    "placement",
    "force_update",
    "runtime",
)
"""Fields that managers and agents handle, with the same code as in a simulation."""

PLAIN = TaskSpec(ContainerSpec("plain"))
LISTED = [*PASSED_TO_ENGINE, *HANDLED_BY_NODES, *LEFT_OUT]
EXAMPLES: dict[Any, Any] = {str: "x", bool: True, int: 10**7, tuple: ("x",)}
EXAMPLES |= {
    "health": HealthCheck(("CMD", "true")),
    "init": True,
    "mounts": (Mount("volume", "data", "/data"),),
    "log_options": (("max-size", "1m"),),
    "labels": (("a", "b"),),
    "hosts": ("10.0.0.1 db",),
    "sysctls": (("net.core.somaxconn", "77"),),
    "ulimits": (Ulimit("nofile", 1, 2),),
}


def fields_of(value: Value, prefix: str = "") -> Iterator[str]:
    for name in value.__struct_fields__:
        inner = getattr(value, name)
        if isinstance(inner, Value) and prefix + name not in LISTED:
            yield from fields_of(inner, f"{prefix}{name}.")
        else:
            yield prefix + name


def test_every_field_of_a_task_is_passed_on_or_reported() -> None:
    assert sorted(fields_of(PLAIN)) == sorted(LISTED)


class RecordingClient(docker.APIClient):
    """Keeps the request for a container instead of sending it."""

    body: Any = None

    def create_container_from_config(self, config: Any, *args: Any) -> dict[str, str]:
        self.body = config
        return {"Id": "id"}

    def inspect_image(self, image: str) -> dict[str, Any]:
        return {"Config": {}}


def create(spec: TaskSpec, *, allowed: bool) -> tuple[Any, Any]:
    """Return the outcome of creating a task's container, and the request to the engine."""
    task = Task("t", spec, "s", "web", TaskStatus(TaskState.NEW), TaskState.RUNNING)
    command = CreateContainer(build_container_config(task, NodeDescription("m1")))

    async def created(client: RecordingClient) -> Any:
        engine = DockerEngine(client, "swarm", "m1")
        engine._cpus = 1
        if allowed:
            engine.allow_privileges(allowed=True)
        try:
            return await engine.run(command)
        finally:
            await engine.close()

    with RecordingClient(version="1.41") as client:
        return asyncio.run(created(client)), client.body


def changed(field: str, value: Any = None) -> TaskSpec:
    if value is None:
        name = field.rpartition(".")[2]
        value = EXAMPLES.get(name) or EXAMPLES[type(attrgetter(field)(PLAIN))]
    return edit_field(PLAIN, field, lambda old, new: new, value)


def volume(**driver_options: str) -> TaskSpec:
    options = tuple((f"driver_opts.{key}", value) for key, value in driver_options.items())
    return changed("container.mounts", (Mount("volume", "data", "/data", options=options),))


def test_a_volume_in_memory_needs_no_permission() -> None:
    options = {"type": "tmpfs", "device": "tmpfs", "o": "size=1m"}
    (mount,) = create(volume(**options), allowed=False)[1]["HostConfig"]["Mounts"]
    assert mount["VolumeOptions"] == {"DriverConfig": {"Options": options}}


@pytest.mark.parametrize("field", PASSED_TO_ENGINE)
def test_a_field_that_is_passed_on_reaches_the_engine(field: str) -> None:
    outcome, request = create(changed(field), allowed=True)
    assert isinstance(outcome, Done)
    assert request != create(PLAIN, allowed=True)[1]


@pytest.mark.parametrize(
    "spec",
    [
        changed("container.options.capabilities_add"),
        changed("container.options.sysctls"),
        changed("container.mounts", (Mount("bind", "/", "/host", read_only=True),)),
        volume(type="ext4", device="/dev/sda"),
        volume(type="tmpfs", device="/", o="size=1m,rbind"),
        changed("container.options.ulimits", (Ulimit("rtprio", 99, 99),)),
    ],
)
def test_the_engine_is_not_asked_for_privileges_without_permission(spec: TaskSpec) -> None:
    outcome, request = create(spec, allowed=False)
    assert isinstance(outcome, Failed)
    assert "--allow-privileges" in outcome.error
    assert request is None


def problems(text: str, folder: Path, **options: Any) -> list[tuple[str, str]]:
    (folder / "x.yaml").write_text(f"simswarm: 1\nname: x\n{text}\n")
    reading, wrong = read_scenario(folder / "x.yaml", {})
    assert reading is not None, wrong
    found = check_live_support(reading, LiveOptions(**options), lambda image: image == "there")
    return [(problem.code, problem.message) for problem in found]


SERVICES = "{services: {db: {image: gone, cap_add: [SYS_ADMIN], volumes: ['/:/host']}}}"
MOUNT = "type=bind,src=/,dst=/host"
WEB = "stack: {services: {web: {image: there}}}\n"
SPELLINGS = [
    f"stack: {SERVICES}",
    "stack: stack.yml",
    "events: [{at: 1s, deploy: stack.yml}]",
    "events: [{at: 1s, docker: stack deploy -c stack.yml shop}]",
    f"events: [{{at: 1s, docker: 'service create --cap-add sys_admin --mount {MOUNT} gone'}}]",
    "events: [{at: 0s, docker: service create --name web --generic-resource gpu=1 there}, "
    "{at: 1s, docker: '--host m1 service update --image gone --cap-add SYS_ADMIN "
    f"--generic-resource-rm gpu --mount-add {MOUNT} web'}}]",
]


@pytest.mark.parametrize("text", SPELLINGS)
def test_images_privileges_and_mounts_are_found_in_every_spelling(
    text: str, tmp_path: Path
) -> None:
    (tmp_path / "stack.yml").write_text(SERVICES)
    found = dict(problems(text, tmp_path))
    assert found["W404"].startswith("a stub runs in place of gone")
    assert found["E404"].endswith("capability CAP_SYS_ADMIN, bind mount /")
    assert "E404" in dict(problems(text, tmp_path, kind="docker"))
    assert "E404" not in dict(problems(text, tmp_path, allow_privileges=True))


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("tmpfs: /run", "'tmpfs'"),
        ("privileged: true", "'privileged'"),
        ("network_mode: host", "'network_mode'"),
        ("oom_score_adj: 5", "'oom_score_adj'"),
        ("isolation: process", "its isolation"),
    ],
)
def test_a_setting_without_effect_is_reported(setting: str, words: str, tmp_path: Path) -> None:
    text = f"stack: {{services: {{web: {{image: there, {setting}}}}}}}"
    assert problems(text, tmp_path) == [("W402", f"service 'web' runs live without {words}")]
    assert problems(text, tmp_path, kind="docker") == []


@pytest.mark.parametrize(("score", "codes"), [(5, {"W402"}), (-5, {"E404", "W402"})])
def test_an_oom_score_is_reported(score: int, codes: set[str], tmp_path: Path) -> None:
    text = f"events: [{{at: 1s, docker: service create --oom-score-adj={score} there}}]"
    found = dict(problems(text, tmp_path))
    assert found.keys() == codes
    assert found["W402"].endswith("runs live without its OOM score")


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("volumes: ['/srv:/srv']", "mounts /srv from its host"),
        ("logging: {driver: fluentd}", "its log driver fluentd can't reach a log server"),
    ],
)
def test_features_missing_on_a_host_are_reported(setting: str, words: str, tmp_path: Path) -> None:
    text = f"stack: {{services: {{web: {{image: there, {setting}}}}}}}"
    ((code, message),) = problems(text, tmp_path, allow_privileges=True)
    assert (code, words in message) == ("W401", True)


def test_a_host_gets_the_directories_that_a_simulated_machine_has() -> None:
    scenario = load_scenario(
        "simswarm: 1\ncluster: {workers: 2, nodes: {w1: {folders: [/srv]}}}\n"
        "stack: {services: {db: {image: db, volumes: ['/srv/db:/a', '/opt/db:/b']}}}"
    )
    found = [
        list_node_directories(node, scenario.cluster, scenario.stack[0].services)
        for node in ("w1", "w2")
    ]
    assert found == [("/srv", "/srv/db"), ("/opt/db",)]


def test_an_env_file_is_not_reported_as_left_out(tmp_path: Path) -> None:
    (tmp_path / "web.env").write_text("MODE=prod\n")
    assert problems("stack: {services: {web: {image: there, env_file: web.env}}}", tmp_path) == []


@pytest.mark.parametrize(
    ("command", "codes"),
    [
        ("service logs web", ["W403"]),
        ("--host m1 service inspect --pretty web", ["W403"]),
        ("stack config -c stack.yml", ["W403"]),
        ("node inspect m1", []),
        ("service ps web", []),
    ],
)
def test_a_command_that_can_print_real_passwords_is_reported(
    command: str, codes: list[str], tmp_path: Path
) -> None:
    (tmp_path / "stack.yml").write_text("services: {web: {image: there}}")
    found = problems(f"{WEB}events: [{{at: 1s, docker: {command}}}]", tmp_path)
    assert [code for code, _ in found] == codes


def test_ordinary_settings_and_a_plain_crash_are_not_reported(tmp_path: Path) -> None:
    service = "{image: there, cap_drop: [ALL], ulimits: {nofile: 99}, stop_signal: SIGINT}"
    text = f"stack: {{services: {{web: {service}}}}}\nevents: [{{at: 1s, crash: w1}}]"
    assert problems(text, tmp_path) == []


def test_a_swarm_with_real_containers_is_not_used_with_engine_none(
    tmp_path: Path, capsys: Any
) -> None:
    StateFolder("default", tmp_path).create("docker")
    (tmp_path / "x.yaml").write_text(f"simswarm: 1\nname: x\nstack: {SERVICES}")
    words = ["live", "run", str(tmp_path / "x.yaml"), "--engine", "none", "--dir", str(tmp_path)]
    assert simswarm(words) == 6
    assert "pass --engine docker" in capsys.readouterr().err


LABEL = '{{index .Service.Labels "x"}}'


@pytest.mark.parametrize("kind", ["simswarm", "docker"])
@pytest.mark.parametrize(
    ("filesystem", "flags", "is_refused"),
    [
        ("tmpfs", f"size={LABEL}", True),  # harmless until an update changes the label
        ("tmpfs", 'size=1m{{printf "%c" 44}}bind', True),
        ("tmpfs", "uid={{.Task.Slot}},size={{.Node.Hostname}}", True),
        ("tmpfs", 'size={{.Task.Slot | printf "%s\\u002cbind"}}', True),
        (LABEL, "size=1m", True),
        ("tmpfs", "size=1m,uid=100{{ .Task.Slot }}", False),
    ],
)
def test_a_template_that_can_add_mount_flags_needs_permission(
    kind: str, filesystem: str, flags: str, is_refused: bool, tmp_path: Path
) -> None:
    options = {"type": filesystem, "device": "/run/host", "o": flags}
    web = {"image": "there", "volumes": ["data:/data"], "deploy": {"labels": {"x": "1m"}}}
    data = {"name": "data-{{.Task.Slot}}", "driver_opts": options}
    stack = json.dumps({"services": {"web": web}, "volumes": {"data": data}})
    assert ("E404" in dict(problems(f"stack: {stack}", tmp_path, kind=kind))) == is_refused


def test_a_node_checks_the_expanded_options() -> None:
    spec = volume(type="tmpfs", device="/", o='size={{"1m\\u002cbind"}}')
    assert create(spec, allowed=False)[1] is None
    (mount,) = create(spec, allowed=True)[1]["HostConfig"]["Mounts"]
    assert mount["VolumeOptions"]["DriverConfig"]["Options"]["o"] == "size=1m,bind"


@pytest.mark.parametrize("allowed", [False, True])
@pytest.mark.parametrize(
    "task",
    [
        volume(type="tmpfs", device="/", o=f"size={LABEL}"),
        *(
            changed("container.mounts", (Mount(kind, "/", "/host"),))
            for kind in ("", "BIND", "b\u0131nd")  # dockerd reads all of these as `bind`
        ),
    ],
)
def test_dockers_swarm_is_not_asked_for_privileges_without_permission(
    task: TaskSpec, allowed: bool
) -> None:
    api, spec = AsyncMock(), ServiceSpec("web", task)
    api.get.return_value = {
        "ID": "id",
        "Version": {"Index": 2},
        **dict.fromkeys(("CreatedAt", "UpdatedAt"), "2027-01-01T00:00:00Z"),
        "Spec": {"Name": "web", "TaskTemplate": {"ContainerSpec": {}}},
    }
    translator = Translator(api, "m1", Directory({}, allow_privileges=allowed), ClusterSpec())
    for request in (control.CreateService(spec), control.UpdateService("id", 1, spec)):
        (result,) = asyncio.run(translator.execute(request))
        assert isinstance(result, control.ServiceResult if allowed else control.CallFailed)
    assert api.post.called == allowed
