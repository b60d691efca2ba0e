"""Lifeguard (Dadgar, Phillips, Currey 2018): false positives and detection time."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from itertools import product
from typing import NamedTuple

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.agent import GossipMessage
from simswarm.swarm.gossip.memberlist import MemberState
from simswarm.swarm.gossip.timing import MAX_HEALTH_SCORE, WITHOUT_LIFEGUARD, Tuning
from tools.gossip_group import Delivery, GossipGroup, MemberStateChange
from tools.papers.experiment import Runs, at_least, beside, quantile, table

MEMBERS, ALPHA, BETA = 128, 5, 6
CONFIRMATIONS = 3
"""The paper's K, whatever alpha is. Today's memberlist takes alpha - 2."""
TUNED = ("lha-suspicion", "lifeguard")
"""The configurations that alpha and beta apply to."""
FALSE_POSITIVES = {
    "swim": (100, 100, 100),
    "lha-probe": (67.72, 32.88, 98.46),
    "lha-suspicion": (3.00, 6.71, 111.31),
    "buddy": (94.08, 44.57, 100.07),
    "lifeguard": (1.53, 1.89, 110.59),
}
"""Tables IV and VI, in percent of SWIM: all, those at healthy members, and messages."""
LATENCIES = {
    "swim": (12.44, 16.96, 19.40, 12.90, 16.93, 20.17),
    "lha-probe": (12.42, 17.75, 20.10, 12.90, 17.98, 20.56),
    "lha-suspicion": (12.42, 17.47, 25.41, 12.89, 17.33, 23.80),
    "buddy": (12.45, 17.12, 19.16, 12.92, 17.18, 19.81),
    "lifeguard": (12.45, 17.90, 21.20, 12.91, 18.05, 21.68),
}
"""Table V, in seconds: three quantiles of first detection, and of full dissemination."""
QUANTILES = {0.5: 0.05, 0.99: 0.2, 0.999: 0.2}
"""Each with its tolerance."""
POLL: Duration = 100 * MILLISECOND
"""The precision of timers in a blocked member."""


class Setup(NamedTuple):
    """A configuration of table I, and the size of the group."""

    config: str
    members: int
    alpha: int
    beta: int

    @property
    def name(self) -> str:
        """The configuration, with alpha and beta unless they are those of tables IV to VI."""
        is_usual = (self.alpha, self.beta) == (ALPHA, BETA)
        return self.config if is_usual else f"{self.config}, alpha {self.alpha}, beta {self.beta}"

    @property
    def is_published(self) -> bool:
        """True if tables IV to VI have this setup."""
        return (self.members, self.alpha, self.beta) == (MEMBERS, ALPHA, BETA)

    @property
    def tuning(self) -> Tuning:
        """The settings. Without LHA-Suspicion the timeout is always the baseline's."""
        baseline = replace(WITHOUT_LIFEGUARD, suspicion_multiplier=ALPHA, reconnects=False)
        lifeguard = Tuning(self.alpha, self.beta, reconnects=False, confirmations=CONFIRMATIONS)
        return {
            "swim": baseline,
            "lha-probe": replace(baseline, max_health_score=MAX_HEALTH_SCORE),
            "lha-suspicion": replace(lifeguard, max_health_score=0, buddy_system=False),
            "buddy": replace(baseline, buddy_system=True),
            "lifeguard": lifeguard,
        }[self.config]


class SlowGroup(GossipGroup):
    """A group whose slow members block before they send and after they receive.

    Nothing is lost, and their timers keep running: the probe that blocks fails, and suspicions
    expire.
    """

    def __init__(self, setup: Setup, slow: int, seed: str) -> None:
        self.slow = [f"n{number}" for number in range(slow)]
        self._unread: dict[str, list[Delivery]] = {}
        self._unsent: dict[str, list[tuple[str, GossipMessage, bool]]] = {}
        super().__init__(setup.members, seed, peers=0, tuning=setup.tuning)
        self.run(SECOND)

    def block(self, duration: Duration) -> None:
        """Let time pass while the slow members are blocked."""
        for name in self.slow:
            self.stop(name)
            self._unread[name], self._unsent[name] = [], []
        end = self.now + duration
        while self.now < end:
            self.run(min(POLL, end - self.now))
            for name in self.slow:
                self.nodes[name].members.expire(self.now)
                if not self._unsent[name]:
                    self.nodes[name].continue_probe(self.now)
        for name in self.slow:
            for message in self._unsent.pop(name):
                self.send(name, *message)
            self.nodes[name].on_time(self.now)
            self.resume(name)
            for delivery in self._unread.pop(name):
                self.deliver(delivery)

    def send(self, source: str, target: str, message: GossipMessage, is_stream: bool) -> None:
        """Send a message, or keep it while its source is blocked."""
        if source in self._unsent:
            self._unsent[source].append((target, message, is_stream))
        else:
            super().send(source, target, message, is_stream)

    def deliver(self, delivery: Delivery) -> None:
        """Deliver a message, or keep it while its target is blocked."""
        unread = self._unread.get(delivery[1])
        if unread is None:
            super().deliver(delivery)
        else:
            unread.append(delivery)

    @property
    def failures(self) -> list[MemberStateChange]:
        """The failure events at all members."""
        return [news for news in self.member_changes if news.state is MemberState.DEAD]


def interval(
    setup: Setup, slow: int, blocked: int, normal: int, seconds: int, seed: int
) -> tuple[int, int, int]:
    """Return false positives, those at healthy members, and datagrams. Periods are in ms."""
    group = SlowGroup(setup, slow, f"{slow} {blocked} {normal} {seed}")
    end = group.now + seconds * SECOND
    group.block(blocked * MILLISECOND)
    while group.now < end:
        group.run(normal * MILLISECOND)
        group.block(blocked * MILLISECOND)
    false = [news for news in group.failures if news.member not in group.slow]
    return len(false), sum(news.node not in group.slow for news in false), group.datagrams


def threshold(setup: Setup, slow: int, blocked: int, seed: int) -> tuple[list[float], list[float]]:
    """Return the seconds until each slow member was dead for one healthy member, and for all."""
    group = SlowGroup(setup, slow, f"{slow} {blocked} {seed}")
    began = group.now
    group.block(blocked * MILLISECOND)
    times: dict[str, list[float]] = {}
    for news in group.failures:
        if news.member in group.slow and news.node not in group.slow:
            times.setdefault(news.member, []).append((news.at - began) / SECOND)
    complete = [own for own in times.values() if len(own) == setup.members - slow]
    return [own[0] for own in times.values()], [own[-1] for own in complete]


def add_options(parser: ArgumentParser) -> None:
    """Add the paper's parameters."""
    add, positive, configs = parser.add_argument, at_least(1), list(LATENCIES)
    add("--configs", nargs="+", choices=configs, default=configs, help="swim is always run")
    add("--members", type=at_least(2), default=MEMBERS, help="the size of the group")
    add(
        "--alpha",
        type=positive,
        nargs="+",
        default=[ALPHA],
        help="scales the shortest suspicion timeout",
    )
    add(
        "--beta",
        type=positive,
        nargs="+",
        default=[BETA],
        help="ratio of the longest to the shortest suspicion timeout",
    )
    add("-C", "--slow", type=positive, nargs="+", default=[4, 16, 32], help="slow members")
    add(
        "-D",
        "--blocked",
        type=positive,
        nargs="+",
        default=[2048, 16384],
        help="blocked period in ms",
    )
    add(
        "-I",
        "--normal",
        type=positive,
        nargs="+",
        default=[64, 1024, 16384],
        help="normal period in ms",
    )
    add("--seconds", type=positive, default=120, help="the length of an interval experiment")
    add("--threshold", type=positive, default=32768, help="ms blocked in the threshold experiment")
    add("--trials", type=positive, default=1, help="runs for each combination")
    add("--only", choices=("interval", "threshold"), help="run one of the two experiments")


def report(options: Namespace, runs: Runs) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    if max(options.slow) >= options.members:
        raise InvalidSpec(f"--slow must be less than --members ({options.members})")
    setups = [
        Setup(config, options.members, *pair)
        for config in dict.fromkeys(("swim", *options.configs))
        for pair in (product(options.alpha, options.beta) if config in TUNED else [(ALPHA, BETA)])
    ]
    alphas, betas = (" or ".join(map(str, values)) for values in (options.alpha, options.beta))
    yield "# Lifeguard: tables IV, V and VI"
    yield (
        f"`simswarm.gossip` with {options.members} members, alpha {alphas}, beta "
        f"{betas}. C = {options.slow} members block for D = {options.blocked} ms, then run "
        f"for I = {options.normal} ms, over {options.seconds} s; runs for each combination: "
        f"{options.trials}. The paper has 432 combinations with 10 runs each. Its members needed "
        "CPU time to catch up after blocking; ours need none. Published values are in brackets."
    )
    if options.only != "threshold":
        yield from _false_positives(options, runs, setups)
    if options.only != "interval":
        yield from _latencies(options, runs, setups)
    yield "## Discussion"
    yield (
        "A run that ends before an unconfirmed suspicion expires, at 63 s, leaves Lifeguard no "
        "false positives. In two runs of the paper's 120 s, Lifeguard leaves 9 % of SWIM's, and "
        "LHA-Suspicion 1.1 % (`--configs lha-probe lha-suspicion lifeguard -C 32 -D 16384 "
        "-I 64 1024 --only interval`). So few runs can't determine these percentages, because a "
        "single false positive that propagates is counted at about a hundred members. LHA-Probe "
        "hardly helps, perhaps because blocks of 16 s outlast its longest probe. To reproduce "
        "table VII, pass several values: `--alpha 2 4 5 --beta 2 4 6 --configs lifeguard`."
    )


def _false_positives(options: Namespace, runs: Runs, setups: list[Setup]) -> Iterator[str]:
    totals: dict[Setup, list[int]] = {}
    by_slow = []
    for setup in setups:
        sums = [_intervals(options, runs, setup, slow) for slow in options.slow]
        totals[setup] = [sum(column) for column in zip(*sums, strict=True)]
        by_slow.append((setup.name, *(f"{false} / {healthy}" for false, healthy, _ in sums)))
    rows = []
    for setup, counts in totals.items():
        published = FALSE_POSITIVES[setup.config] if setup.is_published else [None] * 3
        columns = zip(counts, totals[setups[0]], published, (0.5, 0.5, 0.1), strict=True)
        shares = [
            beside(100 * count / base, theirs, tolerance) if base else "undecided: SWIM has none"
            for count, base, theirs, tolerance in columns
        ]
        rows.append((setup.name, *counts[:2], *shares))
    yield "## False positives and load (tables IV and VI)"
    yield (
        "FP: failure events about healthy members; FP-: those at healthy members. Agreement: "
        "shares of SWIM's false positives within half of the published share, messages within 10 "
        "%."
    )
    yield table(("configuration", "FP", "FP-", "FP %", "FP- %", "messages %"), rows)
    yield "FP / FP- by the number of slow members, as in figures 2 and 3:"
    yield table(("configuration", *(f"C = {slow}" for slow in options.slow)), by_slow)


def _intervals(options: Namespace, runs: Runs, setup: Setup, slow: int) -> list[int]:
    """Sum the results of all interval experiments with this number of slow members."""
    results = []
    for periods in product(options.blocked, options.normal):
        arguments = setup, slow, *periods, options.seconds
        results += runs.trials(options.trials, interval, *arguments, batch=1)
    return [sum(column) for column in zip(*results, strict=True)]


def _latencies(options: Namespace, runs: Runs, setups: list[Setup]) -> Iterator[str]:
    found = {setup: _quantiles(options, runs, setup) for setup in setups}
    rows, shares = [], []
    for setup, (samples, times) in found.items():
        published = LATENCIES[setup.config] if setup.is_published else [None] * 6
        cells = [
            "too few" if ours is None else beside(ours, theirs, tolerance)
            for ours, theirs, tolerance in zip(
                times, published, [*QUANTILES.values()] * 2, strict=True
            )
        ]
        rows.append((setup.name, samples, *cells))
        pairs = zip(times, found[setups[0]][1], strict=True)
        cells = [f"{100 * ours / base:.1f}" if ours and base else "too few" for ours, base in pairs]
        shares.append((setup.name, *cells))
    yield "## Detection of slow members (table V)"
    yield (
        f"Seconds from the start of one block of {options.threshold} ms, with twice as many runs. "
        "Agreement: medians within 5 %, the other quantiles within 20 %."
    )
    tails = ("99 %", "99.9 %")
    head = ("first detection, median", *tails, "full dissemination, median", *tails)
    yield table(("configuration", "samples", *head), rows)
    if (options.alpha, options.beta) != ([ALPHA], [BETA]):
        yield "The same in percent of SWIM, as in table VII:"
        yield table(("configuration", *head), shares)


def _quantiles(options: Namespace, runs: Runs, setup: Setup) -> tuple[int, list[float | None]]:
    """Return the number of detections, and the columns of table V; None for too few samples."""
    first: list[float] = []
    full: list[float] = []
    for slow in options.slow:
        arguments = setup, slow, options.threshold
        for detected, spread in runs.trials(2 * options.trials, threshold, *arguments, batch=1):
            first += detected
            full += spread
    return len(first), [
        quantile(times, share) if len(times) * (1 - share) >= 1 else None
        for times, share in product((first, full), QUANTILES)
    ]
