"""Format lessons as plain text, for the terminal."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

from simswarm.play.lessons.model import Lesson
from simswarm.play.lessons.progress import WAIT_LIMIT, LessonProgress
from simswarm.printable import printable
from simswarm.swarm.base.time import SECOND, Instant

WIDTH = 80
MAX_EVENTS = 8
_OVERDUE_NOTICE = (
    f"That didn't happen within {WAIT_LIMIT // SECOND} s, probably because the swarm has taken "
    "another course."
)
_HELP = (
    "If you get stuck, `sim goto N` goes to step N. It discards what you have typed, and replays "
    "the lesson's own steps."
)


def format_progress(progress: LessonProgress, since: int | None = None) -> str:
    """Return the text that a student should read next, or "" if nothing has changed.

    Args:
        progress: The lesson and its done steps.
        since: The number of steps that were done when text was last shown, or None at the start.
    """
    if since == progress.done:
        return ""
    lesson = progress.lesson
    if since is None:
        paragraphs = [_wrap(f"Lesson: {lesson.title}"), _wrap(lesson.question), _wrap(_HELP)]
    else:
        paragraphs = [
            _wrap(f"Step {number} is done. {step.explanation or ''}")
            for number, step in enumerate(lesson.steps[since : progress.done], start=since + 1)
        ]
    return printable("\n\n".join([*paragraphs, format_current_step(progress)]))


def format_current_step(progress: LessonProgress) -> str:
    """Return the current step with its command, or the conclusion of a complete lesson."""
    lesson = progress.lesson
    if (step := progress.current_step) is None:
        return _wrap(f"The lesson is complete. {lesson.conclusion}") + "\n"
    place = "" if step.node is None else f", on {step.node}"
    heading = f"Step {progress.done + 1} of {len(lesson.steps)}{place}"
    action = step.command or f"(The clock runs until {step.wait_until}.)"
    return f"{_wrap(f'{heading}: {step.text}')}\n\n{textwrap.indent(action, '    ')}\n"


def format_wait(events: Sequence[str], now: Instant) -> str:
    """List the last events of a wait, in place of the page's picture, and the time at its end."""
    skipped = ["…"] if len(events) > MAX_EVENTS else []
    lines = [*skipped, *events[-MAX_EVENTS:], f"(The clock stops at {now / SECOND:.3f} s.)"]
    return textwrap.indent("\n".join(lines), "    ") + "\n"


def describe_stuck_step(progress: LessonProgress) -> str:
    """Say that the current step's wait or command was in vain."""
    return _OVERDUE_NOTICE if progress.is_waiting else "That didn't complete the step."


def format_stuck_step(progress: LessonProgress) -> str:
    """Say that the current step was in vain, and offer to restart it."""
    problem = describe_stuck_step(progress)
    offer = "To discard what you have typed, and replay the lesson up to this step:"
    return f"{_wrap(f'{problem} {offer}')}\n\n    sim goto {progress.done + 1}\n"


def format_unfinished_step(progress: LessonProgress) -> str | None:
    """Name the first unfinished step and its unmet requirements, or return None at the end."""
    step = progress.current_step
    if step is None:
        return None
    position = f"step {progress.done + 1} of {len(progress.lesson.steps)}"
    lines = [f"The lesson is incomplete: {position} was not completed: {step.text}"]
    required = step.done_when
    if required.ran is not None and not progress.has_matching_command:
        keys = required.model_dump(exclude={"cluster"}, exclude_none=True)
        command = ", ".join(f"{key}: {value}" for key, value in keys.items())
        lines.append(f"Unmet requirement: {command}")
        if progress.has_early_command(required):
            lines.append(
                f"A matching command ran before step {progress.done} was done, so it doesn't "
                "count. Complete that step first."
            )
    if required.event is not None:
        lines.append(f"Unmet requirement: event: {required.event}")
    if required.cluster is not None and not progress.evaluate(required.cluster):
        lines.append(f"Unmet requirement: cluster: {required.cluster.source}")
    return printable("\n".join(lines))


def format_lesson_list(lessons: Sequence[Lesson]) -> str:
    """Return one line for each lesson, with its name and title."""
    width = max(len(lesson.name) for lesson in lessons)
    return "".join(f"{lesson.name:{width}}  {lesson.title}\n" for lesson in lessons)


def _wrap(paragraph: str) -> str:
    return textwrap.fill(paragraph, WIDTH, break_long_words=False, break_on_hyphens=False)
