"""The main paths of the viewer and of the playground work in Firefox too."""

from __future__ import annotations

import pytest

from tests.firefox import ENTER, open_firefox
from tests.play.web.served import served_page
from tests.report.viewer.failed_runs import CRASH, FAILURE_PARTS, IS_IN_VIEW, run_shop

pytestmark = pytest.mark.slow
PROMPT = ".console:not([hidden]) textarea"


@pytest.fixture(scope="module")
def firefox(tmp_path_factory):
    with open_firefox(tmp_path_factory.mktemp("profile")) as session:
        session.resize(1366, 650)
        yield session


def test_the_viewer_opens_at_the_failure_and_moves_through_the_run(firefox, tmp_path):
    run = run_shop(CRASH, workers=27, siblings=9, failed_requests="1%")
    firefox.send("Navigate", url=run.view().save(tmp_path / "run.html").as_uri())
    firefox.find(".causes li", "api → db")
    for part in FAILURE_PARTS:
        assert firefox.evaluate(f"({IS_IN_VIEW})(arguments[0])", part), part
    firefox.click(".controls button", "Start")
    assert firefox.evaluate("document.querySelectorAll('.broken').length") == 0
    firefox.click(".controls button", "Next event")
    firefox.find(".sentence", "loses power")


def test_the_playground_builds_a_swarm_and_replaces_a_lost_task(firefox):
    with served_page() as server:
        firefox.send("Navigate", url=server.url)
        for start in ("node1$ docker swarm init", "node2$", "node3$", "node1$ docker service"):
            firefox.click(".try", start)
            firefox.type(PROMPT, ENTER)
        firefox.find("[role=log]", "converged")
        firefox.click("[aria-label='Crash node3']")
        firefox.find(".node.off .task.gone")
        firefox.click("#speeds button", "100×")
        firefox.find(".services li", "3 of 3 running (service ls also counts 1 lost task)")
