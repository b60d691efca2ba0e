"""Compares how fast new entries and host failures propagate with a recording of NetworkDB."""

from __future__ import annotations

import json
from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from random import Random

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.gossip.memberlist import MemberState
from tools.gossip_group import GossipGroup
from tools.papers.experiment import Runs, at_least, quantile, table

RECORDED = Path(__file__).resolve().parents[2] / "tests/data/vectors/gossip-figures.json"
MEASURES = ("first", "all", "any")
PERCENTS = (10, 25, 50, 75, 90, 99)
ENTRIES = 5
"""The number of entries that one group spreads, one after the other."""
STEP = 100 * MILLISECOND

Times = list[float]
"""One repetition: the seconds until each other node knew, in rising order."""


def add_options(parser: ArgumentParser) -> None:
    """Add the sizes of the experiment."""
    add = parser.add_argument
    add("--nodes", type=int, nargs="+", choices=(10, 60), default=[10, 60], help="group sizes")
    add("--trials", type=at_least(1), default=400, help="failures among 60 nodes")
    add("--samples", type=at_least(1), default=1000, help="samples of the recorded size")


def spread(nodes: int, seed: int) -> list[Times]:
    """Create entries on different nodes, each when the one before is no longer gossiped."""
    group, entropy, repetitions = GossipGroup(nodes, f"entry {seed}"), Entropy(seed), []
    for number in range(ENTRIES):
        group.run(entropy.integer(1, 2 * STEP))
        began = group.now
        group.entry_changes.clear()
        group.create(f"n{number}", f"key{number}")
        while len(group.entry_changes) < nodes - 1 or (
            number < ENTRIES - 1
            and any(node.db.table_queues["net"] for node in group.nodes.values())
        ):
            group.run(STEP)
        repetitions.append([(news.at - began) / SECOND for news in group.entry_changes])
    return repetitions


def loss(nodes: int, seed: int) -> Times:
    """Let a host vanish at a random time."""
    group = GossipGroup(nodes, f"lost {seed}", peers=0)
    group.run(Entropy(seed).integer(SECOND, 10 * SECOND))
    began, times = group.now, Times()
    group.stop("n0")
    while len(times) < nodes - 1:
        group.run(STEP)
        deaths = (news for news in group.member_changes if news.state is MemberState.DEAD)
        times = [(news.at - began) / SECOND for news in deaths]
    return times


def quantiles(sample: Sequence[Times]) -> list[float]:
    """Return the quantiles of `PERCENTS` for each of `MEASURES`, rounded as in the recording."""
    first, last = [times[0] for times in sample], [times[-1] for times in sample]
    every = sorted(time for times in sample for time in times)
    return [
        round(quantile(values, percent / 100), 3)
        for values in (first, last, every)
        for percent in PERCENTS
    ]


def report(options: Namespace, runs: Runs) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    rows: list[list[object]] = []
    outside = 0
    by_chance: Counter[int] = Counter()  # for each sample, the number of its quantiles outside
    pools = {nodes: _pools(nodes, options.trials, runs) for nodes in options.nodes}
    for figure in json.loads(RECORDED.read_text())["figures"]:
        if figure["clock"] != "simulated" or figure["nodes"] not in options.nodes:
            continue
        pool = pools[figure["nodes"]][figure["what"]]
        random, cells = Random(f"{figure['what']} {figure['nodes']}"), []
        samples = [
            quantiles(random.choices(pool, k=figure["repetitions"])) for _ in range(options.samples)
        ]
        keys = ["all_members_s" if name == "all" else f"{name}_member_s" for name in MEASURES]
        values = [figure[key][f"p{percent}"] for key in keys for percent in PERCENTS]
        for value, ours in zip(values, zip(*samples, strict=True), strict=True):
            low, high = quantile(ours, 0.005), quantile(ours, 0.995)
            differs = not low <= value <= high
            outside += differs
            by_chance.update(
                number for number, simulated in enumerate(ours) if not low <= simulated <= high
            )
            mark = " **differs**" if differs else ""
            cells.append(f"{low:.3f}–{high:.3f} ({value}){mark}")
        for measure in MEASURES:
            rows.append([figure["what"], figure["nodes"], measure, *cells[: len(PERCENTS)]])
            del cells[: len(PERCENTS)]
    as_many = sum(by_chance[number] >= outside for number in range(options.samples))
    yield "# NetworkDB of Docker 20.10.24"
    yield (
        "Seconds until the first other node, all other nodes, or any given node learns of a new "
        "entry, a lost host or a killed daemon. `simswarm.gossip` treats the last two alike. Each "
        f"cell has the 99 % band of {options.samples:,} samples of the recorded size. They are "
        f"drawn from {options.trials:,} simulated failures or twice as many entries; for 10 nodes, "
        "from six times as many. Recorded values are in brackets. Agreement: within the band."
    )
    yield table(("what", "nodes", "known to", *(f"{percent} %" for percent in PERCENTS)), rows)
    yield (
        f"{outside} of {len(rows) * len(PERCENTS)} recorded quantiles are outside their bands. "
        f"Of the simulated samples, {100 * as_many / options.samples:.0f} % have as many or more."
    )
    yield (
        "The 99 % quantiles of killed daemons among 10 nodes come from one observation: the "
        "slowest of 60 was noticed after 7.0 s. That time depends on when some node first probes "
        "the daemon, and no rule of memberlist makes that sooner than for a lost host. The slowest "
        "of 60 lost hosts took 9.0 s, and the slowest of 25 daemons killed over real sockets 9.6 s."
    )


def _pools(nodes: int, trials: int, runs: Runs) -> dict[str, list[Times]]:
    """Return the simulated repetitions, by the recording's name for them."""
    trials = trials * 60 // nodes  # about the same cost for every size
    groups = runs.trials(-(-2 * trials // ENTRIES), spread, nodes, batch=20)
    failures = runs.trials(trials, loss, nodes)
    entries = [times for group in groups for times in group]
    return {"entry": entries, "lost": failures, "killed": failures}
