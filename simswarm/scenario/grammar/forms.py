"""Base classes of the scenario format: frozen models, small syntaxes, short forms.

A part of the file is a pydantic model that allows no unknown key. A small syntax (a duration, a
target) is a `CustomSyntax` in an annotation: a reader, a writer and a JSON Schema.
A `ShorthandModel` may be written as one value (`crash: leader`) instead of a mapping.

Invariants:
    I1. A validator that refuses raises `invalid(...)`: our code, our words, never pydantic's.
    I2. What `write` makes reads back as the same value.

Not here: the position of an error in the file (`positions.py`), its code's meaning (`codes.py`).
"""

from collections.abc import Callable, Mapping, Sequence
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
    """Create an error about the scenario format.

    Args:
        code: One of `codes.CODES`.
        message: What is wrong, without a full stop.
        hint: What to do about it.
        place: `key` names a key of the mapping at hand; `offset` and `length` a part of the text;
            `item` the path of an element of the list.
    """
    # pydantic fills a template; our texts may hold braces, so they go in as a value
    return PydanticCustomError(code, "{message}", {"message": message, "hint": hint, **place})


def each(read: Callable[[object], T], values: Sequence[object]) -> tuple[T, ...]:
    """Read every element of a list; a refusal points at the element."""
    found: list[T] = []
    for index, value in enumerate(values):
        try:
            found.append(read(value))
        except PydanticCustomError as error:
            context = dict(error.context or {})
            item = (index, *context.pop("item", ()))
            raise invalid(error.type, **context, item=item) from None
    return tuple(found)


class CustomSyntax:
    """Annotation of a field with a syntax of its own."""

    def __init__(
        self,
        read: Callable[[object], Any],
        write: Callable[[Any], Any] | None,
        schema: JsonSchema,
    ) -> None:
        self._read, self._write, self._schema = read, write, schema

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        writer = self._write and core_schema.plain_serializer_function_ser_schema(self._write)
        return core_schema.no_info_plain_validator_function(self._read_once, serialization=writer)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        return dict(self._schema)

    def _read_once(self, value: object) -> Any:
        return value if isinstance(value, Value) else self._read(value)


class OneOrMany:
    """Annotation of a tuple that may be written as its only element."""

    def __init__(self, *, may_be_empty: bool = False) -> None:
        self._may_be_empty = may_be_empty

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        return core_schema.no_info_before_validator_function(self._as_list, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        whole = handler(schema)
        return {"anyOf": [whole["items"], whole]}

    def _as_list(self, value: object) -> object:
        if isinstance(value, list | tuple):
            if not value and not self._may_be_empty:
                raise invalid("E103", "an empty list: at least one is needed")
            return value
        return [value]


Many = Annotated[tuple[T, ...], OneOrMany()]
"""`Many[X]`: one X or a list of them."""
ManyOrNone = Annotated[tuple[T, ...], OneOrMany(may_be_empty=True)]
"""The same where an empty list has a meaning, as the default `()` has."""


class FrozenModel(BaseModel):
    """Base of every part of a scenario: frozen, and unknown keys are errors."""

    model_config = ConfigDict(
        frozen=True,
        extra="forbid",
        serialize_by_alias=True,
        hide_input_in_errors=True,
        defer_build=True,
    )

    other_shapes: ClassVar[tuple[JsonSchema, ...]] = ()
    """Other shapes that a validator of the part takes, for the JSON Schema."""

    @classmethod
    def _shapes(cls, whole: JsonSchema) -> list[JsonSchema]:
        return [*cls.other_shapes, whole]

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        reference = handler(schema)
        whole = handler.resolve_ref_schema(reference)
        shapes = cls._shapes(whole)
        return reference if shapes == [whole] else {"anyOf": shapes}


class ShorthandModel(FrozenModel):
    """A part that may be written as one value: that of the field named by `short`."""

    short: ClassVar[str]
    """The key the one value stands for."""

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, data: object) -> object:
        if isinstance(data, Mapping | cls):
            return data
        return {cls.short: data}

    @classmethod
    def _shapes(cls, whole: JsonSchema) -> list[JsonSchema]:
        return [whole["properties"][cls.short], *cls.other_shapes, whole]


def word_or(model: type[FrozenModel], *words: str) -> BeforeValidator:
    """Return the annotation of a field that holds one of some words, or a model's keys.

    Without it, pydantic reports one mistake once for each of the two forms.
    """

    def read(value: object) -> object:
        if isinstance(value, Mapping | model):
            return model.model_validate(value)
        if value in words:
            return value
        keys = ", ".join(f"{key}: …" for key in model.model_fields)
        hint = did_you_mean(str(value), words) or f"one of: {', '.join(words)}, {{{keys}}}"
        raise invalid("E104", f"{describe(value)} is not known here", hint)

    return BeforeValidator(read)


def describe(value: object) -> str:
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
            return shorten(text_of(value))
    return f"'{shorten(str(value))}'"


def shorten(text: str) -> str:
    """Shorten a text for an error message."""
    text = " ".join(text.split())
    return text if len(text) <= 40 else text[:37] + "…"


def text_of(value: object) -> str:
    """Return a scalar as it is written in the file: `20.10` stays `20.10`."""
    return str(getattr(value, "text", value))
