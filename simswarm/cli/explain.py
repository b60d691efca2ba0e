"""`simswarm explain`: why a task is on its node, or pending, and where a request went."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle, reporting_damage
from simswarm.cli.exits import InvalidUsage, guarded
from simswarm.cli.run import duration_option
from simswarm.cli.state import put, put_result, put_text
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.runner.explain import Explanation
    from simswarm.swarm.manager.scheduler.explain import Candidate, Decision


@guarded
def explain(
    bundle: BUNDLE,
    what: Annotated[str, typer.Argument(help="What to explain: task or request.")],
    name: Annotated[
        str,
        typer.Argument(
            help="SERVICE.SLOT, SERVICE.NODE, or part of an id; the number of a request."
        ),
    ],
    at: Annotated[
        str | None, typer.Option(help="When, such as 41s; default: the end of the run.")
    ] = None,
) -> None:
    """Explain why a task was placed on its node, or why it is pending.

    Shows every node with its filters and ranks. For a request: its route, and all its calls.
    """
    from simswarm.runner.explain import explain_task
    from simswarm.scenario.loading.load import load_locked

    if what == "request":
        _explain_request(bundle, name)
        return
    if what != "task":
        raise InvalidUsage(
            f"simswarm explain explains a task or a request, not '{what}': … task web.3"
        )
    opened = open_bundle(bundle)
    if "live" in opened.result:
        raise InvalidUsage("a live run can't be repeated: explain a simulated one")
    end = round(float(opened.result["simulated_seconds"]) * 1e9)
    moment = end if at is None else min(end, duration_option(at, "--at"))
    found = explain_task(load_locked(opened.lock), name, moment)
    put_result(_json(found), lambda: _show(found))


def _explain_request(bundle: str, number: str) -> None:
    from simswarm.report.request import explain_request
    from simswarm.runner.explain import trace_request
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    with reporting_damage(opened):
        sent = sum(flow["requests"] for flow in opened.result.get("traffic", ()))
    if not sent:
        raise InvalidUsage("this run has no requests: they need `traffic` in the scenario")
    # A live run also numbers the requests that it then fails to measure.
    is_live = "live" in opened.result
    if not number.isdecimal() or int(number) < 1 or (int(number) > sent and not is_live):
        raise InvalidUsage(f"there is no request {number}: this run has the numbers 1 to {sent}")
    if is_live:
        with reporting_damage(opened):
            lines = explain_request(list(opened.records()), int(number))
    else:
        end = round(float(opened.result["simulated_seconds"]) * 1e9)
        records = trace_request(load_locked(opened.lock), int(number), end)
        lines = explain_request(records, int(number))
    if lines is None:
        reason = "it succeeded in a live run, went unmeasured, or was under way at the end"
        raise InvalidUsage(f"request {number} left no record: {reason}")
    shown = [*lines[:1], *(f"  {line}" for line in lines[1:])]
    put_result({"request": int(number), "explanation": lines}, lambda: put_text(*shown))


def _show(found: Explanation) -> None:
    where = f" on {found.node}" if found.node else ""
    put_text(
        f"{found.name} at {found.at / 1e9:.1f} s: {found.state}{where} since "
        f"{found.since / 1e9:.1f} s ({found.error or found.message})"
    )
    decision = found.decision
    if decision is None:
        put_text("  not scheduled yet: there is no leader, or the task is still new")
        return
    put_text(f"  {_verdict(found, decision)}")
    put("")
    for line in _table(decision):
        put(f"  {line}")


def _verdict(found: Explanation, decision: Decision) -> str:
    if decision.preassigned:
        if decision.reason:
            return f"it was made for this node, which can't take it: {decision.reason}"
        return f"it was made for this node, and confirmed there at {found.decided / 1e9:.1f} s"
    fitting = sum(candidate.fits for candidate in decision.candidates)
    nodes = plural(len(decision.candidates), "node")
    fit = f"{fitting} of {nodes} {'was' if fitting == 1 else 'were'} eligible"
    chosen = next((candidate for candidate in decision.candidates if candidate.chosen), None)
    if chosen is None:
        return f"{fit}: it waits"
    return f"placed at {found.decided / 1e9:.1f} s: {fit}, {_reason_for_choice(chosen, decision)}"


def _reason_for_choice(chosen: Candidate, decision: Decision) -> str:
    """Say what distinguished the chosen node from the other eligible ones."""
    others = [
        candidate for candidate in decision.candidates if candidate.fits and not candidate.chosen
    ]
    if not others:
        return "no other was"
    if decision.preferences:
        others = [one for one in others if one.preference_values == chosen.preference_values]
        place = f"its branch {'/'.join(chosen.preference_values) or '(no label)'} was due"
        return f"{place}, and it {_deciding_rank(chosen, others)}" if others else place
    return f"it {_deciding_rank(chosen, others)}"


def _deciding_rank(chosen: Candidate, others: list[Candidate]) -> str:
    levels = (
        ("failures", "had the fewest recent failures"),
        ("service_tasks", "had the fewest tasks of the service"),
        ("all_tasks", "had the fewest tasks"),
    )
    for field, words in levels:
        own = getattr(chosen, field)
        others = [one for one in others if getattr(one, field) == own]
        if not others:
            return words
    return f"was chosen at random from the {len(others) + 1} best"


def _table(decision: Decision) -> list[str]:
    """Return one line per node: its filter results up to the first failure, then its ranks."""
    head = ["node", *decision.filters, *decision.preferences]
    head += ["failures", "tasks of this service", "all tasks", ""]
    rows = [head]
    for candidate in decision.candidates:
        answers = ["yes" if answer else "NO" for answer in candidate.passed]
        if "NO" in answers:
            first = answers.index("NO")
            answers[first + 1 :] = ["-"] * (len(answers) - first - 1)
        ranks = [str(candidate.failures), str(candidate.service_tasks), str(candidate.all_tasks)]
        rows.append(
            [
                candidate.node,
                *answers,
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


def _json(found: Explanation) -> dict[str, Any]:
    decision = found.decision
    answer: dict[str, Any] = {
        "task": found.name,
        "id": found.id,
        "at": found.at / 1e9,
        "state": found.state,
        "desired": found.desired,
        "node": found.node or None,
        "since": found.since / 1e9,
        "message": found.message,
        "error": found.error,
        "decided": None,
    }
    if decision is not None:
        answer["decided"] = {
            "at": found.decided / 1e9,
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
    return answer
