"""Writes the part of `mesh.md` that compares the numbers of failed requests."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median

from tools.mesh.calls import cases
from tools.mesh.calls.cases import CASES, load
from tools.mesh.calls.facts import MARGIN, Count, Row, compare
from tools.mesh.calls.reasons import find_reasons
from tools.mesh.calls.simulate import BOOT, simulate

UNEXPLAINED = "**Unexplained.**"
HEAD = """## Failed requests on Engine 28

**The number of failed requests agrees in {totals} of {flows} flows. In {complete} flows, so does the number of each error.** In {healthy} of these, no request failed on either side.

Three engines ({software}) ran in network namespaces of an emulated machine. Its clock counts instructions, so its times are those of a slow but idle computer.

- The server listens {cases.LISTEN_MS} ms after its start, responds at once, and exits {cases.STOP_MS} ms after SIGTERM. Images are present, and a node boots in {boot} s. All other times of the model are its defaults.
- On both sides, a flow sends {cases.RATE} requests per second at random times, with a timeout of {cases.TIMEOUT} s. The client repeats a SYN after 1, 3, 7 … s, as the model does; Linux 6.5 and later retry more often by default.
- A flow is named `SERVICE-ROUTE-CLIENT-NODE`. On the route `vip`, a task on the node calls the service by name. On the route `mesh`, an external client uses the node's published port.
- The client `new` looks up the name and connects for each request. `once` keeps the address, as nginx does. `kept` multiplexes one persistent connection; after a reset, only an external client resends its requests.
  `pool` has a persistent connection for each concurrent request. The model has no such pool, so `kept` is simulated in its place. The ranges below don't show the resulting difference: if a pool was connected to the replica of `web` that became unreachable, it lost 2 or 4 requests, whereas `kept` loses about 10.
- A simulated count is given as the median and the range of {seeds} seeds. A real count agrees if it is at most {margin} request outside that range. However, an error that occurs with no seed must not occur, and one that occurs with every seed must.
  This rule was fixed before these recordings were evaluated. Counts that disagree are bold.
- The flows of a case share one run, so they aren't independent. An earlier run of the same experiments was used to correct the model. One recording was discarded, because its partition had no effect.

**Not recorded:** SIGKILL after the grace period, failing health checks, and swarms of more than three nodes.
"""  # noqa: E501


def compare_case(name: str, seeds: int) -> list[Row]:
    """Compare the recording of a case with the runs of the first seeds."""
    case = CASES[name]
    return compare(case, load(name).runs, [simulate(case, seed) for seed in range(1, seeds + 1)])


def build_part(seeds: int) -> str:
    """Compare all cases, and return the summary and a section for each case."""
    tables = {name: compare_case(name, seeds) for name in CASES}
    rows = [row for table in tables.values() for row in table]
    head = HEAD.format(
        flows=len(rows),
        totals=sum(row.failed.agrees for row in rows),
        complete=sum(not row.differences for row in rows),
        healthy=sum(not row.errors for row in rows),
        software="; ".join(sorted({load(name).software for name in CASES})),
        cases=cases,
        boot=BOOT,
        seeds=seeds,
        margin=MARGIN,
    )
    return "\n".join([head, *(format_section(name, table) for name, table in tables.items())])


def format_section(name: str, rows: Sequence[Row]) -> str:
    """Return the table of a case, and the reasons for its differences."""
    case = CASES[name]
    size = f"Recorded runs: {len(load(name).runs)}, with {len(case.slots)} requests per flow."
    table = [
        "| flow | failed: real / simulated | errors: real / simulated | agrees |",
        "|---|---|---|---|",
    ]
    notes: dict[str, int] = {}
    for row in rows:
        numbers = set()
        for count in sorted(row.differences):
            for reason in find_reasons(name, row.flow, count) or [UNEXPLAINED]:
                numbers.add(notes.setdefault(reason, len(notes) + 1))
        verdict = f"**no** ({', '.join(map(str, sorted(numbers)))})" if numbers else "yes"
        errors = "; ".join(f"{error} {_format_count(count)}" for error, count in row.errors.items())
        cells = (row.flow.name, _format_count(row.failed), errors or "none", verdict)
        table.append(f"| {' | '.join(cells)} |")
    paragraphs = [f"### {name}", f"{case.description} {size}", "\n".join(table)]
    paragraphs += [f"{number}. {reason}" for reason, number in notes.items()]
    return "\n\n".join(paragraphs) + "\n"


def _format_count(count: Count) -> str:
    text = f"{', '.join(map(str, count.real))} / {median(count.simulated):g}"
    if len(set(count.simulated)) > 1:
        text += f" ({min(count.simulated)}..{max(count.simulated)})"
    return text if count.agrees else f"**{text}**"
