"""A broken start-first release can stop the healthy old task, as it does on Docker."""

import pytest

import simswarm
from tests.searches import sizes

pytestmark = pytest.mark.slow
RELEASES = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
images: {"site:2": {healthy: never}}
stack:
  services:
    web:
      image: "site:1"
      healthcheck: {test: [CMD, curl, -fs, localhost], interval: 2s, retries: 2}
      deploy:
        endpoint_mode: dnsrr
        update_config: {order: start-first, failure_action: rollback}
events:
  - {every: {period: 61s, start: 1s, times: 100}, update: {service: web, image: "site:2"},
     may_fail: true}
expect:
  - availability: {service: web, max_downtime: 0s}
"""
DEPLOY = "stack.services.web.deploy"
QUIRK = "known Docker behavior: false start"


def list_hints(run):
    return [remark for remark in run.result["remarks"] if remark["effect"] == "hint"]


def test_the_story_and_the_hint_name_the_race():
    run = simswarm.run(RELEASES, seed=1)
    assert run.verdict == "fail"
    assert QUIRK in str(run.story())
    hints = list_hints(run)
    assert {hint["code"] for hint in hints} == {"false-start"}
    assert "`sigterm: ignore`" in hints[0]["message"]
    assert any("`replicas: 2`" in hint["message"] for hint in hints)
    assert "rollback_config: {order: start-first}" in hints[-1]["message"]


def test_the_settings_of_the_hint_keep_the_service_up():
    settings = {f"{DEPLOY}.replicas": 2, f"{DEPLOY}.rollback_config": {"order": "start-first"}}
    run = simswarm.run(RELEASES, seed=1, set=settings)
    assert QUIRK in str(run.story())
    assert run.verdict == "pass"


@pytest.mark.parametrize(
    "settings",
    [
        {'images["site:2"].sigterm': "ignore"},
        {f"{DEPLOY}.update_config.order": "stop-first"},
    ],
    ids=["exits with an error", "stops first"],
)
@pytest.mark.parametrize("releases", sizes(100))
def test_other_broken_releases_have_no_false_start(releases, settings):
    run = simswarm.run(RELEASES, seed=1, set=settings | {"events.0.every.times": releases})
    assert QUIRK not in str(run.story())
    assert (run.verdict == "pass") == ("ignore" in settings.values())
