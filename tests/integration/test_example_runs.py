"""The example files of the format pass, and the examples of the page on networks are true."""

from __future__ import annotations

import math

import pytest

import simswarm
from tests.console_examples import check_example, find_examples
from tests.paths import ROOT
from tests.scenario.places import EXAMPLES
from tests.searches import sample
from tools.pictures import write_examples

FILES = sorted(EXAMPLES.glob("*.yaml"))
PAGE = ROOT / "docs/how-to/networks.md"


@pytest.mark.slow
@pytest.mark.parametrize("path", sample(FILES, first=1), ids=lambda path: path.stem)
def test_an_example_file_passes(path):
    # At the files' own rates, requests would take nine tenths of the time.
    flows = range(len(simswarm.load_scenario(path).traffic))
    run = simswarm.run(path, set={f"traffic.{flow}.rate": "10/s" for flow in flows})
    assert run.verdict == "pass", run.result["expectations"]


@pytest.mark.quotes
@pytest.mark.slow
def test_the_page_on_networks_quotes_what_its_examples_print(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.progress.LINE_PERIOD", math.inf)
    write_examples(PAGE, tmp_path)
    examples = find_examples(PAGE)
    assert examples
    for example in examples:
        check_example(example)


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
