"""An update whose image another update has replaced didn't complete."""

import pytest

import simswarm

SCENARIO = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
images: {"web:2": {pull: 6s}}
events:
  - {at: 0s, push: {"web:2": {}}}  # Only the digest of a pushed image is pinned.
  - {id: first, at: 1s, docker: service update -d %s web}
  - {id: second, %s}
expect: [update: {service: web, state: completed, after: %s}]
until: 45s
"""
RELEASE = "--image web:2"
UNPINNED_RELEASE = "--image web:2 --no-resolve-image"
REPLACEMENT = "update: {service: web, image: 'web:3'}"
SAME_IMAGE = "update: {service: web, image: 'web:2'}"


def check(first, second, after="first"):
    (result,) = simswarm.run(SCENARIO % (first, second, after)).expectations
    return result


@pytest.mark.parametrize(
    ("first", "second", "after"),
    [
        (RELEASE, REPLACEMENT, "first"),
        (RELEASE, REPLACEMENT, "first + 5s"),
        (RELEASE, "deploy: {services: {web: {image: 'web:3', deploy: {replicas: 2}}}}", "first"),
        ("--force", REPLACEMENT, "first"),
    ],
)
def test_a_replaced_update_fails_and_names_the_new_image(first, second, after):
    result = check(first, f"at: 3s, {second}", after)
    assert result.verdict == "fail"
    assert result.message.startswith("replaced by web:3")


@pytest.mark.parametrize(
    ("first", "second", "after"),
    [
        (RELEASE, f"at: 3s, {REPLACEMENT}", "second"),
        (RELEASE, f"at: 25s, {REPLACEMENT}", "first + 22s"),
        (RELEASE, "at: 3s, scale: {web: 3}", "first"),
        (RELEASE, "at: 3s, update: {service: web, image: 'web:2', force: true}", "first"),
        (UNPINNED_RELEASE, f"at: 3s, {SAME_IMAGE}", "first"),
        (RELEASE, f"at: 3s, docker: service update -d {UNPINNED_RELEASE} web", "first"),
    ],
    ids=["replacement", "completed before", "scale", "same image", "pinned", "unpinned"],
)
def test_an_update_that_keeps_its_image_completes(first, second, after):
    assert check(first, second, after).verdict == "pass"
