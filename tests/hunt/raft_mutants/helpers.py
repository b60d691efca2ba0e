"""A replacement that several planted bugs share."""

from collections.abc import Callable
from typing import Any


def set_attributes_after_call(**values: Any) -> Callable[..., Any]:
    """Return a replacement that calls the original, then sets `values` on its first argument."""

    def buggy(original: Any, instance: Any, *args: Any, **kwargs: Any) -> Any:
        output = original(instance, *args, **kwargs)
        for name, value in values.items():
            setattr(instance, name, value)
        return output

    return buggy
