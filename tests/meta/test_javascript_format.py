"""The JavaScript is formatted with Biome."""

from __future__ import annotations

import os
import shutil
import subprocess

import pytest


@pytest.mark.slow
def test_the_javascript_is_formatted(pytestconfig):
    if shutil.which("npx") is None:
        end = pytest.fail if os.environ.get("SIMSWARM_REQUIRE_BROWSER") else pytest.skip
        end("no npx: install Node.js")
    result = subprocess.run(
        ["make", "lint-js"], cwd=pytestconfig.rootpath, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, f"run `make format-js`\n{result.stderr}"
