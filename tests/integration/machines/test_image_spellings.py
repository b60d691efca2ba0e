"""All spellings of an image reference mean the same image, wherever a scenario names one."""

from __future__ import annotations

from itertools import product

import pytest

import simswarm
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.errors import ScenarioError
from simswarm.worlds.sim.machine.images import find_matching_image_name

DIGEST = "@sha256:" + "a" * 64
SPELLINGS = ("nginx", "nginx:latest", "library/nginx", "docker.io/library/nginx:latest")


def test_an_entry_is_found_by_any_spelling_and_by_no_other_image():
    for image, entry in product(SPELLINGS, SPELLINGS):
        others = ["nginx:1", "shop/nginx", "example.com/library/nginx"]
        assert find_matching_image_name(image, [*others, entry]) == entry
        assert find_matching_image_name(image + DIGEST, [*others, entry]) == entry
        assert find_matching_image_name(image + DIGEST, [entry, entry + DIGEST]) == entry + DIGEST


@pytest.mark.parametrize(
    "condition",
    [
        "services.web.image == 'library/nginx'",
        "!(services['web'].image != \"nginx\")",
        "'nginx' == services['web'].image",
        "services.web.image in ['httpd', 'nginx']",
        "services.web.images['library/nginx'] == 1",
        "'nginx' in services.web.images",
        "services.web.image.startsWith('ngi')",
        "services.web.image == 'nginx' + ':latest'",
        "'nginx:' + 'latest' == services.web.image",
    ],
)
def test_a_condition_compares_images_and_not_spellings(condition):
    web = {"image": "nginx:latest", "images": {"nginx:latest": 1}}
    assert Condition(condition).evaluate({"services": {"web": web}})


@pytest.mark.parametrize("verb", ["image", "push"])
def test_an_event_changes_an_image_and_keeps_the_rest_of_its_entry(verb):
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 0},
        "stack": {"services": {"web": {"image": "library/nginx"}}},
        "images": {"docker.io/nginx": {"start": "10s"}},
        "events": [
            {"at": "20s", verb: {"library/nginx:latest": {"exit": {"after": "1s", "code": 1}}}},
            {
                "at": "21s",
                "docker": "service update --detach --force --image nginx web",
                "may_fail": True,
            },
        ],
        "until": "45s",
        "expect": [
            {"always": "time > 31 || !(services.web.failed > 0)"},
            {"at_end": "services.web.failed > 0"},
        ],
    }
    assert simswarm.run(format_scenario_data(scenario)).verdict == "pass"


def test_two_entries_cannot_describe_one_image_differently():
    images = {"nginx": {"listen": "1s"}, "library/nginx": {"listen": "9s"}}
    with pytest.raises(ScenarioError, match="are the same image"):
        load_scenario(format_scenario_data({"simswarm": 1, "images": images}))
