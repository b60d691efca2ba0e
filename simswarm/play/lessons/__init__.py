"""Guide a student through the playground, with lessons that are plain YAML files.

    shipped/*.yaml ──> loading.py ──> Lesson ──> progress.py ──> text.py, or the page
    a teacher's file                  model.py   which steps are done

Once it has started, a lesson only observes the playground and pauses its clock: students may type
any command.
"""

from simswarm.play.lessons.loading import load_lesson, load_shipped_lessons
from simswarm.play.lessons.model import Lesson, Step
from simswarm.play.lessons.progress import WAIT_SPEEDS, LessonProgress, start_lesson
from simswarm.play.lessons.text import (
    OVERDUE_NOTICE,
    format_lesson_list,
    format_overdue_step,
    format_progress,
    format_unfinished_step,
    format_wait,
)

__all__ = [
    "OVERDUE_NOTICE",
    "WAIT_SPEEDS",
    "Lesson",
    "LessonProgress",
    "Step",
    "format_lesson_list",
    "format_overdue_step",
    "format_progress",
    "format_unfinished_step",
    "format_wait",
    "load_lesson",
    "load_shipped_lessons",
    "start_lesson",
]
