"""Compares the recordings of nginx with simulated runs; prints and writes `servers.md`.

    python -m tools.servers [--seeds 20] [--out results]

`python -m tools.servers.record` records again. Every difference must have its reason in `REASONS`.
"""

from __future__ import annotations

import argparse
from pathlib import Path

from tools.origin import ROOT, written_by
from tools.servers.cases import CASES, Case, Cut, Download, Replace, Stop, Unknown, load
from tools.servers.facts import CLOSE_SECONDS, CLOSE_SHARE, DOWNLOAD_FACTOR, Row, compare, shown
from tools.servers.simulate import simulate

GOSSIP = (
    "Random variation. Gossip suspects a node during the cut, and in some runs declares it dead "
    "just after the cut has ended. Requests then fail until the tables are complete again. This "
    "happens in real and in simulated runs of two nodes; the recordings are too few to compare how "
    "often."
)
LINEAR = (
    "Since 6.5, Linux sends a SYN again after 1, 2, 3, 4, 5, 7 … s. simswarm keeps the slower rule "
    "of older kernels, 1, 3, 7 … s, which `cut-3.6s-doubling` has recorded."
)
ARP = (
    "The proxy's kernel caches the old task's MAC address for some tens of seconds, so requests "
    "time out at first. simswarm has no ARP cache: they fail after 3 s from the beginning."
)
REASONS: dict[tuple[str, str], str] = {
    ("cut-2.5s", "failed requests"): GOSSIP,
    ("cut-3.6s", "failed requests"): GOSSIP,
    ("cut-3.6s-doubling", "failed requests"): GOSSIP,
    ("cut-3.6s", "new: slowest request"): LINEAR,
    ("cut-3.6s", "new: mean of those sent during the cut"): LINEAR,
    ("once-replaced", "proxy: its errors in order"): ARP,
}
"""Case and fact → the reason why it may differ."""

HEAD = """# Requests: simswarm compared with real servers

{origin}.

**{agreeing} of {compared} facts agree.**

nginx ran as a Swarm service on an overlay network, on two engines in network namespaces of one busy
machine ({software}). The clients were on the manager, the server on the worker.
Each case was recorded {runs} times and simulated with {seeds} seeds.

Times are medians, with their range. They agree within {seconds} s or {percent:.0f} %, downloads
within a factor of {factor}. Outcomes agree if the same values occur on both sides. `closed`
means that the connection ended before the response.

**Not recorded:** the kernel had neither IPVS nor netem. So no request went to a virtual IP or
through the routing mesh, and the links had no added latency. The share of losses that cost a
download a timeout was fitted to the recordings with 1, 5 and 20 % loss; the one with 10 % was made
afterwards.
"""
STOPPED = {
    "finish": "nginx gets SIGQUIT as its stop signal",
    "drop": "nginx gets SIGTERM",
    "ignore": "nginx is the child of a shell that ignores SIGTERM",
}


def description(case: Case) -> str:
    """Return a description of the experiment of a case."""
    match case:
        case Cut():
            return (
                f"The worker is cut off for {case.seconds} s. Requests use new and persistent "
                f"(`kept`) connections, with a timeout of {case.timeout} s. The real client has "
                f"`tcp_syn_linear_timeouts={case.linear_timeouts}`."
            )
        case Stop():
            return (
                f"`sigterm: {case.sigterm}`: {STOPPED[case.sigterm]}. The service is scaled to 0 "
                f"with a grace period of {case.grace} s. Requests take {case.takes} s, and go to "
                "its name or to a host port."
            )
        case Unknown():
            return (
                "`resolve: once`: nginx starts with `proxy_pass http://web`, while that "
                f"`{case.mode}` service has no task."
            )
        case Replace():
            return (
                "`resolve: once`: the only task behind nginx is replaced (`dnsrr`), and "
                f"{case.stale} s later nginx itself. Other requests go to the backend's name."
            )
        case Download():
            return (
                f"Responses of {case.megabytes} MiB at {case.megabits_per_second} Mbit/s (CUBIC), "
                f"with {case.loss} % loss each way and a timeout of {case.timeout} s."
            )


def compare_case(name: str, seeds: int) -> list[Row]:
    """Compare the recording of a case with the runs of the first seeds."""
    case = CASES[name]
    return compare(case, load(name).runs, [simulate(case, seed) for seed in range(1, seeds + 1)])


def section(name: str, rows: list[Row]) -> str:
    """Return the table of a case, and the reasons for its differences."""
    lines = [f"## {name}", "", description(CASES[name]), ""]
    lines += ["| fact | real | simulated | agrees |", "|---|---|---|---|"]
    for row in rows:
        verdict = "yes" if row.agrees else "**no**"
        lines.append(f"| {row.fact} | {shown(row.real)} | {shown(row.simulated)} | {verdict} |")
    reasons = [REASONS.get((name, row.fact), "**Unexplained.**") for row in rows if not row.agrees]
    return "\n\n".join(["\n".join(lines), *dict.fromkeys(reasons)]) + "\n"


def main() -> None:
    """Compare all cases, and write the page."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    chosen = parser.parse_args()
    recordings = [load(name) for name in CASES]
    tables = {name: compare_case(name, chosen.seeds) for name in CASES}
    verdicts = [row.agrees for rows in tables.values() for row in rows]
    head = HEAD.format(
        agreeing=sum(verdicts),
        compared=len(verdicts),
        origin=written_by(f"python -m tools.servers --seeds {chosen.seeds}"),
        software="; ".join(sorted({recording.software for recording in recordings})),
        runs=" or ".join(map(str, sorted({len(recording.runs) for recording in recordings}))),
        seeds=chosen.seeds,
        seconds=CLOSE_SECONDS,
        percent=100 * CLOSE_SHARE,
        factor=DOWNLOAD_FACTOR,
    )
    page = "\n".join([head, *(section(name, rows) for name, rows in tables.items())])
    print(page)
    chosen.out.mkdir(parents=True, exist_ok=True)
    (chosen.out / "servers.md").write_text(page)


if __name__ == "__main__":
    main()
