import os
import shutil
import subprocess

import pytest

from tests.serve.served import served_in_thread


@pytest.fixture(scope="module")
def server():
    with served_in_thread() as running:
        yield running


@pytest.fixture(scope="session")
def client():
    """The path of docker's client 20.10.24."""
    for path in filter(None, (shutil.which("docker"), shutil.which("docker", path=os.defpath))):
        if "20.10.24" in subprocess.run([path, "--version"], capture_output=True, text=True).stdout:
            return path
    end = pytest.fail if os.environ.get("SIMSWARM_REQUIRE_ENGINE") else pytest.skip
    return end("needs docker's client 20.10.24")
