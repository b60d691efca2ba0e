"""Names what the audit leaves open about a user's load balancer.

Requests are simulated only for releases, so the experiments on nodes never test a flow's `entry`
and `balancer`.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model.traffic import Flow, list_flow_names


def describe_untested_entries(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each flow that can't avoid a failed entry node."""
    for name, flow in _list_flows(setup):
        if reason := _explain_missing_failover(setup, flow):
            yield (
                f"the requests of '{name}' while an entry node is down or being patched, since "
                f"{reason}; test that with `simswarm run` and a crash of that node"
            )


def list_balancer_assumptions(setup: Setup) -> Iterator[str]:
    """Yield an assumption for each other flow that depends on a load balancer's health checks."""
    for name, flow in _list_flows(setup):
        is_described = flow.entry is not None or flow.balancer is not None or flow.via == "host"
        if is_described and not _explain_missing_failover(setup, flow):
            yield (
                f"the load balancer of '{name}' drops a node that doesn't respond; the table omits "
                "the requests that are lost until then, except in releases"
            )


def _list_flows(setup: Setup) -> Iterator[tuple[str, Flow]]:
    traffic = setup.audit_input.scenario.traffic
    return zip(list_flow_names(traffic), traffic, strict=True)


def _explain_missing_failover(setup: Setup, flow: Flow) -> str:
    if len(setup.nodes) == 1:
        return ""  # The report already says that everything stops with the only node.
    match flow.entry:
        case [Named(node)] if node in setup.nodes:
            return f"they all enter at {node}"
    return "DNS keeps sending some to that node" if flow.balancer == "dns" else ""
