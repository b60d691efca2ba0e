"""Start a real browser for tests, and check a page's accessibility."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, sync_playwright

NO_GPU = ["--disable-gpu", "--disable-software-rasterizer"]  # an emulated one is much slower


def find_chromium() -> str | None:
    """Return the path of an installed Chromium or Chrome."""
    return next(
        filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None
    )


@contextmanager
def open_chromium() -> Iterator[Browser]:
    """Launch Chromium. If it is missing, skip the test, unless a browser is required."""
    path = find_chromium()
    if path is None:
        end = pytest.fail if os.environ.get("SIMSWARM_REQUIRE_BROWSER") else pytest.skip
        end("no browser: install chromium")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=path, args=NO_GPU)


def serious_findings(tab: Page) -> list[tuple[str, str]]:
    violations = Axe().run(tab).response["violations"]
    return [
        (violation["id"], violation["nodes"][0]["html"])
        for violation in violations
        if violation["impact"] in ("serious", "critical")
    ]
