"""Calls a user's function as a measure of a sweep, and reports its errors as the user's."""

from __future__ import annotations

import reprlib
import traceback
from decimal import Decimal
from math import isinf, isnan
from numbers import Real

import numpy as np

from simswarm.parallel.user_function import PackedFunction
from simswarm.runner.results.run import Run
from simswarm.swarm.base.errors import ScenarioError


def call_measure(packed: PackedFunction, run: Run, where: str) -> float | None:
    """Return the function's value for a run, or None if it has none.

    Each run gets a new copy of the function, so a value doesn't depend on a worker's earlier runs.

    Args:
        packed: The function.
        run: The finished run.
        where: The words for the run in an error, such as `seed 3`.

    Raises:
        ScenarioError: The function raised an exception, or returned no finite number or None.
    """
    function = packed.load()
    try:
        value = function(run)
    except (Exception, SystemExit) as error:
        frames = error.__traceback__ and error.__traceback__.tb_next
        lines = traceback.format_exception(type(error), error, frames)
        raise ScenarioError(
            f"{packed.label} failed at {where}:\n{''.join(lines).rstrip()}"
        ) from None
    if value is None:
        return None
    if isinstance(value, Real | Decimal | np.bool_):
        number = float(value)
        if not isinf(number):  # In a table, `inf` stands for a censored time.
            return None if isnan(number) else number
    code = getattr(function, "__code__", None)
    place = "" if code is None else f"{code.co_filename}:{code.co_firstlineno}: "
    raise ScenarioError(
        f"{place}{packed.label} returned {reprlib.repr(value)} at {where}: "
        "return a finite number, or None if the run has no value"
    )
