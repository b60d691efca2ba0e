"""A live swarm runs the image that the user built, and only if its machines can."""

import json
import socket
import tempfile
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from docker import errors

from simswarm.cli import live_setup
from simswarm.cli.app import run as simswarm
from simswarm.live import preflight, session
from simswarm.live.hosts import choice, image_sources
from simswarm.live.hosts.plan import HostPlan, UnusableImage
from simswarm.live.options import LiveOptions
from simswarm.live.supervisor.state import StateFolder
from simswarm.runner.results.bundle import Bundle
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.guest.commands import Image, UseImages
from simswarm.worlds.live.guest.images import Images
from simswarm.worlds.sim.machine.images import ImageBehaviour

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "app:1"}}}
events:
  - {at: 1s, update: {service: web, image: "app:dev"}}
"""


class Engine:
    """A fake engine, which may have the image `app:dev`."""

    def __init__(self, name):
        self.name, self.architecture, self.image, self.status = name, "x86_64", None, 404

    def build(self, id, architecture="amd64"):
        self.image = {"Id": f"sha256:{id}", "Architecture": architecture, "Size": 1, "Config": {}}

    def info(self):
        return {"ID": self.name, "Name": self.name, "Architecture": self.architecture}

    def inspect_image(self, name):
        if name != "app:dev" or self.image is None:
            raise errors.APIError("failed", Mock(status_code=self.status), "failed")
        return self.image

    def close(self):
        pass


@pytest.fixture
def engines(monkeypatch, tmp_path):
    """The fake engines `default`, `a` and `b`; starting a swarm fails the test."""
    found = {name: Engine(name) for name in ("default", "a", "b")}
    with tempfile.TemporaryDirectory() as short, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{short}/default")
        listener.listen()
        monkeypatch.setattr(
            choice, "get_context_variables", lambda name: {"DOCKER_HOST": f"unix://{short}/{name}"}
        )
        monkeypatch.setattr(
            choice, "connect", lambda variables, _: found[Path(variables["DOCKER_HOST"]).name]
        )
        backend = preflight.BackendStatus("docker", "")
        monkeypatch.setattr(preflight, "_check_backend", lambda *_: backend)
        monkeypatch.setattr(session, "start_swarm", lambda *_: pytest.fail("a swarm was started"))
        monkeypatch.chdir(tmp_path)
        Path("s.yaml").write_text(SCENARIO)
        yield found


def find(*contexts):
    return image_sources.find_image(choice.find_machines(contexts), "app:dev")


@pytest.mark.parametrize("contexts", [(), ("a",), ("a", "b"), ("a", "default")])
def test_the_local_image_wins_over_stale_ones(engines, contexts):
    for name, engine in engines.items():
        engine.build("new" if name == "default" else f"old-{name}")
    assert find(*contexts).describe() == "new from the local engine"


def test_an_exposed_port_without_a_protocol_is_a_tcp_port(engines):
    engines["default"].build("new")
    exposed = dict.fromkeys(("80/tcp", "8080", "53/udp", "7000-7010/tcp"))
    engines["default"].image["Config"] = {"ExposedPorts": exposed}
    assert find().ports == (80, 8080)


def test_other_machines_supply_an_image_only_if_they_agree(engines):
    assert find("a", "b") is None
    engines["b"].build("one")
    assert find("a", "b").describe() == "one from b"
    engines["a"].build("one")
    assert find("a", "b").describe() == "one from a"
    engines["a"].build("two")
    with pytest.raises(UnusableImage, match="two from a, one from b"):
        find("a", "b")


def test_only_an_absent_local_engine_is_skipped(engines):
    engines["a"].build("old")
    engines["default"].status = 500
    with pytest.raises(Unavailable, match="the local engine"):
        find("a")
    Path(choice.parse_machine_entry("").url.removeprefix("unix://")).unlink()
    assert find("a").describe() == "old from a"


@pytest.mark.parametrize(
    ("image", "machine"), [("arm64", "aarch64"), ("arm", "aarch64"), ("riscv64", "riscv64")]
)
def test_an_image_need_not_fit_the_engine_that_only_supplies_it(engines, image, machine):
    engines["default"].build("new", image)
    engines["a"].architecture = machine
    assert find("a").architecture == image


@pytest.mark.parametrize(
    "command", ["live check", "live run", "live run --swarm docker", "validate"]
)
def test_an_image_for_another_architecture_is_refused_before_the_start(engines, capsys, command):
    engines["default"].build("new")
    engines["b"].architecture = "aarch64"
    assert simswarm([*command.split(), "s.yaml", "--on", "a,b"]) == 6
    output = " ".join("".join(capsys.readouterr()).split())
    for text in ("s.yaml:5", "built for amd64, but b is arm64", "--platform linux/arm64"):
        assert text in output


def test_images_are_checked_for_the_machines_that_get_hosts(engines):
    def list_errors(on, settings=None, folder=None):
        _, problems = live_setup.check_before_run(
            "s.yaml", settings or {}, LiveOptions(on=on), folder
        )
        return [problem.code for problem in problems if problem.is_error]

    engines["default"].build("new", "arm64")
    engines["a"].architecture = "aarch64"
    assert list_errors(()) == list_errors(("a", "b")) == ["E405"]
    assert list_errors(("a", "b"), {"cluster.workers": 0}) == []
    running = StateFolder("up")
    running.create("docker", HostPlan(choice.find_machines(["a"]), ("m1", "w1"), "bookworm"))
    assert list_errors((), folder=running) == []


@pytest.mark.parametrize(
    ("copy", "is_mapped", "expected"),
    [("new", False, "new"), ("", False, "old"), ("new", True, "old")],
)
def test_a_rebuilt_image_replaces_its_copy_in_a_running_swarm(
    run, monkeypatch, copy, is_mapped, expected
):
    monkeypatch.setattr(Images, "update_engine", AsyncMock())
    images = Images(None)
    run(images.use(UseImages((Image("app:dev", ImageBehaviour(), "old", is_mapped=is_mapped),))))
    run(images.use(UseImages((Image("app:dev", ImageBehaviour(), copy),), only_adds=True)))
    assert images.find("app:dev").copy == expected


@pytest.mark.slow
@pytest.mark.live
def test_a_run_names_its_real_image_and_trusts_its_health_check(
    machine, engine, images, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    name = images["web"]
    checks = {"plain": "exit 0", "masked": "curl localhost || exit 0"}
    services = {
        service: {
            "image": name,
            "command": "/bin/busybox sleep 86400",
            "healthcheck": {"test": ["CMD-SHELL", test], "interval": "1s"},
        }
        for service, test in checks.items()
    }
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 0, "engine": "20.10", "raft": {"tick": "200ms"}},
        "stack": {"services": services},
        "expect": [{"converged": {"within": "60s"}}],
    }
    Path("s.yaml").write_text(json.dumps(scenario))
    assert simswarm(["live", "run", "s.yaml", "--out", "."]) == 0
    id = engine.inspect_image(name)["Id"]
    assert f"{name} is {id[7:19]} from the local engine" in " ".join(
        capsys.readouterr().out.split()
    )
    (path,) = Path().glob("*.swrun")
    assert Bundle(path).result["live"]["images"] == {name: {"id": id, "source": "the local engine"}}
