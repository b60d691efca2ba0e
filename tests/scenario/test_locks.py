"""A scenario's lock reads back as an equal scenario: bundles can be replayed, explained, forked."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from pydantic import TypeAdapter

from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.shipped import list_shipped_scenarios
from tools.fuzz.target import build_target

SHIPPED = list_shipped_scenarios()


def parts(base: type[FrozenModel] = FrozenModel) -> Iterator[type[FrozenModel]]:
    """Every part of the scenario format."""
    for part in base.__subclasses__():
        if part.__module__.startswith("simswarm.scenario."):  # hunts have a writer of their own
            yield part
        yield from parts(part)


@pytest.mark.parametrize("name", SHIPPED)
@pytest.mark.slow
def test_a_shipped_scenario_survives_its_lock(name):
    scenario = load_scenario(SHIPPED[name])
    assert load_scenario(format_locked_scenario(scenario)) == scenario


@pytest.mark.slow
def test_drawn_scenarios_survive_their_locks():
    hunted = build_target()
    drawn = [hunted.scenario(seed) for seed in range(1, 7)]
    assert any(scenario.cluster.volume_plugins for scenario in drawn)
    for scenario in drawn:
        assert load_locked(format_locked_scenario(scenario)) == scenario


def test_a_key_that_looks_like_a_merge_stays_a_key():
    labels = 'labels: {"<<": x}'
    text = f"simswarm: 1\nname: a\nstack: {{services: {{web: {{image: 'a:1', {labels}}}}}}}\n"
    scenario = load_scenario(text)
    assert scenario.services[0].task.container.labels == (("<<", "x"),)
    assert load_scenario(format_locked_scenario(scenario)) == scenario


def test_every_default_reads_back_when_it_is_written_down():
    wrong = []
    for part in parts():
        part.model_rebuild()
        for name, field in part.model_fields.items():
            default = None if field.is_required() else field.get_default(call_default_factory=True)
            if default is None or name == "stack":
                continue  # a lock leaves out None, and the loader itself reads stacks
            kind = TypeAdapter(field.rebuild_annotation())
            try:
                same = kind.validate_python(kind.dump_python(default)) == default
            except ValueError:
                same = False
            if not same:
                wrong.append(f"{part.__name__}.{name}")
    assert wrong == []
