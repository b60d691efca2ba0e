"""Guide a student through the playground, with lessons that are plain YAML files.

    shipped/*.yaml ──> loading.py ──> Lesson ──> progress.py ──> text.py, or the page
    a teacher's file                  model.py   which steps are done

Once it has started, a lesson only observes the playground and pauses its clock: students may type
any command. After a mistake, `skipping.py` goes to a step by replaying the lesson's own steps.
"""

from simswarm.play.lessons.loading import load_lesson, load_shipped_lessons
from simswarm.play.lessons.model import Lesson
from simswarm.play.lessons.progress import LessonProgress, start_lesson
from simswarm.play.lessons.text import format_lesson_list

__all__ = [
    "Lesson",
    "LessonProgress",
    "format_lesson_list",
    "load_lesson",
    "load_shipped_lessons",
    "start_lesson",
]
