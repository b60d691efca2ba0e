"""Generates random fault plans, adapted to the cluster size and timeouts of a user's Raft.

The faults are chosen at random in `hunt/raft/draw.py`.
"""

from __future__ import annotations

from math import ceil
from operator import attrgetter
from pathlib import Path
from textwrap import dedent
from typing import Any, NamedTuple

import msgspec

from simswarm.hunt.planfile import format_fault, read
from simswarm.hunt.raft.chooser import PlanChooser
from simswarm.hunt.raft.draw import generate_sparse_plan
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
from simswarm.lab.arguments import LabError
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.hosting import MAX_ELECTION_TIMEOUT
from simswarm.lab.sequences import SEQUENCES, SINGLE_MEMBER_SEQUENCES
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.values import replace

MIXED_PLANS = 4
"""Number of seeds with a random mix of faults after each round of `SEQUENCES`."""
ELECTION_TICKS = 4
BUSY_CLIENTS = 6
"""The number of clients in a high-load run."""
COMMANDS_PER_TIMEOUT = 40
"""Their typical throughput per election timeout."""
FAULT_FREE_TIMEOUTS = 2
"""The pause between two rounds of faults in a long run, in election timeouts."""
TIMEOUT_RANGE = (2 * ELECTION_TICKS, 60_000)
"""The lowest and highest value of `max_election_timeout`, in milliseconds."""
FAULTS = (
    Crash, CrashOnEvent, PowerLoss, Pause, Partition, Isolate, Link,
    BadDisk, BadClock, Slow, Late, Reset, Replay,
)  # fmt: skip
"""Faults that work with any node."""
_TIMES = frozenset(("at", "span", "down", "latency", "jitter", "slow", "step", "lateness", "delay"))


class PlanOptions(NamedTuple):
    """The settings for generating fault plans, such as the cluster size and the fault model."""

    members: int = 3
    profile: str = "swarm"
    max_election_timeout: int = MAX_ELECTION_TIMEOUT
    """The node's longest election timeout, in milliseconds."""
    stable_leader: bool = False
    """True if the leader must not be disrupted by isolated members that keep starting elections.
    Some plans also leave a member, possibly the leader, able to send but not to receive. Raft
    needs both PreVote and CheckQuorum to pass.
    """
    assumes: Assumes = Assumes()
    clients: Clients = Clients()


def generate_plan_for_seed(seed: int, options: PlanOptions) -> Plan:
    """Generate a fault plan deterministically from a random seed."""
    plan = _draw_plan(seed, options)
    if options.clients.commands:
        plan = _extend_workload(plan, options.clients.commands, options)
    return options.assumes.restrict(options.clients.restrict(plan))


def _extend_workload(plan: Plan, commands: int, options: PlanOptions) -> Plan:
    """Extend a fault plan with more faults, until clients send about `commands` commands."""
    timeout = plan.max_election_timeout
    entropy = Entropy(plan.seed, "/rounds")
    length = max(plan.fault_phase, timeout + timeout * commands // COMMANDS_PER_TIMEOUT)
    faults = list(plan.faults)
    start = plan.fault_phase + FAULT_FREE_TIMEOUTS * timeout
    while start < length:
        later = postpone_faults(_draw_plan(entropy.integer(0, 1 << 32), options), start)
        # a member that loses its disk never returns, and a majority must remain
        faults += [fault for fault in later.faults if getattr(fault, "lose", "") != "disk"]
        start = later.fault_phase + FAULT_FREE_TIMEOUTS * timeout
    return replace(
        plan,
        faults=tuple(
            sorted((fault for fault in faults if fault.at < length), key=attrgetter("at"))
        ),
        fault_phase=length,
        clients=BUSY_CLIENTS,
        keys=3,
        # clients spend most of their time waiting for responses
        think=min(max(1, BUSY_CLIENTS * length // (4 * commands)), timeout),
    )


def _draw_plan(seed: int, options: PlanOptions) -> Plan:
    plan = fit(generate_sparse_plan(seed, options.profile), options)
    sequences = SEQUENCES if options.members > 1 else SINGLE_MEMBER_SEQUENCES
    turn = seed % (len(sequences) + MIXED_PLANS)
    if options.profile != "swarm":
        return _choose_healed_members(plan, seed)
    if turn >= len(sequences):
        return plan
    return sequences[turn](PlanChooser(Entropy(seed, "/lab").integer, plan))


def _choose_healed_members(plan: Plan, seed: int) -> Plan:
    """Choose the members to heal: all for odd seeds, and a rotating majority for even seeds.

    A few consecutive seeds therefore expose any single point of failure.
    """
    turn, heals_all = divmod(seed, 2)
    return replace(plan, core=0 if heals_all else plan.majority, core_first=turn % plan.members)


def postpone_faults(plan: Plan, delay: int) -> Plan:
    """Return the plan with its faults delayed by `delay` milliseconds, and at least one client."""
    return replace(
        plan,
        clients=max(1, plan.clients),
        fault_phase=plan.fault_phase + delay,
        faults=tuple(replace(fault, at=fault.at + delay) for fault in plan.faults),
    )


def remove_faults(plan: Plan) -> Plan:
    """Return a fault-free plan with the same members and clients."""
    return replace(plan, faults=(), fault_phase=0, network="perfect", core=0, stable=False)


def fit(plan: Plan, options: PlanOptions) -> Plan:
    """Adapt a plan to the node's cluster size and election timeout.

    Times are scaled, faults on nonexistent members are reassigned, and faults that only simswarm's
    own Raft supports are dropped.
    """
    members = options.members
    lowest, highest = TIMEOUT_RANGE
    if not lowest <= options.max_election_timeout <= highest:
        rule = f"the maximum election timeout must be between {lowest} and {highest:,} ms"
        raise LabError(f"{rule}, found {options.max_election_timeout}")
    known = tuple(f"m{number}" for number in range(1, members + 1))
    others = {name: known[raft_id(name) % members] for name in plan.machines[members:]}
    scale = options.max_election_timeout, plan.max_election_timeout
    fitted = [_adapt_fault(fault, others, scale, members) for fault in plan.faults]
    outside = "cut" if plan.outside == "deaf" and not options.stable_leader else plan.outside
    return Plan(
        seed=plan.seed,
        members=members,
        tick=ceil(options.max_election_timeout / (2 * ELECTION_TICKS)),
        election_ticks=ELECTION_TICKS,
        transport=plan.transport,
        network=plan.network,
        fault_phase=plan.fault_phase * options.max_election_timeout // plan.max_election_timeout,
        clients=plan.clients,
        think=max(1, plan.think * options.max_election_timeout // plan.max_election_timeout),
        keys=plan.keys,
        retry=plan.retry,
        core=members // 2 + 1 if plan.core else 0,
        core_first=plan.core_first % members,
        outside=outside,
        stable=plan.stable and options.stable_leader,
        faults=tuple(fault for fault in fitted if fault is not None),
    )


def _adapt_fault(
    fault: Fault, name_mapping: dict[str, str], time_scale: tuple[int, int], member_count: int
) -> Fault | None:
    """Return a copy of a fault with its node names remapped and its times scaled.

    Return None if the lab doesn't support the fault, or if it would have no effect.
    """
    if not isinstance(fault, FAULTS):
        return None
    changes: dict[str, Any] = {}
    for field in msgspec.structs.fields(fault):
        value = getattr(fault, field.name)
        if field.name in _TIMES:
            changes[field.name] = value * time_scale[0] // time_scale[1]
        elif isinstance(value, str):
            changes[field.name] = name_mapping.get(value, value)
        elif isinstance(value, tuple):
            changes[field.name] = _rename_members(value, name_mapping, {})
    if isinstance(fault, Link):
        changes["drop"] = ()
    elif isinstance(fault, Replay):
        changes["message"] = ANY
    elif isinstance(fault, Isolate):
        changes["company"] = min(fault.company, member_count - 1)
    moved: Fault = replace(fault, **changes)
    return None if isinstance(moved, Partition) and not all(moved.groups) else moved


def _rename_members(
    names: tuple[Any, ...], name_mapping: dict[str, str], used_names: dict[str, None]
) -> Any:
    """Apply `name_mapping` to the node names in nested tuples, and drop duplicate names."""
    kept: list[Any] = []
    for name in names:
        if isinstance(name, tuple):
            kept.append(_rename_members(name, name_mapping, used_names))
        elif (new_name := name_mapping.get(name, name)) not in used_names:
            used_names[new_name] = None
            kept.append(new_name)
    return tuple(kept)


def read_plan(source: str | Path) -> Plan:
    """Read a plan from a scenario with an `x-hunt` section, such as the one in a regression test.

    Args:
        source: The path of a scenario file, or the scenario's YAML, which may be indented.

    Returns:
        A plan that can be passed to `run_plan`.

    Raises:
        ScenarioErrors: The scenario is invalid. Each error has a line and column.
        InvalidSpec: The scenario has a fault that only simswarm's own Raft supports, such as one
            that selects messages by their type.
    """
    plan = read(dedent(source) if isinstance(source, str) else source).plan
    for fault in plan.faults:
        if not isinstance(fault, FAULTS):
            raise LabError(f"only simswarm's own Raft supports {format_fault(fault, plan)}")
        if alternative := _suggest_untyped_fault(fault):
            raise LabError(
                f"{format_fault(fault, plan)} would have no effect, because the lab can't "
                f"recognize the types of your node's messages; use `{alternative}` instead"
            )
    return plan


def _suggest_untyped_fault(fault: Fault) -> str | None:
    """Return a replacement for a fault's selection of message types, or None if it has none."""
    if isinstance(fault, Link) and fault.drop:
        return "loss: 50%"
    if isinstance(fault, Replay) and fault.message != ANY:
        return f"message: {ANY}"
    return None
