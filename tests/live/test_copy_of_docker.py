"""A deploy to the copy of a real swarm restarts the tasks that it restarts in that swarm."""

from __future__ import annotations

import shutil
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import docker
import pytest

from simswarm.cli.app import run as simswarm
from tests.serve.served import served

QUICK = "stop_grace_period: 1s, image: 'nobody/has-this:1'"
ALL_AT_ONCE = "endpoint_mode: dnsrr, update_config: {parallelism: 0, monitor: 1ms}"
SHOP = f"""
version: "3.9"
services:
  web: {{{QUICK}, environment: {{WORD: $WORD}}, deploy: {{replicas: 2, {ALL_AT_ONCE}}}}}
  db:
    {{{QUICK}, environment: {{PASSWORD: swordfish}}, secrets: [word], configs: [word],
     volumes: ["data:/data"], networks: {{default: {{aliases: [sql]}}}}, dns: 192.0.2.1,
     ulimits: {{nofile: 99}}, logging: {{driver: json-file, options: {{max-size: 1m}}}},
     deploy: {{labels: [word=$WORD], {ALL_AT_ONCE}, placement: {{constraints: [$PLACE]}}}}}}
volumes: {{data: }}
secrets: {{word: {{file: word}}}}
configs: {{word: {{file: word}}}}
"""
BLOG = f"""
version: "3.9"
services:
  web: {{{QUICK}, labels: [word=$WORD], deploy: {{{ALL_AT_ONCE}}}}}
"""
CHANGED = {"WORD": "two", "PLACE": "node.role==manager"}


def deploy(host, stack, variables):
    command = [shutil.which("docker"), "-H", host, "stack", "deploy", "--resolve-image", "never"]
    subprocess.run([*command, "-c", f"{stack}.yml", stack], env=variables, check=True, timeout=120)


def tasks_of(tasks):
    return {task["ID"] for task in tasks}


def settled_tasks(host, wait):
    """Wait for the four tasks to run and all updates to end; return ids by service and slot."""
    with closing(docker.APIClient(host, version="1.41")) as client:
        for _ in range(300):
            services = {service["ID"]: service for service in client.services()}
            tasks = client.tasks({"desired-state": "running"})
            current = [
                task
                for id in services
                for task in client.tasks({"service": id, "_up-to-date": "true"})
                if task["Status"]["State"] == task["DesiredState"] == "running"
            ]
            states = {service.get("UpdateStatus", {}).get("State") for service in services.values()}
            if (
                len(current) == 4
                and tasks_of(tasks) == tasks_of(current)
                and "updating" not in states
            ):
                return {
                    (services[task["ServiceID"]]["Spec"]["Name"], task["Slot"]): task["ID"]
                    for task in tasks
                }
            wait()
    raise AssertionError(f"the tasks don't settle: {tasks}")


def restarts(host, wait):
    """Deploy a changed shop and an unchanged blog; return the slots that get new tasks."""
    before = settled_tasks(host, wait)
    deploy(host, "blog", {"WORD": "one"})
    deploy(host, "shop", CHANGED)
    return {slot for slot, id in settled_tasks(host, wait).items() if before[slot] != id}


@pytest.mark.live
@pytest.mark.soak
def test_a_changed_stack_restarts_the_same_tasks_in_the_copy(machine, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in {"shop.yml": SHOP, "blog.yml": BLOG, "word": "swordfish\n"}.items():
        Path(name).write_text(text)
    Path("one.yaml").write_text(
        'simswarm: 1\ncluster: {managers: 1, workers: 0, engine: "20.10"}\nuntil: 0s\n'
    )
    assert simswarm(["live", "run", "one.yaml", "--swarm", "docker", "--keep"]) == 0
    try:
        line = f'eval "$("{sys.executable}" -m simswarm live env)" && printf %s "$DOCKER_HOST"'
        real = subprocess.check_output(["sh", "-c", line], text=True, timeout=120)
        for stack in ("shop", "blog"):
            deploy(real, stack, {"WORD": "one", "PLACE": "node.hostname==m1"})
        settled_tasks(real, lambda: time.sleep(0.2))
        with monkeypatch.context() as patch:
            patch.setenv("DOCKER_HOST", real)
            assert simswarm(["init", "copy", "--from-swarm"]) == 0
        restarted = restarts(real, lambda: time.sleep(0.2))
    finally:
        assert simswarm(["live", "down"]) == 0
    assert restarted == {("shop_web", 1), ("shop_web", 2)}
    assert not any(b"swordfish" in file.read_bytes() for file in Path("copy").rglob("*.y*ml"))
    with served("copy/scenario.yaml") as copy:
        stacks = copy.shell(shutil.which("docker"), "docker stack ls --format {{.Name}}").stdout
        assert stacks.split() == ["blog", "shop"]
        assert restarts(copy.host(), lambda: copy.advance("1s")) == restarted
        assert copy.advance("1s")["violations"] == []
