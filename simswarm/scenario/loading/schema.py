"""Generates the JSON Schema of the scenario format, for editors and other tools.

The schema is generated from the models, so it is always up to date. It accepts everything that
`check` accepts, but is less strict: only `check` validates references, conditions and stacks.
"""

from __future__ import annotations

import ast
import inspect
import textwrap
from itertools import pairwise
from typing import Any

from pydantic import BaseModel
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue
from pydantic_core import CoreSchema
from pydantic_core.core_schema import ModelSchema

from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.model import Scenario

DIALECT = "https://json-schema.org/draft/2020-12/schema"


class _ScenarioSchemaGenerator(GenerateJsonSchema):
    """Pydantic's schema generator, adapted to omit defaults that JSON can't represent."""

    ignored_warning_kinds = {"non-serializable-default"}  # noqa: RUF012 - the base's own attribute

    def nullable_schema(self, schema: Any) -> JsonSchemaValue:
        """Return the schema of an optional field without `null`; users omit the key instead."""
        return self.generate_inner(schema["schema"])

    def model_schema(self, schema: ModelSchema) -> JsonSchemaValue:
        """Return the schema of a model, with descriptions of its fields."""
        result = super().model_schema(schema)
        for name, text in _get_field_descriptions(schema["cls"]).items():
            result["properties"][name]["description"] = text
        return result

    def generate(self, schema: CoreSchema, mode: Any = "validation") -> JsonSchemaValue:
        """Return the whole schema, with its dialect, and allow `x-…` keys."""
        result = super().generate(schema, mode)
        result["$schema"] = DIALECT
        result["title"] = "simswarm scenario"
        # The model requires `name`, but the loader defaults it to the file name.
        result["required"] = ["simswarm"]
        for part in (result, *(result["$defs"][name] for name in ("Event", "Expectation"))):
            part["patternProperties"] = {"^x-": {}}
        return result


def _get_field_descriptions(model: type[BaseModel]) -> dict[str, str]:
    """Return the docstrings of a model's fields, keyed by their names in JSON.

    Pydantic can extract them at class creation, but that would read the source files at every
    start.
    """
    docstrings: dict[str, str] = {}
    for base in reversed(model.__mro__):
        if issubclass(base, FrozenModel):
            docstrings.update(_read_field_docstrings(base))
    return {
        field.alias or name: docstrings[name]
        for name, field in model.model_fields.items()
        if field.description is None and name in docstrings
    }


def _read_field_docstrings(model: type[FrozenModel]) -> dict[str, str]:
    definition = ast.parse(textwrap.dedent(inspect.getsource(model))).body[0]
    assert isinstance(definition, ast.ClassDef)
    docstrings = {}
    for field, following in pairwise(definition.body):
        match field, following:
            case (
                ast.AnnAssign(target=ast.Name(id=name)),
                ast.Expr(value=ast.Constant(value=str(text))),
            ):
                docstrings[name] = inspect.cleandoc(text)
    return docstrings


def json_schema() -> dict[str, Any]:
    """Return the JSON Schema (draft 2020-12) of a scenario file."""
    return Scenario.model_json_schema(by_alias=True, schema_generator=_ScenarioSchemaGenerator)
