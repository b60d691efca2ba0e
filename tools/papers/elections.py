"""The time without a leader: figure 16 of the Raft paper, and its reproduction in Raft Refloated.

`simswarm.raft` casts and counts the votes. The experiment runs the election timers itself, because
the papers draw them from any range, and Swarm from whole ticks between T and 2T.
"""

from __future__ import annotations

from argparse import ArgumentParser, ArgumentTypeError, Namespace
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from math import inf
from random import Random
from statistics import fmean
from typing import NamedTuple

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import RaftConfig, RawNode
from simswarm.swarm.raft.messages import (
    Entry,
    HardState,
    RaftMessage,
    RequestVote,
    RequestVoteReply,
)
from simswarm.swarm.raft.ready import Role
from simswarm.worlds.sim.kernel import SimEnvironment
from tools.papers.experiment import Runs, at_least, beside, quantile, table

Range = tuple[int, int]
"""Milliseconds."""
GIVE_UP = 5000
"""The number of timeouts after which an election is abandoned."""
EQUAL_TRIALS = 100
"""The paper's number of trials for a timeout without a range."""
SHARES = (0.1, 0.5, 0.9)


class Setup(NamedTuple):
    """The parameters of an election, apart from the followers' timeout. Times are in ms."""

    servers: int
    failed: int
    eligible: int
    delay: float
    deviation: float
    write: float
    jitter: float = 0.0
    candidate: Range | None = None
    backoff: bool = False
    as_ocaml_raft: bool = False
    """Follow the simulator of Raft Refloated where it differs from the Raft paper: a candidate
    refuses the request that makes it step down, and nobody votes for a server that isn't eligible.
    Stepping down restarts the timer, and the time ends when a candidate has won.
    A candidate backs off if half of the others reject it, and only until it steps down.
    One more server is eligible than `eligible` says, because it counts them from 0."""


class Election:
    """An election among followers that all received their last heartbeat at time 0."""

    def __init__(self, setup: Setup, timeout: Range, seed: int) -> None:
        self._setup, self._timeout = setup, timeout
        self._random, self._env = Random(f"{timeout} {seed}"), SimEnvironment()
        self._lateness = Random(f"lateness {timeout} {seed}")
        self._nodes: dict[int, RawNode] = {}
        self._deadlines: dict[int, int] = {}
        self._rejections: Counter[tuple[int, int]] = Counter()
        self._backoff: Counter[int] = Counter()
        self._has_leader = False
        members, entropy = tuple(range(1, setup.servers + 1)), Entropy(seed)
        for id in members[: setup.servers - setup.failed]:
            config = RaftConfig(id, members, check_quorum=False)
            log = [Entry(1, 1, b"")] if id <= setup.eligible or setup.as_ocaml_raft else []
            self._nodes[id] = RawNode(config, entropy, hard_state=HardState(1, 0, 0), entries=log)
            self._reset_timer(id)

    def run(self) -> float | None:
        """Return the ms from the crash until a leader is heard; None if that takes too long."""
        end = GIVE_UP * self._timeout[1] * MILLISECOND
        while not self._has_leader and self._env.now < end:
            self._env.step()
        crash = self._random.uniform(0, self._timeout[0] / 2)  # within one heartbeat interval
        heartbeat = 0.0 if self._setup.as_ocaml_raft else self._setup.delay
        return self._env.now / MILLISECOND + heartbeat - crash if self._has_leader else None

    def _reset_timer(self, id: int) -> None:
        low, high = self._timeout
        if self._nodes[id].raft.role is Role.CANDIDATE:
            low, high = self._setup.candidate or self._timeout
            low, high = low << self._backoff[id], high << self._backoff[id]
        timeout = self._random.uniform(low, high) + self._lateness.uniform(0, self._setup.jitter)
        self._deadlines[id] = self._env.now + round(timeout * MILLISECOND)
        self._env.call_at(self._deadlines[id], self._on_timer, id)

    def _on_timer(self, id: int) -> None:
        if self._env.now == self._deadlines[id]:
            self._nodes[id].campaign()
            self._reset_timer(id)
            self._send(id)

    def _deliver(self, message: RaftMessage) -> None:
        id, node = message.target, self._nodes[message.target]
        was_candidate, term = node.raft.vote == id, node.raft.term
        setup = self._setup
        is_refused = was_candidate or message.source > setup.eligible + 1
        if setup.as_ocaml_raft and isinstance(message, RequestVote) and is_refused:
            message = replace(message, last_index=0, last_term=0)  # Every log is longer.
        node.step(message)
        if setup.backoff and isinstance(message, RequestVoteReply) and not message.granted:
            enough = setup.servers // 2 + (not setup.as_ocaml_raft)
            self._rejections[id, message.term] += 1
            self._backoff[id] += self._rejections[id, message.term] == enough
        self._has_leader = node.raft.role is Role.LEADER
        if setup.as_ocaml_raft and node.raft.role is Role.FOLLOWER:
            self._backoff[id] = 0
        if setup.as_ocaml_raft and was_candidate and node.raft.term > term:
            self._reset_timer(id)
        self._send(id)

    def _send(self, id: int) -> None:
        for outgoing in self._nodes[id].ready().messages:
            message, delay = outgoing.message, -1.0
            while delay < 0:
                delay = self._random.gauss(self._setup.delay, self._setup.deviation)
            if type(message) is RequestVoteReply and message.granted:
                self._reset_timer(id)
                delay += self._setup.write
            # With few eligible servers a shorter log alone wouldn't keep the others from winning.
            may_win = message.target <= self._setup.eligible or self._setup.as_ocaml_raft
            if message.target in self._nodes and (type(message) is not RequestVoteReply or may_win):
                self._env.call_in(round(delay * MILLISECOND), self._deliver, message)


def downtime(setup: Setup, timeout: Range, seed: int) -> float | None:
    """Run one election."""
    return Election(setup, timeout, seed).run()


def _range(text: str) -> Range:
    low, _, high = text.partition("-")
    if not (low.isdigit() and high.isdigit() and 0 < int(low) <= int(high)):
        raise ArgumentTypeError(f"expected milliseconds such as 150-300, found '{text}'")
    return int(low), int(high)


@dataclass(frozen=True)
class Paper:
    """A published experiment."""

    title: str
    note: str
    setup: Setup
    published: Mapping[Range, tuple[float | None, ...]]
    """By timeout: the quantiles of `SHARES`, and the mean."""

    def add_options(self, parser: ArgumentParser) -> None:
        """Add the paper's parameters."""
        add = parser.add_argument
        add(
            "--timeouts",
            type=_range,
            nargs="+",
            default=list(self.published),
            help="election timeout ranges in ms, such as 150-300",
        )
        add("--servers", type=at_least(3), help="the size of the group")
        add("--failed", type=at_least(0), help="servers that are down")
        add("--eligible", type=at_least(1), help="number of servers whose logs allow them to win")
        add("--delay", type=float, help="mean one-way delay in ms, normally distributed")
        add("--deviation", type=float, help="standard deviation of the delay in ms")
        add("--write", type=float, help="ms to store a vote")
        add("--jitter", type=float, help="timers fire up to this many ms late")
        add("--candidate", type=_range, help="another timeout for candidates, such as 23-46")
        add(
            "--backoff",
            action="store_true",
            help="double a candidate's timeout when it is rejected",
        )
        add("--trials", type=at_least(1), default=1000, help="elections for each timeout")
        parser.set_defaults(**self.setup._asdict())

    def report(self, options: Namespace, runs: Runs) -> Iterator[str]:
        """Yield the paragraphs of the page."""
        setup = Setup(*(getattr(options, name) for name in Setup._fields))
        times = setup.delay, setup.deviation, setup.write, setup.jitter
        if 2 * setup.failed >= setup.servers or not all(0 <= time < inf for time in times):
            raise InvalidSpec("a majority of the servers must be up, and no time may be negative")
        rows = [self._row(setup, timeout, options.trials, runs) for timeout in options.timeouts]
        late = f", timers up to {setup.jitter} ms late" if setup.jitter else ""
        yield f"# {self.title}"
        yield (
            f"Milliseconds without a leader, with `simswarm.raft`: {setup.servers} servers, "
            f"{setup.failed} down, {setup.eligible} eligible; one-way delay {setup.delay} ± "
            f"{setup.deviation} ms, {setup.write} ms to store a vote{late}. {self.note}"
        )
        yield "Published values are in brackets. Agreement: within 15 %."
        yield table(("timeout", "trials", "10 %", "median", "90 %", "mean", "99 %", "worst"), rows)

    def _row(self, setup: Setup, timeout: Range, trials: int, runs: Runs) -> list[object]:
        low, high = timeout
        count = min(trials, EQUAL_TRIALS) if low == high else trials
        if runs.trials(1, downtime, setup, timeout) == [None]:
            count = 1  # The others would take as long.
        times = runs.trials(count, downtime, setup, timeout)
        published = (setup == self.setup and self.published.get(timeout)) or [None] * 4
        if None in times:
            text = f"no leader within {GIVE_UP:,} timeouts in {times.count(None)} trials"
            median = f"({published[1]:,}) **differs**" if published[1] else ""
            return [f"{low}-{high}", count, text, median, *[""] * 4]
        ours = [*(quantile(times, share) for share in SHARES), fmean(times)]
        cells = [beside(own, theirs, 0.15) for own, theirs in zip(ours, published, strict=True)]
        return [f"{low}-{high}", count, *cells, round(quantile(times, 0.99)), round(max(times))]


RAFT = Paper(
    "Raft: figure 16",
    "The time ends when the new leader's first heartbeat arrives. The default delay and write are "
    "fitted to this figure, and the narrow ranges and 12-24 depend on them. They add up to "
    "a broadcast time of 11 ms; the paper says about 15, but its fastest trials (85 ms, of which "
    "75 are waiting) leave less. Without a range the vote "
    "is split until the timers have drifted apart. The paper doesn't say how exact they were; the "
    "default is Linux's timer slack, which isn't fitted.",
    Setup(servers=5, failed=1, eligible=2, delay=2.25, deviation=1.0, write=6.5, jitter=0.05),
    {
        (150, 150): (19_800, 40_800, 84_100, 54_000),
        (150, 151): (435, 1198, 3125, 1534),
        (150, 155): (120, 288, 610, 346),
        (150, 175): (107, 142, 292, 164),
        (150, 200): (111, 147, 194, 157),
        (150, 300): (125, 172, 245, 181),
        (12, 24): (None, None, None, 35),
    },
)
REFLOATED = Paper(
    "Raft Refloated: elections",
    "The defaults are those of the authors' simulator (ocaml-raft), and so are two rules that the "
    "Raft paper doesn't have: a candidate refuses the request that makes it step down, and nobody "
    "votes for a server that isn't eligible. It counts servers from 0, so that one more is "
    "eligible than its parameter says; the same holds here. Its variants "
    "are `--candidate 23-46`, `--backoff`, both, and `--eligible`.",
    Setup(servers=5, failed=0, eligible=3, delay=5.0, deviation=3.0, write=0.0, as_ocaml_raft=True),
    {
        (12, 24): (17, 28, 64, 36.1),
        (25, 50): (26, 34, 65, 40.0),
        (50, 100): (43, 57, 75, 60.8),
        (100, 200): (78, 106, 139, 108.5),
        (150, 151): (745, 1780, 4031, 2117),
        (150, 155): (147, 460, 1055, 566.8),
        (150, 175): (97, 131, 269, 154.2),
        (150, 200): (101, 132, 167, 138.0),
        (150, 300): (111, 150, 194, 152.2),
    },
)
