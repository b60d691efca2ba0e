"""Tries the four simulated uses with the installed package, on any operating system.

    pip install ".[test,play]"
    python tests/smoke.py

Every command runs in a temporary directory. Only `digests.json` and the tests' key for secrets are
read from the checkout.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import threading
import traceback
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import ProxyHandler, build_opener

TESTS = Path(__file__).resolve().parent
TIMEOUT_SECONDS = 300
PINNED_SCENARIOS = (
    "scenarios/teaching/01-leader-crash.yaml",
    "scenarios/teaching/05-noisy-network.yaml",
    "scenarios/teaching/18-requests.yaml",
)
STACK = os.path.join("my app", "stack.yml")
SCENARIO = os.path.join("my app", "crash.yaml")
FILES = {
    STACK: "services: {web: {image: 'nginx:1.27', deploy: {replicas: 2}}}\n",
    SCENARIO: """\
simswarm: 1
stack: stack.yml
cluster: {managers: 1, workers: 2}
events: [{id: hit, at: 10s, crash: w1}]
expect: [{converged: {after: hit, within: 60s}}]
""",
    "test_raft.py": """\
from hypothesis import given, settings
from simswarm.testing import SETTINGS, raft_runs, simulate

@given(raft_runs())
@settings(SETTINGS, max_examples=3)
def test_raft(example):
    simulate(example)
""",
}
PLAY_SCRIPT = "docker swarm init\ndocker service create --name web nginx\ndocker service ls\n"


def run(command: str | list[str], stdin: str = "") -> str:
    """Run a command that must succeed, and return its stdout. The system's shell runs a string."""
    process = subprocess.run(
        command,
        shell=isinstance(command, str),
        input=stdin,
        capture_output=True,
        errors="replace",
        timeout=TIMEOUT_SECONDS,
    )
    output = process.stdout + process.stderr
    assert process.returncode == 0, f"{command} exited with {process.returncode}:\n{output}"
    return process.stdout


def run_simswarm(*arguments: str, stdin: str = "") -> str:
    return run([sys.executable, "-m", "simswarm", *arguments], stdin)


def find_package() -> Path:
    """Return the directory of the package that the commands use."""
    code = "import json, simswarm; print(json.dumps(simswarm.__file__))"
    return Path(json.loads(run([sys.executable, "-c", code]))).resolve().parent


def check_digests() -> None:
    pinned = json.loads((TESTS / "digests.json").read_bytes())["scenarios"]
    package = find_package()
    for file in PINNED_SCENARIOS:
        options = ("--set", "x-trace=normal", "--seed", "1", "--format", "json")
        result = json.loads(run_simswarm("run", str(package / file), *options))
        found = {key: result[key] for key in pinned[file]}
        assert found == pinned[file], f"{file}: expected {pinned[file]}, found {found}"


def check_replay() -> None:
    run_simswarm("init", STACK)
    written = Path("scenario.yaml").read_text("utf-8")
    assert "./my app/stack.yml" in written, written
    report = run_simswarm("run", SCENARIO, "--out", "my runs")
    suggestion = re.search(r"simswarm view .*", report)
    assert suggestion, report
    run(f'"{sys.executable}" -m {suggestion[0]} --out page.html')
    assert b"<html" in Path("page.html").read_bytes()
    (bundle,) = Path("my runs").glob("crash*")
    run_simswarm("replay", str(bundle), "--verify")


def check_property_tests() -> None:
    run([sys.executable, "-m", "pytest", "test_raft.py"])


def check_plots() -> None:
    run_simswarm("sweep", SCENARIO, "--seeds", "1..2", "--jobs", "2")
    run_simswarm("plot", "last", "--out", "plot.png")
    assert Path("plot.png").read_bytes().startswith(b"\x89PNG")


def check_playground() -> None:
    transcript = run_simswarm("play", "--terminal", stdin=PLAY_SCRIPT)
    assert re.search(r"web +replicated +1/1", transcript), transcript
    command = [sys.executable, "-m", "simswarm", "play"]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace"
    ) as server:
        watchdog = threading.Timer(TIMEOUT_SECONDS, server.kill)
        watchdog.start()
        try:
            url = server.stdout.readline().strip()
            assert url.startswith("http://"), f"expected the page's address, found {url!r}"
            with build_opener(ProxyHandler({})).open(url) as response:
                assert b"<html" in response.read()
        finally:
            watchdog.cancel()
            server.kill()


def main() -> None:
    # In a remote session without a display, simswarm opens no browser.
    os.environ.update(SSH_CONNECTION="1", DISPLAY="", WAYLAND_DISPLAY="")
    os.environ["XDG_STATE_HOME"] = str(TESTS / "data" / "state")  # instead of the user's key
    checks = (check_digests, check_replay, check_property_tests, check_plots, check_playground)
    failures = 0
    # Windows can't remove the directory while a killed process is still ending in it.
    with TemporaryDirectory(" smoke", ignore_cleanup_errors=True) as directory, chdir(directory):
        if find_package() == TESTS.parent / "simswarm":
            sys.exit("expected an installed package, found the checkout; install it without -e")
        for name, content in FILES.items():
            Path(name).parent.mkdir(exist_ok=True)
            Path(name).write_text(content)
        for check in checks:
            try:
                check()
            except Exception:
                failures += 1
                print(f"FAIL  {check.__name__}", flush=True)
                traceback.print_exc()
            else:
                print(f"PASS  {check.__name__}", flush=True)
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
