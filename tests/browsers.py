"""Start a real browser for tests, and check a page's accessibility."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, Page, sync_playwright

NO_GPU = ["--disable-gpu", "--disable-software-rasterizer"]  # an emulated one is much slower
BROWSERS = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
"""The first one draws no window around a page, and so opens it with half the CPU time."""
RUN_AXE = "async () => (await axe.run({ resultTypes: ['violations'] })).violations"


def find_chromium() -> str | None:
    """Return the path of an installed Chromium or Chrome."""
    return next(filter(None, map(shutil.which, BROWSERS)), None)


def skip_without_browser(package: str) -> None:
    """Skip the test, or fail it if a browser is required."""
    end = pytest.fail if os.environ.get("SIMSWARM_REQUIRE_BROWSER") else pytest.skip
    end(f"no browser: install {package}")


@contextmanager
def open_chromium() -> Iterator[Browser]:
    """Launch Chromium. If it is missing, skip the test, unless a browser is required."""
    path = find_chromium()
    if path is None:
        skip_without_browser("chromium")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=path, args=NO_GPU)


def serious_findings(tab: Page) -> list[tuple[str, str]]:
    if not tab.evaluate("'axe' in window"):
        tab.evaluate(AXE_SCRIPT)
    return [
        (violation["id"], violation["nodes"][0]["html"])
        for violation in tab.evaluate(RUN_AXE)
        if violation["impact"] in ("serious", "critical")
    ]


def assert_accessible(tab: Page) -> None:
    for scheme in ("light", "dark"):
        tab.emulate_media(color_scheme=scheme)
        assert serious_findings(tab) == [], scheme
