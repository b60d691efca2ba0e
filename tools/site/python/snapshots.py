"""Keep a session across a reload: describe it as JSON, and replay that description.

As with a rewind, the containers of `docker run` and the shells' variables are lost.
"""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from simswarm.play.lessons import Lesson, LessonProgress
from simswarm.play.lessons.progress import Bookmark
from simswarm.play.playground import Playground
from simswarm.play.shell import MemoryFiles
from simswarm.play.web.messages import Entry
from simswarm.play.web.workspace import Workspace
from simswarm.serve.session import load_served_scenario
from simswarm.swarm.base.time import Instant

_KEPT_ENTRIES = 200
_SAVED_RUNS = "/.simswarm/"
"""The directory of the bundles of `simswarm run`, which would soon fill the tab's storage."""
_RECORDING_PATH = Path("/tmp/session.yaml")
_RELOADED = "The page was reloaded, and the session was replayed up to here."
_DIFFERENT = "warning: the replay differs from your session; the site may have been updated"


class Snapshot(msgspec.Struct):
    """A session, with everything that its recording leaves out."""

    recording: str
    speed: float
    earliest_rewind: Instant
    files: dict[str, bytes]
    payloads: list[tuple[bytes, bytes]]
    secrets: dict[str, str]
    transcripts: dict[str, list[Entry]]
    lesson: tuple[str, Bookmark] | None


def take_snapshot(workspace: Workspace) -> str:
    """Return the JSON from which `restore_snapshot` continues."""
    playground = workspace.playground
    progress = workspace.progress
    paths = (path for path in playground.files.list_files() if _SAVED_RUNS not in path)
    snapshot = Snapshot(
        recording=playground.session.recording(),
        speed=playground.session.speed,
        earliest_rewind=playground.earliest_rewind,
        files={path: playground.files.read(path) for path in paths},
        payloads=list(playground.engines.state.payloads.items()),
        secrets=playground.session.runner.mask.secrets,
        transcripts={
            node: workspace.find_console(node).transcript.read_after(0)[-_KEPT_ENTRIES:]
            for node in playground.nodes
        },
        lesson=None if progress is None else (progress.lesson.name, progress.bookmark),
    )
    return msgspec.json.encode(snapshot).decode()


async def restore_snapshot(json: str, files: MemoryFiles, lessons: Sequence[Lesson]) -> Workspace:
    """Replay a snapshot, and return its running workspace. `files` receives its files."""
    snapshot = msgspec.json.decode(json, type=Snapshot)
    for path, content in snapshot.files.items():
        files.write(path, content)
    _RECORDING_PATH.write_text(snapshot.recording, "utf-8")
    scenario = load_served_scenario(str(_RECORDING_PATH), {})
    playground = Playground(scenario.model_copy(update={"expect": ()}), snapshot.speed, files)
    await playground.__aenter__()  # The session lasts as long as the worker.
    playground.earliest_rewind = snapshot.earliest_rewind
    playground.engines.state.payloads.update(snapshot.payloads)
    playground.session.runner.mask.secrets.update(snapshot.secrets)
    workspace = Workspace(playground, lessons)
    for node, entries in snapshot.transcripts.items():
        console = workspace.find_console(node)
        for entry in entries:
            console.transcript.append(entry.kind, entry.text, entry.label)
        console.notify(_DIFFERENT if playground.replay_warnings else _RELOADED)
    if snapshot.lesson is not None:
        name, bookmark = snapshot.lesson
        lessons_by_name = {lesson.name: lesson for lesson in lessons}
        workspace.progress = LessonProgress(playground, lessons_by_name[name])
        workspace.progress.resume(bookmark)
        playground.set_clock_owner(workspace.progress)
    return workspace
