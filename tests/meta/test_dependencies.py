"""The extras that errors name exist; locks hold versions and hashes alone."""

from __future__ import annotations

import re
import tomllib

import pytest

from simswarm.extras import EXTRAS
from tests.paths import ROOT

LOCK_LINE = re.compile(r"[\w.-]+==[\w.+!]+( ; [^@:]+)? \\|    --hash=sha256:[0-9a-f]{64}( \\)?")


def test_every_extra_named_in_errors_brings_its_package():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    for package, extra in EXTRAS.items():
        brought = project["optional-dependencies"][extra]
        assert any(re.match(rf"{package}\b", one) for one in brought), (package, extra)


@pytest.mark.parametrize(
    "lock",
    ["requirements.lock", "requirements-play.lock", "requirements-test.lock", "tools/install.lock"],
)
def test_locks_record_no_download_address(lock):
    lines = (ROOT / lock).read_text().splitlines()
    assert [line for line in lines if not LOCK_LINE.fullmatch(line)] == []
