"""Checks whether a service keeps its data, and is the only one to write it."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.analysis.audit.checks.context import (
    Context,
    list_node_assumptions,
)
from simswarm.analysis.audit.checks.weakness import (
    INDEFINITE,
    UPDATE_KEY,
    Weakness,
)
from simswarm.analysis.audit.experiments import (
    Release,
)
from simswarm.analysis.audit.observation import Effect
from simswarm.analysis.audit.profiles import Profile
from simswarm.scenario.loading.node_traits import get_max_tasks_per_node
from simswarm.scenario.shared_directories import find_directory_shared_by_replicas

_RESCHEDULING_CAUSE = (
    "after a deploy, a restart, a drain or the loss of a node, Swarm may start the task on another "
    "node; the data stays behind"
)


def check_data_safety(context: Context, profile: Profile, effect: Effect) -> Iterator[Weakness]:
    """Yield the weaknesses that lose or damage the data of a service."""
    name, storage = profile.name, profile.storage
    is_deploy = context.experiment == Release(name, "good")
    if storage.is_volume_missing and is_deploy and effect.update == "completed":
        unchanged = f"services['{name}'].update_state != 'completed'"
        yield Weakness(
            "data-left-behind",
            f"{name} has no volume for its data, so each new task starts empty",
            "every deploy and restart creates a new container",
            ("volumes",),
            expectation={"name": f"{name} keeps its container", "always": unchanged},
        )
    if effect.has_lost_data and not storage.is_volume_missing:
        yield _report_data_loss(context, profile)
    if is_deploy and (weakness := _check_shared_directory(context, profile)):
        yield weakness
    elif storage.is_exclusive and is_deploy and effect.peak_tasks > profile.tasks == 1:
        yield Weakness(
            "two-writers",
            f"a deploy runs two tasks of {name} at once, which can damage its data",
            "with start-first, the new task starts while the old one still writes",
            UPDATE_KEY,
            expectation={"always": f"services['{name}'].healthy <= 1"},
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
        f"several tasks of {profile.name} write to {directory.location}, which can damage it",
        "each replica runs its own server on the same files",
        ("volumes",),
        expectation={"data_kept": {"service": profile.name}},
    )


def _report_data_loss(context: Context, profile: Profile) -> Weakness:
    name, data = profile.name, profile.storage.local
    assumptions: tuple[str, ...] = ()
    if unnamed := profile.storage.unnamed:
        message = f"each new task of {name} starts without its {unnamed[0]}"
        cause = "every deploy and restart creates a new volume"
    else:
        message, cause = (
            f"{name} starts without its data: {', '.join(map(str, data))}",
            _RESCHEDULING_CAUSE,
        )
        assumptions = list_node_assumptions(context, profile)
        if any(location.kind == "directory" for location in data):
            assumptions += ("the directory is not on shared storage (audit.shared)",)
    expectation = context.setup.expect_data_kept(context.experiment, name)
    return Weakness(
        "data-left-behind", message, cause, ("volumes",), INDEFINITE, assumptions, expectation
    )
