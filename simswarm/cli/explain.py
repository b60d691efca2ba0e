"""`simswarm explain`: explains the scheduling of a task, or the route of a request."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, count_requests, open_bundle, translate_bundle_errors
from simswarm.cli.exits import InvalidUsage, handle_errors
from simswarm.cli.run import parse_duration_option
from simswarm.cli.state import print_result, print_text, put
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.runner.explain import Explanation
    from simswarm.swarm.manager.scheduler.explain import Candidate, Decision


@handle_errors
def explain(
    bundle: BUNDLE,
    what: Annotated[
        str, typer.Argument(metavar="task|request", help="The kind of object to explain.")
    ],
    name: Annotated[
        str,
        typer.Argument(
            metavar="NAME",
            help="For a task: SERVICE.SLOT, SERVICE.NODE or part of its ID. For a request: its "
            "number.",
        ),
    ],
    at: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Explain the task's state at this time, such as 41s. Default: the end of the run.",
        ),
    ] = None,
) -> None:
    """Explain the placement of a task, or the route of a request.

    For a task, shows why it was placed on its node or why it is pending, with the scheduler's
    filter results and ranking for every node. For a request, shows its route and all calls that it
    caused.

    Example:
        simswarm explain last task web.3 --at 41s
        simswarm explain last request 110
    """
    from simswarm.runner.explain import explain_task
    from simswarm.scenario.loading.load import load_locked

    if what == "request":
        _explain_request(bundle, name)
        return
    if what != "task":
        raise InvalidUsage(
            f"expected 'task' or 'request', found '{what}'; try: simswarm explain last task web.3"
        )
    opened = open_bundle(bundle)
    if "live" in opened.result:
        raise InvalidUsage("a live run can't be replayed; explain a task of a simulated run")
    end = round(float(opened.result["simulated_seconds"]) * 1e9)
    moment = end if at is None else min(end, parse_duration_option(at, "--at"))
    explanation = explain_task(load_locked(opened.lock), name, moment)
    print_result(_encode_explanation(explanation), lambda: _print_explanation(explanation))


def _explain_request(bundle: str, number: str) -> None:
    from simswarm.report.request import explain_request
    from simswarm.runner.explain import trace_request
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    sent = count_requests(opened)
    # A live run also numbers the requests that it then fails to measure.
    is_live = "live" in opened.result
    if not number.isdecimal() or int(number) < 1 or (int(number) > sent and not is_live):
        raise InvalidUsage(f"there is no request {number}; expected a number from 1 to {sent}")
    if is_live:
        with translate_bundle_errors(opened):
            lines = explain_request(list(opened.records()), int(number))
    else:
        end = round(float(opened.result["simulated_seconds"]) * 1e9)
        records = trace_request(load_locked(opened.lock), int(number), end)
        lines = explain_request(records, int(number))
    if lines is None:
        reason = "the request succeeded in a live run, wasn't measured, or was in flight at the end"
        raise InvalidUsage(f"request {number} was not recorded: {reason}")
    shown = [*lines[:1], *(f"  {line}" for line in lines[1:])]
    print_result({"request": int(number), "explanation": lines}, lambda: print_text(*shown))


def _print_explanation(explanation: Explanation) -> None:
    where = f" on {explanation.node}" if explanation.node else ""
    print_text(
        f"{explanation.name} at {explanation.at / 1e9:.1f} s: {explanation.state}{where} since "
        f"{explanation.since / 1e9:.1f} s ({explanation.error or explanation.message})"
    )
    decision = explanation.decision
    if decision is None:
        print_text("  not scheduled yet: there is no leader, or the task is still new")
        return
    print_text(f"  {_describe_decision(explanation, decision)}")
    put("")
    for line in _format_table(decision):
        put(f"  {line}")


def _describe_decision(explanation: Explanation, decision: Decision) -> str:
    if decision.preassigned:
        if decision.reason:
            return f"preassigned to this node, which can't run it: {decision.reason}"
        return f"preassigned to this node, and confirmed at {explanation.decided / 1e9:.1f} s"
    fitting = sum(candidate.fits for candidate in decision.candidates)
    nodes = plural(len(decision.candidates), "node")
    fit = f"{fitting} of {nodes} {'was' if fitting == 1 else 'were'} eligible"
    chosen = next((candidate for candidate in decision.candidates if candidate.chosen), None)
    if chosen is None:
        return f"{fit}: the task stays pending"
    return (
        f"placed at {explanation.decided / 1e9:.1f} s: {fit}, {_explain_choice(chosen, decision)}"
    )


def _explain_choice(chosen: Candidate, decision: Decision) -> str:
    """Return the reason why the scheduler preferred the chosen node to the other eligible nodes."""
    others = [
        candidate for candidate in decision.candidates if candidate.fits and not candidate.chosen
    ]
    if not others:
        return "so there was no alternative"
    if decision.preferences:
        others = [
            candidate
            for candidate in others
            if candidate.preference_values == chosen.preference_values
        ]
        group = "/".join(chosen.preference_values) or "(no label)"
        place = f"the spread preference selected group {group}"
        if not others:
            return place
        return f"{place}, in which this node {_describe_deciding_rank(chosen, others)}"
    return f"it {_describe_deciding_rank(chosen, others)}"


def _describe_deciding_rank(chosen: Candidate, others: list[Candidate]) -> str:
    levels = (
        ("failures", "had the fewest recent failures"),
        ("service_tasks", "had the fewest tasks of the service"),
        ("all_tasks", "had the fewest tasks"),
    )
    for field, words in levels:
        own = getattr(chosen, field)
        others = [candidate for candidate in others if getattr(candidate, field) == own]
        if not others:
            return words
    return f"was chosen at random from the {len(others) + 1} best"


def _format_table(decision: Decision) -> list[str]:
    """Format a scheduling decision as a table with one line per node.

    Each line has the filter results up to the first failed filter, followed by the ranking
    criteria.
    """
    head = ["node", *decision.filters, *decision.preferences]
    head += ["failures", "tasks of this service", "all tasks", ""]
    rows = [head]
    for candidate in decision.candidates:
        results = ["yes" if passed else "NO" for passed in candidate.passed]
        if "NO" in results:
            first = results.index("NO")
            results[first + 1 :] = ["-"] * (len(results) - first - 1)
        ranks = [str(candidate.failures), str(candidate.service_tasks), str(candidate.all_tasks)]
        rows.append(
            [
                candidate.node,
                *results,
                *candidate.preference_values,
                *ranks,
                "<- here" if candidate.chosen else "",
            ]
        )
    widths = [max(len(row[column]) for row in rows) for column in range(len(head))]
    return [
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in rows
    ]


def _encode_explanation(explanation: Explanation) -> dict[str, Any]:
    decision = explanation.decision
    result: dict[str, Any] = {
        "task": explanation.name,
        "id": explanation.id,
        "at": explanation.at / 1e9,
        "state": explanation.state,
        "desired": explanation.desired,
        "node": explanation.node or None,
        "since": explanation.since / 1e9,
        "message": explanation.message,
        "error": explanation.error,
        "decided": None,
    }
    if decision is not None:
        result["decided"] = {
            "at": explanation.decided / 1e9,
            "preassigned": decision.preassigned,
            "reason": decision.reason,
            "nodes": [
                {
                    "node": candidate.node,
                    "chosen": candidate.chosen,
                    "fits": candidate.fits,
                    "filters": dict(zip(decision.filters, candidate.passed, strict=True)),
                    "preferences": dict(
                        zip(decision.preferences, candidate.preference_values, strict=False)
                    ),
                    "failures": candidate.failures,
                    "tasks_of_service": candidate.service_tasks,
                    "tasks": candidate.all_tasks,
                }
                for candidate in decision.candidates
            ],
        }
    return result
