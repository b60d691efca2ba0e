"""Run the playground in a Web Worker. `worker.js` calls `StaticPlayground`."""

import traceback
from typing import Any

import msgspec
from browser_shell import BrowserFiles
from pyodide.ffi import to_js
from snapshots import restore_snapshot, take_snapshot

from simswarm.play.lessons import Lesson
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.web.app import PageApi
from simswarm.play.web.workspace import Workspace
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND, Duration

_IDLE_SNAPSHOT_INTERVAL: Duration = 10 * SECOND
"""The most simulated time that a reload loses while only the clock runs."""


class Course(msgspec.Struct):
    """The lessons and files of the site, which its build has checked."""

    lessons: list[dict[str, Any]]
    files: dict[str, bytes]


class StaticPlayground:
    """The session of one browser tab. Call `start` before the other methods."""

    _workspace: Workspace

    def __init__(self, course_json: str) -> None:
        self._course = msgspec.json.decode(course_json, type=Course)
        self._lessons = [Lesson.model_validate(data) for data in self._course.lessons]
        self._action_count = 0
        self._snapshot_version: object = None

    async def start(self, lesson_name: str, snapshot: str) -> str:
        """Continue from a snapshot, or else open a lesson; both may be empty.

        Returns:
            A notice for the student, which is empty if all went well.
        """
        if not snapshot:
            return await self._start_anew(lesson_name)
        try:
            self._workspace = await restore_snapshot(snapshot, BrowserFiles(), self._lessons)
        except Exception:  # Whatever is wrong with a snapshot, it must not block every reload.
            traceback.print_exc()
            notice = await self._start_anew(lesson_name)
            return f"Your earlier session can't be replayed, so this is a new one. {notice}"
        return ""

    async def _start_anew(self, lesson_name: str) -> str:
        files = BrowserFiles()
        for path, content in self._course.files.items():
            files.write(path, content)
        playground = Playground(load_start_scenario(), speed=1, files=files)
        await playground.__aenter__()  # The session lasts as long as the worker.
        self._workspace = Workspace(playground, self._lessons)
        if not lesson_name:
            return ""
        lessons = {lesson.name: lesson for lesson in self._lessons}
        if lesson_name not in lessons:
            return f"There is no lesson '{lesson_name}'. The lessons are: {', '.join(lessons)}."
        try:
            await self._workspace.start_lesson(lessons[lesson_name])
        except ScenarioError as error:
            return f"Can't start the lesson: {error}"
        return ""

    async def answer(self, path: str, body: str) -> Any:
        """Execute a request of the page, and return its status and its JSON."""
        response = await PageApi(self._workspace).answer(path, body.encode())
        if path != "/api/poll":
            self._action_count += 1
        return to_js([response.status_code, bytes(response.body).decode()])

    def take_snapshot(self) -> str:
        """Return a snapshot, or an empty string if the previous one is recent enough."""
        playground = self._workspace.playground
        session = playground.session
        version = (
            self._action_count,
            playground.history[-1].number if playground.history else 0,
            session.speed,
            session.now // _IDLE_SNAPSHOT_INTERVAL,
        )
        if version == self._snapshot_version or playground.replacing.locked():
            return ""
        self._snapshot_version = version
        return take_snapshot(self._workspace)
