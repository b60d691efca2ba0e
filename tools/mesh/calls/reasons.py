"""Explains the known differences between the recordings and the model."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import NamedTuple

from tools.mesh.calls.cases import Flow


class Reason(NamedTuple):
    """An explanation, and the differences to which it applies."""

    text: str
    cases: tuple[str, ...]
    flows: tuple[str, ...]
    """Shell patterns for the names of flows."""
    counts: tuple[str, ...]
    """The errors whose counts may differ, and `failed` if the total may differ."""


REASONS = (
    Reason(
        "A virtual IP without tasks gives `no route` earlier and more often than in the model. At "
        "first, up to two in five of the real connections got this error, probably from the load "
        "balancer's namespace, whose ICMP errors are rate-limited. From 28 to 39 s after a fault, "
        "all of them did, which fits the expiry of the caller's ARP entry. The model has only "
        "that expiry, and reports timeouts until then.",
        cases=("short-partition", "long-partition", "power-loss", "update-single"),
        flows=("db-vip-once-*",),
        counts=("no route", "timed out"),
    ),
    Reason(
        "Connections that were being opened when the entry node removed the last task timed out. "
        "Probably, connection tracking still forwarded their repeated SYNs to the ingress "
        "namespace. In the model, a repeated SYN is refused like a new one. The requests fail on "
        "both sides.",
        cases=("short-partition", "long-partition", "power-loss"),
        flows=("db-mesh-new-*",),
        counts=("refused", "timed out"),
    ),
    Reason(
        "Every request on the real connection timed out. TCP has one retransmission timer for "
        "each connection, and it had probably backed off too far by the time that w2 removed the "
        "unreachable task. In the model, each request has its own timer, so the later requests "
        "get a reset in time, and are resent successfully.",
        cases=("short-partition", "long-partition"),
        flows=("web-mesh-kept-w2",),
        counts=("failed", "timed out"),
    ),
    Reason(
        "The real client is on the LAN of the dead entry node, and got `no route` after 39 to 40 "
        "s, once its ARP entry had expired. The model's client keeps repeating its SYN, as if it "
        "were behind a router. When the node boots, the last of these simulated requests "
        "therefore succeed.",
        cases=("power-loss",),
        flows=("web-mesh-*-w2",),
        counts=("failed", "no route", "timed out"),
    ),
    Reason(
        "As in `power-loss`, the real client got `no route` once its ARP entry for the dead entry "
        "node had expired. In the model, these requests time out.",
        cases=("leader-loss",),
        flows=("web-mesh-new-m1",),
        counts=("no route", "timed out"),
    ),
    Reason(
        "The real node refused connections from its boot until dockerd had opened the port. In "
        "the model, a booting node is silent.",
        cases=("power-loss",),
        flows=("web-mesh-*-w2",),
        counts=("refused",),
    ),
    Reason(
        "In the first recorded run, w2 rejoined the swarm 1 s after its boot, but its log shows "
        "that it started no task for another 30 s. The outage therefore outlasted the recording. "
        "The cause is unknown, although the delay equals dockerd's timeout for a node's network "
        "attachments. Neither the second run nor the model has this delay.",
        cases=("power-loss",),
        flows=("db-*", "web-mesh-*-w2"),
        counts=("failed", "refused", "unknown host"),
    ),
    Reason(
        "In the second run, calls that were sent shortly before the virtual IP returned got `no "
        "route`. In the model, they wait for ARP, reach the new task before it listens, and are "
        "refused.",
        cases=("power-loss",),
        flows=("db-vip-once-*",),
        counts=("refused",),
    ),
    Reason(
        "A single request, sent just as the task was removed, found the name but got no "
        "connection. Probably, dockerd had changed only some of its tables at that moment. In the "
        "model, the name and the virtual IP change in one step.",
        cases=("update-single",),
        flows=("db-vip-new-*", "db-vip-kept-*", "db-vip-pool-*"),
        counts=("no route", "timed out"),
    ),
    Reason(
        "A single request, sent within 1 s of the healing, found the name again but got `no "
        "route`. Probably, it shared an ARP lookup that the flow `once` had begun, and that was "
        "about to fail. In the model, each connection has its own lookup.",
        cases=("long-partition",),
        flows=("db-vip-new-*", "db-vip-kept-*"),
        counts=("no route",),
    ),
    Reason(
        "The flows `new` and `once` share one round robin. By chance, `once` got all five "
        "connections that timed out; their sum is as in the model.",
        cases=("long-partition",),
        flows=("web-vip-new-*",),
        counts=("timed out",),
    ),
)


def find_reasons(case: str, flow: Flow, count: str) -> list[str]:
    """Return the explanations that apply to a count of a flow."""
    return [
        reason.text
        for reason in REASONS
        if case in reason.cases
        and count in reason.counts
        and any(fnmatchcase(flow.name, pattern) for pattern in reason.flows)
    ]
