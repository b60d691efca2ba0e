"""Record what a real swarm does with the services of `tests/data/oom-kills/stack.yml`.

    DOCKER_HOST=… python -m tools.oom_kills > tests/data/oom-kills/20.10.json

The swarm has one node, and the image `busybox:latest`.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import time
from pathlib import Path

STACK = Path(__file__).resolve().parents[1] / "tests" / "data" / "oom-kills" / "stack.yml"
NAME = "oom"
IMAGES = ("hog:8m", "hog:64m")
DURATION = 40
"""The time in seconds for which the services run."""
_LIFECYCLE_EVENTS = ("create", "start", "oom", "kill", "die", "stop")


def _docker(*words: str) -> str:
    return subprocess.run(("docker", *words), check=True, stdout=subprocess.PIPE, text=True).stdout


def _describe_tasks(service: str, since: float) -> list[dict[str, object]]:
    """Return the status, container state and container events of each task, oldest first."""
    ids = _docker("service", "ps", "--quiet", service).split()
    tasks = json.loads(_docker("inspect", "--type", "task", *ids))
    described: list[dict[str, object]] = []
    for task in sorted(tasks, key=lambda task: task["CreatedAt"]):
        status = task["Status"]
        container = status["ContainerStatus"]["ContainerID"]
        state = json.loads(_docker("inspect", "--format", "{{json .State}}", container))
        actions = _docker(
            *("events", "--since", str(since), "--until", str(time.time())),
            *("--filter", f"container={container}", "--format", "{{.Action}}"),
        )
        described.append(
            {
                "state": status["State"],
                "message": status["Message"],
                "error": status.get("Err", ""),
                "exit_code": state["ExitCode"],
                "oom_killed": state["OOMKilled"],
                "events": [action for action in actions.split() if action in _LIFECYCLE_EVENTS],
            }
        )
    return described


def main() -> None:
    """Deploy the stack, print the tasks of each service, and remove the stack."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    for image in IMAGES:
        _docker("tag", "busybox:latest", image)
    since = time.time()
    _docker("stack", "deploy", "--resolve-image", "never", "-c", str(STACK), NAME)
    try:
        time.sleep(DURATION)
        services = sorted(_docker("stack", "services", "--format", "{{.Name}}", NAME).split())
        tasks = {name.removeprefix(f"{NAME}_"): _describe_tasks(name, since) for name in services}
    finally:
        _docker("stack", "rm", NAME)
        _docker("image", "rm", *IMAGES)
    print(json.dumps(tasks, indent=1))


if __name__ == "__main__":
    main()
