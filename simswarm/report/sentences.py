"""Describes single trace records, such as faults, and formats durations and messages.

These functions have no state. The story, the plots and the viewer share them, so that a fault has
the same description everywhere.
"""

from __future__ import annotations

from simswarm.docker.units import format_size, truncate_with_ellipsis
from simswarm.report.facts.history import FaultSpan
from simswarm.report.facts.links import MILLION, describe_affected_traffic
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace import consensus, faults, nodes, traffic
from simswarm.swarm.base.trace.record import TraceRecord

BILLION = 1_000_000_000
LONG_RUN: Duration = 10 * MINUTE
"""The times of a longer run are shown with minutes. `cards.js` has the same limit."""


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


def format_time(t: Instant, run_length: Duration, *, digits: int = 1, unit: str = "s") -> str:
    """Format a time as `125.0s` (ending in `unit`), or as `2m05.0s` if the run is long."""
    if max(t, run_length) <= LONG_RUN or t < MINUTE:
        return f"{t / SECOND:.{digits}f}{unit}"
    minutes, seconds = divmod(round(t / SECOND, digits), 60)
    hours, minutes = divmod(int(minutes), 60)
    start = f"{hours}h{minutes:02d}m" if hours else f"{minutes}m"
    return f"{start}{seconds:0{digits + 3}.{digits}f}s"


def describe_step_down(record: consensus.RaftRoleChanged) -> str:
    """Describe that a leader steps down, with the reason if the record has one."""
    if not record.cause:
        return f"{record.node} steps down"
    subject = record.subject or "another manager"
    reasons: dict[consensus.StepDownCause, str] = {
        "higher_term": f"it sees the higher term {record.term} in a message from {subject}",
        "transfer": f"it transfers leadership to {subject}",
        "no_quorum": "it has lost contact with the quorum",
        "removed": "it is no longer a voter in the Raft group",
        "new_cluster": "it is forced to form a new cluster",
    }
    return f"{record.node} steps down: {reasons[record.cause]}"


def describe_crash(record: faults.ProcessCrashed) -> str:
    """Describe the crash or the stop of a node."""
    node = record.node
    why = truncate_to_one_line(record.reason)
    if why:
        return f"{node} is stopped by its user" if why == "shutdown" else f"{node} stops: {why}"
    if record.containers != "die":
        return f"{node}'s dockerd is killed, its containers keep running"
    how: dict[faults.Lose, str] = {"unsynced": "loses power", "disk": "crashes and loses its disk"}
    return f"{node} {how.get(record.lose, 'is killed')}"


def _describe_link_extras(record: faults.LinkChanged) -> list[str]:
    """Describe a link fault's additional settings, such as bandwidth, MTU and loss bursts."""
    parts = [f"added latency of {quantiles}" for quantiles in record.quantiles or ()]
    if record.bandwidth:
        parts.append(f"{record.bandwidth} bytes per second")
    if record.burst:
        parts.append(f"in bursts of {record.burst}")
    if record.hold:
        parts.append("all traffic is held back")
    if record.mtu:
        parts.append(f"packets over {record.mtu} bytes are dropped")
    if record.drop:
        parts.append(f"{' and '.join(record.drop)} messages are dropped")
    return parts


def describe_disk_problems(record: faults.DiskChanged) -> str:
    """Describe the new state of a disk, or return "" if it is healthy."""
    if record.corrupt:
        return f"is damaged: {record.corrupt}"
    parts = []
    if record.full:
        parts.append("is full")
    if record.error:
        parts.append("fails every write")
    if record.failing:
        parts.append(f"fails {record.failing / 1e4:g}% of its writes")
    if record.slow:
        parts.append(f"takes {format_span(record.slow)} longer")
    if record.slower:
        parts.append(f"takes {record.slower} longer")
    return " and ".join(parts)


def _describe_clock(record: faults.ClockChanged) -> str:
    """Describe a change of a clock."""
    parts = []
    moved = record.skew + record.jump
    if moved:
        parts.append(f"is set {'forward' if moved > 0 else 'back'} by {format_span(abs(moved))}")
    if record.drift:
        rate = 100 * record.drift / BILLION
        parts.append(f"is running {abs(rate):g}% too {'fast' if rate > 0 else 'slow'}")
    elif record.drift is not None:
        parts.append("is running at normal speed")
    return " and ".join(parts) or "is unchanged"


def _describe_link_fault(record: faults.LinkChanged) -> str:
    """Describe a fault of links."""
    names = (" ".join(record.sources), " ".join(record.targets))
    # a few names, or their number
    ends = [name if name.count(" ") < 3 else f"{len(name.split())} nodes" for name in names]
    if record.loss >= MILLION:
        return f"links are cut{describe_affected_traffic(record)}: {' to '.join(ends)}"
    shares = {"lost": record.loss, "duplicated": record.duplicate, "reordered": record.reorder}
    effects = [f"{share / 1e4:g}% {word}" for word, share in shares.items() if share]
    if record.latency:
        jitter = f" ± {format_span(record.jitter)}" if record.jitter else ""
        effects.insert(0, f"+{format_span(record.latency)}{jitter}")
    elif record.jitter:  # A delay can't be negative, so only the upper half applies.
        effects.insert(0, f"up to +{format_span(record.jitter)} of jitter")
    effects += _describe_link_extras(record)
    scope = describe_affected_traffic(record)
    return f"links degrade{scope}, {' to '.join(ends)}: {', '.join(effects) or 'no loss or delay'}"


def _format_groups(groups: tuple[str, ...]) -> str:
    return " | ".join(groups).replace(",", " ")


def _describe_response(record: traffic.ResponseReceived) -> str:
    port, host = record.port, record.name or record.node
    sender = f" from {record.caller}" if record.caller else ""
    request = f"the request{sender} to {host}:{port}" if port else f"the ping{sender} to {host}"
    if record.error:
        return f"{request} fails: {record.error}" + (f" ({record.cause})" if record.cause else "")
    return f"{record.answerer} on {record.target} responds to {request}"


def describe_fault_span(fault: FaultSpan) -> str:
    """Return the story's sentence for the beginning of a fault."""
    return describe_record(fault.record) or ""


def describe_record(record: TraceRecord) -> str | None:
    """Return a record's sentence: "" if it needs none, and None if its kind never has one."""
    node = record.node
    match record:
        case faults.ProcessCrashed():
            return describe_crash(record)
        case faults.PowerSwitched():
            return f"{node} is switched {'on' if record.on else 'off'}"
        case faults.ProcessPaused(machine=True):
            return f"{node} freezes, with its containers and its network"
        case faults.ProcessPaused():
            return f"dockerd on {node} hangs; its containers keep running"
        case faults.ProcessResumed():
            return f"{node} resumes"
        case faults.ProcessSlowed(service_time=0):
            return f"{node} is back to normal speed"
        case faults.ProcessSlowed():
            return f"{node} takes {format_span(record.service_time)} for every step"
        case faults.TimersDelayed(lateness=late):
            return f"timers of {node} are {f'{late} late' if late else 'on time'}"
        case faults.NetworkPartitioned(groups=groups):
            return (
                f"the network splits{describe_affected_traffic(record)}: {_format_groups(groups)}"
            )
        case faults.LinkChanged():
            return _describe_link_fault(record)
        case faults.RoutesChanged(groups=()) | faults.ConnectionsReset(count=0):
            return ""
        case faults.RoutesChanged():
            return f"no route remains between these groups: {_format_groups(record.groups)}"
        case faults.ConnectionsReset():
            return f"the connections between {' and '.join(record.targets)} break"
        case faults.SwitchCrashed():
            return f"the switch {record.targets[0]} loses power"
        case faults.SwitchRestarted():
            return f"the switch {record.targets[0]} is back"
        case faults.NetworkHealed():
            return "the network heals"
        case nodes.NodeLeft():
            return f"{node} has left the swarm without notifying the managers"
        case nodes.TaskUnbound():
            return (
                f"the start of a task of {record.service} on {node} was interrupted: "
                "the task counts as running, healthy or not, but gets no DNS name and no requests"
            )
        case nodes.TasksNotStored():
            return (
                f"{node} can't store new tasks on its full disk: they stay accepted, "
                "so Swarm doesn't replace them"
            )
        case traffic.ResponseReceived():
            return _describe_response(record)
        case faults.DiskChanged():
            return f"disk of {node} {describe_disk_problems(record) or 'is healthy'}"
        case faults.RegistryChanged():
            return f"the registry is {'down' if record.down else 'up'}"
        case faults.MemoryOccupied(used=0):
            return f"other processes on {node} have freed their memory"
        case faults.MemoryOccupied():
            return f"other processes on {node} use {format_size(record.used)} of memory"
        case faults.ClockChanged():
            return f"clock of {node} {_describe_clock(record)}"
    return None
