"""The client formats a real engine's responses exactly as the real client did.

`tests/data/docker-output.jsonl` holds command lines, the objects that the engine (20.10.24)
returned, and the client's stdout. `now` is the client's clock.
"""

from __future__ import annotations

import json

import pytest

from simswarm.docker import units
from simswarm.docker.client import parse
from simswarm.docker.client.command import ScriptedCommand
from simswarm.docker.client.commands import secrets
from simswarm.docker.client.formatters import nodes, service_details, services, tasks
from simswarm.swarm.base.time import HOUR, MINUTE, SECOND
from tests.paths import DATA

DAY = 24 * HOUR
RECORDED = [json.loads(line) for line in (DATA / "docker-output.jsonl").read_text().splitlines()]


def printed(case) -> str:
    command = parse(case["command"]).command
    assert isinstance(command, ScriptedCommand)
    list_format = command.parsed.list_format
    objects, now, names = case["objects"], case["now"], case["names"]
    match case["kind"]:
        case "service ls" | "stack services":
            return services.format_service_list(objects, list_format)
        case "service ps" | "node ps" | "stack ps":
            no_trunc = command.parsed.is_set("no-trunc")
            known = {**names["sv"], **names["nd"]}
            return tasks.format_task_list(objects, known, list_format, now, no_trunc=no_trunc)
        case "node ls":
            return nodes.format_node_list(objects, names["own"], list_format, root=names["root"])
        case "secret ls" | "config ls":
            return secrets.format_secret_or_config_list(
                case["kind"].split()[0], objects, list_format, now
            )
        case "service inspect":
            return service_details.describe_service(objects[0], names["nets"], now)
        case "node inspect":
            return nodes.describe_node(objects[0])
        case "secret inspect":
            return secrets.describe_secret(objects[0])
        case "config inspect":
            return secrets.describe_config(objects[0])
    raise AssertionError(case["kind"])


@pytest.mark.parametrize("case", RECORDED, ids=lambda case: case["id"])
def test_the_output_matches_dockers_recorded_output(case):
    assert printed(case).rstrip("\n") == case["stdout"].rstrip("\n")


def test_a_label_without_a_value_is_shown_without_an_equals_sign():
    lines = units.format_label_lines("Labels:", {"b": "", "a": "1"})
    assert lines == ["Labels:", " - a=1", " - b"]


def test_the_recordings_cover_every_kind_of_object():
    assert len({case["kind"] for case in RECORDED}) == 12


@pytest.mark.parametrize(
    ("duration", "words"),
    [
        (0, "Less than a second"),
        (SECOND, "1 second"),
        (59 * SECOND, "59 seconds"),
        (MINUTE, "About a minute"),
        (59 * MINUTE, "59 minutes"),
        (HOUR, "About an hour"),
        (47 * HOUR, "47 hours"),
        (3 * DAY, "3 days"),
        (20 * DAY, "2 weeks"),
        (90 * DAY, "3 months"),
        (800 * DAY, "2 years"),
    ],
)
def test_durations_are_formatted_in_words(duration, words):
    assert units.format_human_duration(duration) == words


def test_timestamps_are_formatted_as_in_the_api():
    for instant in (0, 1_767_225_600 * SECOND + 250_000_000, 1_767_225_600 * SECOND + 1):
        assert units.parse_rfc3339(units.format_api_timestamp(instant)) == instant
    assert (
        units.format_api_timestamp(1_767_225_600 * SECOND + 250_000_000)
        == "2026-01-01T00:00:00.25Z"
    )
