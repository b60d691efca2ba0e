"""Format lessons as plain text, for the terminal."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

from simswarm.play.lessons.model import Lesson
from simswarm.play.lessons.progress import WAIT_LIMIT, LessonProgress
from simswarm.swarm.base.printable import printable
from simswarm.swarm.base.time import SECOND, Instant

WIDTH = 80
MAX_EVENTS = 8
OVERDUE_NOTICE = (
    f"That didn't happen within {WAIT_LIMIT // SECOND} s, probably because the swarm has taken "
    "another course. Rewind to repeat the lesson's last command, or start the lesson again."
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
        paragraphs = [_wrap(f"Lesson: {lesson.title}"), _wrap(lesson.question)]
    else:
        paragraphs = [
            _wrap(f"Step {number} is done. {step.explanation or ''}")
            for number, step in enumerate(lesson.steps[since : progress.done], start=since + 1)
        ]
    if (step := progress.current_step) is None:
        paragraphs.append(_wrap(f"The lesson is complete. {lesson.conclusion}"))
    else:
        place = "" if step.node is None else f", on {step.node}"
        heading = f"Step {progress.done + 1} of {len(lesson.steps)}{place}"
        action = step.command or f"(The clock runs until {step.wait_until}.)"
        paragraphs += [_wrap(f"{heading}: {step.text}"), textwrap.indent(action, "    ")]
    return printable("\n\n".join(paragraphs)) + "\n"


def format_wait(events: Sequence[str], now: Instant) -> str:
    """List the last events of a wait, in place of the page's picture, and the time at its end."""
    skipped = ["…"] if len(events) > MAX_EVENTS else []
    lines = [*skipped, *events[-MAX_EVENTS:], f"(The clock stops at {now / SECOND:.3f} s.)"]
    return textwrap.indent("\n".join(lines), "    ") + "\n"


def format_overdue_step(progress: LessonProgress) -> str:
    """Explain that the current step has waited in vain, and offer a rewind."""
    command = progress.format_rewind_command()
    return f"{_wrap(OVERDUE_NOTICE)}\n\n    {command}\n"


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
