"""SWIM (Das, Gupta, Motivala 2002): message load, detection time and infection time."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from math import e, sqrt
from statistics import fmean, median, stdev

from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.timing import PROBE_INTERVAL, WITHOUT_LIFEGUARD, Tuning
from tools.gossip_group import GossipGroup
from tools.papers.experiment import Runs, at_least, beside, table

SENT = {6: 2.08, 13: 2.12, 20: 2.10, 28: 2.00, 36: 2.02, 44: 1.98, 52: 2.13, 56: 1.98}
"""Figure 2, by group size."""
DETECTION = {13: 3.26, 20: 1.98, 28: 2.06, 36: 1.17}
"""Figure 3a: the mean of the range of sizes that contains this one."""
INFECTION = {6: 1.0, 13: 1.26, 20: 3.02, 28: 3.03, 36: 1.97, 44: 2.49, 52: 1.51, 56: 2.26}
"""Figure 3b, at the nearest size."""
BAND = (0.5, 3.5)
"""The scatter of figure 3, whose points have few samples each."""
PERIODS = 40


def add_options(parser: ArgumentParser) -> None:
    """Add the paper's parameters."""
    add = parser.add_argument
    add("--members", type=at_least(3), nargs="+", default=list(SENT), help="group sizes")
    add("-k", type=at_least(0), default=1, help="number of members asked for an indirect probe")
    add("--loss", type=at_least(0), default=0, help="percentage of datagrams that are lost")
    add("--trials", type=at_least(2), default=200, help="crashes for each size")
    add("--in-rounds", action="store_true", help="probe round-robin, as Docker does, not at random")


def _group(size: int, tuning: Tuning, loss: int, seed: int) -> GossipGroup:
    group = GossipGroup(size, f"swim {size} {seed}", peers=0, tuning=tuning, loss=loss / 100)
    group.run(PROBE_INTERVAL)
    return group


def load(size: int, tuning: Tuning, loss: int, seed: int) -> float:
    """Return the datagrams that a member sends in a period."""
    group = _group(size, tuning, loss, seed)
    group.datagrams = 0
    group.run(PERIODS * PROBE_INTERVAL)
    return group.datagrams / size / PERIODS


def crash(size: int, tuning: Tuning, loss: int, seed: int) -> tuple[int, float]:
    """Return the number of the period in which a crashed member was first probed, and the periods
    from the first suspicion until half of the others had it."""
    group = _group(size, tuning, loss, seed)
    crashed = group.now
    group.stop("n0")
    heard: dict[str, int] = {}
    while len(heard) <= size // 2:
        group.run(PROBE_INTERVAL)
        for news in group.member_changes:
            if news.member == "n0":
                heard.setdefault(news.node, news.at)
    times = list(heard.values())
    # A probe fails one period after its start.
    return (times[0] - crashed) // PROBE_INTERVAL, (times[size // 2] - times[0]) / PROBE_INTERVAL


def report(options: Namespace, runs: Runs) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    tuning = replace(WITHOUT_LIFEGUARD, indirect_checks=options.k, fan_out=0, reconnects=False)
    tuning = replace(tuning, probes_in_rounds=options.in_rounds)
    order = "in rounds (section 4.3)" if options.in_rounds else "at random (section 3.1)"
    rows, pooled = [], []
    for size in options.members:
        setup = size, tuning, options.loss
        (sent,) = runs.trials(1, load, *setup)
        detections, infections = zip(*runs.trials(options.trials, crash, *setup), strict=True)
        pooled += detections
        theory = round(1 / (1 - (1 - 1 / (size - 1)) ** (size - 1)), 2)
        published = 0 if options.loss else size
        rows.append(
            (
                size,
                beside(sent, SENT.get(published), 0.1),
                _in_band(fmean(detections), DETECTION.get(published)),
                beside(
                    fmean(detections), theory, 0.03, 3 * stdev(detections) / sqrt(options.trials)
                ),
                _in_band(median(infections), INFECTION.get(published)),
            )
        )
    yield "# SWIM: figures 2, 3a and 3b"
    yield (
        f"`simswarm.gossip` without Lifeguard, with k = {options.k}, {options.loss} % loss, and "
        f"updates piggybacked only on probes, which go to members {order}. {options.trials} "
        "crashes for each size; times are protocol periods. Unlike the paper's prototype it also "
        "pings over TCP. Published values are in brackets."
    )
    yield (
        "Agreement: the load within 10 %. The points of figure 3 have few samples, so ours only "
        f"have to lie within their scatter, {BAND[0]} to {BAND[1]}. The formula of section 3.1 "
        "for the group's size within 3 % or three standard errors; its limit e/(e-1) within 5 %."
    )
    head = ("members", "sent per period (2)", "mean first detection (3a)", "the same (formula)")
    yield table((*head, "median infection (3b)"), rows)
    limit = beside(fmean(pooled), round(e / (e - 1), 3), 0.05)
    yield f"Mean first detection of all {len(pooled):,} crashes, and e/(e-1): {limit}."


def _in_band(ours: float, published: float | None) -> str:
    if published is None:
        return f"{ours:.2f}"
    return f"{ours:.2f} ({published})" + ("" if BAND[0] <= ours <= BAND[1] else " **differs**")
