"""Base classes and helpers for the pydantic models of the scenario format.

Each section of the file is a pydantic model that forbids unknown keys. A value with its own syntax,
such as a duration or a target, is annotated with a `CustomSyntax`: a parser, a serializer and a
JSON Schema. A `ShorthandModel` may be written as a single value (`crash: leader`) instead of a
mapping.

Invariants:
    I1. Validators raise `invalid(...)`, with simswarm's error code and message, never pydantic's.
    I2. The output of `write` parses back to the same value.

Errors are located in the file by `translate.py`, and their codes are explained in `codes.py`.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar, TypeAlias, TypeVar

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    model_validator,
)
from pydantic_core import CoreSchema, PydanticCustomError, core_schema

from simswarm.files.problems import did_you_mean
from simswarm.swarm.base.values import Value

T = TypeVar("T")
JsonSchema: TypeAlias = dict[str, Any]


def invalid(code: str, message: str, hint: str = "", **place: Any) -> PydanticCustomError:
    """Create a validation error for the scenario format.

    Args:
        code: A key of `codes.EXPLANATIONS`.
        message: The description of the error, without a final period.
        hint: A suggestion for fixing the error.
        place: The error's location: `key` for a key of the current mapping, `offset` and `length`
            for a substring, or `item` for the path of a list element.
    """
    # pydantic fills a template; messages may contain braces, so they are passed as a value
    return PydanticCustomError(code, "{message}", {"message": message, "hint": hint, **place})


def parse_each(read: Callable[[object], T], values: Sequence[object]) -> tuple[T, ...]:
    """Parse every element of a list, and attach the element's index to any error."""
    results: list[T] = []
    for index, value in enumerate(values):
        try:
            results.append(read(value))
        except PydanticCustomError as error:
            context = dict(error.context or {})
            item = (index, *context.pop("item", ()))
            raise invalid(error.type, **context, item=item) from None
    return tuple(results)


@dataclass(slots=True, eq=False, repr=False)
class CustomSyntax:
    """Annotation for a field with its own parser, serializer and JSON Schema."""

    read: Callable[[object], Any]
    write: Callable[[Any], Any] | None
    schema: JsonSchema

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        writer = self.write and core_schema.plain_serializer_function_ser_schema(self.write)
        return core_schema.no_info_plain_validator_function(
            self._parse_if_needed, serialization=writer
        )

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        return dict(self.schema)

    def _parse_if_needed(self, value: object) -> Any:
        return value if isinstance(value, Value) else self.read(value)


class OneOrMany:
    """Annotation for a tuple field that also accepts a single element instead of a list."""

    def __init__(self, *, may_be_empty: bool = False) -> None:
        self._may_be_empty = may_be_empty

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        return core_schema.no_info_before_validator_function(self._wrap_in_list, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        full_schema = handler(schema)
        return {"anyOf": [full_schema["items"], full_schema]}

    def _wrap_in_list(self, value: object) -> object:
        if isinstance(value, list | tuple):
            if not value and not self._may_be_empty:
                raise invalid("E103", "expected at least one item, found an empty list")
            return value
        return [value]


Many = Annotated[tuple[T, ...], OneOrMany()]
"""`Many[X]`: one X or a list of them."""
ManyOrNone = Annotated[tuple[T, ...], OneOrMany(may_be_empty=True)]
"""Like `Many`, but an empty list is also accepted."""


class FrozenModel(BaseModel):
    """Base class of all scenario models: immutable, and unknown keys are errors."""

    model_config = ConfigDict(
        frozen=True,
        extra="forbid",
        serialize_by_alias=True,
        hide_input_in_errors=True,
        defer_build=True,
    )

    other_shapes: ClassVar[tuple[JsonSchema, ...]] = ()
    """JSON Schemas of the alternative forms that the model's validators accept."""

    @classmethod
    def _list_accepted_schemas(cls, full_schema: JsonSchema) -> list[JsonSchema]:
        return [*cls.other_shapes, full_schema]

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        reference = handler(schema)
        full_schema = handler.resolve_ref_schema(reference)
        shapes = cls._list_accepted_schemas(full_schema)
        return reference if shapes == [full_schema] else {"anyOf": shapes}


class ShorthandModel(FrozenModel):
    """A model that may be written as a single value, which sets the field named by `short`."""

    short: ClassVar[str]
    """The name of the field that the single-value form sets."""

    @model_validator(mode="before")
    @classmethod
    def _expand_shorthand(cls, data: object) -> object:
        if isinstance(data, Mapping | cls):
            return data
        return {cls.short: data}

    @classmethod
    def _list_accepted_schemas(cls, full_schema: JsonSchema) -> list[JsonSchema]:
        return [full_schema["properties"][cls.short], *cls.other_shapes, full_schema]


def make_keyword_or_model_validator(model: type[FrozenModel], *words: str) -> BeforeValidator:
    """Return a validator for a field that accepts one of `words`, or a mapping for `model`.

    With a plain union, pydantic would report each mistake twice, once for each form.
    """

    def read(value: object) -> object:
        if isinstance(value, Mapping | model):
            return model.model_validate(value)
        if value in words:
            return value
        keys = ", ".join(f"{key}: …" for key in model.model_fields)
        hint = did_you_mean(str(value), words) or f"one of: {', '.join(words)}, {{{keys}}}"
        raise invalid("E104", f"{describe_value(value)} is not a valid value here", hint)

    return BeforeValidator(read)


def describe_value(value: object) -> str:
    """Describe a value for an error message."""
    match value:
        case None:
            return "nothing"
        case bool():
            return str(value).lower()
        case Mapping():
            return "a mapping"
        case list() | tuple():
            return "a list"
        case int() | float():
            return shorten(get_source_text(value))
    return f"'{shorten(str(value))}'"


def shorten(text: str) -> str:
    """Collapse whitespace and truncate a string for an error message."""
    text = " ".join(text.split())
    return text if len(text) <= 40 else text[:37] + "…"


def get_source_text(value: object) -> str:
    """Return the source text of a YAML scalar: `20.10` stays `20.10`."""
    return str(getattr(value, "text", value))
