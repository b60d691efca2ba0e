"""Guide a student through the playground, with lessons that are plain YAML files.

    shipped/*.yaml ──> loading.py ──> Lesson ──> progress.py ──> text.py, or the page
    a teacher's file                  model.py   which steps are done

Once it has started, a lesson only observes the playground and pauses its clock: students may type
any command. After a mistake, `skipping.py` goes to a step by replaying the lesson's own steps.
"""

from simswarm.play.lessons.loading import load_lesson, load_shipped_lessons
from simswarm.play.lessons.model import Lesson, Step
from simswarm.play.lessons.progress import WAIT_SPEEDS, LessonProgress, start_lesson
from simswarm.play.lessons.skipping import play_until_paused, require_step, skip_to_step
from simswarm.play.lessons.text import (
    describe_stuck_step,
    format_current_step,
    format_lesson_list,
    format_progress,
    format_stuck_step,
    format_unfinished_step,
    format_wait,
)

__all__ = [
    "WAIT_SPEEDS",
    "Lesson",
    "LessonProgress",
    "Step",
    "describe_stuck_step",
    "format_current_step",
    "format_lesson_list",
    "format_progress",
    "format_stuck_step",
    "format_unfinished_step",
    "format_wait",
    "load_lesson",
    "load_shipped_lessons",
    "play_until_paused",
    "require_step",
    "skip_to_step",
    "start_lesson",
]
