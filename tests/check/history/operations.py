"""Builds the operations of fixed histories."""

from __future__ import annotations

from simswarm.check.history import Operation


def did(op, start, end, *, key="x", given=None, output=None):
    return Operation(client=0, op=op, key=key, input=given, output=output, start=start, end=end)


def read(output, start, end, key="x"):
    return did("read", start, end, output=output, key=key)


def write(value, start, end, key="x"):
    return did("write", start, end, given=value, key=key)


def cas(old, new, output, start, end):
    return did("cas", start, end, given=[old, new], output=output)


def append(value, start, end, key="x"):
    return did("append", start, end, given=value, key=key)
