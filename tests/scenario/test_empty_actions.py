"""Actions and keys that are empty, and would therefore change nothing."""

import pytest

from simswarm.scenario.loading.load import load_interactive_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import ScenarioError


def load(action):
    stack = "stack: {services: {web: {image: nginx}}}"
    return load_interactive_scenario(f"simswarm: 1\n{stack}\nevents:\n- at: 1s\n  {action}\n", {})


@pytest.mark.parametrize(
    ("action", "hint"),
    [
        ("update: {service: web, constraints: []}", "service update --constraint-rm"),
        ("update: {service: web, constraints: null}", "service update --constraint-rm"),
        ("update: {service: web, image: b, env: {}}", "service update --env-rm"),
        ("update: {service: web, labels: {}}", "service update --label-rm"),
        ("update: {service: web, limits: {}}", "cpus: 0"),
        ("update: {service: web, reservations: {memory: null}}", "cpus: 0"),
        ("update: {service: web, update_config: {}}", "unchanged"),
        ("update: {service: web, rollback_config: {}}", "unchanged"),
        ("update: {service: web, restart_policy: {}}", "unchanged"),
        ("scale: {}", "web: 3"),
        ("remove: {}", "remove: web"),
        ("label: {w1: {}}", "disk: null"),
        ("image: {}", "unchanged"),
        ("image: {nginx: {}}", "unchanged"),
        ("heal: {}", "heal: all"),
    ],
)
def test_an_empty_key_is_an_error_with_a_location_and_a_hint(action, hint):
    with pytest.raises(ScenarioError) as raised:
        load(action)
    assert all(part in str(raised.value) for part in ("E102", ":5:", hint))


@pytest.mark.parametrize(
    "action",
    [
        "update: web",
        "update: {service: web, constraints: [node.role == worker]}",
        "update: {service: web, limits: {cpus: 0, memory: 0}, reservations: {cpus: 0, memory: 0}}",
    ],
)
def test_the_locked_form_of_an_update_is_valid(action):
    scenario = load(action)
    locked = load_interactive_scenario(format_locked_scenario(scenario), {})
    assert locked.events[0].update == scenario.events[0].update
