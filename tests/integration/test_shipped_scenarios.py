"""The shipped scenarios are numbered in order, and cite their sources."""

from __future__ import annotations

import re

from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import get_shipped_directory


def test_lessons_are_numbered_without_gaps_and_ask_one_question():
    lessons = sorted(get_shipped_directory().glob("teaching/[0-9]*.yaml"))
    assert [int(path.name[:2]) for path in lessons] == list(range(1, len(lessons) + 1))
    for path in lessons:
        lesson = load_scenario(path)
        assert lesson.question.endswith("?"), path.name
        assert lesson.look_for, path.name


def test_incidents_cite_where_they_happened():
    for path in get_shipped_directory().glob("incidents/*.yaml"):
        assert re.match(r"# (moby|docker|hashicorp|traefik)/\w+#\d+", path.read_text()), path.name


def test_incidents_name_their_engine():
    incidents = sorted(get_shipped_directory().glob("incidents/*.yaml"))
    assert incidents
    for path in incidents:
        assert "engine" in load_scenario(path).cluster.model_fields_set, path.name
