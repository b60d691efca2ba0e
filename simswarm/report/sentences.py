"""Describes single trace records, such as faults, and formats durations and messages.

These functions have no state. The story, the plots and the viewer share them, so that a fault has
the same description everywhere.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.docker.units import format_size, truncate_with_ellipsis
from simswarm.report.facts.history import FaultSpan
from simswarm.report.facts.links import MILLION, describe_affected_traffic
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace import TraceRecord

BILLION = 1_000_000_000


def truncate_to_one_line(text: str) -> str:
    """Return the first line of a string, truncated to 90 characters."""
    first = " ".join(text.split("\n", 1)[0].split())
    return truncate_with_ellipsis(first, 90)


def format_span(duration: Duration) -> str:
    """Format a duration for the story: `14.2 s`, `300 ms`, `2m05s`."""
    if duration < SECOND:
        return f"{duration / 1e6:.0f} ms"
    if duration < 100 * SECOND:
        return f"{duration / 1e9:.1f} s"
    minutes, rest = divmod(duration // SECOND, 60)
    return f"{minutes}m{rest:02d}s"


def describe_step_down(record: TraceRecord) -> str:
    """Describe that a leader steps down, with the reason if the record has one."""
    subject = record.get("subject")
    term = record.get("term")
    reasons = {
        "higher_term": f"it sees the higher term {term} in a message from {subject}",
        "transfer": f"it transfers leadership to {subject}",
        "no_quorum": "it has lost contact with the quorum",
        "removed": "it is no longer a voter in the Raft group",
        "new_cluster": "it is forced to form a new cluster",
    }
    reason = reasons.get(record.get("cause"))
    return f"{record.node} steps down" + (f": {reason}" if reason else "")


def describe_crash(record: TraceRecord) -> str:
    """Describe the crash or the stop of a node."""
    node = record.node
    why = truncate_to_one_line(str(record.get("reason") or ""))
    if why:
        return f"{node} is stopped by its user" if why == "shutdown" else f"{node} stops: {why}"
    if record.get("containers") is not None:
        return f"{node}'s dockerd is killed, its containers keep running"
    how = {"unsynced": "loses power", "disk": "crashes and loses its disk"}
    return f"{node} {how.get(str(record.get('lose')), 'is killed')}"


def describe_link_extras(record: TraceRecord) -> list[str]:
    """Describe a link fault's additional settings, such as bandwidth, MTU and loss bursts."""
    parts = []
    if record.get("bandwidth"):
        parts.append(f"{record.get('bandwidth')} bytes per second")
    if record.get("burst"):
        parts.append(f"in bursts of {record.get('burst')}")
    if record.get("hold"):
        parts.append("all traffic is held back")
    if record.get("mtu"):
        parts.append(f"packets over {record.get('mtu')} bytes are dropped")
    if record.get("drop"):
        parts.append(f"{' and '.join(record.get('drop', ()))} messages are dropped")
    return parts


def describe_disk_problems(record: TraceRecord) -> str:
    """Describe the new state of a disk, or return "" if it is healthy."""
    if record.get("corrupt"):
        return f"is damaged: {record.get('corrupt')}"
    parts = []
    if record.get("full"):
        parts.append("is full")
    if record.get("error"):
        parts.append("fails every write")
    if record.get("failing"):
        parts.append(f"fails {int(record.get('failing') or 0) / 1e4:g}% of its writes")
    if record.get("slow"):
        parts.append(f"takes {format_span(record.get('slow'))} longer")
    if record.get("slower"):
        parts.append(f"takes {record.get('slower')} longer")
    return " and ".join(parts)


def describe_clock(record: TraceRecord) -> str:
    """Describe a change of a clock."""
    parts = []
    moved = int(record.get("skew") or 0) + int(record.get("jump") or 0)
    if moved:
        parts.append(f"is set {'forward' if moved > 0 else 'back'} by {format_span(abs(moved))}")
    drift = record.get("drift")
    if drift:
        rate = 100 * int(drift) / BILLION
        parts.append(f"is running {abs(rate):g}% too {'fast' if rate > 0 else 'slow'}")
    elif drift is not None:
        parts.append("is running at normal speed")
    return " and ".join(parts) or "is unchanged"


def describe_other_memory_usage(record: TraceRecord) -> str:
    """Describe a `memory.fault` record."""
    if used := record.get("used"):
        return f"other processes on {record.node} use {format_size(used)} of memory"
    return f"other processes on {record.node} have freed their memory"


def describe_link_fault(record: TraceRecord) -> str:
    """Describe a fault of links."""
    names = (" ".join(record.get(name, ())) for name in ("sources", "targets"))
    # a few names, or their number
    ends = [name if name.count(" ") < 3 else f"{len(name.split())} nodes" for name in names]
    if int(record.get("loss") or 0) >= MILLION:
        return f"links are cut{describe_affected_traffic(record)}: {' to '.join(ends)}"
    effects = [
        f"{int(record.get(name) or 0) / 1e4:g}% {word}"
        for name, word in (("loss", "lost"), ("duplicate", "duplicated"), ("reorder", "reordered"))
        if record.get(name)
    ]
    if record.get("latency"):
        jitter = f" ± {format_span(record.get('jitter'))}" if record.get("jitter") else ""
        effects.insert(0, f"+{format_span(record.get('latency'))}{jitter}")
    elif record.get("jitter"):  # A delay can't be negative, so only the upper half applies.
        effects.insert(0, f"up to +{format_span(record.get('jitter'))} of jitter")
    effects += describe_link_extras(record)
    scope = describe_affected_traffic(record)
    return f"links degrade{scope}, {' to '.join(ends)}: {', '.join(effects) or 'no loss or delay'}"


def _describe_partition(record: TraceRecord) -> str:
    sides = (str(group).replace(",", " ") for group in record.get("groups", ()))
    what = f"the network splits{describe_affected_traffic(record)}"
    return f"{what}: {' | '.join(sides)}"


def _describe_connection_reset(record: TraceRecord) -> str:
    ends = " and ".join(record.get("targets", ()))
    return f"the connections between {ends} break" if record.get("count") else ""


def _describe_lost_routes(record: TraceRecord) -> str:
    sides = " | ".join(record.get("groups")).replace(",", " ")
    return f"no route remains between these groups: {sides}" if sides else ""


def _describe_slowdown(record: TraceRecord) -> str:
    cost = int(record.get("service_time") or 0)
    how = f"takes {format_span(cost)} for every step" if cost else "is back to normal speed"
    return f"{record.node} {how}"


def _describe_timer_delay(record: TraceRecord) -> str:
    late = record.get("lateness")
    return f"timers of {record.node} are {f'{late} late' if late else 'on time'}"


def _describe_response(record: TraceRecord) -> str:
    port, host = record.get("port"), record.get("name") or record.node
    sender = f" from {record.get('caller')}" if record.get("caller") else ""
    request = f"the request{sender} to {host}:{port}" if port else f"the ping{sender} to {host}"
    if error := record.get("error"):
        cause = record.get("cause")
        return f"{request} fails: {error}" + (f" ({cause})" if cause else "")
    return f"{record.get('answerer')} on {record.get('target')} responds to {request}"


def describe_fault_span(fault: FaultSpan) -> str:
    """Return the story's sentence for the beginning of a fault."""
    return SENTENCES[fault.record.kind](fault.record)


SENTENCES: dict[str, Callable[[TraceRecord], str]] = {
    "process.crash": describe_crash,
    "process.power": lambda record: (
        f"{record.node} is switched {'on' if record.get('on') else 'off'}"
    ),
    "process.pause": lambda record: f"dockerd on {record.node} hangs; its containers keep running",
    "process.resume": lambda record: f"{record.node} resumes",
    "process.slow": _describe_slowdown,
    "process.late": _describe_timer_delay,
    "network.partition": _describe_partition,
    "network.link": describe_link_fault,
    "network.routes": _describe_lost_routes,
    "switch.crash": lambda record: f"the switch {record.get('targets')[0]} loses power",
    "switch.restart": lambda record: f"the switch {record.get('targets')[0]} is back",
    "network.heal": lambda record: "the network heals",
    "network.reset": _describe_connection_reset,
    "node.left": lambda record: f"{record.node} has left the swarm without notifying the managers",
    "task.unbound": lambda record: (
        f"the start of a task of {record.get('service')} on {record.node} was interrupted: "
        "the task counts as running, healthy or not, but gets no DNS name and no requests"
    ),
    "worker.unstored": lambda record: (
        f"{record.node} can't store new tasks on its full disk: they stay accepted, "
        "so Swarm doesn't replace them"
    ),
    "traffic.response": _describe_response,
    "disk.fault": lambda record: (
        f"disk of {record.node} {describe_disk_problems(record) or 'is healthy'}"
    ),
    "registry.fault": lambda record: f"the registry is {'down' if record.get('down') else 'up'}",
    "memory.fault": describe_other_memory_usage,
    "clock.fault": lambda record: f"clock of {record.node} {describe_clock(record)}",
}
"""Maps a trace record kind to a stateless function that formats its story line ("" for none)."""
