"""Start a lesson in a playground, track which of its steps are done, and pause the clock.

Invariants:
    I1. The clock is paused when a lesson starts, when a step is done, and after a rewind.
    I2. Requirements are checked after a command and at the simulation's own instants, never in
        real time. So a wait ends at the same instant at any speed, and in any front end.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from posixpath import join
from typing import NamedTuple

from simswarm.play.lessons.model import DoneWhen, Lesson, Step
from simswarm.play.playground import FinishedCommand, Playground
from simswarm.play.program import CommandError
from simswarm.play.programs import ssh
from simswarm.play.prompt import Prompt
from simswarm.play.shell import HOME
from simswarm.play.stepping import EventReader, Layer
from simswarm.printable import printable
from simswarm.runner.state.variables import build_variables
from simswarm.scenario.grammar.cel import Condition
from simswarm.serve.request import matches_pattern
from simswarm.serve.session import MANUAL
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant

SETUP_LIMIT_SECONDS = 60
"""The real time after which the setup of a lesson fails."""
WAIT_LIMIT: Duration = 2 * MINUTE
"""The simulated time after which a step that waits in vain stops the clock."""
WAIT_SPEEDS: Mapping[Layer, float] = {"tasks": 5, "raft": 3, "gossip": 1, "requests": 5, "trust": 5}
"""The speeds at which one can follow each layer: tasks change within seconds, pings more often."""


class Bookmark(NamedTuple):
    """A student's place in a lesson, with the times that a later rewind needs."""

    done_times: list[Instant]
    matched: FinishedCommand | None


class LessonProgress:
    """The steps of a lesson that are done. Steps are done in order. Implements `ClockOwner`."""

    def __init__(self, playground: Playground, lesson: Lesson) -> None:
        """Start at the first step. Commands that have already finished don't count."""
        self.lesson = lesson
        self._playground = playground
        self._generation = playground.generation
        self._done_times: list[Instant] = []
        """For each done step, the session time that a rewind must not reach to keep the step."""
        self._last_read = self._get_last_command_number()
        """The number of the last command that was compared with a step."""
        self._matched: FinishedCommand | None = None
        """The command that has met the current step's `ran`."""
        self._last_ignored = self._last_read
        """The number of the last command before the lesson's start or the latest rewind."""
        self._counted: set[int] = set()
        """The numbers of the commands that have completed a step."""
        self._events = EventReader(playground)
        """The unread events. A wait also reads those of the command step just before it."""
        self._begin_step()

    @property
    def bookmark(self) -> Bookmark:
        """The place from which `resume` continues."""
        return Bookmark(list(self._done_times), self._matched)

    def resume(self, bookmark: Bookmark) -> None:
        """Continue from a bookmark, in a replay of the session in which it was taken."""
        self._done_times = list(bookmark.done_times)
        self._matched = bookmark.matched
        self._begin_step()

    def _begin_step(self) -> None:
        self._step_began = self._playground.session.now
        self._deadline = self._step_began + WAIT_LIMIT
        self.is_stuck = False
        """True if the current step has waited for `WAIT_LIMIT`, or was attempted, in vain."""

    @property
    def done(self) -> int:
        """The number of steps that are done."""
        return len(self._done_times)

    @property
    def current_step(self) -> Step | None:
        """The first step that is not done, or None at the end of the lesson."""
        return self.lesson.steps[self.done] if self.done < len(self.lesson.steps) else None

    @property
    def is_waiting(self) -> bool:
        """True if the current step waits instead of having a command."""
        return self.current_step is not None and self.current_step.wait_until is not None

    def describe_progress(self) -> str:
        """Name the lesson, and count its done steps."""
        return f"Lesson {self.lesson.name}: {self.done} of {len(self.lesson.steps)} steps done"

    @property
    def has_matching_command(self) -> bool:
        """True if a command has met the current step's `ran`."""
        return self._matched is not None

    def has_early_command(self, required: DoneWhen) -> bool:
        """Return True if a command that meets `ran` was passed over during an earlier step."""
        return required.ran is not None and any(
            _is_required_command(command, required.ran, required)
            for command in self._playground.history
            if self._last_ignored < command.number <= self._last_read
            and command.number not in self._counted
        )

    def evaluate(self, condition: Condition) -> bool:
        """Return True if a condition on the cluster holds now."""
        session = self._playground.session
        variables = build_variables(session.runner.state)
        return condition.evaluate({**variables, "time": session.now / SECOND})

    def on_command(self) -> None:
        """Check the requirements after a command line has ended."""
        step, done = self.current_step, self.done
        self._update()
        is_new = self._get_last_command_number() > self._last_ignored
        if step is not None and self.done == done and is_new:
            command = self._playground.history[-1]
            # A command that began earlier has completed the previous step while it was running.
            if command.started >= self._step_began and step.is_attempted_by(command.line):
                self.is_stuck = True

    def on_instant(self) -> None:
        """Check the requirements while time passes, and pause the clock at the limit of a wait."""
        session = self._playground.session
        # A command that drives the paused clock is checked by its result, not halfway.
        if self.is_waiting or session.speed != MANUAL:
            self._update()
        if self.is_waiting and session.now >= self._deadline:
            self.is_stuck = True
            self._deadline = session.now + WAIT_LIMIT
            self._playground.pause("the step has waited in vain")

    def _update(self) -> None:
        """Mark the steps whose requirements are met as done, and undo those that were rewound."""
        if self._generation != self._playground.generation:
            self._undo_rewound_steps()
        while (step := self.current_step) is not None:
            time = self._find_completion_time(step)
            if time is None:
                return
            self._done_times.append(time)
            if self._matched is not None:
                self._counted.add(self._matched.number)
            self._matched = None
            self._playground.pause(step.wait_until and step.wait_until.replace("`", ""))
            if step.command is None or not self.is_waiting:
                self._events = EventReader(self._playground)
            self._begin_step()

    def _undo_rewound_steps(self) -> None:
        resumed = self._playground.replaced_at
        while self._done_times and self._done_times[-1] >= resumed:
            self._done_times.pop()
        self._generation = self._playground.generation
        self._last_read = self._last_ignored = self._get_last_command_number()
        self._matched = None
        self._events = EventReader(self._playground)
        self._begin_step()

    def _find_completion_time(self, step: Step) -> Instant | None:
        """Return the session time of a step whose requirements are met, or None.

        The commands up to the step's own are consumed, so that they don't count for the next step.
        """
        required = step.done_when
        if required.event is not None:
            events = self._events.read(step.layer)
            if not any(matches_pattern(event, required.event) for event in events):
                return None
        if required.ran is not None:
            self._matched = self._matched or self._read_until_match(required.ran, required)
            if self._matched is None:
                return None
        if required.cluster is not None and not self.evaluate(required.cluster):
            return None
        session = self._playground.session
        if self._matched is None:
            self._last_read = self._get_last_command_number()
            return session.now - 1  # A rewind to this very instant keeps the step.
        finished = self._matched.finished if required.cluster is None else session.now
        # A rewind to the very end of a command keeps its step, unless the command took no time.
        return max(self._matched.started, finished - 1)

    def _read_until_match(self, pattern: str, required: DoneWhen) -> FinishedCommand | None:
        for command in self._playground.history:
            if command.number > self._last_read:
                self._last_read = command.number
                if _is_required_command(command, pattern, required):
                    return command
        return None

    def _get_last_command_number(self) -> int:
        history = self._playground.history
        return history[-1].number if history else 0


def _is_required_command(command: FinishedCommand, pattern: str, required: DoneWhen) -> bool:
    words = command.line.replace("\\\n", " ").split()
    line = " ".join(words)
    return (
        ("--help" not in words or "--help" in pattern)
        and (required.node is None or required.node in _find_nodes(command, pattern))
        and required.status in ("any", "success" if command.status == 0 else "failure")
        and matches_pattern(line, pattern)
        and (required.output is None or _matches_output(command.output, required.output))
    )


def _matches_output(output: str, pattern: str) -> bool:
    """Return True if a pattern is found; as in grep, `$` matches before the final newline."""
    return matches_pattern(output, pattern) or matches_pattern(output.removesuffix("\n"), pattern)


def _find_nodes(command: FinishedCommand, pattern: str) -> set[str]:
    """Return the nodes on which the part of a command line that matches a pattern has run."""
    program_nodes = set[str]()
    ssh_nodes = set[str]()
    for call in command.calls:
        is_ssh = call.name == ssh.PLAN_PROGRAM
        text = " ".join(["ssh" if is_ssh else call.name, *call.arguments])
        if matches_pattern(" ".join(text.split()), pattern):
            (ssh_nodes if is_ssh else program_nodes).add(call.node)
    # The shell's own commands, such as `cat`, appear only in the arguments of `ssh`.
    return program_nodes or ssh_nodes or {command.node}


async def start_lesson(playground: Playground, lesson: Lesson) -> LessonProgress:
    """Restart a playground with a lesson's machines and files, and run the lesson's setup.

    The playground keeps its seed. The setup runs as fast as possible, and leaves the clock paused.

    Raises:
        ScenarioError: A file can't be written, or a setup command fails.
    """
    seed = playground.session.runner.scenario.seed
    # Like the seed, `--strategy` outlasts a session. A scenario's own settings don't.
    strategy = playground.session.runner.scenario.cluster.strategy
    kept = strategy if strategy.is_custom else None
    playground.set_clock_owner(None)
    playground.pause(reason=None)
    await playground.restart(lesson.load_scenario(seed, kept))
    for name, content in lesson.files.items():
        try:
            playground.files.write(join(HOME, name), content.encode(errors="replace"))
        except OSError as error:
            raise _build_setup_error(lesson, f"can't write {name}: {error.strerror}") from None
    try:
        async with asyncio.timeout(SETUP_LIMIT_SECONDS):
            await _run_setup(playground, lesson)
    except TimeoutError:
        raise _build_setup_error(lesson, f"it took more than {SETUP_LIMIT_SECONDS} s") from None
    playground.earliest_rewind = playground.session.now
    progress = LessonProgress(playground, lesson)
    playground.set_clock_owner(progress)
    progress.on_command()  # The setup may already meet the first step's requirements.
    return progress


async def _run_setup(playground: Playground, lesson: Lesson) -> None:
    front_end = _SetupFrontEnd()
    prompt = Prompt(playground, front_end)
    try:
        for command in lesson.setup:
            front_end.last_output = ""
            if status := await prompt.execute(command):
                reason = f"`{command}` exited with status {status}\n{front_end.last_output}"
                raise _build_setup_error(lesson, reason.rstrip())
    finally:
        prompt.close()


def _build_setup_error(lesson: Lesson, reason: str) -> ScenarioError:
    return ScenarioError(printable(f"the setup of the lesson '{lesson.name}' failed: {reason}"))


class _SetupFrontEnd:
    """A front end that displays nothing, and gives a lesson no way to create a real file."""

    is_interactive = False
    _KEPT_CHARACTERS = 1000

    def __init__(self) -> None:
        self.last_output = ""

    def write(self, text: str) -> None:
        self.last_output = (self.last_output + text)[-self._KEPT_CHARACTERS :]

    def clear(self) -> None:
        self.last_output = ""

    def notify(self, text: str) -> None:
        """Ignore a notice, because nobody watches the setup."""

    def save_file(self, name: str, text: str) -> None:
        raise CommandError("a lesson's setup can't save the session")

    def open_editor(self, path: str) -> None:
        raise CommandError("a lesson's setup can't open an editor; use the key `files`")

    def go_to_step(self, number: int) -> None:
        raise CommandError("a lesson's setup can't go to a step")
