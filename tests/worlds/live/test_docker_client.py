"""Command lines on a real swarm of docker 20.10.24 and on the simulated one.

Both get the same lines. What they print, whether they fail and the objects in the end must agree.
A line that creates a bridge on one machine ends its case: its addresses aren't simulated.

For another version, name a folder that has its `docker` and `dockerd`:

    SIMSWARM_DOCKER=/opt/docker-28 pytest tests/worlds/live/test_docker_client.py
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from typing import NoReturn

import pytest

from simswarm.docker.compose.client import ClientChoice
from simswarm.swarm.model import defaults
from tests.docker.client import real_client
from tests.docker.client.command_lines import CASES, FILES, drawn_lines
from tests.docker.client.service_lines import drawn_service_lines
from tests.docker.client.stack_lines import STACKS, drawn_stack_lines
from tests.searches import sizes
from tests.worlds.live.real_swarm import (
    Answer,
    Outcome,
    RealSwarms,
    SimulatedSwarm,
    are_for_services,
    plain,
)

pytestmark = pytest.mark.live
DRAWN = (drawn_lines, drawn_service_lines, drawn_stack_lines)
FOUND = (
    ("network create --scope=swarm --ingress n1",),
    ("network create --driver=overlay --subnet=x --gateway=10.12.0.9 n1",),
    ("node update --label-add=a=1 --label-rm=a m1", "node ls --quiet --format={{.TLSStatus}}"),
    ("config create --label=a=1 c1 data", "config ls '--format={{.Label \"a\"}}'"),
    ("node update --availability=Pause m1", "node ps self nosuch"),
    ("swarm update --autolock", "swarm unlock-key --rotate"),
    ("swarm leave --force", "node inspect self", "swarm unlock", "network rm n1"),
    ("swarm ca --external-ca=url=x --cert-expiry=soon", "swarm update --cert-expiry=soon x"),
    ("service create --detach --ulimit nofile=-1:5 img:1",),
    ("config create --template-driver=golang c1 data", "secret create --template-driver=x s1 data"),
    (
        "network create --config-only --subnet=10.15.0.0/24 -o parent=lo n1",
        "network create --config-only --attachable n2",
        "network create -d macvlan --scope=swarm --config-from=n1 --label=a=1 n2",
        "network create -d macvlan --scope=swarm --config-from=n1 n2",
    ),
    (
        "network connect --alias=a n1 web",
        "network disconnect n1 web",
        "network disconnect -f n1 web",
    ),
    ("network create -d overlay --subnet=fd00::/64 n1", "network ls -f ''"),
    ("network create -d overlay n1", "network create -d overlay --subnet=x n1"),
    ("network create -d overlay --ipv4=false n1",),
    ("network create --ingress --subnet=10.11.0.0 n1", "network create -d nosuch --subnet=x n1"),
    (
        "service create --detach --no-resolve-image --name=web img:1",
        "service update --detach --no-resolve-image --generic-resource-rm=gpu --network-add=n1 web",
    ),
    (
        "service create --detach --no-resolve-image --with-registry-auth nginx@sha256:0",
        "service create --detach --no-resolve-image --name=web img:1",
        "service update --detach --no-resolve-image --with-registry-auth --image=img@sha256:0 web",
    ),
    ("node update --availability=sleep --role=leader m1",),
    ("config create --label=b c1 data", "config inspect --pretty c1"),
    ("node update --label-add=b m1", "node inspect --pretty m1"),
    ("service create --detach --no-resolve-image --name=web --rollback-monitor=0 img:1",),
    (
        "service create --detach --no-resolve-image --name=web img:1",
        "service update --detach --no-resolve-image --update-monitor=0 web",
    ),
    *(
        (f"service create --detach --no-resolve-image --name=web {flags} img:1",)
        for flags in (
            *("--oom-score-adj=5", "--host=a=1.2.3.4", "--host=a:[::1]"),
            *("--placement-pref=spread=a=b", "--placement-pref==x"),
            "--mount=type=bind,src=/v,dst=/v,bind-recursive=disabled",
            "--mount=type=bind,src=/v,dst=/v,bind-recursive=writable,ro",
            "--mount=type=bind,src=/v,dst=/v,bind-recursive=readonly,ro,bind-propagation=rprivate",
        )
    ),
)
"""Cases that differed once."""
AT_ONCE = re.compile(
    r"Error response from daemon: (invalid|unrecognized) |invalid generic-resource request "
    r"|other flags may not be combined with --rollback|Unknown mode: "
    r"|template parsing error: |invalid reference format"
)
"""Errors that simswarm reports before it looks objects up, and docker after it. So a line that is
wrong in several ways may be refused for another reason; docs/reference/docker-cli.md says so."""


def _unavailable(reason: str) -> NoReturn:
    if os.environ.get("SIMSWARM_REQUIRE_ENGINE") == "1":
        pytest.fail(reason)
    pytest.skip(reason)


@pytest.fixture(scope="module")
def client() -> str:
    path = real_client.client()
    if path is None:
        _unavailable(f"no docker client {real_client.VERSION}")
    return path


@pytest.fixture(scope="module")
def swarms(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[RealSwarms]:
    other = real_client.OTHER_DOCKER
    client = f"{other}/docker" if other else request.getfixturevalue("client")
    if os.geteuid() != 0:
        _unavailable("another Docker engine needs root")
    folder = tmp_path_factory.mktemp("docker")
    for name, content in {**FILES, **STACKS}.items():
        (folder / name).write_bytes(content)
    try:
        swarms = RealSwarms(client, folder, count=2)
    except RuntimeError as error:
        _unavailable(str(error))
    yield swarms
    swarms.close()


@pytest.mark.slow
def test_the_recorded_flags_are_those_of_the_client(client: str) -> None:
    assert list(real_client.described(client)) == real_client.COMMANDS.read_text().splitlines()


@pytest.mark.slow
@pytest.mark.parametrize("seeds", sizes(CASES))
def test_command_lines_do_what_docker_does(
    swarms: RealSwarms, monkeypatch: pytest.MonkeyPatch, seeds: int
) -> None:
    _compare(swarms, [*FOUND, *_drawn(range(seeds))], monkeypatch)


@pytest.mark.soak
def test_other_command_lines_do_what_docker_does(
    swarms: RealSwarms, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = int.from_bytes(os.urandom(6), "big")
    _compare(swarms, _drawn(range(start, start + 5 * CASES)), monkeypatch)


def _drawn(seeds: range) -> list[tuple[str, ...]]:
    return [draw(seed) for draw in DRAWN for seed in seeds]


def _compare(
    swarms: RealSwarms, cases: Sequence[tuple[str, ...]], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Fail for the cases that differ on three real swarms in a row.

    Docker takes a name as the prefix of an id, and its ids are random: on one swarm of 36, `x` is a
    node. The simulation always answers the same, so its own mistakes differ every time.
    """
    monkeypatch.chdir(swarms.folder)
    if "gcplogs" not in swarms.log_drivers:  # Debian builds its later engines without it
        built_in = tuple(
            plugin for plugin in defaults._ENGINE_PLUGINS if plugin != ("Log", "gcplogs")
        )
        monkeypatch.setattr(defaults, "_ENGINE_PLUGINS", built_in)
    wrong = _differing(swarms, cases)
    for _ in range(2):
        if wrong:
            swarms.replace()
            wrong = _differing(swarms, list(wrong))
    assert not wrong, f"{len(wrong)} cases differ\n\n" + "\n\n".join(wrong.values())


def _differing(swarms: RealSwarms, cases: Sequence[tuple[str, ...]]) -> dict[tuple[str, ...], str]:
    """Return the cases that differ, each with a description."""
    return {
        lines: "\n".join((" | ".join(lines), *found))
        for lines, answer in zip(cases, swarms.answers(cases), strict=True)
        if (found := list(_differences(lines, answer, swarms.versions)))
    }


def _differences(lines: tuple[str, ...], answer: Answer, versions: ClientChoice) -> Iterator[str]:
    """Yield the differences up to the first line that fails on one of the swarms alone."""
    simulated = SimulatedSwarm(versions, with_objects=are_for_services(lines))
    for line, wanted in zip(lines, answer.outcomes, strict=True):
        ours = simulated.run(line)
        if re.fullmatch("[0-9a-f]{64}", ours.output) and "--config-only" not in line:
            return
        if "update out of sequence" in wanted.error:  # the manager changed the object meanwhile
            return
        if wanted.failed and "error[E" in ours.error:  # a wrong stack file is refused at once
            return
        theirs, own = (_shown(one, in_order=line.startswith("stack")) for one in (wanted, ours))
        if theirs != own and not _is_known(wanted, ours):
            yield f"{line}\n    docker: {theirs}\n    here:   {own}"
        if wanted.failed != ours.failed:
            return
    objects = simulated.objects()
    for name in sorted(answer.objects.keys() | objects.keys()):
        if answer.objects.get(name) != objects.get(name):
            yield f"{name}\n    docker: {answer.objects.get(name)}\n    here:   {objects.get(name)}"


def _shown(outcome: Outcome, *, in_order: bool = False) -> tuple[bool | str, ...]:
    """Return what is compared. `in_order`: docker prints these lines in any order, and some of them
    on stderr without a failure."""
    texts = plain(outcome.output), plain(outcome.error)
    if in_order:
        texts = ("\n".join(sorted("\n".join(texts).strip().split("\n"))), "")
    return outcome.failed, *texts


def _is_known(wanted: Outcome, ours: Outcome) -> bool:
    """Tell whether both refuse a line, but simswarm for something that docker checks later."""
    theirs, own = AT_ONCE.match(wanted.error), AT_ONCE.match(ours.error)
    return wanted.failed and own is not None and (theirs is None or theirs[0] != own[0])
