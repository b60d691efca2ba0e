"""The JSON Schema of the scenario format, for editors and other programs.

It is made from the models, so it can't fall behind them. It accepts everything that `check`
accepts, and says less: references, conditions and stack contents are checked only by `check`.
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


class _Generator(GenerateJsonSchema):
    """Pydantic's generator, without the defaults that JSON can't hold."""

    ignored_warning_kinds = {"non-serializable-default"}  # noqa: RUF012 - the base's own attribute

    def nullable_schema(self, schema: Any) -> JsonSchemaValue:
        """Return the schema of an optional part without null, because it can be left out."""
        return self.generate_inner(schema["schema"])

    def model_schema(self, schema: ModelSchema) -> JsonSchemaValue:
        """Return the schema of a model, with descriptions of its fields."""
        whole = super().model_schema(schema)
        for name, text in _descriptions(schema["cls"]).items():
            whole["properties"][name]["description"] = text
        return whole

    def generate(self, schema: CoreSchema, mode: Any = "validation") -> JsonSchemaValue:
        """Return the whole schema, with its dialect, and allow `x-…` keys."""
        whole = super().generate(schema, mode)
        whole["$schema"] = DIALECT
        whole["title"] = "simswarm scenario"
        # a name is needed, but a file's own name will do
        whole["required"] = ["simswarm"]
        for part in (whole, *(whole["$defs"][name] for name in ("Event", "Expectation"))):
            part["patternProperties"] = {"^x-": {}}
        return whole


def _descriptions(model: type[BaseModel]) -> dict[str, str]:
    """Descriptions of a model's fields by their names in JSON: the strings below them.

    Pydantic can read them when a class is created, but then every start reads all source files.
    """
    below: dict[str, str] = {}
    for base in reversed(model.__mro__):
        if issubclass(base, FrozenModel):
            below.update(_strings_below_fields(base))
    return {
        field.alias or name: below[name]
        for name, field in model.model_fields.items()
        if field.description is None and name in below
    }


def _strings_below_fields(model: type[FrozenModel]) -> dict[str, str]:
    definition = ast.parse(textwrap.dedent(inspect.getsource(model))).body[0]
    assert isinstance(definition, ast.ClassDef)
    found = {}
    for field, below in pairwise(definition.body):
        match field, below:
            case (
                ast.AnnAssign(target=ast.Name(id=name)),
                ast.Expr(value=ast.Constant(value=str(text))),
            ):
                found[name] = inspect.cleandoc(text)
    return found


def json_schema() -> dict[str, Any]:
    """Return the JSON Schema (draft 2020-12) of a scenario file."""
    return Scenario.model_json_schema(by_alias=True, schema_generator=_Generator)
