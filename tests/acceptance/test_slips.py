"""Sizes just above their limits are refused at once, and files are read as users save them."""

from __future__ import annotations

import subprocess
import sys

import pytest

import simswarm
from simswarm.scenario.loading.load import check, load_locked

pytestmark = pytest.mark.slow

SCENARIO = "simswarm: 1\nstack: {services: {web: {image: 'web:1'}, db: {image: 'db:1'}}}\n"
REPLICAS = "stack.services.web.deploy.replicas"
CAPPED = """
import resource, sys
resource.setrlimit(resource.RLIMIT_CPU, (10, 10))
if sys.platform == "linux":
    resource.setrlimit(resource.RLIMIT_DATA, (2**30, 2**30))
from simswarm.cli import main
main()
"""
VALUES = ",".join(map(str, range(1, 102)))


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no resource limits")
@pytest.mark.parametrize(
    ("words", "limit"),
    [
        (["run", "--set", "cluster.workers=9998"], "10,000 nodes"),
        (["run", "--set", f"{REPLICAS}=50000"], "50,000 tasks"),
        (["run", "--set", "events=[{at: 1s, docker: service scale web=50000}]"], "50,000 tasks"),
        (["run", "--set", "stack.services.web.ports=['1-25001:1-25001']"], "25,000 published"),
        (["run", "--until", "100001ms", "--set", "events=[{every: 1ms, note: a}]"], "100,000 fir"),
        (["run", "--set", "nemesis={between: 0s..100001ms, every: 1ms, for: 1s}"], "100,000 fir"),
        (["sweep", f"--grid=cluster.workers={VALUES}", f"--grid={REPLICAS}={VALUES}"], "10,000 c"),
    ],
)
def test_a_size_above_its_limit_is_refused(tmp_path, words, limit):
    (tmp_path / "a.yaml").write_text(SCENARIO)
    command = [sys.executable, "-c", CAPPED, *words, "a.yaml"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert f"at most {limit}" in done.stderr


def test_the_largest_benchmark_and_a_stored_run_are_accepted():
    settings = {"cluster.workers": 1000, REPLICAS: 10_000, "cluster.subnet_size": 16}
    assert simswarm.load_scenario(SCENARIO, settings).cluster.workers == 1000
    assert load_locked(SCENARIO + "until: 1h\nevents: [{every: 1ms, note: a}]").events


def test_a_service_that_is_too_large_for_a_raft_entry_violates_no_invariant():
    event = "{at: 0s, docker: 'service create -d -p 10000-40000:10000-40000/udp pbx:1'}"
    done = simswarm.run(f"simswarm: 1\ncluster: {{managers: 1}}\nuntil: 2s\nevents: [{event}]", 1)
    assert all(invariant.holds for invariant in done.invariants)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    ("module", "text", "expected"),
    [
        ("simswarm play --terminal", "docker swarm init\r\n", b"Swarm initialized"),
        (
            "simswarm.check.history -",
            '{"client": 1, "op": "read", "key": "x", "start": 0, "end": 1}\r\n',
            b"linearizable",
        ),
    ],
)
def test_a_file_from_powershell_is_read(tmp_path, encoding, module, text, expected):
    command = [sys.executable, "-m", *module.split()]
    done = subprocess.run(
        command, input=text.encode(encoding), cwd=tmp_path, capture_output=True, check=True
    )
    assert expected in done.stdout


STACK = b"services:\n  web:\n    image: web:1\n"


@pytest.mark.parametrize(
    ("files", "line", "words"),
    [
        ({"a.yml": b"simswarm: 1\n\n# caf\xe9"}, 3, "not UTF-8"),
        ({"a.yml": b"simswarm: 1\ncluster:\n  network:\n    loss: 0,5%"}, 4, "did you mean 0.5%?"),
        ({"a.yml": STACK + b"    env_file: e", "e": b"# caf\xe9\nA=1"}, 4, "invalid utf8 bytes"),
        ({"a.yml": STACK + b"    env_file: e", "e": "A=1".encode("utf-16")}, 4, "as UTF-8"),
        # Docker's clients 20.10 and 28.2 refuse these three.
        ({"a.yml": STACK + b"    command: [a, b?c]"}, 4, "'?' needs quotes"),
        ({"a.yml": STACK + b"    labels: {a: b?c}"}, 4, "expected ',' or '}'"),
        ({"a.yml": STACK + b"    user: x # a\n\t# b"}, 5, "not with tabs"),
    ],
)
def test_a_mistake_is_reported_at_its_line(tmp_path, files, line, words):
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    [problem] = check(tmp_path / "a.yml")
    assert problem.line == line
    assert words in problem.text()


@pytest.mark.parametrize(("client", "is_accepted"), [("28", True), ("20.10", False)])
def test_only_a_newer_client_accepts_a_tab_between_comments(tmp_path, client, is_accepted):
    (tmp_path / "a.yml").write_bytes(b"version: '3'\n" + STACK + b"    # a\n\n\t# b\n    user: x\n")
    assert (not check(tmp_path / "a.yml", {"cluster.client": client})) == is_accepted


def test_an_env_file_may_end_its_lines_with_carriage_returns(tmp_path):
    (tmp_path / "e").write_bytes(b"# comment\rTAG=2\r")
    (tmp_path / "a.yaml").write_text(SCENARIO.replace("web:1", "web:${TAG:-1}") + "env_file: e")
    assert simswarm.load_scenario(tmp_path / "a.yaml").services[0].task.container.image == "web:2"
