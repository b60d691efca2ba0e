"""Checks the services whose tasks each have their own node-local copy of the data.

Swarm copies no data between volumes, so such tasks are one service only if the program replicates.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.analysis.audit.checks.data_access import list_written_directories
from simswarm.analysis.audit.checks.data_risks import Caveat, DataRisk, Doubt
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.profiles import Profile

_REPLICATION = re.compile(
    r"repl(ica|set|mgr)|cluster|galera|wsrep|patroni|(?<![a-z])(seeds?|join|peers?)(?![a-z])",
    re.IGNORECASE,
)


def check_added_tasks(change: Change) -> Iterator[DataRisk]:
    """Yield a risk if a deploy adds tasks, which start on empty volumes."""
    before, after = change.before, change.after
    directories = list_written_directories(change)
    is_local = any(directory.location.scope == "node" for directory in directories)
    if not is_local or not 0 < before.tasks < after.tasks or len(after.eligible_nodes) < 2:
        return
    if before.tasks > 1 or _seems_to_replicate(after):
        yield Caveat(f"the added tasks of {after.name}, which start empty, get the data they need")
    else:
        yield Doubt(
            f"it grows from 1 to {after.tasks} tasks, and those on other nodes start without the "
            "data, but still receive requests"
        )


def list_replication_assumptions(setup: Setup) -> Iterator[str]:
    """Yield an assumption for each database whose settings suggest that its tasks replicate."""
    for profile in filter(_seems_to_replicate, _list_databases_with_copies(setup)):
        yield f"the tasks of {profile.name} replicate each other, since each has its own volume"


def describe_separate_databases(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each database whose tasks may each have different data."""
    for profile in _list_databases_with_copies(setup):
        if not _seems_to_replicate(profile):
            yield (
                f"whether the {profile.tasks} tasks of {profile.name} have the same data: each "
                "node has its own volume, and no setting suggests replication; run one pinned "
                "task, or declare x-simswarm: {applications: {NAME: {state: quorum}}}"
            )


def _list_databases_with_copies(setup: Setup) -> Iterator[Profile]:
    for profile in setup.profiles.values():
        storage = profile.storage
        is_server = storage.is_database and storage.data.runs_server
        if is_server and storage.local and profile.tasks > 1 and len(profile.eligible_nodes) > 1:
            yield profile


def _seems_to_replicate(profile: Profile) -> bool:
    container = profile.spec.task.container
    names = (variable.partition("=")[0] for variable in container.env)
    words = (container.image, *container.command, *container.args, *names)
    return bool(profile.quorum) or any(map(_REPLICATION.search, words))
