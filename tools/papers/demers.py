"""Epidemic algorithms (Demers et al. 1987): residue, traffic and delay of rumour mongering."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from itertools import product
from math import sqrt
from statistics import fmean, stdev

from simswarm.swarm.base.entropy import Entropy
from tools.papers.experiment import Runs, at_least, beside, table

SITES = 1000
PUBLISHED = {
    "push-feedback-counter": {
        1: (0.18, 1.7, 11.0, 16.8),
        2: (0.037, 3.3, 12.1, 16.9),
        3: (0.011, 4.5, 12.5, 17.4),
        4: (0.0036, 5.6, 12.7, 17.5),
        5: (0.0012, 6.7, 12.8, 17.7),
    },
    "push-blind-coin": {
        1: (0.96, 0.04, 19, 38),
        2: (0.20, 1.6, 17, 33),
        3: (0.060, 2.8, 15, 32),
        4: (0.021, 3.9, 14.1, 32),
        5: (0.008, 4.9, 13.8, 32),
    },
    "pull-feedback-counter": {
        1: (3.1e-2, 2.7, 9.97, 17.6),
        2: (5.8e-4, 4.5, 10.07, 15.4),
        3: (4.0e-6, 6.1, 10.08, 14.0),
    },
}
"""Tables 1 to 3, by k: residue, traffic, mean delay, last delay."""
VARIANTS = list(
    map("-".join, product(("push", "pull"), ("feedback", "blind"), ("counter", "coin")))
)


def add_options(parser: ArgumentParser) -> None:
    """Add the paper's parameters."""
    add = parser.add_argument
    add("--variants", nargs="+", choices=VARIANTS, default=list(PUBLISHED), help="variants to run")
    add(
        "-k",
        type=at_least(1),
        nargs="+",
        help="counter limit, or 1/k chance to stop; None: as published",
    )
    add("--sites", type=at_least(2), default=SITES, help="the size of the network")
    add("--trials", type=at_least(2), default=100, help="epidemics for each row")


def epidemic(variant: str, k: int, sites: int, seed: int) -> tuple[float, float, float, float]:
    """Spread one rumour in cycles; return residue, traffic, and the mean and last delay."""
    direction, response, removal = variant.split("-")
    entropy = Entropy(f"{variant} {k} {seed}")
    arrivals, counters = {0: 0}, {0: 0}  # Sites with a counter are infective.
    cycle = sent = 0
    while counters:
        cycle += 1
        was_needed: dict[int, bool] = {}
        for caller in list(counters) if direction == "push" else range(sites):
            partner = (caller + entropy.integer(1, sites - 1)) % sites
            source, target = (caller, partner) if direction == "push" else (partner, caller)
            if source in counters and arrivals[source] < cycle:
                sent += 1
                is_news = arrivals.setdefault(target, cycle) == cycle
                was_needed[source] = was_needed.get(source, False) or is_news
                if is_news:
                    counters[target] = 0
        for site, needed in was_needed.items():
            counters[site] = 0 if needed and response == "feedback" else counters[site] + 1
            if (
                counters[site]
                and (entropy.integer(1, k) if removal == "coin" else counters[site]) == k
            ):
                del counters[site]
    return 1 - len(arrivals) / sites, sent / sites, fmean(arrivals.values()), max(arrivals.values())


def report(options: Namespace, runs: Runs) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    yield "# Demers et al.: tables 1 to 3"
    yield (
        f"Rumour mongering among {options.sites:,} sites, {options.trials} epidemics for each row. "
        "Docker's gossip is none of these variants, so the experiment has its own loop and shares "
        "only the random draws with simswarm. A useful contact resets a site's counter."
    )
    yield (
        "Published values are in brackets. Agreement: within 10 % or three standard errors. A "
        "residue below three sites in all epidemics together can't be distinguished from 0."
    )
    resolution = 3 / (options.sites * options.trials)
    for variant in options.variants:
        published = PUBLISHED.get(variant, {}) if options.sites == SITES else {}
        rows = []
        for k in options.k or published or range(1, 6):
            results = runs.trials(options.trials, epidemic, variant, k, options.sites)
            columns = zip(zip(*results, strict=True), published.get(k, [None] * 4), strict=True)
            cells = [
                beside(fmean(ours), theirs, 0.1, max(3 * stdev(ours) / sqrt(len(ours)), resolution))
                for ours, theirs in columns
            ]
            rows.append((k, *cells))
        yield f"## {variant.replace('-', ', ').capitalize()}"
        yield table(("k", "residue", "traffic", "mean delay", "last delay"), rows)
    yield "## Discussion"
    yield (
        "Our mean delay is the mean cycle of first arrival. Among 1,000 sites, it is about 10 even "
        "if no site loses interest early (`--variants push-feedback-counter -k 30`), so the "
        "published 12.8 for k = 5 probably measures something else. The residue for that k needs "
        "a larger sample: with 1,000 epidemics it is 0.00126, against 0.0012 "
        "(`--variants push-feedback-counter -k 5 --trials 1000`)."
    )
