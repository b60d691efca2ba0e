"""Pin the public surface, so that a new command, option, key or name is a visible decision.

After a deliberate change, run `python -m tests.meta.test_surface` to rewrite `surface.txt`.
"""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

from simswarm.scenario.loading.schema import json_schema
from tests.cli.commands import ALL_COMMANDS, ROOT_COMMAND
from tests.meta.package import PUBLIC_MODULES

PINNED = Path(__file__).with_name("surface.txt")
HINT = (
    "The public surface has changed. Read the non-goals in CONTRIBUTING.md; if users need the "
    "change, run `python -m tests.meta.test_surface`."
)


def list_commands_and_options() -> Iterator[str]:
    commands = {f"simswarm {name}": command for name, command in ALL_COMMANDS.items()}
    for name, command in {"simswarm": ROOT_COMMAND, **commands}.items():
        yield f"command {name}"
        for parameter in command.params:
            spellings = (*parameter.opts, *parameter.secondary_opts)
            yield from (f"option {name} {text}" for text in spellings if text.startswith("-"))


def list_keys(schema: Any) -> Iterator[str]:
    """Yield the names of the properties at any depth of a JSON Schema."""
    if isinstance(schema, dict):
        yield from schema.get("properties", ())
        schema = list(schema.values())
    for part in schema if isinstance(schema, list) else ():
        yield from list_keys(part)


def list_scenario_keys() -> Iterator[str]:
    schema = dict(json_schema())
    for model, definition in {**schema.pop("$defs"), "Scenario": schema}.items():
        yield from (f"key {model}.{key}" for key in list_keys(definition))


def list_python_names() -> Iterator[str]:
    for module in map(import_module, PUBLIC_MODULES):
        yield from (f"name {module.__name__}.{name}" for name in module.__all__)


def list_surface() -> list[str]:
    return sorted({*list_commands_and_options(), *list_scenario_keys(), *list_python_names()})


def test_the_public_surface_is_the_pinned_one():
    assert list_surface() == PINNED.read_text().splitlines(), HINT


if __name__ == "__main__":
    PINNED.write_text("".join(f"{line}\n" for line in list_surface()))
