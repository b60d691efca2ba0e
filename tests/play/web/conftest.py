"""A served playground with a paused clock, and a browser tab that fails on script errors."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.browsers import open_chromium
from tests.play.web.served import served_page

expect.set_options(timeout=60_000)


@pytest.fixture
def server(caplog):
    with served_page() as page:
        yield page
    assert [record.getMessage() for record in caplog.get_records("call")] == []


@pytest.fixture(scope="module")
def browser():
    with open_chromium() as chromium:
        window = chromium.new_context(viewport={"width": 1366, "height": 768})
        window.new_page()  # keeps the window open: a new one costs more than most tests
        yield window


@pytest.fixture
def tab(browser):
    errors = []
    tab = browser.new_page()
    tab.set_default_timeout(120_000)
    tab.on("pageerror", lambda error: errors.append(error))
    tab.on("console", lambda line: "Security Policy" in line.text and errors.append(line.text))
    yield tab
    tab.close()
    assert errors == []
