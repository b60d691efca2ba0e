"""Runs in which a container does something that its command wouldn't do."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.cli.assumptions import format_assumptions
from simswarm.scenario.assumptions import COMMANDS, OPEN_PORT, SHELLS_EXIT

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 0, {switches}}}
images: {{"alpine:3.20": {image}}}
stack:
  services:
    web: {{image: "alpine:3.20", ports: ["8080:80"], {keys}}}
    other: {{image: "other:1", ports: ["8081:80"]}}
traffic: [{{name: users, to: web, rate: 1/s}}, {{name: rest, to: other, rate: 1/s}}]
until: 5s
expect: [{expect}]
"""
SLEEP = "command: sleep 3600"
NO_FAILURES = "{availability: {service: web, failed_requests: 0}}"


def run(keys: str, switches: str = "", image: str = "{}", expect: str = NO_FAILURES):
    return simswarm.run(SCENARIO.format(keys=keys, switches=switches, image=image, expect=expect))


def list_keys(done: simswarm.Run) -> set[str]:
    return {assumption.key for assumption in done.assumptions} & {COMMANDS, OPEN_PORT, SHELLS_EXIT}


@pytest.mark.parametrize(
    ("keys", "expect"),
    [
        (SLEEP, NO_FAILURES),
        ("command: ping 8.8.8.8", "{availability: {flow: users, max_downtime: 2s}}"),
        (
            "command: sh -c 'while true; do sleep 1; done'",
            "{at_end: flows.users.failed_requests == 0}",
        ),
        (SLEEP, "{at_end: services.web.failed_requests == 0}"),
    ],
)
def test_responses_of_an_interpreted_command_without_a_port_prove_nothing(keys, expect):
    done = run(keys, "commands: on", expect=expect)
    [premise] = done.unmet_premises
    assert done.verdict == "undecided"
    assert 'images["alpine:3.20"].listen' in premise.message


@pytest.mark.parametrize(
    ("switches", "expect"),
    [
        ("", NO_FAILURES),
        ("commands: on", "{at_end: services.web.running == 1}"),
        ("commands: on", "{availability: {service: other, failed_requests: 0}}"),
    ],
)
def test_a_placeholder_that_responds_is_an_assumption(switches, expect):
    done = run(SLEEP, switches, expect=expect)
    assert (done.verdict, list_keys(done)) == ("pass", {OPEN_PORT})


@pytest.mark.parametrize(
    ("keys", "image"), [(SLEEP, "{listen: 1s}"), ("command: sh -c 'sleep 1; httpd -f'", "{}")]
)
def test_a_stated_or_possible_server_passes(keys, image):
    done = run(keys, "commands: on", image)
    assert (done.verdict, list_keys(done)) == ("pass", set())


@pytest.mark.parametrize(
    ("keys", "switches", "switch"),
    [
        ("", "", SHELLS_EXIT),
        ("", "commands: on", SHELLS_EXIT),
        ("command: 'false'", "shells_exit: on", COMMANDS),
        ("command: sleep 3", "", COMMANDS),
    ],
)
def test_a_task_that_would_have_exited_names_the_switch(keys, switches, switch):
    done = run(keys, switches, "{listen: 1s}")
    assert (done.verdict, list_keys(done)) == ("pass", {switch})
    assert switch in format_assumptions(done.assumptions, verbose=False)[0]


@pytest.mark.parametrize(
    ("keys", "image"),
    [("tty: true", "{listen: 1s}"), ("command: 'false'", "{listen: 1s, exit: 1h}")],
)
def test_a_terminal_or_a_stated_exit_needs_no_switch(keys, image):
    assert not list_keys(run(keys, image=image))
