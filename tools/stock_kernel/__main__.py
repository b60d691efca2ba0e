"""Follow the guide to live runs on a stock Debian, and check that the machine stays as it was.

It boots such a machine in QEMU, and runs simswarm there without root. Each step must succeed, must
not disturb the traffic on an unrelated bridge, and may leave behind only what the reference lists.
The exit code is 0 if all of that holds.

It needs `qemu-system-x86_64`, `ssh`, and a local engine that has `debian:forky` or can pull it.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from simswarm.live.hosts.choice import find_machines
from simswarm.live.hosts.image import ensure_host_image
from simswarm.live.hosts.machine import Machine
from tools.origin import REPORTS, written_by
from tools.stock_kernel import bridge
from tools.stock_kernel.state import READ_STATE, find_changes, list_modules
from tools.stock_kernel.virtual_machine import USER, VirtualMachine, booted, build_disk


class Step(NamedTuple):
    """A shell script that the user runs, and that must succeed."""

    title: str
    script: str
    needs_bridge_filter: bool = False


class StepResult(NamedTuple):
    """The effects of a step on the machine."""

    step: Step
    requests: int
    """The number of requests across the user's bridge."""
    loaded_modules: list[str]
    problems: list[str]


_CHECK = """
for swarm in simswarm docker; do
  simswarm live check faults.yaml --swarm $swarm --format json >check.json
  if grep modprobe check.json; then exit 1; fi # This kernel lacks nothing.
done
"""
_SESSION = """
simswarm live up --managers 1 --workers 0
trap 'simswarm live down' EXIT
eval "$(simswarm live env)"
docker service create --detach --name web -p 8080:80 shop/web:1
curl -sfo /dev/null --retry 60 --retry-delay 1 --retry-all-errors localhost:8080
"""
_RUN = "simswarm live run faults.yaml --swarm {swarm}"
_INTERRUPTED_RUN = f"""
set -m # Otherwise, a job in the background ignores Ctrl-C.
: >run.log
{_RUN} >>run.log 2>&1 &
trap 'cat run.log' EXIT
until grep -q '^ *[0-9.]*s  ' run.log; do kill -0 $!; sleep 1; done # until the story begins
kill -INT $!
wait $! || code=$?
[ "$code" = 130 ]
"""
# Modules stay loaded, so the steps that must work without br_netfilter come first.
STEPS = (
    Step("`live check`", _CHECK),
    Step("`live up`, `env` and `down`", _SESSION),
    Step("Ctrl-C on simswarm's nodes", _INTERRUPTED_RUN.format(swarm="simswarm")),
    Step("a run on simswarm's nodes", _RUN.format(swarm="simswarm")),
    Step(
        "Ctrl-C on Docker's swarm",
        _INTERRUPTED_RUN.format(swarm="docker"),
        needs_bridge_filter=True,
    ),
    Step("a run on Docker's swarm", _RUN.format(swarm="docker"), needs_bridge_filter=True),
)
# The engine completes its own setup with its first container.
_PREPARE = "ufw allow 22/tcp; ufw --force enable; docker run --rm debian:forky true"
_DESCRIBE = (
    "docker info --format '{{.OperatingSystem}}, Linux {{.KernelVersion}}, "
    "cgroup v{{.CgroupVersion}} and Docker Engine {{.ServerVersion}}'"
)


def main() -> int:
    """Run all steps, write the report, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--out", type=Path, default=REPORTS, help="the output directory")
    out = parser.parse_args().out
    origin = written_by("python -m tools.stock_kernel")
    with Machine(find_machines(())[0]) as local:
        image = ensure_host_image(local, "forky", _say)
    with tempfile.TemporaryDirectory() as folder:
        _say("building the disk")
        build_disk(Path(folder), image)
        _say("booting")
        with booted(Path(folder)) as machine:
            software = machine.run_as_root(_DESCRIBE).strip()
            results = list(_run_steps(machine))
    out.mkdir(parents=True, exist_ok=True)
    page = _format_page(software, results, origin)
    (out / "stock-kernel.md").write_text(page)
    print(page)
    return 1 if any(result.problems for result in results) else 0


def _run_steps(machine: VirtualMachine) -> Iterator[StepResult]:
    """Run the steps in order, until the user's bridge has stopped working."""
    machine.run_as_root(_PREPARE)
    bridge.start_requests(machine)
    after = set(machine.run_as_root(READ_STATE).splitlines())
    for step in STEPS:
        _say(f"step: {step.title}")
        before = after
        command = machine.build_command(USER, f"set -e\n{step.script}")
        code = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=sys.stderr)
        requests = bridge.collect_requests(machine)
        after = set(machine.run_as_root(READ_STATE).splitlines())
        problems = list(find_changes(before, after))
        if code:
            problems.append(f"the script ended with exit code {code}")
        if not all(requests):
            problems.append(f"failed requests across the bridge: {requests.count(False)}")
        if "br_netfilter" in list_modules(after) and not step.needs_bridge_filter:
            problems.append("br_netfilter is loaded without need")
        for problem in problems:
            _say(f"problem: {problem}")
        yield StepResult(step, len(requests), list_modules(after - before), problems)
        if not requests[-1]:
            return


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def _format_page(software: str, results: list[StepResult], origin: str) -> str:
    lines = [
        "# Live runs on a user's machine",
        "",
        f"The emulated machine had {software}, with systemd, AppArmor and ufw.",
        "",
        "| step | requests across another bridge | modules loaded | problems |",
        "| --- | ---: | --- | --- |",
    ]
    for step, requests, modules, problems in results:
        cells = (step.title, str(requests), ", ".join(modules), "; ".join(problems) or "none")
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join([*lines, "", f"{origin}.", ""])


if __name__ == "__main__":
    sys.exit(main())
