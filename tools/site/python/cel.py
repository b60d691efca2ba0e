"""Provide the one function of the package `cel` that simswarm calls, with cel-js."""

from collections.abc import Mapping
from typing import Any

import js
import libraries
from pyodide.ffi import JsBigInt, JsException, jsnull, to_js


class Program:
    """A parsed expression."""

    def __init__(self, source: str) -> None:
        try:
            self._evaluate = libraries.parseCel(source)
        except JsException as error:
            raise ValueError(error.message) from None

    def execute(self, variables: Mapping[str, Any]) -> object:
        """Return the expression's value. As in `cel`, a missing value raises `KeyError`."""
        try:
            values = to_js(_mark_integers(variables), dict_converter=js.Object.fromEntries)
            return self._evaluate(values)
        except JsException as error:
            kind = KeyError if error.message.startswith("No such key") else TypeError
            raise kind(error.message) from None


def compile(source: str) -> Program:
    """Parse an expression, or raise `ValueError`."""
    return Program(source)


def _mark_integers(value: object) -> object:
    """Make integers arrive as BigInt, because cel-js takes every Number for a double."""
    match value:
        case bool():
            return value
        case int():
            return JsBigInt(value)
        case Mapping():
            return {key: _mark_integers(item) for key, item in value.items()}
        case list() | tuple():
            return [_mark_integers(item) for item in value]
        case None:
            return jsnull
    return value
