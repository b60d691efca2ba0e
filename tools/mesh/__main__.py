"""Compares recordings of Docker's routing mesh and virtual IPs with the model; writes `mesh.md`.

    python -m tools.mesh [--seeds 20] [--out results]

`python -m tools.mesh.record` records again. Every difference must have its reason in `REASONS`,
here or in `calls/reasons.py`.
"""

from __future__ import annotations

import argparse
from pathlib import Path

from tools.mesh import cases, facts
from tools.mesh.calls.page import build_part
from tools.mesh.cases import CASES, Case, load
from tools.mesh.facts import Row, compare, shown
from tools.mesh.simulate import simulate
from tools.origin import ROOT, written_by

RATE_LIMIT = (
    "While all tasks have weight 0, each entry node refused about six requests at once, and then "
    "one per second; the others had to repeat their SYN. This matches Linux's limit on the ICMP "
    "errors for one client address. A simulated flow has no addresses, so every request is refused "
    "at once, as if each came from another client."
)
CLOSING_PORT = (
    "Three requests were closed about 2 s after the last task was removed. Probably dockerd had "
    "deleted the port's forwarding rule, but not yet closed the socket that reserves the port. "
    "In the model, a port closes in one step."
)
SLOW_STOP = (
    "The emulated engine took longer to stop a disabled task than these requests take, so none was "
    "open at its end. The other two updates were therefore recorded with slower requests."
)
IN_FLIGHT = (
    "In each recording, one request that was sent at the moment of the crash was reset just after "
    "the task's removal. Its timing fits a crash between the handshake and the request, which the "
    "client then repeats. The model does the same (a test shows it on a slow network), but on a "
    "simulated LAN that moment lasts less than a millisecond. A quick request can also time "
    "out, like the slow ones, if the crash falls into the 10 ms in which it is processed."
)
REASONS: dict[tuple[str, str], str] = {
    ("stop-first", "errors of slow requests"): SLOW_STOP,
    ("stop-first-single", "tasks: stopping"): RATE_LIMIT,
    ("stop-first-single", "errors of quick requests"): CLOSING_PORT,
    ("crash", "errors of quick requests"): IN_FLIGHT,
    ("crash", "errors of slow requests"): IN_FLIGHT,
}
"""Case and fact → the reason why it may differ."""

HEAD = """# The routing mesh and virtual IPs: simswarm compared with Docker

{origin}.

The [first part](#failed-requests-on-engine-28) counts failed requests in partitions, crashes and updates. The [second part](#the-stages-of-a-task-on-engine-2010) compares how the routing mesh treats each stage of a task.

{counts}
## The stages of a task on Engine 20.10

**{agreeing} of {compared} facts agree.**

A manager and two workers of Docker's own swarm ({software}) ran in network namespaces of an emulated machine.
Emulation is slow, so this part compares **which requests fail and how**, not how long anything takes.

- The server is BusyBox's httpd, on the workers. It listens {cases.LISTEN} s after its start. It ignores SIGTERM and is killed {cases.GRACE} s later, so it answers whatever still reaches it.
- *Quick* requests enter at the manager and at the first worker. *Slow* ones enter at the manager.
  Each has a new connection to the published port, and a timeout of at least {cases.TIMEOUT} s. The client repeats a SYN after 1, 3, 7 … s, as the model does.
- A row that begins with `tasks:` is a phase: the quick requests that were sent while the tasks were in these stages. A task is `disabled` once it has weight 0 at the entry node, and `stopping` after SIGTERM.
  A `crashed` task counts until the entry node removes it from its IPVS table.
  Requests within {facts.MARGIN} s of an event belong to no phase, and phases with fewer than {facts.ENOUGH_REQUESTS} recorded requests are left out. Shares agree within {points:.0f} percentage points.
- In the other rows, the same values must occur on both sides. `added`, `disabled` (weight 0) and `removed` are changes of an entry node's IPVS table; `before it` means by more than {facts.MARGIN} s.
- `closed`: the connection ended before the response. `late`: after more than {facts.LATE} s, so a client with a short timeout would have given up.
"""  # noqa: E501


def description(case: Case) -> str:
    """Return a description of the experiment of a case."""
    service = f"{case.replicas} replica{'s' * (case.replicas > 1)}"
    if case.has_health_check:
        service += f" with a health check, which can succeed {cases.HEALTHY} s after the start"
    else:
        service += " without a health check"
    if case.action == "crash":
        return f"{service}. The second worker, which runs one of them, loses its power."
    delay = f", with a delay of {case.delay} s" if case.delay else ""
    return f"{service}. A forced `{case.action}` update{delay}."


def compare_case(name: str, seeds: int) -> list[Row]:
    """Compare the recording of a case with the runs of the first seeds."""
    case = CASES[name]
    return compare(case, load(name).runs, [simulate(case, seed) for seed in range(1, seeds + 1)])


def section(name: str, rows: list[Row]) -> str:
    """Return the table of a case, and the reasons for its differences."""
    runs = load(name).runs
    slow = f"Slow requests take {CASES[name].slow.takes} s."
    size = f"Recorded runs: {len(runs)}, with {sum(len(run.requests) for run in runs):,} requests."
    lines = [f"### {name}", "", f"{description(CASES[name])} {slow} {size}", ""]
    lines += ["| fact | real | of | simulated | agrees |", "|---|---|---|---|---|"]
    for row in rows:
        cells = (row.fact, shown(row.real), str(row.real.total()), shown(row.simulated))
        lines.append(f"| {' | '.join(cells)} | {'yes' if row.agrees else '**no**'} |")
    reasons = [REASONS.get((name, row.fact), "**Unexplained.**") for row in rows if not row.agrees]
    return "\n\n".join(["\n".join(lines), *dict.fromkeys(reasons)]) + "\n"


def main() -> None:
    """Compare all cases, and write the page."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    chosen = parser.parse_args()
    tables = {name: compare_case(name, chosen.seeds) for name in CASES}
    verdicts = [row.agrees for rows in tables.values() for row in rows]
    head = HEAD.format(
        agreeing=sum(verdicts),
        compared=len(verdicts),
        origin=written_by(f"python -m tools.mesh --seeds {chosen.seeds}"),
        software="; ".join(sorted({load(name).software for name in CASES})),
        counts=build_part(chosen.seeds),
        cases=cases,
        facts=facts,
        points=100 * facts.CLOSE_SHARE,
    )
    page = "\n".join([head, *(section(name, rows) for name, rows in tables.items())])
    print(page)
    chosen.out.mkdir(parents=True, exist_ok=True)
    (chosen.out / "mesh.md").write_text(page)


if __name__ == "__main__":
    main()
