"""The types of decoded JSON, and of other data that has the same shape, such as parsed YAML."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeAlias

JsonValue: TypeAlias = Any
"""Any JSON value: an object, an array, a string, a number, a boolean or null."""
JsonObject: TypeAlias = dict[str, Any]
"""A JSON object."""
JsonMapping: TypeAlias = Mapping[str, Any]
"""A JSON object that is only read."""
