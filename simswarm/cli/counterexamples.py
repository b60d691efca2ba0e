"""Saves and prints the counterexamples that a hunt finds.

The smallest counterexample so far is saved at every step of shrinking, so Ctrl-C loses nothing. The
search is started in `cli/hunt.py`, and shrinking is implemented in `hunt/shrinker.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simswarm.cli import show
from simswarm.cli.progress import show_spinner
from simswarm.cli.state import print_detail, put
from simswarm.cli.strategy import format_strategy_option
from simswarm.files.userfiles import OptionalOutput, open_file, protecting_inputs, write_file
from simswarm.printable import escape_for_single_line
from simswarm.quoting import format_path
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.hunt.target import Counterexample, OnText
    from simswarm.runner.results.run import Run

HEADER_START = "Found by simswarm"
"""The start of the first comment in each counterexample file, by which `shrink` recognizes it."""


@contextmanager
def track_shrinking_progress(path: Path) -> Iterator[OnText]:
    """Yield a callback that saves the smallest counterexample so far and shows the progress."""

    def save(text: str, runs: int) -> None:
        with OptionalOutput("the counterexample"):
            write_file(path, _format_unfinished_file(text))
        entries = text.count("\n- ") + text.count("\n  - ")
        remaining = plural(entries, "list entry", "list entries")
        report(f"shrinking: {remaining} (faults, events, …) left after {plural(runs, 'run')}")

    with show_spinner("shrinking") as report:
        yield save


def format_rerun_command(counterexample: Counterexample, path: Path | str) -> str:
    """Return the command that runs a counterexample from its file."""
    return show.format_run_command(path, *format_strategy_option(counterexample.strategy))


def format_header_comment(counterexample: Counterexample, name: str) -> str:
    """Return the header of a counterexample file: the violation and how to reproduce it."""
    from simswarm import __version__

    lines = [
        f"{HEADER_START} {__version__} at seed {counterexample.seed}: {counterexample.invariant}.",
        f"Reproduce: {format_rerun_command(counterexample, name)}   (exit code 1)",
    ]
    if counterexample.necessary and all(counterexample.necessary):
        subject = "event" if counterexample.is_fault_free else "fault and event"
        lines.append(f"Every {subject} is necessary for the failure.")
    answers = list(zip(counterexample.faults, counterexample.necessary, strict=False))
    for answer, title in ((False, "Not necessary"), (None, "Not tested, because of a reference")):
        if events := [event for event, needed in answers if needed is answer]:
            lines.append(f"{title}: {'; '.join(events)}")
    lines += list_caveats(counterexample)
    return "".join(f"# {escape_for_single_line(line)}\n" for line in lines)


def format_necessity(counterexample: Counterexample) -> list[str]:
    """Return a line for each fault and event that says whether the failure depends on it."""
    labels = {True: "necessary", False: "not necessary", None: "not tested"}
    answers = zip(counterexample.faults, counterexample.necessary, strict=False)
    return [f"  {labels[needed]:13}  {event}" for event, needed in answers]


def list_caveats(counterexample: Counterexample) -> list[str]:
    """Return sentences about what shrinking didn't need or finish, and about a changed message."""
    caveats = []
    if counterexample.is_fault_free and counterexample.faults:
        caveats.append("The remaining events are normal operations, not faults such as a crash.")
    elif counterexample.is_fault_free:
        caveats.append("This scenario fails without any fault.")
    if counterexample.reached_limit is not None:
        limit = "time limit (--shrink-for)"
        if counterexample.reached_limit == "runs":
            limit = f"limit of {plural(counterexample.runs, 'run')}"
        caveats.append(f"Shrinking stopped at its {limit}, so the scenario may not be minimal.")
    if counterexample.original_message is not None:
        caveats.append(f"Before shrinking, the message was: {counterexample.original_message}")
    return caveats


def _format_file(counterexample: Counterexample, path: Path) -> str:
    return format_header_comment(counterexample, format_path(path)) + counterexample.text


def _format_unfinished_file(text: str) -> str:
    from simswarm.scenario.recorded_digest import add_model_version

    return f"# {HEADER_START}; shrinking has not finished.\n{add_model_version(text)}"


def is_unedited(path: Path, results: Iterable[Counterexample], steps: Iterable[str]) -> bool:
    """Return True if a file is exactly one of these results, or one of the steps of shrinking."""
    texts = [*(_format_file(item, path) for item in results), *map(_format_unfinished_file, steps)]
    contents = {text.encode() for text in texts}
    # The nested block keeps this read from making the file a protected input of the command.
    with protecting_inputs(), open_file(path) as file:
        return file.read(max(map(len, contents)) + 1) in contents


def save_counterexample(counterexample: Counterexample, path: Path) -> Path | None:
    """Write a counterexample to `path`, and return the path, or None if it can't be saved."""
    with OptionalOutput("the counterexample"):
        write_file(path, _format_file(counterexample, path))
        return path
    return None


def rerun_counterexample(counterexample: Counterexample, path: Path | None) -> Run:
    """Run a counterexample, from its file if it was saved, so that line numbers match the file."""
    from simswarm.api import run
    from simswarm.scenario.loading.load import resolve_scenario

    scenario = resolve_scenario(path or counterexample.text, None)
    finished_run = run(scenario.with_strategy(counterexample.strategy))
    if path is not None:
        finished_run.command = format_rerun_command(counterexample, path)
    return finished_run


def save_page(finished_run: Run, path: Path) -> Path | None:
    """Save a counterexample's HTML page next to its file. Return its path, or None on failure."""
    from simswarm.report.viewer import build_raft_page, build_swarm_page

    recording = finished_run._recording()
    has_steps = finished_run.scenario.hunt is not None and recording.has_raft_steps
    page = build_raft_page(recording) if has_steps else build_swarm_page(recording)
    with OptionalOutput("the counterexample's page"):
        return page.save(path.with_suffix(".html"))
    return None


def print_story(counterexample: Counterexample, path: Path | None) -> None:
    """Print the timeline of the minimal failing run, and save the run as an HTML page.

    The output includes the faults that are necessary for the failure.
    """
    finished_run = rerun_counterexample(counterexample, path)
    page = None if path is None else save_page(finished_run, path)
    show.print_header(finished_run.scenario, finished_run.seed)
    for line in format_necessity(counterexample):
        print_detail(line)
    print_detail()
    show.print_run_story(finished_run._story_lines(), finished_run._records)
    show.print_last_state(finished_run, is_brief=False)
    show.print_verdicts(finished_run)
    outcome = f"{counterexample.necessary.count(True)} of them necessary"
    if counterexample.reached_limit == "time":
        outcome = "not tested for necessity"
    put(
        f"{plural(counterexample.original_count, 'fault or event', 'faults and events')} "
        "initially, "
        f"{len(counterexample.faults)} left after "
        f"{plural(counterexample.runs, 'more run')}, {outcome}",
        *list_caveats(counterexample),
    )
    if (finished_run.scenario.hunt or {}).get("core"):
        put("In addition, only x-hunt.core members are healed; see x-hunt.outside for the others.")
    if page is not None:
        put(f"page   {page}")
    if path is None:
        put(
            "the counterexample wasn't saved; this is its scenario:",
            *counterexample.text.splitlines(),
        )
    else:
        put(f"again  {format_rerun_command(counterexample, path)}")


def encode_counterexample(counterexample: Counterexample, path: Path | None) -> dict[str, Any]:
    """Return a counterexample as JSON."""
    return {
        "seed": counterexample.seed,
        "invariant": counterexample.invariant,
        "message": counterexample.message,
        "at": counterexample.at / 1e9,
        "digest": counterexample.digest,
        "faults_drawn": counterexample.original_count,
        "faults_left": len(counterexample.faults),
        "faults": list(counterexample.faults),
        "necessary": list(counterexample.necessary),
        "runs_to_shrink": counterexample.runs,
        "shrinking_unfinished": counterexample.reached_limit is not None,
        "original_message": counterexample.original_message,
        "file": None if path is None else format_path(path),
    } | ({"text": counterexample.text} if path is None else {})
