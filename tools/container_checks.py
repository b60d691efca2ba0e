"""Record what a real swarm does with the services of `tests/data/container-checks/stack.yml`.

    DOCKER_HOST=… python -m tools.container_checks > tests/data/container-checks/28.json

The swarm has one node with 2 CPUs, and the image `busybox:latest`.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

STACK = Path(__file__).resolve().parents[1] / "tests" / "data" / "container-checks" / "stack.yml"
NAME = "checks"
TIME_LIMIT = 300
_OF_THE_MACHINE = ("not supported by your kernel", "missing plugin", "no such device")
"""Errors that another machine with the same engine wouldn't give. They aren't recorded."""


def _docker(*words: str) -> str:
    return subprocess.run(("docker", *words), check=True, stdout=subprocess.PIPE, text=True).stdout


def _statuses() -> dict[str, Any]:
    """Return the status of each service's task."""
    lines = _docker("stack", "ps", "--format", "{{.ID}} {{.Name}}", NAME).splitlines()
    names = dict(line.split() for line in lines)
    tasks = json.loads(_docker("inspect", "--type", "task", *names))
    return {
        name.removeprefix(f"{NAME}_").removesuffix(".1"): task["Status"]
        for name, task in zip(names.values(), tasks, strict=True)
    }


def _has_ended(status: Any) -> bool:
    return status["State"] == "complete" or "Err" in status


def _outcome(status: Any, root: str) -> list[str | int]:
    """Return state, message, exit code and error, without what differs from run to run."""
    error = status.get("Err", "").replace(root, "/var/lib/docker")
    error = re.sub(r"(?<=/)([0-9a-f]{64}|[0-9a-z]{25})\b", "ID", error)
    code = status.get("ContainerStatus", {}).get("ExitCode", 0)
    return [status["State"], status["Message"], code, re.sub(r"/fd/\d+", "/fd/N", error)]


def main() -> None:
    """Deploy the stack, print the outcome of each service, and remove the stack."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    root = _docker("info", "--format", "{{.DockerRootDir}}").strip()
    _docker("stack", "deploy", "--resolve-image", "never", "-c", str(STACK), NAME)
    try:
        end = time.monotonic() + TIME_LIMIT
        while True:
            time.sleep(20)
            statuses = _statuses()
            waiting = [name for name, status in statuses.items() if not _has_ended(status)]
            if not waiting:
                break
            if time.monotonic() > end:
                sys.exit(f"these tasks don't end: {', '.join(waiting)}")
            print(f"waiting for {len(waiting)} tasks", file=sys.stderr)
    finally:
        _docker("stack", "rm", NAME)
    lines = [
        f"{json.dumps(name)}: {json.dumps(_outcome(status, root))}"
        for name, status in sorted(statuses.items())
        if not any(text in status.get("Err", "") for text in _OF_THE_MACHINE)
    ]
    print("{\n" + ",\n".join(lines) + "\n}")


if __name__ == "__main__":
    main()
