"""Converts pydantic's errors to problems with an error code, a line and column, and a hint.

pydantic reports a path in the data (`("events", 3, "scale", "web")`); the document maps it to a
position in the file. A problem points at the invalid value, at the unknown key, or at the mapping
in which a required key is missing.

Invariant: none of pydantic's messages or URLs reach the user.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from functools import reduce
from typing import Any, get_args, get_origin

from pydantic import BaseModel, RootModel, ValidationError
from pydantic.fields import FieldInfo
from pydantic_core import ErrorDetails

from simswarm.files.problems import Place, Problem, did_you_mean
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.grammar.forms import describe_value
from simswarm.scenario.grammar.suggestions import suggest_key
from simswarm.swarm.base.time import format_duration

MAX_LISTED_KEYS = 12
"""Maximum number of valid keys listed in the hint for an unknown key."""
COMMA_HINT = "YAML split the value at a comma; quote it or use one line per key"
_LIMITS = {
    "greater_than_equal": ("ge", "at least"),
    "greater_than": ("gt", "more than"),
    "less_than_equal": ("le", "at most"),
    "less_than": ("lt", "less than"),
}


class Translator:
    """Converts the pydantic validation errors of a document section to user-facing problems.

    Args:
        document: The parsed file.
        base: Path of the part in the document.
        model: The model it was validated against, for the names of known keys.
        data: The data that was validated.
    """

    def __init__(self, document: Document, base: Path, model: type[BaseModel], data: Any) -> None:
        self._document = document
        self._base = base
        self._model = model
        self._data = data

    def problems(self, error: ValidationError) -> list[Problem]:
        """Convert all validation errors to problems with source positions."""
        return [self._translate_error(details) for details in error.errors(include_url=False)]

    def _translate_error(self, details: ErrorDetails) -> Problem:
        kind = details["type"]
        loc = details["loc"]
        context: dict[str, Any] = details.get("ctx", {})
        if re.fullmatch(r"[EW]\d{3}", kind):
            place = self._locate_custom_error(loc, context)
            return self._document.problem(kind, context["message"], place, context["hint"])
        if kind == "extra_forbidden":
            return self._translate_unknown_key(loc)
        if kind == "missing":
            message = f"'{loc[-1]}' is missing"
            needs_node = loc[-1] == "target" and "container" not in loc
            hint = "name a node, such as `target: m1` or `target: leader`" if needs_node else ""
            return self._document.problem("E102", message, self._locate_value(loc[:-1]), hint)
        code, message, hint = self._describe_invalid_value(kind, context, details["input"])
        if loc == ("simswarm",):
            message = f"version {describe_value(details['input'])} of the format is not supported"
            code = "E004"
            hint = "the only supported version is 1; write `simswarm: 1`"
        return self._document.problem(code, message, self._locate_value(loc), hint)

    def _locate_value(self, loc: tuple[int | str, ...], *, key: bool = False) -> Place:
        return self._document.place((*self._base, *loc), key=key)

    def _locate_custom_error(self, loc: tuple[int | str, ...], context: Mapping[str, Any]) -> Place:
        """Locate an error of simswarm's own validators, whose context may narrow the position."""
        if "key" in context:
            return self._locate_value((*loc, context["key"]), key=True)
        if "item" in context:
            return self._locate_value((*loc, *context["item"]))
        if "offset" in context:
            path = (*self._base, *loc)
            return self._document.within(path, context["offset"], context.get("length", 1))
        return self._locate_value(loc)

    def _translate_unknown_key(self, loc: tuple[int | str, ...]) -> Problem:
        name = str(loc[-1])
        parent = (*self._base, *loc[:-1])
        cut = self._document.is_flow(parent) and _looks_like_comma_split_value(name)
        known = list_valid_keys(self._model, loc[:-1])
        hint = COMMA_HINT if cut else self._suggest_nesting(loc) or suggest_key(name, known)
        if not hint and 0 < len(known) <= MAX_LISTED_KEYS:
            hint = f"keys are {', '.join(known)}"
        place = self._locate_value(loc, key=True)
        return self._document.problem("E101", f"unknown key '{name}'", place, hint)

    def _suggest_nesting(self, loc: tuple[int | str, ...]) -> str:
        """Return a hint if an event's unknown key belongs to its action, and otherwise ""."""
        *parent, name = loc
        event = self._data
        try:
            for part in parent:
                event = event[part]
        except (LookupError, TypeError):  # a validator has changed the shape of the data
            return ""
        if not isinstance(event, Mapping) or "at" not in list_valid_keys(self._model, loc[:-1]):
            return ""
        for verb, value in event.items():
            if name not in list_valid_keys(self._model, (*parent, verb)):
                continue
            annotation = reduce(_get_child_annotation, (*parent, verb), self._model)
            shorts = [option.short for option in get_args(annotation) if hasattr(option, "short")]
            first = "..."
            if shorts and shorts[0] != name and isinstance(value, str):
                first = f"{shorts[0]}: {value}"
            moved = event[name]
            text = moved if isinstance(moved, str) else json.dumps(moved, default=str)
            return f"'{name}' belongs to '{verb}'; write `{verb}: {{{first}, {name}: {text}}}`"
        return ""

    def _describe_invalid_value(
        self, kind: str, context: Mapping[str, Any], value: object
    ) -> tuple[str, str, str]:
        """Return the code, message and hint for an invalid value."""
        if kind == "literal_error":
            words = re.findall(r"'([^']*)'|(\d+)", str(context["expected"]))
            known = [text or number for text, number in words]
            # Suggest only for a likely typo: a loose match may have the wrong meaning.
            suggestion = did_you_mean(str(value), known, min_similarity=0.7)
            hint = suggestion or "one of: " + ", ".join(known)
            return "E104", f"{describe_value(value)} is not a valid value here", hint
        if kind in _LIMITS:
            name, relation = _LIMITS[kind]
            limit = context[name]
            if isinstance(value, str):  # durations are the only strings with a range
                limit = format_duration(limit)
            return "E105", f"{describe_value(value)} is out of range: {relation} {limit}", ""
        if kind in ("model_type", "mapping_type", "dict_type", "model_attributes_type"):
            return "E103", f"expected a mapping, found {describe_value(value)}", ""
        if kind in ("tuple_type", "list_type"):
            return (
                "E103",
                f"expected a list, found {describe_value(value)}",
                "enclose the value in [ ]",
            )
        return "E103", f"{describe_value(value)} has the wrong type for this key", ""


def _looks_like_comma_split_value(name: str) -> bool:
    """Return True if an unknown key looks like part of a value that YAML split at a comma."""
    return bool(re.search(r"[\s=)(]", name))


def list_valid_keys(model: type[BaseModel], loc: tuple[int | str, ...]) -> list[str]:
    """Return the valid keys at the path `loc`; empty if no model describes that path."""
    return list(_get_model_fields(reduce(_get_child_annotation, loc, model)))


def _get_child_annotation(annotation: Any, part: int | str) -> Any:
    """Return the type annotation of the child with this key or index."""
    if isinstance(annotation, type) and issubclass(annotation, RootModel):
        return _get_child_annotation(annotation.model_fields["root"].annotation, part)
    if (field := _get_model_fields(annotation).get(str(part))) is not None:
        return field.annotation
    arguments = get_args(annotation)
    if get_origin(annotation) is tuple:
        return arguments[0]
    if get_origin(annotation) in (dict, Mapping):
        return arguments[1]
    inner = (_get_child_annotation(argument, part) for argument in arguments)
    return next((child for child in inner if child is not None), None)


def _get_model_fields(annotation: Any) -> dict[str, FieldInfo]:
    """Return the fields of the model in an annotation, by their keys in the file."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        fields = annotation.model_fields
        return {field.alias or name: field for name, field in fields.items() if name != "root"}
    if get_origin(annotation) in (tuple, dict, Mapping):
        return {}
    return next((found for arg in get_args(annotation) if (found := _get_model_fields(arg))), {})
