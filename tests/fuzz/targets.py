"""Lists the fuzzed functions: each takes any bytes, and returns unless simswarm has a bug.

Invalid bytes raise simswarm's own errors, which the targets catch; any other exception is a bug.
"""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

from simswarm.docker.client import Conversation, Done, parse
from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Service
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from simswarm.swarm.wire.control import CreateService, Request, UpdateService
from tests.docker.client.context import FixedContext
from tests.fuzz.drawing import Bytes, Drawing
from tests.fuzz.leader import Leader
from tests.paths import DATA, ROOT
from tests.scenario.any_input import judge
from tests.swarm.wire.values import members

WORDS = (
    *("", "web", "nginx", "id-m1", "id-w1", "cluster", "overlay", "10.1.0.0/24", "10.1.0.1"),
    *("node.labels.a", "node.labels.a==b", "node.role!=manager", "node.ip==10.0.0.0/8"),
    *("{{.Task.Slot}}", "{{.Service.Labels}}", "com.docker.network.driver.overlay.vxlanid_list"),
)
NUMBERS = (0, 1, 2, 3, 80, 30_000, 10**9, 2**63 - 1)
"""Numbers with a special meaning in some field of a request."""
MAX_STEPS = 10_000
"""Results of one command: the longest input has room for 2,000 names, with 4 requests for each."""


class Context(FixedContext):
    """Has every file that is asked for."""

    has_swarm = True

    def read_argument_file(self, *paths: str) -> bytes:
        return b"A=1\nB"

    def load_stack(self, paths: Sequence[str]) -> Config:
        return Config("", (ServiceConfig("web", "nginx"),))


def scenario(data: bytes) -> None:
    """A scenario or stack file: a scenario that survives being locked, or problems."""
    judge(data.decode(errors="replace"))


def docker(data: bytes) -> None:
    """Command lines, carried out one after another."""
    leader = Leader()
    for line in data.decode(errors="replace").splitlines():
        with suppress(SimswarmError):  # refused
            _carry_out(leader, parse(line).command.start(Context()))
    leader.carry_out()


def _carry_out(leader: Leader, conversation: Conversation) -> None:
    step, results = conversation.start(), iter(())
    for _ in range(MAX_STEPS):
        if step is not None and not isinstance(step, Done):
            results = iter(leader.ask(step))
        result = next(results, None)
        if isinstance(step, Done) or result is None:
            return  # who follows logs hears no end
        step = conversation.on_result(result)
    raise AssertionError("a command ends")


def control(source: Bytes) -> None:
    """Requests to the control API, which name objects that there are."""
    leader = Leader()
    drawing = Drawing(source, WORDS, NUMBERS)
    kinds = (*members(Request), *(CreateService, UpdateService) * 6)
    request: Request = CreateService(ServiceSpec("web", TaskSpec(ContainerSpec("nginx"))))
    for _ in range(source.ConsumeIntInRange(2, 6)):
        result = leader.ask(request)[-1]
        made = next((part for part in _parts(result) if hasattr(part, "meta")), None)
        if made is not None:
            drawing.learn(made.id, made.meta.version)
        request = _plausible(drawing.value(drawing.one_of(kinds)), leader.services())
    leader.carry_out()


def _plausible(request: Request, services: Sequence[Service]) -> Request:
    """Specs have a name and an image, and updates the version that they change."""
    if not isinstance(request, CreateService | UpdateService):
        return request
    old = services[-1] if services and isinstance(request, UpdateService) else None
    name = f"s{len(services)}" if old is None else old.spec.name
    container = replace(request.spec.task.container, image="nginx")
    task = replace(request.spec.task, container=container)
    request = replace(request, spec=replace(request.spec, name=name, task=task))
    return request if old is None else replace(request, id=old.id, version=old.meta.version)


def _parts(result: object) -> Iterator[object]:
    return (getattr(result, name) for name in getattr(result, "__struct_fields__", ()))


def scenario_files() -> Iterator[bytes]:
    """Right and wrong ones."""
    for folder in (ROOT / "scenarios", DATA / "scenarios", DATA / "bad-scenarios"):
        for path in sorted(folder.rglob("*.y*ml")):
            yield path.read_bytes()


def command_lines() -> Iterator[bytes]:
    """Those that were typed at a real docker, a few at a time."""
    recorded = (DATA / "docker-said.jsonl").read_text().splitlines()
    lines = [json.loads(line)["command"] for line in recorded]
    yield b"service create --name a1 img:1\nservice logs --tail 5 --since 5m --details a1"
    for start in range(0, len(lines), 4):
        yield "\n".join(lines[start : start + 4]).encode()


def noise() -> Iterator[bytes]:
    """Yield random bytes, long enough to draw every value from."""
    source = random.Random(1)
    return (source.randbytes(600) for _ in range(100))


TARGETS: Mapping[str, tuple[Callable[..., None], Callable[[], Iterator[bytes]]]] = {
    "scenario": (scenario, scenario_files),
    "docker": (docker, command_lines),
    "control": (control, noise),
}
"""Each with what it begins with."""
