"""Supplies the cluster settings that `audit` assumes when the user provides only a stack.

A cluster is *known* if a scenario describes it with `cluster`. Otherwise the stack gets the same
default cluster as in a run, even if `--on` names a scenario that has another stack.
"""

from __future__ import annotations

import re
from collections.abc import Collection

from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.loading.assume import apply_assumed_settings, without_assumed_settings
from simswarm.scenario.loading.missing import find_missing_settings
from simswarm.scenario.loading.node_traits import rewrite_machine_constraint
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.json_types import JsonObject

_ID_OR_ADDRESS = re.compile(r"node\.(id|ip)\b", re.IGNORECASE)
"""Matches a node's ID or IP address, which a scenario cannot assign to a simulated node."""


def dump_explicit_settings(scenario: Scenario, keys: Collection[str]) -> JsonObject:
    """Return the given top-level keys of a scenario, excluding settings that were only assumed."""
    data = scenario.model_dump(include={*keys, "assumed"}, exclude_none=True, exclude_defaults=True)
    if scenario.assumed:
        data = without_assumed_settings(data)
        del data["x-assumed"]
    # Without the key, the loader would enlarge a known cluster that equals the default.
    data.setdefault("cluster", {})
    if scenario.cluster.has_explicit_engine:
        data["cluster"]["engine"] = scenario.cluster.engine
    return data


def list_default_node_counts(scenario: Scenario | None) -> list[Assumption]:
    """Return an assumption for each node count that a known cluster leaves to its default."""
    if scenario is None or scenario.origin.assumes:
        return []
    cluster = scenario.cluster
    return [
        Assumption(f"cluster.{role}", str(count), "the default, since your cluster doesn't set it")
        for role, count in (("managers", cluster.managers), ("workers", cluster.workers))
        if role not in cluster.model_fields_set
    ]


def adapt_constraint(text: str, *, is_cluster_known: bool) -> str:
    """Return a constraint, rewritten to use a label if it names a node that can't be simulated."""
    if is_cluster_known and not _ID_OR_ADDRESS.search(text):
        return text
    return rewrite_machine_constraint(text)


def complete_cluster(scenario: Scenario) -> Scenario:
    """Return the scenario with the additional cluster settings that its stacks need to run.

    Each added setting is recorded in `Scenario.assumed`.

    A known cluster keeps its size, and gets no labels but those of `adapt_constraint`.
    """
    settings = [
        setting
        for setting in find_missing_settings(scenario)
        if not setting.key.startswith("cluster.nodes.") or _ID_OR_ADDRESS.search(setting.key)
    ]
    return apply_assumed_settings(scenario, settings)
