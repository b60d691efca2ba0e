"""Saves and prints the counterexamples that a hunt finds, while they are being shrunk.

    saving ──on_text──> the smallest file so far ──> Ctrl-C loses nothing

Not here: the search (`cli/hunt.py`), shrinking (`hunt/shrinker.py`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simswarm.cli.progress import activity
from simswarm.cli.state import put, put_detail
from simswarm.files.userfiles import ByProduct, write_file
from simswarm.swarm.base.printable import printable_inline
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.hunt.target import Counterexample, OnText
    from simswarm.runner.results.run import Run


@contextmanager
def saving(path: Path) -> Iterator[OnText]:
    """Yield a function that writes the smallest file so far, and shows how far the search is."""

    def save(text: str, runs: int) -> None:
        with ByProduct("the counterexample"):
            write_file(path, text)
        lines = text.count("\n- ") + text.count("\n  - ")
        show(f"shrinking: {plural(lines, 'line')} left after {plural(runs, 'run')}")

    with activity("shrinking") as show:
        yield save


def header_comment(found: Counterexample, name: str) -> str:
    """Return the comment at the top of a counterexample's file: the violation, and the command that
    reproduces it."""
    from simswarm import __version__

    lines = [
        f"Found by simswarm {__version__} at seed {found.seed}: {found.invariant}.",
        f"See it: simswarm run {name}   (exit code 1)",
    ]
    if found.necessary:
        unnecessary = [
            words for words, needed in zip(found.faults, found.necessary, strict=True) if not needed
        ]
        lines.append(
            "Without any one of its faults and events it is gone."
            if not unnecessary
            else "Not necessary: " + "; ".join(unnecessary)
        )
    return "".join(f"# {printable_inline(line)}\n" for line in lines)


def save_counterexample(found: Counterexample, path: Path) -> Path | None:
    """Write a counterexample's file, and return its path; None if it can't be saved."""
    with ByProduct("the counterexample"):
        write_file(path, header_comment(found, str(path)) + found.text)
        return path
    return None


def rerun(found: Counterexample, path: Path | None) -> Run:
    """Run a counterexample: from its file if it was saved, so that line numbers refer to that."""
    from simswarm.api import run

    return run(path or found.text)


def save_page(done: Run, path: Path) -> Path | None:
    """Write the page of a counterexample beside its file; return None if it can't be saved."""
    from simswarm.cli.show import run_command
    from simswarm.report.viewer import raft_page, swarm_page

    done.command = run_command(path)
    recording = done.recording()
    has_steps = done.scenario.hunt is not None and recording.has_raft_steps
    page = raft_page(recording) if has_steps else swarm_page(recording)
    with ByProduct("the counterexample's page"):
        return page.save(path.with_suffix(".html"))
    return None


def print_story(found: Counterexample, path: Path | None) -> None:
    """Print the story of the smallest failing run and its necessary faults, and save its page."""
    from simswarm.cli import show

    done = rerun(found, path)
    page = None if path is None else save_page(done, path)
    show.header(done.scenario, done.seed)
    for words, needed in zip(found.faults, found.necessary, strict=False):
        put_detail(f"  {'necessary    ' if needed else 'not necessary'}  {words}")
    put_detail()
    show.story(done.story_lines())
    if done.scenario.hunt is not None:
        from simswarm.report.viewer.narrative import Transcript, narrate
        from simswarm.report.viewer.raft_trace import raft_steps

        # Only the recording has the full trace, with every message.
        steps = narrate(Transcript(raft_steps(done.recording().records)), found.message)
        for line in ("what the members did", *steps, ""):
            put_detail(line, wrap=False)
    show.verdicts(done)
    outcome = f"{sum(found.necessary)} of them necessary"
    if found.is_unfinished:
        outcome = "when the time for shrinking was over (--shrink-for)"
    put(
        f"{found.original_count} faults and events at first, {len(found.faults)} left after "
        f"{plural(found.runs, 'more run')}, {outcome}"
    )
    if page is not None:
        put(f"page   {page}")
    if path is None:
        put("the counterexample wasn't saved; this is its scenario:", *found.text.splitlines())
    else:
        put(f"again  {show.run_command(path)}")


def to_json(found: Counterexample, path: Path | None) -> dict[str, Any]:
    """Return a counterexample as JSON."""
    return {
        "seed": found.seed,
        "invariant": found.invariant,
        "message": found.message,
        "at": found.at / 1e9,
        "digest": found.digest,
        "faults_drawn": found.original_count,
        "faults_left": len(found.faults),
        "faults": list(found.faults),
        "necessary": list(found.necessary),
        "runs_to_shrink": found.runs,
        "shrinking_unfinished": found.is_unfinished,
        "file": None if path is None else str(path),
    } | ({"text": found.text} if path is None else {})
