"""Measure the time to the first prompt in Chromium: python -m tools.site.start_time.

It compares the playground that `make site` has built with `simswarm play`. Both are served on the
loopback interface, so add the time that your network takes for the download.
"""

from __future__ import annotations

import os
import sys
import time
from contextlib import AbstractContextManager

from playwright.sync_api import Browser

from tests.browsers import open_chromium
from tools.site.build import ROOT
from tools.site.hosting import host_directory, run_server

_TIMEOUT_MS = 300_000


def measure_start(browser: Browser, server: AbstractContextManager[str]) -> float:
    """Return the seconds from a server's start to a prompt in a tab with an empty cache."""
    with browser.new_page() as tab:
        start = time.monotonic()
        with server as url:
            tab.goto(url)
            tab.locator(".console:visible textarea").wait_for(timeout=_TIMEOUT_MS)
            return time.monotonic() - start


def main() -> None:
    site = ROOT / "build/site/play"
    if not site.is_dir():
        sys.exit("error: there is no playground; run `python -m tools.site` first")
    play = [sys.executable, "-u", "-m", "simswarm", "play", "--port", "0"]
    os.environ["BROWSER"] = "true"  # `simswarm play` would open a second browser.
    with open_chromium() as browser:
        print(f"static files:  {measure_start(browser, host_directory(site)):.1f} s")
        print(f"simswarm play: {measure_start(browser, run_server(play)):.1f} s")


if __name__ == "__main__":
    main()
