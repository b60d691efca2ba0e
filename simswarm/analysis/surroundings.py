"""Decides what `audit` and `plan` assume about the swarm around a stack.

A cluster is *known* if a scenario describes it with `cluster`. Otherwise the stack gets the same
default cluster as in a run, even if `--on` names a scenario that has another stack.
"""

from __future__ import annotations

import re
from collections.abc import Collection

from simswarm.runner.results.result import Json
from simswarm.scenario.loading.assume import assume, with_capacity, without_assumed
from simswarm.scenario.loading.missing import missing_settings
from simswarm.scenario.loading.node_traits import rewrite_machine_constraint
from simswarm.scenario.model import Scenario

_ID_OR_ADDRESS = re.compile(r"node\.(id|ip)\b", re.IGNORECASE)
"""The properties of a real node that no scenario can give to a simulated node."""


def dump_stated(scenario: Scenario, keys: Collection[str]) -> Json:
    """Return some top-level keys of a scenario, without what was assumed for its own stacks."""
    data = scenario.model_dump(include={*keys, "assumed"}, exclude_none=True, exclude_defaults=True)
    if scenario.assumed:
        data = without_assumed(data)
        del data["x-assumed"]
    # Without the key, the loader would enlarge a known cluster that equals the default.
    data.setdefault("cluster", {})
    return data


def adapt_constraint(text: str, *, is_cluster_known: bool) -> str:
    """Return a constraint, or one on a label if it names a machine that can't be simulated."""
    if is_cluster_known and not _ID_OR_ADDRESS.search(text):
        return text
    return rewrite_machine_constraint(text)


def complete_cluster(scenario: Scenario, *, is_cluster_known: bool) -> Scenario:
    """Add what a scenario's stacks need, and list it in `Scenario.assumed`.

    A known cluster keeps its size, and gets no labels but those of `adapt_constraint`.
    """
    if not is_cluster_known:
        scenario = with_capacity(scenario)
    settings = [
        setting
        for setting in missing_settings(scenario)
        if not (is_cluster_known and setting.key.startswith("cluster.nodes."))
        or _ID_OR_ADDRESS.search(setting.key)
    ]
    return assume(scenario, settings)
