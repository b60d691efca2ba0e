"""Fixtures for tests of real runs: those of the live driver, and a machine that can run hosts."""

from __future__ import annotations

import os
from typing import Any

import pytest

from simswarm.live.hosts.plan import MachineRecord
from simswarm.swarm.base.errors import Unavailable
from tests.worlds.live.conftest import engine, images, run

__all__ = ["engine", "images", "machine", "run"]


@pytest.fixture(scope="session")
def machine(engine: Any) -> MachineRecord:
    """The local engine, which has the image of hosts."""
    from simswarm.live.hosts.choice import find_machines
    from simswarm.live.hosts.image import ensure_host_image
    from simswarm.live.hosts.machine import Machine

    (record,) = find_machines(())
    try:
        with Machine(record) as connected:
            ensure_host_image(connected, "bookworm", print)
    except Unavailable as error:
        if os.environ.get("SIMSWARM_REQUIRE_ENGINE") == "1":
            raise
        pytest.skip(str(error))
    return record
