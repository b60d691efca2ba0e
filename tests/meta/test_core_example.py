"""The script with which the reading order begins runs a failover with the core alone."""

import re
import subprocess
import sys

import pytest

from tests.paths import ROOT


@pytest.mark.slow
def test_the_script_elects_a_leader_and_replaces_the_lost_task_with_the_core_alone():
    command = [sys.executable, "-X", "importtime", ROOT / "docs/contributing/failover.py"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    failover = r" m1 die (web\.\d)\n.* m[23] leads term \d+\n.* m[23] start \1\n$"
    assert re.search(failover, done.stdout), done.stdout
    packages = set(re.findall(r"simswarm\.(\w+)\.", done.stderr))
    assert packages == {"swarm", "worlds"}
