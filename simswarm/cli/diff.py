"""`simswarm diff`: compares two runs."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from simswarm.cli.bundles import open_bundle, open_newest_bundles, translate_bundle_errors
from simswarm.cli.exits import InvalidUsage, handle_errors
from simswarm.cli.state import print_json, put, state


@handle_errors
def diff(
    bundles: Annotated[
        list[str] | None, typer.Argument(metavar="BUNDLE", help="The two run bundles to compare.")
    ] = None,
    last: Annotated[bool, typer.Option("--last", help="Compare the two most recent runs.")] = False,
) -> None:
    """Compare two runs: their first difference and their outcomes.

    Example:
        simswarm diff before.swrun after.swrun
        simswarm diff --last
    """
    from simswarm.runner.results.bundle import compare_bundles

    if last or bundles == ["2"]:
        a, b = open_newest_bundles(2)
    elif bundles is not None and len(bundles) == 2:
        a, b = (open_bundle(text) for text in bundles)
    else:
        raise InvalidUsage("diff compares two bundles: simswarm diff A B, or --last")
    with translate_bundle_errors(a, b):
        comparison = compare_bundles(a, b)
        if state.format == "text":
            _print_comparison(comparison)
    if state.format != "text":
        print_json({"a": str(a.path), "b": str(b.path), **comparison})


def _print_comparison(comparison: dict[str, Any]) -> None:
    if comparison["identical"]:
        put(f"identical: digest {comparison['digests'][0]}")
        return
    first = comparison["first_difference"]
    if first is None and comparison["digests"][0] == comparison["digests"][1]:
        put("the traces and digests are equal; other parts of the bundles differ")
    elif first is None:
        put("the traces are equal; the runs differ in steps that traces don't record")
    else:
        put(f"first difference   {first['t']:.3f} s   record {first['record']}")
        put(f"  a  {_format_record(first['a'])}")
        put(f"  b  {_format_record(first['b'])}")
    rows = [("verdict", comparison["verdicts"]), ("simulated s", comparison["simulated_seconds"])]
    rows.append(("leader changes", comparison["leader_changes"]))
    for entry in comparison["expectations"]:
        sides = zip(entry["verdicts"], entry["measured"], entry["partial"], strict=True)
        rows.append((entry["name"], [_format_expectation(*side) for side in sides]))
    rows += [(f"{entry['name']} running", entry["running"]) for entry in comparison["services"]]
    rows += [(f"{to} failed requests", pair) for to, pair in comparison["failed_requests"].items()]
    width = max(len(name) for name, _ in rows)
    for name, (a, b) in rows:
        if a == b:
            put(f"  {name:<{width}}  {_format_value(a)}")
        else:
            put(f"* {name:<{width}}  {_format_value(a)} -> {_format_value(b)}")


def _format_expectation(verdict: str | None, measured: object, is_partial: bool | None) -> str:
    words = [_format_value(verdict)]
    if measured is not None:
        words.append(_format_value(measured))
    if is_partial:
        words.append("(partial)")
    return " ".join(words)


def _format_value(value: object) -> str:
    if value is None:
        return "absent"
    return f"{value:.1f}" if isinstance(value, float) else str(value)


def _format_record(record: dict[str, Any] | None) -> str:
    if record is None:
        return "(no more records)"
    fields = {key: value for key, value in record.items() if key not in ("t", "node", "kind")}
    words = " ".join(f"{key}={value}" for key, value in fields.items() if value not in (None, ""))
    return f"{record['t']:.3f} s  {record['kind']} {record['node']} {words}"
