"""Implement `sim`, which injects faults, controls the clock, and rewinds and saves the session."""

from __future__ import annotations

import re
from collections.abc import Sequence

from simswarm.files.problems import did_you_mean
from simswarm.files.yamltext import Document, is_too_large
from simswarm.play.limits import check_limits
from simswarm.play.program import CommandError, Invocation
from simswarm.play.stepping import step_to_next_event
from simswarm.quoting import quote
from simswarm.report.task_path import explain_task_path
from simswarm.runner.convergence_wait import ConvergenceWait
from simswarm.serve.endpoints.simulation_control import (
    CONVERGENCE_TIMEOUT,
    advance_until_converged,
    inject_event,
    list_violations,
    parse_event,
)
from simswarm.serve.session import MAX, parse_speed
from simswarm.swarm.base.time import SECOND, Duration, Instant, parse_duration
from simswarm.swarm.base.trace.scenario import EventFired

USAGES = {
    "crash": ("TARGET…", "cut the power of nodes, such as node2 or leader"),
    "restart": ("TARGET…", "boot crashed nodes"),
    "pause": ("TARGET…", "hang dockerd on nodes; their containers keep running"),
    "freeze": ("TARGET…", "stop whole machines, as a VM snapshot does"),
    "resume": ("TARGET…", "let paused or frozen nodes continue"),
    "partition": ("A,B [C…]", "split the network; the remaining nodes form one more group"),
    "heal": ("[TARGET…]", "end all network faults, or those of some nodes"),
    "event": ("'YAML'", "inject any scenario event, such as '{crash: leader, for: 30s}'"),
    "wait": ("", "run until the swarm has converged, for at most 10 minutes"),
    "speed": ("FACTOR", "set the speed of the clock; 0 pauses it"),
    "step": ("", "pause the clock, and run to the next event, such as a vote"),
    "rewind": ("30s | --to 53s", "go back in time; files and variables stay"),
    "goto": ("STEP", "discard what you have typed, and replay a lesson up to a step"),
    "status": ("", "print the time, the leader and the active faults"),
    "explain": ("task NAME", "print a task's path from the API to its container"),
    "save": ("NAME", "save the session as a scenario file for `simswarm run`"),
}
"""The arguments and the summary of each subcommand."""
VERBS_WITH_TARGETS = ("crash", "restart", "pause", "freeze", "resume", "heal")
_FILE_NAME = re.compile(r"\w[\w .+-]{0,99}")


def format_sim_help() -> str:
    """Return one line of help for each subcommand."""
    return "\n".join(
        f"  {f'sim {name} {arguments}':28}  {summary}"
        for name, (arguments, summary) in USAGES.items()
    )


async def sim(invocation: Invocation) -> int:
    """Run a subcommand of `sim`."""
    match invocation.arguments:
        case [] | ["help" | "-h"] | [*_, "--help"]:
            await invocation.print(format_sim_help())
        case [verb, *targets] if verb in VERBS_WITH_TARGETS and targets:
            await _inject(invocation, {verb: _split_targets(targets)})
        case ["heal"]:
            await _inject(invocation, {"heal": "all"})
        case ["partition", *groups] if groups:
            await _inject(invocation, {"partition": [_split_targets([group]) for group in groups]})
        case ["event", *words] if words:
            await _inject(invocation, _parse_event_text(" ".join(words)))
        case ["wait"]:
            await _wait_until_converged(invocation)
        case ["speed", factor]:
            _set_speed(invocation, factor)
        case ["step"]:
            await step_to_next_event(invocation.playground, layer=None)
            await invocation.print(invocation.playground.describe_pause() or "")
        case ["rewind", "--to", moment]:
            await _rewind(invocation, _parse_time(moment))
        case ["rewind", span]:
            await _rewind(invocation, invocation.playground.session.now - _parse_time(span))
        case ["goto", step] if re.fullmatch(r"[0-9]{1,9}", step):
            invocation.front_end.go_to_step(int(step))
        case ["status"]:
            await invocation.print("\n".join(_describe_status(invocation)))
        case ["explain", "task", name]:
            trace = invocation.playground.session.world.trace
            await invocation.print("\n".join(explain_task_path(trace, name)))
        case ["save", name]:
            await _save(invocation, name)
        case [name, *_] if name in USAGES:
            raise CommandError(f"usage: sim {name} {USAGES[name][0]}".rstrip())
        case [name, *_]:
            hint = did_you_mean(name, USAGES) or "`sim help` lists the commands"
            raise CommandError(f"sim: unknown command '{name}'; {hint}")
    return 0


def _format_time(time: Instant) -> str:
    return f"{time / SECOND:.1f} s"


def _split_targets(words: Sequence[str]) -> list[str]:
    """Split words at commas, except inside parentheses, as in `random(1, workers)`."""
    parts = (part.strip() for word in words for part in re.split(r",(?![^(]*\))", word))
    return [part for part in parts if part]


def _parse_event_text(text: str) -> dict[str, object]:
    data = Document(text.strip() or "{}", "event").data
    if not isinstance(data, dict):
        raise CommandError("sim: expected a YAML mapping, such as '{crash: leader, for: 30s}'")
    return data


async def _inject(invocation: Invocation, body: dict[str, object]) -> None:
    """Inject an event, and print what it did, with the nodes that its targets resolved to."""
    session = invocation.playground.session
    event = parse_event(session, body)
    check_limits(invocation.playground, event)
    first_record = len(session.world.trace)
    warnings = await inject_event(session, event)
    for record in session.world.trace[first_record:]:
        if isinstance(record, EventFired):
            await invocation.print(f"{_format_time(record.t_ns)}: {record.text}")
    if (event.partition or event.heal) and (links := _describe_cut_links(invocation)):
        await invocation.print("\n".join(links))  # Earlier partitions may still be active.
    for warning in warnings:
        await invocation.print_error(f"warning: {warning}")


async def _wait_until_converged(invocation: Invocation) -> None:
    session = invocation.playground.session
    if session.runner.state.committed.cluster is None:
        raise CommandError("sim: there is no swarm to wait for; `docker swarm init` creates one")
    await advance_until_converged(session, CONVERGENCE_TIMEOUT)
    await invocation.print(f"converged at {_format_time(session.now)}")


def _set_speed(invocation: Invocation, text: str) -> None:
    try:
        speed = parse_speed(text.replace("×", "x"))
    except ValueError:
        speed = None
    if speed is None or speed == MAX:
        raise CommandError(f"sim: expected a speed factor such as 0, 1 or 10, found '{text}'")
    # In a script, time passes only inside commands, so that its output is reproducible.
    if invocation.front_end.is_interactive:
        invocation.playground.session.set_speed(speed)


def _parse_time(text: str) -> Duration:
    """Parse a duration. A number without a unit means seconds, as for `sleep`."""
    try:
        span = parse_duration(f"{text}s" if text[-1:].isdecimal() else text)
    except ValueError:
        span = None
    if span is None or span < 0:
        raise CommandError(f"sim: expected a duration such as 30s or 2m, found '{text}'")
    return span


async def _rewind(invocation: Invocation, to: Instant) -> None:
    now = invocation.playground.session.now
    earliest = invocation.playground.earliest_rewind
    if earliest > 0 and not earliest <= to <= now:
        raise CommandError(
            f"sim: can't rewind that far: the lesson's setup ended at {_format_time(earliest)}, "
            f"and it is now {_format_time(now)}; choose a time in between, "
            "or start the lesson again"
        )
    if not 0 <= to <= now:
        raise CommandError(
            f"sim: can't rewind that far: the session runs from 0 s to {_format_time(now)}; "
            "`sim rewind --to 0s` goes back to the start"
        )
    await invocation.playground.rewind(to)
    await invocation.print(f"rewound to {_format_time(to)}")


def _describe_cut_links(invocation: Invocation) -> list[str]:
    """Return a line for each group of nodes that can't reach some other nodes."""
    nodes = invocation.playground.nodes
    view = invocation.playground.session.runner.state
    groups: dict[tuple[str, ...], list[str]] = {}
    for node in nodes:
        others = (other for other in nodes if other != node)
        if unreachable := tuple(other for other in others if not view.can_communicate(node, other)):
            groups.setdefault(unreachable, []).append(node)
    return [
        f"{', '.join(group)} can't reach {', '.join(unreachable)}"
        for unreachable, group in groups.items()
    ]


def _describe_status(invocation: Invocation) -> list[str]:
    session = invocation.playground.session
    simulation = session.runner.simulation
    truth = session.runner.state.truth
    lines = [f"time {_format_time(session.now)}, leader {truth.leader or 'none'}"]
    if session.runner.state.committed.cluster is None:
        lines.append("there is no swarm yet")
    elif truth.leader and not session.runner.state.has_working_leader():
        reason = "has lost its quorum"
        if truth.leader in truth.paused:
            reason = f"is {truth.describe_pause(truth.leader)}"
        lines.append(f"{truth.leader} can't commit changes: it {reason}")
    elif reason := ConvergenceWait(simulation).explain_unconverged(session.now):
        lines.append(f"not converged: {reason}")
    lines += simulation.actions.describe_active_faults()
    lines += _describe_cut_links(invocation)
    return lines + [f"invariant violated: {text}" for text in list_violations(session)]


async def _save(invocation: Invocation, name: str) -> None:
    if not _FILE_NAME.fullmatch(name):
        raise CommandError(
            f"sim: expected a plain file name without '/', such as session.yaml, found '{name}'"
        )
    session = invocation.playground.session
    lesson = invocation.playground.clock_owner
    overrides = {} if lesson is None else {"title": lesson.describe_progress()}
    recording = session.runner.recording(overrides)
    digest = session.world.digest
    invocation.front_end.save_file(name, recording)
    await invocation.print(f"saved {name} {digest}")
    source = session.runner.scenario.cluster.strategy.source
    arguments = f"{quote(name)} --strategy {quote(source)}" if source else quote(name)
    invocation.front_end.notify(
        f"Where simswarm is installed, replay the session with `simswarm run {arguments}`, or "
        f"continue it with `simswarm play {arguments}`. Secrets, configs and words that could be "
        "passwords are saved as fingerprints. Names and plain words are saved as typed."
    )
    if is_too_large(recording):
        invocation.front_end.notify(f"Warning: {name} is too large to load; save shorter sessions.")
