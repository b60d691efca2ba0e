"""Checks whether the declared memory usage of the containers fits their limits and their nodes."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.checks.context import Context, Observations
from simswarm.audits.experiments.kinds import Baseline, Crash, MemoryTest, Patch, Release
from simswarm.audits.experiments.observation import Observation
from simswarm.audits.experiments.oom_kills import OomKill
from simswarm.audits.experiments.planning import CAPACITY_SEEDS
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import Weakness
from simswarm.audits.services.memory_usage import find_known_node_sizes, get_peak_memory
from simswarm.audits.services.profiles import Profile
from simswarm.docker.units import format_size
from simswarm.scenario.model.images import MemoryLeak


def may_run_out_of_memory(setup: Setup) -> bool:
    """Return True if a container may exceed its limit, or the containers may fill a node."""
    scenario = setup.audit_input.scenario
    return _may_fill_node(setup) or any(
        0 < profile.spec.task.limits.memory_bytes < get_peak_memory(scenario, profile.spec)
        for profile in setup.profiles.values()
    )


def _may_fill_node(setup: Setup) -> bool:
    """Return True unless each node of known size could hold all tasks that may run on it."""
    scenario = setup.audit_input.scenario

    def compute_worst_usage(profile: Profile) -> int:
        tasks = profile.tasks if profile.is_replicated else 1
        overlap = 2 if profile.safety.starts_first else 1
        return tasks * overlap * get_peak_memory(scenario, profile.spec)

    profiles = setup.profiles.values()
    return any(
        size < sum(compute_worst_usage(profile) for profile in profiles if node in profile.nodes)
        for node, size in find_known_node_sizes(setup.audit_input).items()
    )


def list_memory_tests(setup: Setup, fault_free: Observation) -> Iterator[MemoryTest]:
    """Yield the experiments that concentrate tasks on fewer nodes, if the stack fits without them.

    Every node fails with several seeds, because the scheduler ignores the memory that is in use.
    """
    if not fault_free.has_begun or not _may_fill_node(setup):
        return
    if len(setup.nodes) > 1:
        for seed in CAPACITY_SEEDS:
            yield from (MemoryTest(Crash((node,), seed=seed)) for node in setup.nodes)
        yield MemoryTest(Patch())
    for name, profile in setup.profiles.items():
        if profile.safety.starts_first and get_peak_memory(
            setup.audit_input.scenario, profile.spec
        ):
            yield MemoryTest(Release(name, "good"))


def describe_masked_memory_tests(setup: Setup, observations: Observations) -> Iterator[str]:
    """Yield a "not checked" line if kills without a fault can hide those that a fault causes."""
    fault_free = observations.get(MemoryTest())
    if fault_free is not None and fault_free.oom_kills and _may_fill_node(setup):
        killed = ", ".join(dict.fromkeys(kill.service for kill in fault_free.oom_kills))
        yield (
            "the memory usage after node failures, maintenance and deploys, since tasks of "
            f"{killed} are killed even without a fault"
        )


def check_memory(context: Context, test: MemoryTest) -> Iterator[tuple[str, Weakness]]:
    """Yield a (service name, weakness) pair for each service that the kernel has killed."""
    sizes = find_known_node_sizes(context.setup.audit_input)
    for kill in context.observation.oom_kills:
        if kill.is_at_limit or kill.node in sizes:
            yield kill.service, _report_kill(context, test, kill)


def _report_kill(context: Context, test: MemoryTest, kill: OomKill) -> Weakness:
    name = kill.service
    spec = context.setup.profiles[kill.service].spec
    used = format_size(kill.used)
    available = format_size(kill.available)
    assumptions: tuple[str, ...] = ()
    if isinstance(context.setup.audit_input.scenario.behaviour(spec).memory, MemoryLeak):
        assumptions = (f"the containers of {name} have run long enough to grow to {used}",)
    if kill.is_at_limit:
        message = f"{name} is killed for exceeding its memory limit"
        cause = f"it uses {used}, and its limit is {available}"
    else:
        moment = _describe_fault(test) if context.observation.has_begun else "even without a fault"
        message = f"{name} is killed on {kill.node} for lack of memory {moment}"
        cause = (
            f"the tasks on {kill.node} need {format_size(kill.needed)} of its {available}; "
            "Swarm counts only reserved memory"
        )
        if kill.used > kill.available:
            cause = f"it uses {used}, and {kill.node} has {available}"
    expectation = {"name": f"{name} is never killed", "always": f"services['{name}'].killed == 0"}
    keys = ("deploy", "resources")
    return Weakness(
        "out-of-memory",
        message,
        cause,
        keys,
        assumptions=assumptions,
        expectation=expectation,
        subjects=("its limit" if kill.is_at_limit else "the memory of its node",),
    )


def _describe_fault(test: MemoryTest) -> str:
    match test.fault:
        case Baseline():
            return "even without a fault"
        case Crash() as crash:
            return f"after {crash.description} fails"
        case Patch():
            return "during rolling maintenance"
        case Release(service):
            return f"while a deploy starts a new task of {service}"


def advise_on_memory(setup: Setup, profile: Profile) -> str:
    """Return advice for a service that is killed for lack of memory.

    There is no override: reservations that don't fit would leave tasks pending, and a limit is
    there on purpose.
    """
    scenario = setup.audit_input.scenario
    peak = get_peak_memory(scenario, profile.spec)
    if 0 < profile.spec.task.limits.memory_bytes < peak:
        return f"raise resources.limits.memory above {format_size(peak)}, or use less memory"
    return (
        f"reserve the memory that each service uses ({format_size(peak)} for {profile.name}), "
        "and add memory or a node if the tasks then don't fit"
    )
