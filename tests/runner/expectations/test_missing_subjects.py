"""An expectation doesn't pass merely because it names something that has never existed."""

import pytest

import simswarm

SCENARIO = """simswarm: 1
begin: converged
cluster:
  managers: 1
  workers: 2
  nodes: {w1: {labels: {disk: ssd}}}
  existing: {secrets: [token]}
stack:
  services:
    web:
      image: "web:1"
      secrets: [token]
      deploy: {placement: {constraints: [node.role==manager]}}
  secrets: {token: {external: true}}
events:
  - {at: 2s, docker: node update --label-rm disk w1}
  - {at: 3s, remove: {service: web}}
until: 6s
"""


def check(expectation: str):
    (result,) = simswarm.run(f"{SCENARIO}expect: [{expectation}]\n").expectations
    return result


@pytest.mark.parametrize(
    ("template", "name", "typo"),
    [
        ("placement: {service: NAME, never: workers}", "web", "wbe"),
        ("spread: {service: NAME, by: node, during: 0s..2s}", "web", "wbe"),
        ("running: {service: NAME, at_most: 1}", "web", "wbe"),
        ("running: {service: web, image: 'NAME', at_most: 1}", "web:1", "wbe:1"),
        ("placement: {service: web, never: labels.disk==NAME}", "ssd", "sdd"),
        ("placement: {service: web, only: labels.NAME!=ssd}", "disk", "dsik"),
        ("availability: {service: NAME, min: 100%, during: 0s..2s}", "web", "wbe"),
        ("availability: {service: NAME, max_downtime: 1m}", "web", "wbe"),
        ("exposure: {secret: NAME, only: managers}", "token", "tokne"),
        ("never: \"time > 4.0 && services.web.image == 'NAME'\"", "web:1", "wbe:1"),
        ("never: \"services.web.images['NAME'] > 1\"", "web:1", "wbe:1"),
        ("never: \"time > 4.0 && services.web.secrets.token == 'NAME'\"", "token", "tokne"),
        ("never: \"services.web.secrets.NAME != 'token'\"", "token", "tokne"),
        ("never: \"tasks['NAME'].state == 'failed'\"", "web.1", "web.11"),
    ],
)
@pytest.mark.slow
def test_a_misspelled_name_leaves_the_expectation_undecided(template, name, typo):
    assert check(template.replace("NAME", name)).verdict == "pass"
    result = check(template.replace("NAME", typo))
    assert result.verdict == "undecided"
    assert typo in result.message
    assert "did you mean" in result.message


def test_a_missing_service_still_fails_an_expectation_that_needs_its_tasks():
    assert check("running: {service: wbe, at_least: 1}").verdict == "fail"
