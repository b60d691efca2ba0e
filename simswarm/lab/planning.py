"""Generates fault plans for users' nodes: those of `simswarm hunt`, adapted to another cluster.

Not here: the random choice of faults (`hunt/raft/draw.py`).
"""

from __future__ import annotations

from math import ceil
from operator import attrgetter
from pathlib import Path
from textwrap import dedent
from typing import Any, NamedTuple

import msgspec

from simswarm.hunt.planfile import in_words, read
from simswarm.hunt.raft.chooser import PlanChooser
from simswarm.hunt.raft.draw import plan_of
from simswarm.hunt.raft.plan import (
    ANY,
    BadClock,
    BadDisk,
    Crash,
    CrashOnEvent,
    Fault,
    Isolate,
    Late,
    Link,
    Partition,
    Pause,
    Plan,
    PowerLoss,
    Replay,
    Reset,
    Slow,
    raft_id,
)
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.hosting import MAX_ELECTION_TIMEOUT
from simswarm.lab.sequences import SEQUENCES, SEQUENCES_FOR_ONE
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace

MIXED_PLANS = 4
"""Number of seeds with a random mix of faults after each round of `SEQUENCES`."""
ELECTION_TICKS = 4
BUSY_CLIENTS, COMMANDS_PER_TIMEOUT = 6, 40
"""The clients of a run with many commands, and their usual commands in one election timeout."""
CALM_TIMEOUTS = 2
"""Election timeouts before each further round of faults in such a run."""
TIMEOUT_RANGE = (2 * ELECTION_TICKS, 60_000)
"""The lowest and highest value of `max_election_timeout`, in milliseconds."""
FAULTS = (
    *(Crash, CrashOnEvent, PowerLoss, Pause, Partition, Isolate, Link),
    *(BadDisk, BadClock, Slow, Late, Reset, Replay),
)
"""Faults that work with any node."""
_TIMES = frozenset(("at", "span", "down", "latency", "jitter", "slow", "step", "lateness", "delay"))


class PlanOptions(NamedTuple):
    """Settings of generated plans."""

    members: int = 3
    profile: str = "swarm"
    max_election_timeout: int = MAX_ELECTION_TIMEOUT
    """Milliseconds."""
    stable_leader: bool = False
    """True if a leader must also stay while isolated members keep campaigning: Raft needs more than
    its paper's section 5 for that (PreVote, CheckQuorum)."""
    assumes: Assumes = Assumes()
    clients: Clients = Clients()


def plan_for_seed(seed: int, options: PlanOptions) -> Plan:
    """Return the plan that belongs to a seed."""
    return tailored(_draw(seed, options), options)


def tailored(plan: Plan, options: PlanOptions) -> Plan:
    """Adapt a plan to the user's assumptions and clients."""
    if options.clients.commands:
        plan = _busy(plan, options.clients.commands, options)
    return options.assumes.restrict(options.clients.restrict(plan))


def _busy(plan: Plan, commands: int, options: PlanOptions) -> Plan:
    """Let clients send about this many commands, during the faults of several plans in a row."""
    timeout, entropy = plan.max_election_timeout, Entropy(plan.seed, "/rounds")
    length = max(plan.fault_phase, timeout + timeout * commands // COMMANDS_PER_TIMEOUT)
    faults, start = list(plan.faults), plan.fault_phase + CALM_TIMEOUTS * timeout
    while start < length:
        later = postponed(_draw(entropy.integer(0, 1 << 32), options), start)
        # a member that loses its disk never returns, and a majority must remain
        faults += [one for one in later.faults if getattr(one, "lose", "") != "disk"]
        start = later.fault_phase + CALM_TIMEOUTS * timeout
    return replace(
        plan,
        faults=tuple(sorted((one for one in faults if one.at < length), key=attrgetter("at"))),
        fault_phase=length,
        clients=BUSY_CLIENTS,
        keys=3,
        # clients spend most of their time waiting for answers
        think=min(max(1, BUSY_CLIENTS * length // (4 * commands)), timeout),
    )


def _draw(seed: int, options: PlanOptions) -> Plan:
    plan = fit(plan_of(seed, options.profile), options)
    sequences = SEQUENCES if options.members > 1 else SEQUENCES_FOR_ONE
    turn = seed % (len(sequences) + MIXED_PLANS)
    if options.profile != "swarm":
        return _with_core_in_turn(plan, seed)
    if turn >= len(sequences):
        return plan
    return sequences[turn](PlanChooser(Entropy(seed, "/lab").integer, plan))


def _with_core_in_turn(plan: Plan, seed: int) -> Plan:
    """Heal only a majority for every second seed, and the next majority each time. Then a few seeds
    in a row are sure to find a group that depends on one member."""
    turn, heals_all = divmod(seed, 2)
    return replace(plan, core=0 if heals_all else plan.majority, core_first=turn % plan.members)


def postponed(plan: Plan, delay: int) -> Plan:
    """Return the plan with at least one client, and its faults later by `delay` milliseconds."""
    return replace(
        plan,
        clients=max(1, plan.clients),
        fault_phase=plan.fault_phase + delay,
        faults=tuple(replace(fault, at=fault.at + delay) for fault in plan.faults),
    )


def without_faults(plan: Plan) -> Plan:
    """Return a plan in which the same group and clients have only to begin their work."""
    return replace(plan, faults=(), fault_phase=0, network="perfect", core=0, stable=False)


def fit(plan: Plan, options: PlanOptions) -> Plan:
    """Adapt a plan to these options: scale its times with the election timeout, move faults on
    missing members to others, and drop faults that only simswarm's own Raft supports."""
    members = options.members
    lowest, highest = TIMEOUT_RANGE
    if not lowest <= options.max_election_timeout <= highest:
        rule = f"the longest election timeout is from {lowest} to {highest:,} ms"
        raise InvalidSpec(f"lab: {rule}, found {options.max_election_timeout}")
    known = tuple(f"m{number}" for number in range(1, members + 1))
    others = {name: known[raft_id(name) % members] for name in plan.machines[members:]}
    scale = options.max_election_timeout, plan.max_election_timeout
    fitted = [_fitted(fault, others, scale, members) for fault in plan.faults]
    outside = "cut" if plan.outside == "deaf" and not options.stable_leader else plan.outside
    return _with_election_timeout(
        Plan(
            seed=plan.seed,
            members=members,
            transport=plan.transport,
            network=plan.network,
            fault_phase=plan.fault_phase
            * options.max_election_timeout
            // plan.max_election_timeout,
            clients=plan.clients,
            think=max(1, plan.think * options.max_election_timeout // plan.max_election_timeout),
            keys=plan.keys,
            retry=plan.retry,
            core=members // 2 + 1 if plan.core else 0,
            core_first=plan.core_first % members,
            outside=outside,
            stable=plan.stable and options.stable_leader,
            faults=tuple(fault for fault in fitted if fault is not None),
        ),
        options.max_election_timeout,
    )


def _with_election_timeout(plan: Plan, max_election_timeout: int) -> Plan:
    """Return the plan with this longest election timeout, in milliseconds, rounded up to whole
    ticks."""
    tick = ceil(max_election_timeout / (2 * ELECTION_TICKS))
    return replace(plan, tick=tick, election_ticks=ELECTION_TICKS, pre_vote=False)


def _fitted(
    fault: Fault, others: dict[str, str], scale: tuple[int, int], members: int
) -> Fault | None:
    """Adapt a fault: replace missing members (`others`: old → new name), and scale its times by
    the fraction `scale`. None: the lab lacks this fault, or it would have no effect."""
    if not isinstance(fault, FAULTS):
        return None
    changes: dict[str, Any] = {}
    for field in msgspec.structs.fields(fault):
        value = getattr(fault, field.name)
        if field.name in _TIMES:
            changes[field.name] = value * scale[0] // scale[1]
        elif isinstance(value, str):
            changes[field.name] = others.get(value, value)
        elif isinstance(value, tuple):
            changes[field.name] = _renamed(value, others, {})
    if isinstance(fault, Link):
        changes["drop"] = ()
    elif isinstance(fault, Replay):
        changes["message"] = ANY
    elif isinstance(fault, Isolate):
        changes["company"] = min(fault.company, members - 1)
    moved: Fault = replace(fault, **changes)
    return None if isinstance(moved, Partition) and not all(moved.groups) else moved


def _renamed(names: tuple[Any, ...], others: dict[str, str], used: dict[str, None]) -> Any:
    """Replace names in nested tuples, and keep each name once."""
    kept: list[Any] = []
    for name in names:
        if isinstance(name, tuple):
            kept.append(_renamed(name, others, used))
        elif not isinstance(name, str):
            kept.append(name)
        elif (found := others.get(name, name)) not in used:
            used[found] = None
            kept.append(found)
    return tuple(kept)


def read_plan(source: str | Path) -> Plan:
    """Read a plan from a scenario with `x-hunt`: a file, or its text, which may be indented.

    Raises:
        ScenarioErrors: the scenario is wrong; every error has its line and column.
        InvalidSpec: it has a fault that only simswarm's own Raft supports.
    """
    plan = read(dedent(source) if isinstance(source, str) else source).plan
    for fault in plan.faults:
        if not isinstance(fault, FAULTS):
            raise InvalidSpec(f"lab: only simswarm's own Raft supports {in_words(fault, plan)}")
    return plan
