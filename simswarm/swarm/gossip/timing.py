"""The gossip protocol's timeouts and intervals, some of which scale with the size of the group.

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
"""The time to wait for a direct ping's ack before sending indirect pings."""
GOSSIP_INTERVAL: Duration = 200 * MILLISECOND
PUSH_PULL_INTERVAL: Duration = 30 * SECOND
DEAD_GOSSIP_TIME: Duration = 30 * SECOND
"""The time for which dead members still receive gossip before they are removed."""
MAX_HEALTH_SCORE = 7
NEVER: Instant = 1 << 63


class Tuning(Value, frozen=True):
    """The settings of the failure detector. The defaults are the values hard-coded in Docker."""

    suspicion_multiplier: int = 4
    """Lifeguard's alpha: the minimum suspicion timeout, in probe intervals × log10(members)."""
    max_suspicion_multiplier: int = 6
    """Lifeguard's beta: the ratio of the maximum to the minimum suspicion timeout."""
    max_health_score: int = MAX_HEALTH_SCORE
    """The upper limit of the local health score; 0 disables local health awareness."""
    buddy_system: bool = True
    """If True, every ping of a suspected member also notifies it of the suspicion."""
    indirect_checks: int = 3
    """SWIM's k: the number of relays that are asked to ping an unresponsive member."""
    fan_out: int = 3
    """The number of members to gossip to per tick; with 0, updates only piggyback on probes."""
    reconnects: bool = True
    """If True, keep trying to reconnect to failed nodes, as NetworkDB does (memberlist doesn't)."""
    confirmations: int | None = None
    """Lifeguard's K: the confirmations that minimize the suspicion timeout. None means alpha - 2.
    """
    probes_in_rounds: bool = True
    """If True, probe members round-robin (SWIM 4.3); otherwise pick each at random (SWIM 3.1)."""


DOCKER = Tuning()
WITHOUT_LIFEGUARD = Tuning(max_suspicion_multiplier=1, max_health_score=0, buddy_system=False)


def compute_push_pull_interval(members: int) -> Duration:
    """Return the interval between push/pull state exchanges for a group of this size."""
    if members <= 32:
        return PUSH_PULL_INTERVAL
    # Above 32 members, each doubling of the group adds one interval (memberlist's pushPullScale).
    ceil_log2 = (members - 1).bit_length()
    return PUSH_PULL_INTERVAL * (ceil_log2 - 4)


class Ticker:
    """A periodic timer that fires at fixed intervals, like Go's `time.Ticker`.

    It fires once for each call of `arm`, so ticks without any work cost nothing.
    """

    __slots__ = ("_first", "_interval", "next")

    def __init__(self, interval: Duration, first: Instant) -> None:
        self._interval = interval
        self._first = first
        self.next = NEVER
        """The tick for which the timer is armed."""

    def arm(self, now: Instant) -> None:
        """Schedule the timer for the first tick after `now`, unless it is already armed."""
        if self.next == NEVER:
            since = now - self._first
            self.next = self._first if since < 0 else now + self._interval - since % self._interval

    def is_due(self, now: Instant) -> bool:
        """Return True, and disarm the timer, if its scheduled tick has been reached."""
        if now < self.next:
            return False
        self.next = NEVER
        return True


class Health:
    """A member's local health score: 0 is healthy, and 7 is the worst by default.

    An unhealthy member gives others more time to respond to its probes (Lifeguard, IV.A).
    """

    __slots__ = ("_worst", "score")

    def __init__(self, worst: int = MAX_HEALTH_SCORE) -> None:
        self.score = 0
        self._worst = worst

    def change(self, by: int) -> None:
        """Add `by` to the score, and clamp the result to the valid range."""
        self.score = min(max(self.score + by, 0), self._worst)

    @property
    def probe_interval(self) -> Duration:
        """The probe interval, scaled by the local health score."""
        return PROBE_INTERVAL * (self.score + 1)


class Suspicion:
    """The timer after which a suspected member is declared dead.

    It starts with the maximum timeout, which each independent confirmation of the suspicion
    shortens (Lifeguard, IV.B).
    """

    __slots__ = ("_accusers", "_started", "_timeouts", "deadline")

    def __init__(self, accuser: str, members: int, now: Instant, tuning: Tuning) -> None:
        """Start the timer. `members` is the group size, including this member and the suspect."""
        self._timeouts = compute_suspicion_timeouts(members, tuning)
        self._accusers = {accuser}
        self._started = now
        self.deadline = now + self._timeouts[0]

    def confirm(self, accuser: str) -> bool:
        """Count a confirmation; return False if it is a duplicate or no more are needed."""
        confirmations = len(self._accusers)
        if accuser in self._accusers or confirmations == len(self._timeouts):
            return False
        self._accusers.add(accuser)
        self.deadline = self._started + self._timeouts[confirmations]
        return True


@lru_cache(maxsize=1024)
def compute_suspicion_timeouts(members: int, tuning: Tuning) -> tuple[Duration, ...]:
    """Return the suspicion timeout after 0, 1, 2, … confirmations, down to the minimum."""
    thousandths = max(1000, int(1000 * Decimal(members).log10()))
    shortest = tuning.suspicion_multiplier * thousandths * PROBE_INTERVAL // 1000
    longest = tuning.max_suspicion_multiplier * shortest
    expected = tuning.confirmations
    if expected is None:
        expected = tuning.suspicion_multiplier - 2
    # Neither this member nor the suspect can confirm, so a small group uses the minimum at once.
    if not 0 < expected <= members - 2 or longest == shortest:
        return (shortest,)
    timeouts = [longest]
    for confirmations in range(1, expected + 1):
        share = Decimal(confirmations + 1).ln() / Decimal(expected + 1).ln()
        timeout = int((longest - share * (longest - shortest)) // MILLISECOND) * MILLISECOND
        timeouts.append(max(timeout, shortest))
    return tuple(timeouts)
