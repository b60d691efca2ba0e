"""Checks whether a service keeps its data, and is the only one to write it."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.checks.context import Context, list_node_assumptions
from simswarm.audits.checks.doubtful_pins import find_ambiguous_labels, has_assumed_task_count
from simswarm.audits.experiments.expectations import expect_data_kept
from simswarm.audits.experiments.kinds import (
    PARTITION_TIME,
    Crash,
    Partition,
    Patch,
    Release,
)
from simswarm.audits.experiments.observation import Effect
from simswarm.audits.experiments.weakness import (
    INDEFINITE,
    UPDATE_KEY,
    ServiceImpact,
    Weakness,
)
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import get_max_tasks_per_node
from simswarm.scenario.programs.separate_databases import has_separate_databases
from simswarm.scenario.programs.shared_directories import (
    find_directory_shared_by_replicas,
    find_directory_shared_by_services,
    find_directory_shared_in_failover,
)
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND


def check_data_safety(context: Context, profile: Profile, effect: Effect) -> Iterator[Weakness]:
    """Yield the weaknesses that lose or damage the data of a service."""
    name = profile.name
    storage = profile.storage
    is_deploy = context.experiment == Release(name, "good")
    if storage.is_volume_missing and is_deploy and effect.update == "completed":
        yield _report_missing_volume(profile)
    elif storage.lacks_hostname and is_deploy and effect.update == "completed":
        yield _report_missing_hostname(profile)
    # Such a server has a data mount only if it is declared to have `state: volume`.
    is_never_written = storage.data.is_in_memory and storage.has_data_mount
    if is_never_written and effect.has_lost_data:
        yield _report_missing_persistence(context, profile)
    is_always_lost = storage.is_volume_missing or storage.lacks_hostname or is_never_written
    # If every eligible node has a copy, a task that moves finds data, but also another writer.
    has_copy_everywhere = profile.is_replicated and 1 < profile.tasks == len(profile.nodes)
    if has_copy_everywhere and storage.local and name in effect.rivals:
        yield _report_doubled_up_replicas(context, profile)
    elif effect.has_lost_data and storage.local and not is_always_lost:
        yield _report_data_loss(context, profile)
    elif context.experiment == Patch() and (weakness := _check_first_start(context, profile)):
        yield weakness  # This experiment begins like the baseline, which yields no findings.
    if isinstance(context.experiment, Partition) and name in effect.rivals:
        yield _report_isolated_writer(context, profile)
    if isinstance(context.experiment, Crash | Patch):
        yield from _check_other_writers(context, profile, effect)
    if is_deploy and (weakness := _check_shared_directory(context, profile)):
        yield weakness
    elif is_deploy and _ran_separate_databases(context, profile, effect):
        yield _report_separate_databases(context, profile)
    elif is_deploy and effect.peak_tasks > profile.tasks == 1 and may_share_files(profile):
        cause = "with start-first, the new task starts while the old one still writes"
        if _has_only_local_data(profile) and len(profile.nodes) > 1:
            cause += "; the damage needs both on one node, which nothing prevents"
        yield Weakness(
            "two-writers",
            ServiceImpact("a deploy runs two tasks", name, "at once, which can damage its data"),
            cause,
            UPDATE_KEY,
            expectation={"always": f"services['{name}'].healthy <= 1"},
        )


def may_share_files(profile: Profile) -> bool:
    """Return True if two tasks of a service can open files that only one of them may use."""
    is_separated = _has_only_local_data(profile) and get_max_tasks_per_node(profile.spec) == 1
    return profile.storage.is_exclusive and not is_separated


def _has_only_local_data(profile: Profile) -> bool:
    directories = profile.storage.data.persistent
    return bool(directories) and all(entry.location.scope == "node" for entry in directories)


def _report_missing_volume(profile: Profile) -> Weakness:
    name = profile.name
    data = profile.storage.data
    message = f"{name} has no volume for its data, so it starts empty if its task is replaced"
    cause = "every deploy and restart creates a new container"
    if data.read_only_target:
        message = f"{name} can't write its data, because {data.read_only_target} is read-only"
        cause = "a server on a read-only mount fails to start, or keeps nothing"
    elif data.mounted and data.unmounted:
        used = data.unmounted[0].path
        mounted = data.mounted[0].path
        message = f"{name} can lose its data in {used}, since its volume is at {mounted}"
        cause = "the data is on no volume of the service, so each new task starts empty"
        if data.image.refuses_other_versions:  # PostgreSQL 18 detects a mount at its old path.
            cause += ", or refuses to start"
    expectation = _expect_same_container(name)
    assumptions: tuple[str, ...] = ()
    if data.image.needs_volume:
        assumptions = (
            "its state is not disposable; if it is, add to the top level of the stack file "
            "x-simswarm: {applications: {NAME: {state: none}}}",
        )
    return Weakness(
        "data-left-behind", message, cause, ("volumes",), INDEFINITE, assumptions, expectation
    )


def _report_missing_hostname(profile: Profile) -> Weakness:
    lack = "no fixed hostname"
    source = "the host name"
    if variable := profile.storage.changing_name_variable:
        lack = "no fixed node name"
        source = variable
    return Weakness(
        "data-left-behind",
        f"{profile.name} has {lack}, so it starts empty if its task is replaced",
        f"it names its data directory after {source}, which changes with every container",
        ("volumes",),
        assumptions=("no script or configuration file sets the server's node name",),
        expectation=_expect_same_container(profile.name),
    )


def _report_missing_persistence(context: Context, profile: Profile) -> Weakness:
    return Weakness(
        "data-left-behind",
        f"{profile.name} writes nothing to its volume, so it starts empty if it restarts",
        "its command turns persistence off",
        ("command",),
        expectation=expect_data_kept(context.setup, context.experiment, profile.name),
    )


def _expect_same_container(name: str) -> JsonObject:
    unchanged = f"services['{name}'].update_state != 'completed'"
    return {"name": f"{name} keeps its container", "always": unchanged}


def _report_isolated_writer(context: Context, profile: Profile) -> Weakness:
    directory = find_directory_shared_in_failover(profile.storage.data)
    assert directory is not None
    assumptions = (
        "the cut-off node still reaches the storage, and file locks don't stop the second task",
        *list_node_assumptions(context, profile),
    )
    if directory.location.is_assumed_shared:
        assumptions += ("the directory is on shared storage, as its name suggests",)
    return Weakness(
        "two-writers",
        ServiceImpact(
            "a partition can leave two tasks",
            profile.name,
            f"writing to {directory.location}",
        ),
        "Swarm replaces the task of a cut-off node, but that node keeps the old task running",
        ("volumes",),
        PARTITION_TIME / SECOND,
        assumptions,
        expect_data_kept(context.setup, context.experiment, profile.name),
        subjects=("a partition",),
    )


def _check_other_writers(context: Context, profile: Profile, effect: Effect) -> Iterator[Weakness]:
    """Yield a weakness for each other service whose server has used the same data directory."""
    for name in effect.rivals:
        other = context.setup.profiles.get(name)
        if other is None or other is profile:
            continue
        # Assumed labels may put services on one node that their constraints are meant to separate.
        own = profile.spec.task.placement
        others = other.spec.task.placement
        may_share_node = (
            context.is_cluster_known
            or not (own.constraints and others.constraints)
            or set(own.constraints) == set(others.constraints)
        )
        directory = find_directory_shared_by_services(
            profile.storage.data, other.storage.data, may_share_node=may_share_node
        )
        if directory is not None:
            names = " and ".join(sorted((profile.name, name)))
            yield Weakness(
                "two-writers",
                f"{names} both write to {directory.location}, which can damage it",
                "each service runs its own server on the same files",
                ("volumes",),
                expectation={"data_kept": {"service": profile.name}},
                subjects=(names,),
            )


def _check_shared_directory(context: Context, profile: Profile) -> Weakness | None:
    """Return a weakness if the replicas of a server always share one data directory."""
    must_share_node = (
        profile.tasks > len(profile.nodes) and get_max_tasks_per_node(profile.spec) != 1
    )
    directory = find_directory_shared_by_replicas(
        profile.spec, profile.storage.data, must_share_node=must_share_node
    )
    if directory is None or profile.tasks < 2:
        return None
    return Weakness(
        "two-writers",
        ServiceImpact(
            "several tasks", profile.name, f"write to {directory.location}, which can damage it"
        ),
        "each replica runs its own server on the same files",
        ("volumes",),
        expectation={"data_kept": {"service": profile.name}},
    )


def _ran_separate_databases(context: Context, profile: Profile, effect: Effect) -> bool:
    if has_assumed_task_count(context.setup, profile):
        return False  # The report lists the service as not checked instead.
    nodes = min(profile.tasks, len(set(effect.nodes)))
    return has_separate_databases(profile.name, context.setup.audit_input.scenario, nodes)


def _report_separate_databases(context: Context, profile: Profile) -> Weakness:
    name = profile.name
    return Weakness(
        "two-writers",
        ServiceImpact("the tasks", name, "are separate databases, so a write reaches only one"),
        f"they share a virtual IP, but each node has its own {profile.storage.local[0]}",
        ("volumes",),
        assumptions=(
            "the tasks don't replicate each other; if they do, add to the top level of the stack "
            "file x-simswarm: {applications: {NAME: {state: quorum}}}",
            *list_node_assumptions(context, profile),
        ),
        expectation={"always": f"services['{name}'].healthy <= 1"},
        subjects=("separate databases",),
    )


def _report_doubled_up_replicas(context: Context, profile: Profile) -> Weakness:
    return Weakness(
        "two-writers",
        ServiceImpact(
            "two tasks", profile.name, f"can write to the same {profile.storage.local[0]}"
        ),
        "while a node is unavailable, Swarm starts its task on a node that already runs one",
        ("volumes",),
        assumptions=list_node_assumptions(context, profile),
        expectation={"data_kept": {"service": profile.name}},
    )


def _check_first_start(context: Context, profile: Profile) -> Weakness | None:
    """Return a weakness if a task is away from its existing data even before any fault."""
    setup = context.setup
    name = profile.name
    data_nodes = setup.find_data_nodes(profile)
    if not data_nodes or setup.baseline is None:
        return None
    nodes = setup.get_baseline_nodes(name)
    if set(nodes) <= set(data_nodes):
        return None
    return Weakness(
        "data-left-behind",
        f"{name} can start on {nodes[0]} without its data, which is on {', '.join(data_nodes)}",
        "its constraints allow other nodes, and Swarm doesn't consider where the data is",
        ("volumes",),
        expectation={"data_kept": {"service": name}},
    )


def _report_data_loss(context: Context, profile: Profile) -> Weakness:
    name = profile.name
    data = profile.storage.local
    assumptions: tuple[str, ...] = ()
    message: str | ServiceImpact
    if unnamed := profile.storage.unnamed:
        message = ServiceImpact("if a task", name, f"is replaced, it loses its {unnamed[0]}")
        cause = "every deploy and restart creates a new volume"
    else:
        message = f"{name} can restart on another node, with an empty {data[0].kind}"
        cause = (
            "a deploy, a drain or a node failure can move the task, "
            f"but the {' and the '.join(map(str, data))} can't follow it"
        )
        if labels := find_ambiguous_labels(context.setup, profile):
            nodes = profile.eligible_nodes
            matched = f"{len(nodes)} nodes ({', '.join(nodes)})"
            cause = f"{' and '.join(labels.values())} matches {matched}, so {cause}"
        assumptions = list_node_assumptions(context, profile)
        if profile.absent_nodes and len(profile.nodes) <= profile.tasks:
            assumptions = (f"{' or '.join(profile.absent_nodes)} becomes available again",)
        if any(location.kind == "directory" for location in data):
            assumptions += ("the directory is not on shared storage (audit.shared)",)
    expectation = expect_data_kept(context.setup, context.experiment, name)
    return Weakness(
        "data-left-behind", message, cause, ("volumes",), INDEFINITE, assumptions, expectation
    )
