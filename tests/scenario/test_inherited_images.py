"""An image without an entry inherits that of its earlier version."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.loading.lint import format_unused_image_warnings
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.upgrades import upgrade_lock
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario
from simswarm.scenario.model import ImageBehaviour

SLOW = ImageBehaviour.model_validate({"listen": "60s"})
DEFAULT = ImageBehaviour()
SECOND = "{at: 10s, update: {service: web, image: 'web:2'}}"
THIRD = "{at: 5m, update: {service: web, image: 'web:3'}}"


def build_scenario(images="'web:1': {listen: 60s}", events=SECOND):
    return f"""simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: "web:1"}}, worker: {{image: "web:worker"}}}}}}
images: {{{images}}}
events: [{events}]
expect: [{{availability: {{service: web, max_downtime: 15s}}}}]
"""


@pytest.mark.parametrize(
    "action",
    [
        "update: {service: web, image: 'web:2'}",
        "docker: 'service update --image docker.io/library/web:2 web'",
        "deploy: {stack: {services: {new: {image: 'web:2'}, web: {image: 'web:2'}}}}",
    ],
)
def test_each_kind_of_release_inherits_from_its_service_except_for_faults(action):
    images = "'web:1': {listen: 60s, pull: missing}, 'web:worker': {listen: never}"
    image = load_scenario(build_scenario(images, f"{{at: 10s, {action}}}")).image("web:2")
    assert image == SLOW
    assert "pull" in image.defaulted_timings


@pytest.mark.parametrize("events", [f"{SECOND}, {THIRD}", f"{THIRD}, {SECOND}"])
@pytest.mark.parametrize(
    ("images", "expected"),
    [
        ("'web:1': {listen: 60s}", SLOW),
        ("'web:2': {listen: 60s}", SLOW),
        ("'web:1': {listen: 60s}, 'web:2': {}", DEFAULT),
        ("'web:1': {listen: 60s}, 'web:2': {start: fail}", SLOW),
        ("'web:1': {listen: 60s}, 'web:3': {}", DEFAULT),
        ("'web:worker': {listen: 60s}", DEFAULT),
        ("web: {listen: 60s}", SLOW),
    ],
)
def test_the_latest_earlier_entry_counts(images, expected, events):
    scenario = load_scenario(build_scenario(images, events))
    assert scenario.image("web:3") == expected
    assert format_unused_image_warnings(scenario) == {}


def test_an_entry_without_a_tag_describes_the_first_version_with_its_faults():
    scenario = load_scenario(build_scenario("web: {start: fail}"))
    assert (scenario.image("web:1").start, scenario.image("web:2")) == ("fail", DEFAULT)


def test_a_setting_reaches_later_versions_through_a_locked_scenario():
    scenario = load_scenario(build_scenario("'web:1': {listen: 5s}"))
    lock = format_locked_scenario(scenario)
    assert load_locked(lock) == scenario
    assert load_scenario(lock, {'images["web:1"].listen': "60s"}).image("web:2") == SLOW


@pytest.mark.parametrize("write", [format_scenario, format_locked_scenario])
@pytest.mark.parametrize(
    "old",
    [
        upgrade_lock(build_scenario(), 37),
        f"# Found by simswarm 0.4.0 at seed 1: converged.\n{build_scenario()}",
    ],
    ids=["lock", "counterexample"],
)
def test_a_file_of_an_earlier_release_keeps_the_defaults(old, write):
    scenario = load_locked(old)
    assert scenario.image("web:2") == load_locked(write(scenario)).image("web:2") == DEFAULT


@pytest.mark.slow
def test_a_failure_names_the_line_that_restores_the_defaults():
    run = simswarm.run(build_scenario())
    (hint,) = (remark.message for remark in run.remarks if remark.code == "inherited-image")
    line = hint.split("`")[1]
    restored = simswarm.run(build_scenario(f"'web:1': {{listen: 60s}}, {line}"))
    assert (run.verdict, restored.verdict) == ("fail", "pass")


@pytest.mark.slow
def test_a_session_replays_with_its_digest():
    cluster = simswarm.Cluster.load(build_scenario("web: {listen: 60s}", events=""))
    cluster.docker("service update --detach --image web:2 web")
    cluster.advance("20s")
    assert simswarm.run(cluster.scenario()).digest == cluster.digest
