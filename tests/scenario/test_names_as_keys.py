"""A `scale` or `push` event that is written like other events gets a hint."""

from __future__ import annotations

import pytest

from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import ScenarioError

SCENARIO = "simswarm: 1\nstack: {services: {web: {image: a}, service: {image: a}}}\nevents:\n"


def test_a_service_key_gets_the_correct_form_as_a_hint(tmp_path):
    file = tmp_path / "scale.yaml"
    file.write_text(SCENARIO + "  - {at: 1s, scale: {service: web, replicas: 10}}")
    with pytest.raises(ScenarioError, match=r"scale: \{web: 10\}"):
        load_scenario(file)


def test_an_image_key_in_a_push_gets_the_correct_form_as_a_hint(tmp_path):
    file = tmp_path / "push.yaml"
    file.write_text(SCENARIO + "  - {at: 1s, push: {image: a}}")
    with pytest.raises(ScenarioError, match=r"push: \{a: \{\}\}"):
        load_scenario(file)


def test_a_service_named_service_can_be_scaled(tmp_path):
    file = tmp_path / "scale.yaml"
    file.write_text(SCENARIO + "  - {at: 1s, scale: {service: 10}}")
    assert load_scenario(file).events[0].action.services == {"service": 10}
