import os
import shutil
import subprocess
from contextlib import closing

import pytest

from simswarm.testing import DockerSwarm
from tests.serve.served import client_of


@pytest.fixture(scope="module")
def server():
    with closing(DockerSwarm(speed="max")) as swarm:
        yield client_of(swarm)
    assert [text for text in swarm.problems() if not text.startswith("a planned event")] == []


@pytest.fixture(scope="session")
def client():
    """The path of docker's client 20.10.24."""
    for path in filter(None, (shutil.which("docker"), shutil.which("docker", path=os.defpath))):
        if "20.10.24" in subprocess.run([path, "--version"], capture_output=True, text=True).stdout:
            return path
    end = pytest.fail if os.environ.get("SIMSWARM_REQUIRE_ENGINE") else pytest.skip
    return end("needs docker's client 20.10.24")
