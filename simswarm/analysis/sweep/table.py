"""The runs of a sweep as numpy columns, with their quantiles, intervals and figures.

Invariants:
    I1. A run whose time is censored counts in every quantile and interval of that measure.
    I2. A run without a value is left out of a quantile only if the caller has removed it. Figures
        and the summary say how many there are.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from difflib import get_close_matches
from itertools import compress
from math import inf, nan
from typing import Any, overload

import numpy as np
from numpy.typing import NDArray

from simswarm.analysis.sweep.axes import Axis, axis_of
from simswarm.analysis.sweep.sweep import guesses_of, sample
from simswarm.report.band import band
from simswarm.report.figure import Drawing
from simswarm.report.sample import Sample, censoring_notes, ecdf, share_interval
from simswarm.runner.journal import Row
from simswarm.scenario.guesses import guess_lines
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.words import plural


@dataclass(frozen=True, eq=False, repr=False)
class Table:
    """The runs of a sweep, sorted by cell and seed. A cell is one combination of grid values.

    `table["seed"]` is a numpy array with one element per run. `table[mask]` is the table of the
    runs that a boolean array selects. The columns are those of `runs.csv`, and `NAME.censored`:

    - each path of the grid: numbers if all its values are numbers, otherwise texts;
    - `cell`, `seed`, `verdict`, `simulated_seconds`, `events`, `digest`, `error`;
    - each measure `NAME`, durations in seconds: `inf` if the run ended before it got there, `nan`
      if it has no value, because the measurement didn't begin or end, or simswarm failed;
    - `NAME.censored` and `NAME.partial`, booleans, and `NAME.waited`: the lower bound in seconds of
      a censored time, otherwise `nan`;
    - `extended_until`: the `until` in seconds that repeats a run which was extended to measure a
      time, otherwise `nan`.
    """

    name: str
    grid: tuple[str, ...]
    """The paths that the sweep varies."""
    measures: tuple[str, ...]
    """The names of the measured columns."""
    _rows: Sequence[Row]
    """Values may be texts, as in `runs.csv`; a missing one is None."""
    _scenario: Scenario | None

    @property
    def columns(self) -> tuple[str, ...]:
        """The names of all columns."""
        endings = ("", ".censored", ".waited", ".partial")
        measured = [name + ending for name in self.measures for ending in endings]
        last = ("simulated_seconds", "events", "digest", "error", "extended_until")
        return ("cell", *self.grid, "seed", "verdict", *measured, *last)

    def __len__(self) -> int:
        return len(self._rows)

    def __iter__(self) -> Iterator[str]:
        return iter(self.columns)

    @overload
    def __getitem__(self, key: str) -> NDArray[Any]: ...
    @overload
    def __getitem__(self, key: NDArray[np.bool_]) -> Table: ...
    def __getitem__(self, key: str | NDArray[np.bool_]) -> NDArray[Any] | Table:
        if isinstance(key, str):
            if key not in self.columns:
                raise KeyError(_unknown("column", key, self.columns))
            return self._column(key)
        mask = np.asarray(key)
        if mask.dtype != np.bool_ or mask.shape != (len(self),):
            raise TypeError(
                f"expected a column's name or {len(self)} booleans, such as table['seed'] == 1"
            )
        return replace(self, _rows=list(compress(self._rows, mask)))

    def _column(self, name: str) -> NDArray[Any]:
        values = [row.get(name) for row in self._rows]
        measure, _, ending = name.rpartition(".")
        if name in self.measures:
            return np.where(self._column(f"{name}.censored"), inf, _floats(values))
        if name in self.grid:
            return _numbers_or_texts(values)
        if measure in self.measures and ending == "censored":
            return np.array([row.get(f"{measure}.waited") is not None for row in self._rows], bool)
        if measure in self.measures and ending == "partial":
            return np.array([value in (True, "True") for value in values], dtype=bool)
        if name in ("verdict", "digest", "error"):
            return np.array([value or "" for value in values], dtype=str)
        if name in ("cell", "seed", "events") and None not in values:
            return _numbers_or_texts(values)
        return _floats(values)

    def by(self, path: str) -> dict[Any, Table]:
        """Return the table of each value of a column, such as a path of the grid."""
        column = self[path]
        return {value: self[column == value] for value in dict.fromkeys(column.tolist())}

    # ── statistics ───────────────────────────────────────────────────────────────────────────

    def quantile(self, measure: str, share: float = 0.5) -> float:
        """Return the value that this share of all runs in the table stayed within (Kaplan-Meier);
        `inf` if too few got there.

        Raises:
            ValueError: no such measure, a share outside 0 to 1, or a run has no value.
        """
        value = self._whole_sample(measure, share).quantile(share)
        return inf if value is None else value

    def interval(
        self, measure: str, share: float = 0.5, confidence: float = 0.95
    ) -> tuple[float, float]:
        """Return the confidence interval of a quantile. It starts at 0 or ends at `inf` if the runs
        are too few to say more, or too few got there.

        Raises:
            ValueError: as for `quantile`.
        """
        _require_share("confidence", confidence)
        return self._whole_sample(measure, share).quantile_interval(share, confidence)

    def pass_interval(self, confidence: float = 0.95) -> tuple[float, float]:
        """Return the confidence interval of the share of runs that pass (Wilson)."""
        _require_share("confidence", confidence)
        self._require_runs()
        return share_interval(int(np.sum(self["verdict"] == "pass")), len(self), confidence)

    def _whole_sample(self, measure: str, share: float) -> Sample:
        _require_share("share", share)
        self._require_runs()
        found = sample(self._rows, self._measure(measure))
        if found.size < len(self):
            raise ValueError(
                f"{len(self) - found.size} of {len(self)} runs have no value of '{measure}' (see "
                f"the columns '{measure}.partial' and 'error'): let them run longer, or leave "
                f"them out with table[~numpy.isnan(table['{measure}'])]"
            )
        return found

    def _require_runs(self) -> None:
        if not self._rows:
            raise ValueError("this table has no runs")

    def _measure(self, name: str | None) -> str:
        if not self.measures:
            raise ValueError("this sweep measured nothing: name an expectation under `measure`")
        if name is not None and name not in self.measures:
            raise ValueError(_unknown("measure", name, self.measures))
        return name or self.measures[0]

    def samples(self, measure: str, paths: Sequence[str]) -> dict[str, Sample]:
        """Return a sample for each combination of the values of these paths.

        :meta private:
        """
        return {words: sample(rows, measure) for words, rows in _groups(self._rows, paths).items()}

    # ── figures and text ─────────────────────────────────────────────────────────────────────

    def plot(
        self, metric: str | None = None, *, by: str | None = None, kind: str | None = None
    ) -> Drawing:
        """Return a figure, which a notebook shows in the cell and `save(path)` writes.

        Args:
            metric: A measure; default: the first.
            by: A path of the grid.
            kind: `band`, the default with `by`: the measure against that path, with a line for each
                combination of the other paths. `ecdf`: its distribution, with a curve for each
                cell, or for each value of `by`.

        Raises:
            ValueError: no such measure, path or kind, or there is nothing to draw.
        """
        measure = self._measure(metric)
        self._require_runs()
        if by is not None and by not in self.grid:
            raise ValueError(f"the grid varies {', '.join(self.grid) or 'nothing'}, not '{by}'")
        unit, limit = Axis(measure) if self._scenario is None else axis_of(self._scenario, measure)
        limit_varies = any(path.startswith("expect.") for path in self.grid)
        limits = [] if limit is None or limit_varies else [limit]
        title = f"{self.name}: {measure}"
        if failed := int(np.sum(self["verdict"] == "bug")):
            title += f" (without {plural(failed, 'run')} in which simswarm failed)"
        if kind == "ecdf" or (kind is None and by is None):
            return self._protect_inputs(
                ecdf(title, unit, self.samples(measure, [by] if by else self.grid), limits)
            )
        if kind not in (None, "band"):
            raise ValueError(_unknown("kind", kind, ("band", "ecdf")))
        if by is None:
            raise ValueError("a band needs `by`: a path of the grid")
        others = [path for path in self.grid if path != by]
        curves = {
            words: _curve(rows, by, measure) for words, rows in _groups(self._rows, others).items()
        }
        return self._protect_inputs(band(title, by, unit, curves, limits))

    def _protect_inputs(self, drawing: Drawing) -> Drawing:
        files = () if self._scenario is None else self._scenario.origin.input_files
        return replace(drawing, input_files=files)

    def __repr__(self) -> str:
        lines = [f"{self.name}: {plural(len(self), 'run')}"]
        for words, rows in _groups(self._rows, self.grid).items():
            verdicts = sorted(Counter(row["verdict"] for row in rows).items())
            lines.append(f"{words}: {', '.join(f'{count} {word}' for word, count in verdicts)}")
            lines += [f"    {name:<20} {sample(rows, name).words}" for name in self.measures]
        lines += censoring_notes(sample(self._rows, name) for name in self.measures)
        lines += [f"guess {line}" for line in guess_lines(guesses_of(self._rows))]
        return "\n".join([*lines, f"columns: {', '.join(self.columns)}"])


def _groups(rows: Sequence[Row], paths: Sequence[str]) -> dict[str, list[Row]]:
    """Group runs by the values of these paths, under labels such as `cluster.managers=3`."""
    groups: dict[str, list[Row]] = {}
    for row in rows:
        words = ", ".join(f"{path}={row[path]}" for path in paths) or "all"
        groups.setdefault(words, []).append(row)
    return groups


def _curve(rows: Sequence[Row], path: str, measure: str) -> dict[str, Sample]:
    return {str(group[0][path]): sample(group, measure) for group in _groups(rows, [path]).values()}


def _floats(values: Sequence[Any]) -> NDArray[np.float64]:
    return np.array([nan if value is None else float(value) for value in values], dtype=float)


def _numbers_or_texts(values: Sequence[Any]) -> NDArray[Any]:
    for kind in (int, float):
        try:
            return np.array([kind(value) for value in values])
        except ValueError:
            continue
    return np.array(values, dtype=str)


def _require_share(name: str, value: float) -> None:
    if not 0 < value < 1:
        raise ValueError(f"{name}: expected a number between 0 and 1, such as 0.9, found {value}")


def _unknown(what: str, name: str, known: Sequence[str]) -> str:
    hint = "".join(f"did you mean '{one}'? " for one in get_close_matches(name, known, n=1))
    return f"there is no {what} '{name}'; {hint}this sweep has {', '.join(known)}"
