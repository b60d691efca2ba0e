"""Waiting times for suspicion, probes and exchanges of state, in groups of any size.

Logarithms are computed with integers and decimals, because floating-point functions differ between
platforms.

Source: hashicorp/memberlist v0.4.0 util.go (suspicionTimeout, pushPullScale), suspicion.go,
awareness.go, config.go (DefaultLANConfig); Lifeguard, IV.
"""

from __future__ import annotations

from decimal import Decimal
from functools import lru_cache

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value

PROBE_INTERVAL: Duration = SECOND
PROBE_TIMEOUT: Duration = 500 * MILLISECOND
"""The time after which a prober asks other members to probe, too."""
GOSSIP_INTERVAL: Duration = 200 * MILLISECOND
PUSH_PULL_INTERVAL: Duration = 30 * SECOND
DEAD_GOSSIP_TIME: Duration = 30 * SECOND
"""Dead members are still told that they are dead for this long, and then forgotten."""
MAX_HEALTH_SCORE = 7
NEVER: Instant = 1 << 63


class Tuning(Value, frozen=True):
    """The settings of the failure detector. The defaults are Docker's, which has no option for
    them."""

    suspicion_multiplier: int = 4
    """Lifeguard's alpha: the shortest suspicion, in probe intervals times log10(members)."""
    max_suspicion_multiplier: int = 6
    """Lifeguard's beta: the longest suspicion as a multiple of the shortest. 1: a fixed time."""
    max_health_score: int = MAX_HEALTH_SCORE
    """0: a member never doubts its own health."""
    buddy_system: bool = True
    """Tell a suspected member of the suspicion with every ping."""
    indirect_checks: int = 3
    """SWIM's k: the number of members that are asked to ping a silent one."""
    fan_out: int = 3
    """The number of members that get news of members at each tick. 0: it only rides on probes."""
    reconnects: bool = True
    """Keep trying to reach failed nodes. NetworkDB does that; memberlist alone doesn't."""
    confirmations: int | None = None
    """Lifeguard's K: the further accusers that make a suspicion shortest. None: alpha - 2."""
    probes_in_rounds: bool = True
    """Probe every member in turn (SWIM 4.3). False: a random one each time (SWIM 3.1)."""


DOCKER = Tuning()
WITHOUT_LIFEGUARD = Tuning(max_suspicion_multiplier=1, max_health_score=0, buddy_system=False)


def push_pull_interval(members: int) -> Duration:
    """Return the time between two exchanges of state with a random member."""
    return PUSH_PULL_INTERVAL * max(1, (members - 1).bit_length() - 4 if members > 1 else 1)


class Ticks:
    """A timer that goes off at a fixed interval, however long its work takes.

    It goes off once for each `arm`, so ticks at which there would be nothing to do cost nothing.
    """

    __slots__ = ("_first", "_interval", "next")

    def __init__(self, interval: Duration, first: Instant) -> None:
        self._interval, self._first = interval, first
        self.next = NEVER
        """The tick for which the timer is armed."""

    def arm(self, now: Instant) -> None:
        """Go off at the first tick after now, unless armed already."""
        if self.next == NEVER:
            since = now - self._first
            self.next = self._first if since < 0 else now + self._interval - since % self._interval

    def is_due(self, now: Instant) -> bool:
        """Return True, and disarm the timer, if its tick has come."""
        if now < self.next:
            return False
        self.next = NEVER
        return True


class Health:
    """A member's opinion of its own health: 0 is healthy, 7 the worst.

    An unhealthy member gives others more time to answer its probes (Lifeguard, IV.A).
    """

    __slots__ = ("_worst", "score")

    def __init__(self, worst: int = MAX_HEALTH_SCORE) -> None:
        self.score, self._worst = 0, worst

    def change(self, by: int) -> None:
        """Add to the score, within its limits."""
        self.score = min(max(self.score + by, 0), self._worst)

    @property
    def probe_interval(self) -> Duration:
        """The time that a probe may take."""
        return PROBE_INTERVAL * (self.score + 1)


class Suspicion:
    """The time that is left to a suspected member before it is declared dead.

    It starts with the longest time. Each further member that suspects it, too, makes it shorter
    (Lifeguard, IV.B).
    """

    __slots__ = ("_accusers", "_started", "_timeouts", "deadline")

    def __init__(self, accuser: str, members: int, now: Instant, tuning: Tuning) -> None:
        """`members`: the size of the group, with this member and the suspect."""
        self._timeouts = suspicion_timeouts(members, tuning)
        self._accusers = {accuser}
        self._started = now
        self.deadline = now + self._timeouts[0]

    def confirm(self, accuser: str) -> bool:
        """Count another accuser; False if it is known already, or if there are enough."""
        confirmations = len(self._accusers)
        if accuser in self._accusers or confirmations == len(self._timeouts):
            return False
        self._accusers.add(accuser)
        self.deadline = self._started + self._timeouts[confirmations]
        return True


@lru_cache(maxsize=1024)
def suspicion_timeouts(members: int, tuning: Tuning) -> tuple[Duration, ...]:
    """Return the length of a suspicion with 0, 1, 2 … confirmations; further ones don't count."""
    thousandths = max(1000, int(1000 * Decimal(members).log10()))
    shortest = tuning.suspicion_multiplier * thousandths * PROBE_INTERVAL // 1000
    longest = tuning.max_suspicion_multiplier * shortest
    expected = tuning.confirmations
    if expected is None:
        expected = tuning.suspicion_multiplier - 2
    if not 0 < expected <= members - 2 or longest == shortest:
        return (shortest,)
    timeouts = [longest]
    for confirmations in range(1, expected + 1):
        share = Decimal(confirmations + 1).ln() / Decimal(expected + 1).ln()
        timeout = int((longest - share * (longest - shortest)) // MILLISECOND) * MILLISECOND
        timeouts.append(max(timeout, shortest))
    return tuple(timeouts)
