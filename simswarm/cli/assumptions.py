"""Summarizes the assumptions of a run by topic, for the end of the run's report."""

from __future__ import annotations

import re
from collections.abc import Sequence

from simswarm.scenario.assumptions import (
    ARP_CACHE,
    HEALTH_CHECK,
    MEMORY_LEAK,
    Assumption,
    merge_assumption_lines,
)
from simswarm.swarm.base.words import plural

MAX_SHORT_LENGTH = 88
"""The maximum length of an assumption that is printed in full without `-v`."""
MAX_SUMMARY_LENGTH = 200
"""The maximum length of the list of topics, so that the summary fits on three lines."""

_CLUSTER_SIZE = {
    "cluster.managers": "{} managers",
    "cluster.workers": "{} workers",
    "cluster.node.cpus": "{} CPUs per node",
    "cluster.node.memory": "{} of memory per node",
}
_OTHER_CLUSTER_SETTINGS = {
    "cluster.network": "network profile {}",
    "cluster.node.boot": "node boot time",
    "cluster.existing": "existing external objects",
    "audit.shared": "shared directories",
    "cluster.log_drivers": "log drivers",
    "cluster.secret_drivers": "secret drivers",
}
_OWNED_SETTING = re.compile(
    r'(?:images\["(?P<image>[^"]*)"\]|applications\.(?P<service>[^.]+)'
    r"|traffic\.(?P<flow>[^.]+)|cluster\.nodes\.(?P<node>[^.]+))\.(?P<field>\w+)"
)
"""Matches the key of a setting that belongs to one image, service, flow or node."""
_FIELD_TOPICS = {
    **dict.fromkeys(("pull", "start", "listen"), "start-up times"),
    **dict.fromkeys(("via", "through"), "route"),
    **dict.fromkeys(("holds", "data", "volumes"), "data directories"),
    "sigterm": "SIGTERM handling",
    "job": "job duration",
    "memory": "memory usage",
    "takes": "response time",
    "needs_timeout": "dependency timeout",
    "resolve": "name resolution",
    "balancer": "load balancer",
}


def format_assumptions(assumptions: Sequence[Assumption], *, verbose: bool) -> list[str]:
    """Return the lines that name the assumptions of a run.

    The assumptions are listed in full if `verbose` is set, or if there are at most two short ones.
    Otherwise, a single summary names their subjects.
    """
    texts = list(dict.fromkeys(map(str, assumptions)))
    if verbose or (len(texts) <= 2 and all(len(text) <= MAX_SHORT_LENGTH for text in texts)):
        return [f"assumed {line}" for line in merge_assumption_lines(texts)]
    subjects = _list_assumption_topics(assumptions)
    count = len(subjects)
    while count > 1 and len(", ".join(subjects[:count])) > MAX_SUMMARY_LENGTH:
        count -= 1
    summary = ", ".join(subjects[:count])
    if count < len(subjects):
        summary += f" and {len(subjects) - count} more"
    return [f"assumed: {summary}; -v shows the details"]


def _list_assumption_topics(assumptions: Sequence[Assumption]) -> list[str]:
    """Return a short phrase for each topic that the assumptions cover.

    Optimistic assumptions and the cluster size come first, so that they are never truncated.
    """
    optimistic, sizes, others = [], [], []
    owners: dict[tuple[str, str], set[str]] = {}
    for assumption in assumptions:
        key, value = assumption.key, assumption.value
        if key == ARP_CACHE:
            optimistic.append("a shared ARP cache (optimistic)")
        elif key == MEMORY_LEAK:
            optimistic.append("the run ends before a memory leak causes a kill (optimistic)")
        elif key == HEALTH_CHECK:
            optimistic.append("accurate health checks")
        elif key in _CLUSTER_SIZE:
            phrase = _CLUSTER_SIZE[key].format(value)
            sizes.append(re.sub(r"^(1 \w+)s\b", r"\1", phrase))  # "1 worker", not "1 workers"
        elif match := _OWNED_SETTING.match(key):
            kind = next(kind for kind, name in match.groupdict().items() if name is not None)
            topic = _FIELD_TOPICS.get(match["field"], match["field"].replace("_", " "))
            owners.setdefault((topic, kind), set()).add(match[kind])
        else:
            prefix = next((name for name in _OTHER_CLUSTER_SETTINGS if key.startswith(name)), None)
            others.append(key if prefix is None else _OTHER_CLUSTER_SETTINGS[prefix].format(value))
    topics_by_owner: dict[str, list[str]] = {}
    for (topic, kind), names in owners.items():
        topics_by_owner.setdefault(_format_kind_and_names(kind, sorted(names)), []).append(topic)
    owned = [f"{' and '.join(topics)} of {owner}" for owner, topics in topics_by_owner.items()]
    return list(dict.fromkeys([*optimistic, *sizes, *owned, *others]))


def _format_kind_and_names(kind: str, names: Sequence[str]) -> str:
    if len(names) > 1:
        return plural(len(names), kind)
    # A flow may be named by its index, or after its service.
    return f"flow {names[0]}" if kind == "flow" else names[0]
