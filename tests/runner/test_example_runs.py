"""The example files of the format, and those of the page on networks, meet their expectations."""

from __future__ import annotations

import re

import pytest

import simswarm
from tests.scenario.places import EXAMPLES, ROOT

FILES = sorted(EXAMPLES.glob("*.yaml"))
PAGE = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/how-to/networks.md").read_text(), re.DOTALL)


@pytest.mark.slow
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_an_example_file_passes(path):
    run = simswarm.run(path)
    assert run.verdict == "pass", run.result["expectations"]


@pytest.mark.slow
def test_the_examples_of_the_page_on_networks_end_as_it_says():
    requests, topology = map(simswarm.run, PAGE)
    assert (requests.verdict, topology.verdict) == ("fail", "pass")
    assert "db is down" in {
        record.get("cause") for record in requests.trace.records("traffic.state")
    }


@pytest.mark.parametrize(
    ("expectation", "events", "failed_at"),
    [
        ("never: services.web.running == 0", "", None),
        ("never: services.web.healthy < services.web.desired", "", None),
        ("never: services.web.running == 0, during: 0s..end", "", 0),
        ("never: services.web.running < 3", "", 0),
        ("never: services.web.running > 0", "", 2),
        ("never: services.web.pending > 0", "", 0),
        ("never: services.web.running == 0", "{at: 1s, pause: m1, for: 3s}", 0),
        ("never: services.web.healthy == 0", "{at: 8s, crash: m1}", 8),
    ],
)
def test_never_allows_only_for_the_first_deploy(expectation, events, failed_at):
    run = simswarm.run(f"""simswarm: 1
cluster: {{managers: 1, workers: 0}}
stack: {{services: {{web: {{image: "web:1", deploy: {{replicas: 2}}}}}}}}
events: [{events}]
expect: [{{{expectation}}}]
until: 10s
""")
    (found,) = run.result["expectations"]
    assert found["verdict"] == ("pass" if failed_at is None else "fail")
    assert failed_at in (None, int(found["at"]))
